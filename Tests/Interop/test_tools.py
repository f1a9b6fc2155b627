"""Runs the same commands with Kafka's tools and Martlet's, against both implementations, and compares the output."""

import difflib
import glob
import json
import os
import re
import shlex

import distribution
from mixed_cluster import KAFKA, MARTLET, InteropTest, wait_until
from sample_data import SampleData, SingleNode
from support.cluster import run

QUERIES = """
topics --list
topics --list --exclude-internal
topics --describe
topics --describe --topic a-records
topics --describe --topics-with-overrides
topics --describe --under-replicated-partitions
topics --describe --at-min-isr-partitions --topic a-records
get-offsets --topic a-records
get-offsets --topic a-records --time earliest
get-offsets --topic-partitions a-records:0 --time 1700000002500
consumer-groups --list
consumer-groups --list --state
consumer-groups --list --type
consumer-groups --describe --group a-classic
consumer-groups --describe --group a-consumer --verbose
consumer-groups --describe --group a-consumer --state
consumer-groups --describe --group a-classic --members
consumer-groups --reset-offsets --group a-classic --topic a-records --to-earliest --dry-run
consumer-groups --reset-offsets --group a-classic --all-topics --shift-by 2 --dry-run --export
groups --list
groups --list --share
share-groups --list
share-groups --describe --group a-share
share-groups --describe --group a-share --state
streams-groups --list
acls --list
acls --list --topic a-records --resource-pattern-type match
acls --list --principal User:a
configs --describe --topic a-compacted
configs --describe --entity-type topics
configs --describe --entity-type users
configs --describe --entity-type clients
configs --describe --entity-type ips
configs --describe --broker-defaults
configs --describe --broker 1
configs --describe --group a-share
configs --describe --client-metrics a
configs --describe --client-metrics missing
configs --describe --group missing
client-metrics --list
client-metrics --describe --name a
client-metrics --describe --name missing
log-dirs --describe --topic-list a-records,a-compacted
transactions list
transactions describe-producers --topic a-transactions --partition 0
transactions find-hanging --broker-id 1
reassign-partitions --list
cluster cluster-id
cluster list-endpoints
leader-election --election-type preferred --topic a-records --partition 0
"""

# Each set of tools runs this sequence in turn. The sequence ends in the state in which it began.
CHANGES = """
topics --create --topic new --partitions 2 --config retention.ms=1000
topics --create --topic new --if-not-exists
topics --alter --topic new --partitions 3
configs --alter --topic new --add-config cleanup.policy=[compact,delete]
configs --alter --topic new --delete-config retention.ms
configs --alter --topic new --delete-config retention.ms
configs --describe --topic new
delete-records --offset-json-file {offsets}
consumer-groups --reset-offsets --group new --topic new --to-latest --execute
consumer-groups --delete-offsets --group new --topic new:0
consumer-groups --delete --group new
topics --delete --topic new
configs --alter --user new --add-config producer_byte_rate=1024
configs --alter --user new --delete-config producer_byte_rate
acls --add --allow-principal User:new --operation Read --topic new
acls --add --allow-principal User:new --operation Read --topic new
acls --add --allow-principal User:new --producer --topic new
acls --add --allow-principal User:new --consumer --topic new --group new
acls --remove --force --allow-principal User:new --operation Read --topic new
acls --remove --force --topic new --group new
client-metrics --alter --name new --interval 5000
client-metrics --delete --name new
"""

FAILURES = """
topics --create --topic a-records
topics --create --topic new --replication-factor 2
topics --create --topic new --config no.such.config=1
topics --create --topic 'bad name'
topics --describe --topic missing
topics --delete --topic missing
configs --describe --topic missing
configs --describe --broker 9
topics --alter --topic a-records --partitions 1
configs --alter --topic a-records --add-config retention.ms=soon
consumer-groups --describe --group missing
consumer-groups --delete --group missing
consumer-groups --validate-regex (
share-groups --describe --group missing
share-groups --delete --group missing
streams-groups --describe --group missing
streams-groups --delete --group missing
get-offsets --topic missing
transactions describe --transactional-id missing
leader-election --election-type preferred --topic missing --partition 0
features upgrade --feature no.such.feature=1
"""

# Kafka prints the rows of these commands in the order of a hash table. Martlet sorts them.
UNORDERED = re.compile(
    r"topics --describe|groups --list|--reset-offsets|acls |configs --describe --entity-type|log-dirs|--deep-iteration"
)
# These failures are worded differently. The output of both tools must contain the given text.
OWN_WORDING = {
    "topics --create --topic new --config no.such.config=1": "Unknown topic config name: no.such.config",
    "configs --alter --topic a-records --add-config retention.ms=soon": "Invalid value soon for configuration",
    "consumer-groups --describe --group missing": "missing",
    "share-groups --describe --group missing": "missing",
    "streams-groups --describe --group missing": "missing",
    "consumer-groups --validate-regex (": "is invalid",
    "transactions describe --transactional-id missing": "Failed to describe transaction state of transactional-id",
    "leader-election --election-type preferred --topic missing --partition 0": "(PREFERRED) for partition: missing-0",
}


