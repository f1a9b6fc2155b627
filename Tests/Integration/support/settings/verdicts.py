"""Obtains the verdict of a node or of Martlet's configuration parser on a case."""

import os
import re
import tempfile
from concurrent.futures import ThreadPoolExecutor

from support.clients.raw_client import RawClient
from support.cluster import run
from support.settings.cases import ACCEPTED, INVALID

# The node's settings that affect verdicts. The node has the same settings in the replay and in the run against Kafka.
NODE_SETTINGS = {
    "num.network.threads": 3,
    "num.io.threads": 8,
    "background.threads": 10,
    "log.cleaner.dedupe.buffer.size": 2 << 20,
}
BASE_FILE = {
    "node.id": "1",
    "process.roles": "broker,controller",
    "listeners": "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093",
    "controller.listener.names": "CONTROLLER",
    "controller.quorum.bootstrap.servers": "localhost:9093",
}
TOPIC = "settings"
# The resource type, the resource name and the prefix of the config names in each scope of dynamic configs.
RESOURCES = {
    "cluster": (4, "", ""),
    "broker": (4, "1", ""),
    "listener": (4, "1", "listener.name.plaintext."),
    "topic": (2, TOPIC, ""),
    "group": (32, "group", ""),
    "client-metrics": (16, "subscription", ""),
}
QUOTA_ENTITIES = {"user": "ann", "ip": "192.0.2.1"}
ERRORS = {0: ACCEPTED, -1: "UNKNOWN_SERVER_ERROR", 40: "INVALID_CONFIG", 42: "INVALID_REQUEST"}


def file_text(settings):
    """Returns a server.properties file with `settings`. Escapes keep spaces and other characters as they are."""

    def escaped(text):
        return re.sub(r"[^!-\[\]-~]", lambda match: f"\\u{ord(match[0]):04x}", text)

    return "".join(f"{name}={escaped(value)}\n" for name, value in {**BASE_FILE, **settings}.items())


class NodeVerdicts:
    """A connection to node 1 of Kafka or Martlet, which validates or stores dynamic configs."""

    def __init__(self, port, creates_topic=True):
        self.client = RawClient(port, timeout=120)
        if creates_topic:
            self.client.create_topic(TOPIC)

    def __enter__(self):
        return self

    def __exit__(self, kind, value, trace):
        self.client.close()

    def verdict(self, case):
        if case.scope not in QUOTA_ENTITIES:
            return self.alter(case.scope, case.settings, validate_only=True)
        entity = {"EntityType": case.scope, "EntityName": QUOTA_ENTITIES[case.scope]}
        entry = {"Entity": [entity], "Ops": [{"Key": case.name, "Value": float(case.value)}]}
        return self.error_name(self.client.call("AlterClientQuotas", 1, Entries=[entry], ValidateOnly=True)["Entries"])

    def alter(self, scope, settings, validate_only=False):
        """Sets the configs of the resource of `scope`, and returns the verdict."""
        kind, resource, prefix = RESOURCES[scope]
        configs = [{"Name": prefix + name, "Value": value} for name, value in settings.items()]
        resources = [{"ResourceType": kind, "ResourceName": resource, "Configs": configs}]
        response = self.client.call("IncrementalAlterConfigs", 1, Resources=resources, ValidateOnly=validate_only)
        return self.error_name(response["Responses"])

    def describe(self, scope, names=None):
        """Returns the values of the dynamic configs that the node has applied to the resource of `scope`."""
        kind, resource, prefix = RESOURCES[scope]
        keys = names and [prefix + name for name in names]
        resources = [{"ResourceType": kind, "ResourceName": resource, "ConfigurationKeys": keys}]
        (result,) = self.client.call("DescribeConfigs", 4, Resources=resources)["Results"]
        source = {2: 1, 4: 2 if resource else 3, 16: 7, 32: 8}[kind]
        return {c["Name"].removeprefix(prefix): c["Value"] for c in result["Configs"] if c["ConfigSource"] == source}

    @staticmethod
    def error_name(results):
        (result,) = results
        return ERRORS.get(result["ErrorCode"], f"error {result['ErrorCode']}: {result['ErrorMessage']}")


def file_problems(settings):
    """Returns Martlet's errors for a file with `settings`, as the allowed values of each rejected setting."""
    with tempfile.NamedTemporaryFile("w", suffix=".properties") as file:
        file.write(file_text(settings))
        file.flush()
        done = run("storage", "info", "--config", file.name, check=False)
        # The tool also fails for a valid file, if the log directories are not formatted.
        assert done.returncode in (0, 1), f"martlet exited {done.returncode} for {settings}\n{done.stderr}"
        if os.path.basename(file.name) not in done.stderr:
            assert done.stdout.startswith("Found"), done
            return {}
    return dict(re.findall(r"configuration (\S+): must be (.*)", done.stderr)) or {"": done.stderr}


def file_verdict(case):
    return INVALID if file_problems(case.settings) else ACCEPTED


def file_verdicts(expected):
    """Returns Martlet's verdicts on the cases in `expected`, which maps each case to Kafka's verdict.

    A process for each case would take minutes. The parser reports all errors of a file, so cases for different
    settings share a file if Kafka has accepted all of them or has found all of them invalid. A case gets its own file
    unless the shared file confirms Kafka's verdict. Two extreme values in one file can satisfy a rule that only
    Martlet has, so the run against Kafka gives every case its own file.
    """
    verdicts = {}
    for cases in shared_files(case for case, verdict in expected.items() if verdict == INVALID and not case.given):
        problems = file_problems({case.name: case.value for case in cases})
        confirmed = (case for case in cases if problems.get(case.name, "").startswith(("of type", "true or false")))
        verdicts.update(dict.fromkeys(confirmed, INVALID))
    for cases in shared_files(case for case, verdict in expected.items() if verdict == ACCEPTED and not case.given):
        verdicts.update(dict.fromkeys(accepted_together(cases), ACCEPTED))
    others = [case for case in expected if case not in verdicts]
    with ThreadPoolExecutor(4) as pool:
        return verdicts | dict(zip(others, pool.map(file_verdict, others)))


def shared_files(cases):
    """Divides the cases into lists in which no setting appears twice."""
    files, counts = {}, {}
    for case in cases:
        counts[case.name] = counts.get(case.name, 0) + 1
        files.setdefault(counts[case.name], []).append(case)
    return files.values()


def accepted_together(cases):
    """Returns the cases that Martlet accepts in a shared file, without those that its errors name."""
    if not cases or not (problems := file_problems({case.name: case.value for case in cases})):
        return cases
    if len(others := [case for case in cases if case.name not in problems]) < len(cases):
        return accepted_together(others)
    half = len(cases) // 2
    return accepted_together(cases[:half]) + accepted_together(cases[half:]) if half else []
