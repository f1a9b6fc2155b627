"""Sends records through a system that is built on a Kafka client, and kills a broker in the middle of the run.

usage: other_systems.py SYSTEM...

SYSTEM is quixstreams, bytewax, rsyslog or syslog-ng. Install the first two with pip, and the other two from the Debian
packages rsyslog-kafka and syslog-ng-mod-rdkafka. The script prints one line for each system, which
docs/compatible-systems.md records. The exit status is 0 if every system has delivered every record.
"""

import contextlib
import importlib.metadata
import pathlib
import re
import socket
import subprocess
import sys
import time

from confluent_kafka import Consumer, Producer

from support.cluster import Cluster

COUNT, PARTITIONS, TIMEOUT = 3_000, 3, 120

QUIX_STREAMS = """
from quixstreams import Application

app = Application(
    "{servers}", consumer_group="copy", auto_offset_reset="earliest", processing_guarantee="exactly-once",
    commit_interval=0.5,
)
source = app.topic("input", value_deserializer="bytes")
app.dataframe(source).to_topic(app.topic("output", value_serializer="bytes"))
app.run()
"""

BYTEWAX = """
import bytewax.operators as op
from bytewax.connectors.kafka import KafkaSink, KafkaSinkMessage, KafkaSource
from bytewax.dataflow import Dataflow
from bytewax.testing import run_main

servers = "{servers}".split(",")
flow = Dataflow("copy")
messages = op.input("read", flow, KafkaSource(servers, ["input"]))
copies = op.map("copy", messages, lambda message: KafkaSinkMessage(message.key, message.value))
op.output("write", copies, KafkaSink(servers, "output"))
run_main(flow)
"""

RSYSLOG = """
module(load="imtcp")
module(load="omkafka")
input(type="imtcp" address="127.0.0.1" port="{port}" ruleset="kafka")
template(name="message" type="string" string="%msg:2:$%")
ruleset(name="kafka") {{
  action(type="omkafka" broker="{servers}" topic="output" template="message" partitions.auto="on")
}}
"""

SYSLOG_NG = """
@version: 3.38
log {{
  source {{ network(ip("127.0.0.1") port({port})); }};
  destination {{ kafka-c(bootstrap-servers("{servers}") topic("output") message("${{MESSAGE}}")); }};
  flags(flow-control);
}};
"""

# The text of each system's file, and the command that runs the system with that file.
SYSTEMS = {
    "quixstreams": (QUIX_STREAMS, [sys.executable, "system"]),
    "bytewax": (BYTEWAX, [sys.executable, "system"]),
    "rsyslog": (RSYSLOG, ["rsyslogd", "-n", "-iNONE", "-f", "{directory}/system"]),
    "syslog-ng": (
        SYSLOG_NG,
        ["syslog-ng", "-F", "--no-caps", "-f", "{directory}/system"]
        + ["-R", "{directory}/persist", "-p", "{directory}/pid", "-c", "{directory}/control"],
    ),
}


def version_of(name, command):
    if command[0] == sys.executable:
        return importlib.metadata.version(name)
    option = "-v" if name == "rsyslog" else "--version"
    return re.search(r"\d+\.\d+\.\d+", subprocess.check_output([command[0], option], text=True))[0]


@contextlib.contextmanager
def topic_input(cluster):
    """Yields a function that writes a value to the topic `input`."""
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "log_level": 0})
    yield lambda value: producer.produce("input", value, key=value)
    assert producer.flush(TIMEOUT) == 0


@contextlib.contextmanager
def syslog_input(port):
    """Yields a function that sends a value as a syslog message."""
    deadline = time.monotonic() + TIMEOUT
    while True:
        try:
            connection = socket.create_connection(("127.0.0.1", port))
            break
        except ConnectionRefusedError:
            assert time.monotonic() < deadline, "the system did not open its port"
            time.sleep(0.1)
    with connection:
        yield lambda value: connection.sendall(b"<13>Jan  1 00:00:00 host test: " + value + b"\n")


def copy_through_failure(cluster, send):
    """Sends the records, kills a leader after a third of them, and returns the values that arrive in `output`."""
    settings = {"group.id": "check", "auto.offset.reset": "earliest", "log_level": 0}
    consumer, received = Consumer({"bootstrap.servers": cluster.bootstrap, **settings}), []
    consumer.subscribe(["output"])

    def receive(count):
        deadline = time.monotonic() + TIMEOUT
        while len(set(received)) < count and time.monotonic() < deadline:
            received.extend(message.value() for message in consumer.consume(COUNT, 0.2) if not message.error())

    victim = cluster.nodes[cluster.leader("output", 0)]
    for number in range(COUNT):
        send(b"%d" % number)
        time.sleep(0.002)
        if number == 0:
            receive(1)
        elif number == COUNT // 3:
            victim.kill()
    receive(COUNT)
    consumer.close()
    return received


def run(name):
    """Runs one system, prints the result, and returns True if every record has arrived."""
    text, command = SYSTEMS[name]
    with Cluster(3, min_insync_replicas=2) as cluster:
        cluster.start(TIMEOUT)
        for topic in "input", "output":
            cluster.create_topic(topic, PARTITIONS, 3)
        port, directory = cluster.port(9), cluster.directory
        pathlib.Path(directory, "system").write_text(text.format(servers=cluster.bootstrap, port=port))
        process = subprocess.Popen([word.format(directory=directory) for word in command], cwd=directory)
        try:
            with topic_input(cluster) if command[0] == sys.executable else syslog_input(port) as send:
                received = copy_through_failure(cluster, send)
        finally:
            process.kill()
            process.wait()
    missing = {b"%d" % number for number in range(COUNT)} - set(received)
    print(
        f"{name} {version_of(name, command)}: {COUNT - len(missing)} of {COUNT} records, "
        f"{len(received) - len(set(received))} duplicates",
        flush=True,
    )
    return not missing


if __name__ == "__main__":
    if len(sys.argv) < 2 or not set(sys.argv[1:]) <= set(SYSTEMS):
        sys.exit(__doc__)
    sys.exit(not all([run(name) for name in sys.argv[1:]]))
