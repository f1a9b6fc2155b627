"""Runs Martlet's tools against three Kafka brokers, where a request fails unless it reaches the right broker."""

import json
import os
import shlex

from mixed_cluster import KAFKA, TIMEOUT, InteropTest, MixedCluster, wait_until
from support.cluster import run

# Each line has a command, and a text that its output must contain. A line with {broker} runs once for each broker.
COMMANDS = """
topics --describe --topic t => PartitionCount: 3
verifiable-producer --topic t --max-messages 30 --acks -1 => "acked":30
console-consumer --topic t --group g --from-beginning --max-messages 30 => 29
verifiable-consumer --topic t --group-id v --max-messages 30 => offsets_committed
consumer-perf-test --topic t --num-records 30 => nMsg.sec
configs --alter --group s --add-config share.auto.offset.reset=earliest => Completed
console-share-consumer --topic t --group s --max-messages 30 => 29
share-groups --describe --group s => START-OFFSET
consumer-groups --describe --group g => CURRENT-OFFSET
explain group g => Group g
consumer-groups --reset-offsets --group g --topic t --to-earliest --execute => NEW-OFFSET
groups --list => Share
streams-groups --list =>
streams-application-reset --application-id app --input-topics t --dry-run => Done.
get-offsets --topic t --time earliest => t:2:0
explain topic t => t
producer-perf-test --topic t --num-records 30 --record-size 10 --throughput -1 => 30 records sent
e2e-latency --topic t --num-records 5 --producer-acks all --record-size 10 => Avg latency
delete-records --offset-json-file {offsets} => low_watermark: 0
configs --alter --broker {broker} --add-config leader.replication.throttled.rate=9000000 => Completed
configs --alter --broker {broker} --add-config log.cleaner.backoff.ms=9000 => Completed
configs --describe --broker {broker} --all => node.id={broker}
configs --alter --broker-logger {broker} --add-config kafka.server.BrokerServer=WARN => Completed
configs --alter --user ann --add-config producer_byte_rate=1024 => Completed
client-metrics --alter --name m --interval 5000 => Altered
acls --add --allow-principal User:ann --operation Read --topic other => User:ann
log-dirs --describe --broker-list {broker} => "broker":{broker}
transactions list => TransactionalId
transactions find-hanging --broker-id {broker} => ProducerId
transactions describe-producers --topic t --partition 1 => ProducerId
leader-election --election-type preferred --topic t --partition 0 => t-0
broker-api-versions => (id: 3
cluster list-endpoints => unfenced
features describe => metadata.version
metadata-quorum describe --replication => Follower
migrate status => Kafka
status => healthy
doctor =>
reassign-partitions --execute --reassignment-json-file {plan} --throttle 9000000 => Successfully started
"""


class ToolsAgainstThreeBrokers(InteropTest):
    def test_each_tool_works_against_three_kafka_brokers(self):
        settings = {
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:ANONYMOUS",
        }
        self.cluster = cluster = self.own(MixedCluster(3, **settings)).start(KAFKA)
        cluster.create_topic("t", 3)
        cluster.wait_in_sync()
        files = {
            "offsets": self.write_partitions("offsets", [{"partition": n, "offset": 0} for n in range(3)]),
            "plan": self.write_partitions("plan", [{"partition": n, "replicas": [3, 2]} for n in range(3)]),
        }
        for line in COMMANDS.strip().splitlines():
            for broker in (1, 2, 3) if "{broker}" in line else (None,):
                command, expected = line.format(broker=broker, **files).split(" =>")
                with self.subTest(command):
                    self.assertIn(expected.strip(), self.call(command))
        verify = f"reassign-partitions --verify --reassignment-json-file {files['plan']}"
        wait_until("the end of the throttles", lambda: "Clearing broker-level throttles" in self.call(verify))

    def write_partitions(self, name, partitions):
        path = os.path.join(self.cluster.directory, f"{name}.json")
        with open(path, "w") as file:
            json.dump({"version": 1, "partitions": [{"topic": "t", **partition} for partition in partitions]}, file)
        return path

    def call(self, command):
        return run(*shlex.split(command), "--bootstrap-server", self.cluster.bootstrap, timeout=TIMEOUT).stdout
