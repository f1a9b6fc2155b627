"""The table of the differences between Kafka's and Martlet's verdicts on settings. Any other difference fails."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

from support.settings.cases import ACCEPTED, CONFLICT, INVALID, Case


class Difference(NamedTuple):
    case: Case
    kafka: str
    martlet: str


@dataclass(frozen=True)
class Entry:
    # The first cell of the row in docs/differences-from-kafka.md.
    row: str
    # A predicate on a `Difference`.
    matches: Callable


def only_kafka_accepts(pattern):
    return lambda difference: difference.kafka == ACCEPTED and has_form(difference.case, pattern)


def only_martlet_accepts(pattern):
    return lambda difference: difference.martlet == ACCEPTED and has_form(difference.case, pattern)


def has_form(case, pattern):
    return re.fullmatch(pattern, f"{case.scope} {case.name}={case.value}")


JAVA_CLASSES = "Other settings that name Java classes"
UNUSABLE_NUMBERS = "Numbers with which a node cannot work"
UNUSABLE_CONFIGS = "Dynamic broker configs with which Kafka would not start"
PERMITTED = (
    Entry("Unimplemented settings that are unsafe to ignore", only_kafka_accepts(r"file authorizer\.class\.name=x")),
    Entry(
        "A config provider variable that has no value or may not be read",
        only_kafka_accepts(r"file config\.providers=x"),
    ),
    Entry(JAVA_CLASSES, only_martlet_accepts(r"file \S+\.class=(no\.such\.Class)?")),
    Entry(JAVA_CLASSES, only_martlet_accepts(r"file group\.\w+\.assignors=x")),
    Entry(
        "A broker session timeout shorter than three heartbeat intervals",
        only_kafka_accepts(r"file broker\.session\.timeout\.ms=(-\d+|0|1)"),
    ),
    Entry(UNUSABLE_NUMBERS, only_kafka_accepts(r"\w+ \S+=NaN|(user|ip) \S+=(inf|nan)")),
    Entry(UNUSABLE_NUMBERS, only_kafka_accepts(r"file broker\.heartbeat\.interval\.ms=(-\d+|0)")),
    Entry(UNUSABLE_NUMBERS, only_kafka_accepts(r"topic internal\.segment\.bytes=(-\d+|0)")),
    Entry(UNUSABLE_CONFIGS, only_kafka_accepts(r"(cluster|broker) log\.flush\.interval\.ms=-\d+")),
    Entry(UNUSABLE_CONFIGS, only_kafka_accepts(r"(cluster|broker) log\.cleaner\.min\.compaction\.lag\.ms=\d{19}")),
    Entry(UNUSABLE_CONFIGS, only_kafka_accepts(r"(cluster|broker) config\.providers=,")),
    Entry(
        "Replication throttles in `server.properties`",
        only_kafka_accepts(r"file (\w+\.replication\.throttled\.rate|replica\.alter\.log\.dirs\.io\S+)=(-\d+|\d{19})?"),
    ),
)


def differences(kafka, martlet):
    """Returns the differences for the cases of `martlet`. Both arguments map each case to a verdict."""
    return [
        Difference(case, kafka[case], verdict)
        for case, verdict in martlet.items()
        if verdict != (INVALID if kafka[case] == CONFLICT else kafka[case])
    ]


def faults(kafka, martlet):
    """Returns a line for each difference that is not permitted."""
    return [
        f"{difference.case}: Kafka {difference.kafka}, Martlet {difference.martlet}"
        for difference in differences(kafka, martlet)
        if not any(entry.matches(difference) for entry in PERMITTED)
    ]
