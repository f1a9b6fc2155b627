"""Follows the remedies that `martlet doctor` and `martlet explain` print, as an operator would."""

import json
import os
import re
import subprocess
import time
import unittest

from confluent_kafka import Producer

from support import TEST_PROGRAMS
from support.cluster import BINARY, run
from support.cluster_state import read_partition
from support.console.console_client import ConsoleClient
from support.explain_scenarios import Explaining
from support.json_output import document
from support.monitoring.metrics_page import parse, select

TIMEOUT = 120
RECORDS = [b"%d" % number for number in range(20)]
# The checks that need an observer outside the nodes. The metrics of a node cannot show them.
EXTERNAL_CHECKS = set(
    "broker-down silent-broker leader-unreachable stalled-follower clock-skew cluster-id-mismatch "
    "quorum-disagreement metadata-divergence quorum-unknown broker-unknown controller-unknown topics-unknown".split()
)


def paste(cluster, command, *options):
    """Runs a printed command in a shell, with `options` after each tool's name. Returns the command's output."""
    function = f'martlet() {{ tool=$1; shift; "{BINARY}" $tool {" ".join(options)} "$@"; }}'
    done = subprocess.run(
        ["sh", "-c", f"{function}; {command}"],
        text=True,
        capture_output=True,
        timeout=180,
        cwd=cluster.directory,
        env={**os.environ, "MARTLET_BOOTSTRAP_SERVER": cluster.bootstrap},
    )
    return done.stdout + done.stderr


def poll(condition, what):
    """Returns the first truthy result of `condition`. The interval is long, because each attempt starts a tool."""
    deadline = time.monotonic() + TIMEOUT
    while not (result := condition()):
        assert time.monotonic() < deadline, f"timed out waiting for {what() if callable(what) else what}"
        time.sleep(0.7)
    return result


def preloaded(cluster, name, **variables):
    """Compiles a library of `Programs`, and returns the environment variables that load it into a process."""
    library = os.path.join(cluster.directory, f"{name}.so")
    if not os.path.exists(library):
        source = os.path.join(TEST_PROGRAMS, f"{name}.c")
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
    return {"LD_PRELOAD": library, **variables}


def ends(*checks):
    """Declares the checks whose findings a test causes and ends. test_coverage.py reads these declarations."""

    def decorate(test):
        test.checks = checks
        return test

    return decorate


