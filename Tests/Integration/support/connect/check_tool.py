"""Runs `martlet connect check`."""

import json

from support.cluster import run


def check(*operands):
    """Returns the exit code, and for each connector its outcome followed by the identifiers of its findings."""
    done = run("connect", "check", *operands, "--json", check=False, timeout=120)
    assert done.stdout, done.stderr
    return done.returncode, {
        connector["name"]: [connector["outcome"], *(finding["check"] for finding in connector["findings"])]
        for connector in json.loads(done.stdout)["connectors"]
    }
