"""Sends records through a system that is built on a Kafka client, and kills a broker in the middle of the run.

usage: other_systems.py SYSTEM...

SYSTEM is quixstreams, bytewax, pathway, rsyslog, syslog-ng or clickhouse. Install the first three with pip, and the
others from the Debian packages rsyslog-kafka, syslog-ng-mod-rdkafka, clickhouse-server and clickhouse-client. Pathway
0.33 needs opentelemetry-sdk 1.38. The script prints one line for each system, which docs/compatible-systems.md records.
The exit status is 0 if every system has delivered every record.
"""

import contextlib
import importlib.metadata
import pathlib
import re
import socket
import subprocess
import sys
import time
import urllib.request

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

PATHWAY = """
import pathway as pw

settings = {{"bootstrap.servers": "{servers}"}}
reader = {{**settings, "group.id": "copy", "auto.offset.reset": "earliest"}}
messages = pw.io.kafka.read(reader, "input", format="raw", autocommit_duration_ms=200)
pw.io.kafka.write(messages, settings, "output", format="raw", value=messages.data)
pw.run(monitoring_level=pw.MonitoringLevel.NONE)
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

CLICKHOUSE = """<yandex>
  <logger><console>1</console><level>warning</level></logger>
  <listen_host>127.0.0.1</listen_host><http_port>{port}</http_port>
  <path>./clickhouse/</path><mark_cache_size>10000000</mark_cache_size>
  <profiles><default><stream_flush_interval_ms>500</stream_flush_interval_ms></default></profiles>
  <users><default>
    <password/><networks><ip>127.0.0.1</ip></networks><profile>default</profile><quota>default</quota>
  </default></users>
  <quotas><default/></quotas>
  <kafka><auto_offset_reset>earliest</auto_offset_reset></kafka>
</yandex>
"""

CLICKHOUSE_TABLES = [
    "CREATE TABLE input (value UInt32) ENGINE = Kafka('{servers}', 'input', 'copy', 'TSV', '\\n')",
    "CREATE TABLE output (value UInt32) ENGINE = MergeTree ORDER BY value",
    "CREATE MATERIALIZED VIEW copy TO output AS SELECT value FROM input",
]

# The text of each system's file, and the command that runs the system with that file.
SYSTEMS = {
    "quixstreams": (QUIX_STREAMS, [sys.executable, "system"]),
    "bytewax": (BYTEWAX, [sys.executable, "system"]),
    "pathway": (PATHWAY, [sys.executable, "system"]),
    "clickhouse": (CLICKHOUSE, ["clickhouse-server", "--config-file={directory}/system"]),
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
    program = "clickhouse-client" if name == "clickhouse" else command[0]
    option = "-v" if name == "rsyslog" else "--version"
    return re.search(r"\d+\.\d+\.\d+", subprocess.check_output([program, option], text=True))[0]


@contextlib.contextmanager
def topic_input(cluster):
    """Yields a function that writes a value to the topic `input`."""
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "log_level": 0})
    yield lambda value: producer.produce("input", value, key=value)
    assert producer.flush(TIMEOUT) == 0


def connect(port):
    """Returns a connection to a system that is starting."""
    deadline = time.monotonic() + TIMEOUT
    while True:
        try:
            return socket.create_connection(("127.0.0.1", port))
        except ConnectionRefusedError:
            assert time.monotonic() < deadline, "the system did not open its port"
            time.sleep(0.1)


@contextlib.contextmanager
def syslog_input(port):
    """Yields a function that sends a value as a syslog message."""
    with connect(port) as connection:
        yield lambda value: connection.sendall(b"<13>Jan  1 00:00:00 host test: " + value + b"\n")


@contextlib.contextmanager
def topic_output(cluster):
    """Yields a function that returns all values that have arrived in the topic `output`."""
    settings = {"group.id": "check", "auto.offset.reset": "earliest", "log_level": 0}
    consumer, received = Consumer({"bootstrap.servers": cluster.bootstrap, **settings}), []
    consumer.subscribe(["output"])

    def read():
        received.extend(message.value() for message in consumer.consume(COUNT, 0.2) if not message.error())
        return received

    with contextlib.closing(consumer):
        yield read


@contextlib.contextmanager
def table_output(cluster, port):
    """Creates ClickHouse's tables, and yields a function that returns all values in the table `output`."""

    def query(text):
        with urllib.request.urlopen(f"http://127.0.0.1:{port}", text.encode(), TIMEOUT) as response:
            return response.read()

    def read():
        time.sleep(0.2)
        return query("SELECT value FROM output").split()

    connect(port).close()
    for statement in CLICKHOUSE_TABLES:
        query(statement.format(servers=cluster.bootstrap))
    yield read


def copy_through_failure(send, read, victim):
    """Sends the records, kills `victim` after a third of them, and returns the values that arrive."""

    def receive(count):
        deadline = time.monotonic() + TIMEOUT
        while len(set(received := read())) < count and time.monotonic() < deadline:
            pass
        return received

    for number in range(COUNT):
        send(b"%d" % number)
        time.sleep(0.002)
        if number == 0:
            receive(1)
        elif number == COUNT // 3:
            victim.kill()
    return receive(COUNT)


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
            # ClickHouse only reads from the cluster, and the syslog servers only write to it.
            victim = cluster.nodes[cluster.leader("input" if name == "clickhouse" else "output", 0)]
            with (
                syslog_input(port) if "syslog" in name else topic_input(cluster) as send,
                table_output(cluster, port) if name == "clickhouse" else topic_output(cluster) as read,
            ):
                received = copy_through_failure(send, read, victim)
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
