"""Tests Kafka's Java client, and uses Kafka's classes as an oracle for the bytes that Martlet writes."""

import glob
import json
import os
import re
import subprocess
import sys
import unittest

from support import JAVA_PROGRAMS, ROOT
from support.clients.client_programs import Programs
from support.clients.codec_comparison import FieldByField

sys.path.insert(0, os.path.join(ROOT, "Tests", "Unit", "Formats", "WireMessagesTests"))

import independent_codec  # noqa: E402

from support.clients import java_client  # noqa: E402
from support.cluster import run  # noqa: E402

# Fields that have another name in the client's version of Kafka.
RENAMED = {"GenerationIdOrMemberEpoch": "generationId", "AcceptableRecoveryLagLegacy": "acceptableRecoveryLag"}


def oracle(*arguments, **more):
    done = subprocess.run(
        [*java_client.command(JAVA_PROGRAMS, "Oracle"), *arguments], capture_output=True, text=True, timeout=120, **more
    )
    if done.returncode != 0:
        raise AssertionError(done.stderr[-3000:])
    return done.stdout.splitlines()


def in_hex(value):
    """Converts a value from the independent codec to the oracle's format, which prints strings and bytes in hex."""
    if isinstance(value, list):
        return [in_hex(element) for element in value]
    if isinstance(value, str):
        return value.encode().hex()
    return value.hex() if isinstance(value, bytes) else value


class Java(Programs, unittest.TestCase):
    @classmethod
    def missing_prerequisite(cls):
        return java_client.missing_prerequisite()

    @classmethod
    def build(cls):
        cls.command = java_client.command(JAVA_PROGRAMS, "Main")

    def run_java(self, program, *arguments):
        done = subprocess.run(
            [*java_client.command(JAVA_PROGRAMS, program), *arguments], capture_output=True, text=True, timeout=120
        )
        self.assertEqual(done.returncode, 0, done.stderr[-3000:])

    def test_java_admin_client_operations_succeed(self):
        self.run_java("Administration", "served", self.cluster.bootstrap, "made-by-java")

    def test_java_producer_commits_and_aborts_with_both_transaction_versions(self):
        self.run_java("Transactions", self.cluster.bootstrap, self.topic(3, "-new"), self.topic(3, "-new-copy"))
        level = ["features", "--bootstrap-server", self.cluster.bootstrap]
        run(*level, "downgrade", "--feature", "transaction.version=0")
        self.addCleanup(run, *level, "upgrade", "--feature", "transaction.version=2")
        self.run_java("Transactions", self.cluster.bootstrap, self.topic(3, "-old"), self.topic(3, "-old-copy"))

    def test_java_admin_client_fails_fast_on_unsupported_apis(self):
        self.run_java("Administration", "unserved", self.cluster.bootstrap, "refused-by-java")

    def test_kafka_java_classes_read_log_segments_in_every_compression_codec(self):
        # Cover batches as the producer compressed them and batches that the broker recompressed.
        # The records have timestamps in 1970, so the default retention would delete them.
        kept = {
            self.topic(1, f"-{codec}", compression_type=codec, retention_ms=-1): codec
            for codec in ["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]
        }
        self.run_java("Codecs", self.cluster.bootstrap, *kept)
        data = os.path.join(self.cluster.nodes[1].directory, "data")
        self.cluster.nodes[1].wait_for_write_back()
        seen = oracle("segments", *(glob.glob(f"{data}/{topic}-0/*.log")[0] for topic in kept))
        for line, codec in zip(seen, kept.values()):
            codecs = {"producer": "gzip,lz4,none,snappy,zstd", "uncompressed": "none"}.get(codec, codec)
            self.assertEqual(line.split()[2:], ["500", codecs])
        self.assertIn("LEADER_CHANGE", oracle("segments", *glob.glob(f"{data}/__cluster_metadata-0/*.log"))[0])

    def test_advertised_api_versions_match_the_java_client(self):
        known = {line.split(" ", 4)[0]: line.split(" ", 4)[1:] for line in oracle("apis")}
        # The client is from Kafka 4.3, and Kafka 4.4 added one version to each of these APIs.
        extended_in_kafka_4_4 = {
            "ApiVersions",
            "DeleteGroups",
            "StreamsGroupDescribe",
            "StreamsGroupHeartbeat",
            "TxnOffsetCommit",
        }
        output = run("broker-api-versions", "--bootstrap-server", self.cluster.bootstrap).stdout
        for name, key, first, last in set(re.findall(r"(\w+)\((\d+)\): (\d+) to (\d+)", output)):
            with self.subTest(api=name):
                # Kafka also advertises Produce from version 0, for old librdkafka releases.
                lowest = "0" if name == "Produce" else known[key][1]
                highest = int(known[key][2]) + (name in extended_in_kafka_4_4)
                self.assertEqual([name, first, int(last)], [known[key][0], lowest, highest])
                self.assertIn("BROKER", known[key][3])


class Messages(FieldByField, unittest.TestCase):
    """Checks every version of every message in the Java client, as test_codec.py does for kafka-python."""

    def found(self, theirs, name):
        lowered = name[0].lower() + name[1:]
        return theirs[lowered if lowered in theirs else RENAMED[name]]

    def compare_plain(self, found, wanted, here):
        self.assertEqual(found, in_hex(wanted), here)

    def test_java_client_decodes_and_encodes_every_sample_message_identically(self):
        reason = java_client.missing_prerequisite()
        if reason:
            self.skipTest(reason)
        samples = list(independent_codec.samples())
        lines = oracle(
            "messages",
            input="".join(
                f"{message['name']}\t{version}\t{encoded.hex()}\n" for message, version, _, encoded in samples
            ),
        )
        self.assertEqual(len(lines), len(samples))
        compared = 0
        for (message, version, value, encoded), line in zip(samples, lines):
            if not line:
                continue
            with self.subTest(message=message["name"], version=version):
                left, written, theirs = line.split("\t")
                self.assertEqual((left, written), ("0", encoded.hex()))
                self.compare(message, message["fields"], value, json.loads(theirs), version, message["name"])
                compared += 1
        # The count covers all requests and responses of Kafka 4.3, and the other messages in its client.
        self.assertGreater(compared, 600)
