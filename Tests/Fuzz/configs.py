"""The dynamic configs, read from the page that is generated from the server's config table, and values for them."""

import os
import re
from typing import NamedTuple

import mutation
from support.cluster import ROOT

TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP = 2, 4, 8, 16, 32
SECTIONS = {
    "Brokers and controllers": BROKER,
    "Topics": TOPIC,
    "Groups": GROUP,
    "Client metrics subscriptions": CLIENT_METRICS,
}
INTEGER_TYPES = {"short": "int16", "int": "int32", "long": "int64"}
STRUCTURED_VALUES = [
    "*",
    ",",
    "0:1",
    "0:1,1:2",
    "2147483648:1",
    "-1:-1",
    "127.0.0.2:2147483647",
    "127.0.0.2:-1",
    "compact,delete",
    "by_duration:PT1S",
    "by_duration:P9999999999D",
    "by_duration:PT9e99S",
    "by_duration:-PT1S",
    "client_id=(",
    "a=b=c",
]


class Config(NamedTuple):
    name: str
    type: str
    allowed: str


def load():
    """Maps a resource type to the configs that can be changed at run time."""
    table, section = {}, None
    with open(os.path.join(ROOT, "docs", "configuration.md")) as page:
        for line in page:
            if line.startswith("## "):
                section = SECTIONS.get(line[3:].strip())
            elif line.startswith("| `") and section is not None:
                name, kind, _, allowed, update = [cell.strip(" `") for cell in line.split("|")[1:6]]
                if update != "read-only":
                    table.setdefault(section, []).append(Config(name, kind, allowed))
    assert table.keys() == set(SECTIONS.values()), "docs/configuration.md lacks a section that the fuzzer reads"
    return table


TABLE = load()


def value(rng, config):
    """A value that is usually at a limit of the config's type or of its allowed range."""
    limits = re.findall(r"-?\d+(?:\.\d+)?", config.allowed)
    if rng.random() < 0.05:
        return rng.choice(mutation.SHORT_STRINGS + [mutation.long_string(rng), "9" * 30])
    if config.type in INTEGER_TYPES:
        return (
            rng.choice(limits)
            if limits and rng.random() < 0.3
            else str(mutation.integer(rng, INTEGER_TYPES[config.type]))
        )
    if config.type == "double":
        return repr(rng.choice(mutation.FLOATS)).replace("inf", "Infinity").replace("nan", "NaN")
    if config.type == "boolean":
        return rng.choice(["true", "false"])
    if choices := re.match(r"(?:one of|containing only) (.*)", config.allowed):
        return rng.choice(choices[1].split(", "))
    return rng.choice(STRUCTURED_VALUES + ["earliest", mutation.long_string(rng)])


def sample(rng, resource_type, count):
    """Names and values of `count` configs. Numeric configs are chosen more often, because they reach arithmetic."""
    table = TABLE[resource_type]
    weights = [4 if config.type in ("int", "long", "double") else 1 for config in table]
    return {config.name: value(rng, config) for config in rng.choices(table, weights, k=count)}