class RemedyCase(Explaining, unittest.TestCase):
    """The base class of the tests that cause a finding and follow its remedy.

    The tests of a class share the cluster that `make_cluster` returns. After each test, the cluster must be healthy
    and must still have the records of the topic `ledger`. A test that fails leaves the next test a new cluster.
    """

    cluster = None
    # True if the previous test has left the cluster in its initial state.
    is_reusable = False

    @classmethod
    def make_cluster(cls):
        raise NotImplementedError

    @classmethod
    def stop_cluster(cls):
        cluster, cls.cluster = cls.cluster, None
        if cluster:
            cluster.stop()

    @classmethod
    def tearDownClass(cls):
        cls.stop_cluster()

    def setUp(self):
        shared = type(self)
        is_new = not shared.is_reusable
        shared.is_reusable = False
        if is_new:
            shared.stop_cluster()
            shared.cluster = shared.make_cluster()
            shared.cluster.start(TIMEOUT)
        self.nodes = self.cluster.nodes
        # The bootstrap servers and the environment of the tools.
        self.servers, self.variables = self.cluster.bootstrap, None
        self.keeps_cluster = True
        self.pending = set(getattr(self, self._testMethodName).checks)
        if is_new:
            self.create("ledger", ":".join(str(number) for number, node in self.nodes.items() if node.is_broker))
            self.write("ledger")

    def run(self, result=None):
        """Adds the final checks to the test itself, so that they are skipped if the test fails."""
        test = getattr(self, self._testMethodName)

        def test_and_check():
            test()
            self.assertEqual(self.pending, set(), "the test has not followed a remedy for these checks")
            poll(lambda: self.tool("status", check=False).returncode == 0, lambda: self.tool("status").stdout)
            self.assert_records("ledger")
            type(self).is_reusable = self.keeps_cluster

        test_and_check.__dict__.update(test.__dict__)
        setattr(self, self._testMethodName, test_and_check)
        return super().run(result)

    @property
    def options(self):
        """The options that the tools need in order to connect."""
        return []

    def tool(self, name, *arguments, **more):
        words = [name, *self.options, *arguments, "--bootstrap-server", self.servers]
        return run(*words, timeout=180, variables=self.variables, **more)

    def create(self, topic, assignment, *configs):
        options = [f"--config={config}" for config in configs]
        self.tool("topics", "--create", "--topic", topic, "--replica-assignment", assignment, *options)

    def write(self, topic, values=RECORDS):
        producer, errors = Producer({**self.client, "enable.idempotence": True}), []
        for value in values:
            producer.produce(topic, value, partition=0, on_delivery=lambda error, _: errors.append(error))
        producer.flush(TIMEOUT)
        self.assertEqual(errors, [None] * len(values))

    def keep_writing(self, topic):
        """Sends records to the topic until the test ends, and ignores their results."""
        producer = Producer({**self.client, "queue.buffering.max.messages": 1_000_000, "linger.ms": 200})
        self.addCleanup(producer.purge)
        self.repeat(lambda: (producer.produce(topic, b"x", partition=0), producer.poll(0)))

    def assert_records(self, topic, values=RECORDS):
        self.assertEqual([message.value() for message in read_partition(self.client, topic, 0)], values)

    def start(self, number, **settings):
        self.nodes[number].write_config(**settings)
        self.nodes[number].start()
        self.nodes[number].wait_ready(TIMEOUT)

    def restart(self, number, **settings):
        self.nodes[number].terminate(TIMEOUT)
        self.start(number, **settings)

    def findings(self, view=("doctor",)):
        """Returns the findings that a tool prints, or None if the tool could not run its checks."""
        done = self.tool(*view, "--json", check=False)
        self.output = done.stdout + done.stderr
        return None if done.returncode == 1 else document(done)["findings"]

    def follow(
        self, action, *checks, by=None, then=None, examine=None, view=("doctor",), discards=False, **placeholders
    ):
        """Waits for a finding of each check, follows a remedy, and waits until the findings are gone.

        Each finding must have a remedy whose action matches the regular expression `action`. `by` performs the manual
        part of the remedy, the printed command runs next, and `then` receives the output of the command. The default
        of `checks` is all checks that the test declares. Returns the findings by check.

        `examine` maps the actions of other remedies, whose commands change nothing, to a text that the command must
        print. These commands run first.
        """
        checks = checks or sorted(self.pending)

        def reported():
            found = {}
            for finding in self.findings(view) or []:
                remedies = [each for each in finding["remedies"] if re.search(action, each["action"])]
                if finding["check"] in checks and remedies:
                    found[finding["check"]] = {**finding, "chosen": remedies[0]}
            return found if len(found) == len(checks) else None

        found = poll(reported, lambda: f"{checks} with the remedy '{action}' in {self.output}")
        for finding in found.values():
            self.assertFalse(finding["remedies"][0]["discardsData"], finding)
            self.assertEqual(finding["chosen"]["discardsData"], discards, finding)
        if view == ("doctor",):
            self.assert_views_agree(found)

        def run_command(command):
            for name, value in placeholders.items():
                command = re.sub(rf"\b{name}\b", value, command)
            return paste(self.cluster, command, *self.options)

        offered = [remedy for finding in found.values() for remedy in finding["remedies"]]
        for other, expected in (examine or {}).items():
            (command,) = {remedy["command"] for remedy in offered if re.search(other, remedy["action"])}
            self.assertIn(expected, run_command(command))
        if by:
            by()
        commands = sorted({finding["chosen"]["command"] for finding in found.values()} - {None})
        output = "".join(map(run_command, commands))
        if then:
            then(output)

        def are_gone():
            findings = self.findings(view)
            return findings is not None and not any(each["check"] in checks for each in findings)

        poll(are_gone, lambda: f"the end of {checks} in {self.output}\nThe commands printed:\n{output}")
        self.pending -= set(checks)
        return found

    def assert_views_agree(self, found):
        """Checks that `status`, the console and the metrics report the problems that `doctor` has reported."""
        problems = {check for check, finding in found.items() if finding["severity"] != "note"}
        if not problems:
            return

        def lists_problems(report):
            return report["health"] != "healthy" and problems <= {each["check"] for each in report["problems"]}

        def status():
            return json.loads(self.tool("status", "--json", check=False).stdout)

        poll(lambda: lists_problems(status()), lambda: f"{problems} in {status()}")
        if not self.options and self.servers == self.cluster.bootstrap and self.nodes[1].process.poll() is None:
            ConsoleClient(self.cluster.http_port(1)).wait("status", lists_problems)
        for check in problems - EXTERNAL_CHECKS:
            poll(lambda check=check: self.exported_severity(check) >= 2, f"{check} in the metrics")

    def exported_severity(self, check):
        running = [node for node in self.nodes.values() if node.process and node.process.poll() is None]
        pages = [parse(node.metrics()) for node in running]
        return max(sum(select(page, "martlet_health_check", check=check)) for page in pages)