def in_order(lines):
    """Sorts lines, the configs within a topic's line, and the objects within a line of JSON."""

    def sort_line(line):
        if line.startswith("{"):
            return json.dumps(sort_json(json.loads(line)))
        return re.sub(r"(?<=Configs: ).*", lambda configs: ",".join(sorted(configs[0].split(","))), line).lstrip(" ")

    def sort_json(value):
        if isinstance(value, list):
            return sorted(map(sort_json, value), key=json.dumps)
        return {key: sort_json(entry) for key, entry in value.items()} if isinstance(value, dict) else value

    return sorted(map(sort_line, filter(None, lines)))


def without_java_details(text):
    """Removes stack traces, exception class names and trailing blanks."""
    text = re.sub(r"(?m)^(\tat |\t\.\.\. \d+ more|Caused by: ).*\n", "", text)
    text = re.sub(r"\b(?:[a-z]+\.)+[A-Z]\w*Exception: ", "", text)
    return [line.rstrip() for line in text.strip().splitlines()]


class SideBySide(InteropTest):
    def test_both_sets_of_tools_print_the_same_against_kafka(self):
        self.compare_tools(KAFKA)

    def test_both_sets_of_tools_print_the_same_against_martlet(self):
        self.compare_tools(MARTLET)

    def compare_tools(self, server):
        self.cluster = self.own(SingleNode()).start(server)
        SampleData(self.cluster, "a")
        self.offsets = os.path.join(self.cluster.directory, "offsets.json")
        with open(self.offsets, "w") as file:
            json.dump({"version": 1, "partitions": [{"topic": "new", "partition": 0, "offset": 0}]}, file)
        self.differences = []
        for commands in QUERIES, FAILURES, CHANGES:
            commands = commands.strip().splitlines()
            results = [[self.call(command, tools) for command in commands] for tools in (KAFKA, MARTLET)]
            for command, kafka, martlet in zip(commands, *results):
                self.compare(command, kafka, martlet)
        self.cluster.node.terminate()
        self.compare_offline_tools()
        if self.differences:
            self.fail("\n" + "\n".join(self.differences))

    def call(self, command, tools):
        done = self.cluster.tool(*shlex.split(command.format(offsets=self.offsets)), implementation=tools, check=False)
        if command in CHANGES:
            wait_until("the broker to apply the change", self.cluster.voters_have_caught_up)
        return done

    def compare_offline_tools(self):
        def files(pattern):
            paths = sorted(glob.glob(os.path.join(self.cluster.node.directory, "data-*", pattern)))
            self.assertTrue(paths, pattern)
            return ",".join(paths)

        for command in [
            f"dump-log --files {files('a-records-0/*.log')}",
            f"dump-log --print-data-log --files {files('a-records-0/*.log')}",
            f"dump-log --deep-iteration --files {files('a-compacted-0/*.log')}",
            f"dump-log --print-data-log --files {files('a-transactions-0/*.log')}",
            f"dump-log --files {files('a-transactions-0/*.txnindex')}",
            f"dump-log --files {files('a-transactions-0/*.snapshot')}",
            f"dump-log --files {files('a-records-0/*.timeindex')}",
            f"dump-log --offsets-decoder --files {files('__consumer_offsets-*/*.log')}",
            f"dump-log --transaction-log-decoder --files {files('__transaction_state-*/*.log')}",
            f"dump-log --cluster-metadata-decoder --files {files('__cluster_metadata-0/*.log')}",
            f"storage info --config {self.cluster.node.config}",
            "storage version-mapping --release-version 4.0",
        ]:
            # Martlet prints the transaction status as a number, like Kafka 4.3. Kafka 4.4 prints its name.
            if "--transaction-log-decoder" in command and distribution.release() > (4, 3):
                continue
            self.compare(command, distribution.tool(*command.split(), check=False), run(*command.split(), check=False))

    def compare(self, command, kafka, martlet):
        def normalized(done):
            streams = [without_java_details(done.stdout), without_java_details(done.stderr)]
            output, errors = map(in_order, streams) if UNORDERED.search(command) else streams
            status = done.returncode
            if command in OWN_WORDING and OWN_WORDING[command] in done.stdout + done.stderr:
                return [f"exit status {status}"]
            return [f"exit status {status}", *output, "standard error:", *errors]

        lines = list(difflib.unified_diff(normalized(kafka), normalized(martlet), KAFKA, MARTLET, n=1, lineterm=""))
        if lines:
            self.differences += [f"$ {command[:100]}", *lines[:20]]
