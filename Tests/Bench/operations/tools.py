"""The runs of command-line tools. Each generator prepares a run, yields its command, and cleans up."""

import itertools
import os
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from typing import NamedTuple

import distribution
from apache_kafka import KAFKA
from operations.broker import Broker
from operations.groups import groups_with_offsets
from operations.records import history, values

TIMEOUT_SECONDS = 300


class Command(NamedTuple):
    # The name of Kafka's script without `kafka-` and `.sh`, and the arguments without the broker's address.
    words: list[str]
    # The number of lines on the standard input.
    input_lines: int = 0
    # The arguments with which kcat does the same work.
    kcat: list[str] = []


def cpu_seconds(words: list[str], input_lines: int) -> float:
    """Runs a program, and returns the CPU time of the program and its children."""
    with tempfile.TemporaryFile() as source, tempfile.TemporaryFile() as errors:
        source.writelines(itertools.islice(itertools.cycle(value + b"\n" for value in values()), input_lines))
        source.seek(0)
        limited = ["timeout", str(TIMEOUT_SECONDS), *words]
        process = subprocess.Popen(limited, stdin=source, stdout=subprocess.DEVNULL, stderr=errors)
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        errors.seek(0)
        assert process.returncode == 0, f"{words[:2]} exited with {process.returncode}: {errors.read()[-300:]!r}"
    return usage.ru_utime + usage.ru_stime


def run_own_tool(broker: Broker, command: Command) -> float:
    """Runs the tool of the broker's implementation, and returns its CPU seconds."""
    name, *arguments = command.words
    is_kafka = broker.implementation == KAFKA
    program = [os.path.join(distribution.HOME, "bin", f"kafka-{name}.sh")] if is_kafka else [broker.node.binary, name]
    return cpu_seconds([*program, "--bootstrap-server", broker.side.servers, *arguments], command.input_lines)


def run_kcat(broker: Broker, command: Command) -> float:
    return cpu_seconds(["kcat", "-b", broker.side.servers, *command.kcat], command.input_lines)


def on_topics(*words: str) -> Callable[[Broker, int], Iterator[Command]]:
    """Returns a run of a tool whose last argument is a regular expression that matches a number of topics."""

    def prepare(broker: Broker, count: int) -> Iterator[Command]:
        yield Command([*words, "|".join(topic.name for topic in broker.topics(count))])

    return prepare


def on_partitions(*words: str) -> Callable[[Broker, int], Iterator[Command]]:
    """Returns a run of a tool whose last argument is a topic with a number of partitions."""

    def prepare(broker: Broker, partitions: int) -> Iterator[Command]:
        yield Command([*words, broker.topic(partitions).name])

    return prepare


def describe_groups(broker: Broker, count: int) -> Iterator[Command]:
    with groups_with_offsets(broker, count, broker.topic(10)):
        yield Command(["consumer-groups", "--describe", "--all-groups"])


def produce_lines(broker: Broker, count: int) -> Iterator[Command]:
    with broker.temporary_topic(1) as topic:
        yield Command(["console-producer", "--topic", topic.name], count, ["-P", "-t", topic.name])


def consume_lines(broker: Broker, count: int) -> Iterator[Command]:
    name = history(broker, 1_000).name
    position = ["--partition", "0", "--offset", "earliest", "--max-messages", str(count)]
    kcat = ["-C", "-t", name, "-p", "0", "-o", "beginning", "-c", str(count)]
    yield Command(["console-consumer", "--topic", name, *position], kcat=kcat)
