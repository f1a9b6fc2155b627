"""Independent clients read compacted and transactional topics from every offset, after rolling restarts.

MARTLET_READERS can name a directory with further readers, for the clients that neither Debian nor PyPI provides.
Programs/Readers has their sources.
"""

import os
import pathlib
import sys

import pytest

from support import TEST_PROGRAMS
from support.clients.client_programs import build_go, has_go
from support.clients.compacted_topics import BROKER_SETTINGS, ISOLATION_LEVELS, TOPICS, CompactedTopics
from support.cluster import Cluster

SOURCES = pathlib.Path(TEST_PROGRAMS, "Readers")
FURTHER_READERS = sorted(pathlib.Path(path).iterdir()) if (path := os.environ.get("MARTLET_READERS")) else []


@pytest.fixture(scope="module")
def topics():
    with Cluster(3, **BROKER_SETTINGS) as cluster:
        yield CompactedTopics(cluster.start()).write()


@pytest.fixture(
    scope="module", params=["librdkafka", "kafka-python", "aiokafka", "sarama", *FURTHER_READERS], ids=os.path.basename
)
def reader(request, tmp_path_factory):
    if request.param in FURTHER_READERS:
        return [request.param]
    if request.param != "sarama":
        return [sys.executable, SOURCES / "python_reader.py", request.param]
    if reason := has_go("github.com/Shopify/sarama"):
        pytest.skip(reason)
    program = tmp_path_factory.mktemp("sarama") / "reader"
    build_go(program, SOURCES / "reader.go", SOURCES / "sarama.go")
    return [program]


@pytest.mark.parametrize("isolation", ISOLATION_LEVELS)
@pytest.mark.parametrize("topic", TOPICS)
def test_client_reads_exactly_the_remaining_records_from_every_offset(topics, reader, topic, isolation):
    topics.check(reader, topic, isolation)


def test_only_the_last_batch_of_an_active_producer_remains_as_an_empty_batch(topics):
    last_aborted = max(record.offset for record in topics.written["transactions"] if record.is_aborted)
    empty = {topic: [batch.last_offset for batch in topics.batches(topic) if not batch.records] for topic in TOPICS}
    assert empty == {topic: [last_aborted] if topic in ("transactions", "expired") else [] for topic in TOPICS}


def test_compaction_keeps_the_codec_of_each_batch(topics):
    assert {batch.codec for topic in ("plain", "codecs") for batch in topics.batches(topic)} == set(range(5))
