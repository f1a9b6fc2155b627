"""Compares Martlet's codec with kafka-python's for every version of every message that kafka-python supports.

The samples are the bytes in Tests/Unit/Formats/WireMessagesTests/golden.txt, which the generated Swift code reads and
writes.
kafka-python takes its message definitions from Kafka. It must decode the samples to the same values and encode those
values to the same bytes.
"""

import importlib
import os
import pkgutil
import sys
import unittest
import uuid

from support import ROOT

sys.path.insert(0, os.path.join(ROOT, "Tests", "Unit", "Formats", "WireMessagesTests"))

import independent_codec  # noqa: E402
from kafka.protocol.api_message import ApiMessage  # noqa: E402
from kafka.protocol.schemas import BaseField  # noqa: E402

from support.clients.codec_comparison import FieldByField

# Fields that have a different name in kafka-python.
RENAMED = {
    "TopicAuthorizedOperations": "authorized_operations",
    "ClusterAuthorizedOperations": "authorized_operations",
    "GenerationIdOrMemberEpoch": "generation_id",
}


def classes():
    """Returns kafka-python's message classes, keyed by Kafka's message name."""
    for package in ["admin", "consumer", "metadata", "producer", "sasl"]:
        module = importlib.import_module(f"kafka.protocol.{package}")
        for found in pkgutil.walk_packages(getattr(module, "__path__", []), f"{module.__name__}."):
            importlib.import_module(found.name)
    found, waiting = {}, [ApiMessage]
    while waiting:
        children = waiting.pop().__subclasses__()
        waiting += children
        for child in children:
            if getattr(child, "_json", None) and child._class_version is None:
                found[child._json["name"]] = child
    return found


def plain(value):
    """Converts a kafka-python value to the representation of the independent codec."""
    if isinstance(value, memoryview):
        return bytes(value)
    if isinstance(value, uuid.UUID):
        return value.bytes
    if isinstance(value, (list, tuple)):
        return [plain(element) for element in value]
    return value


def bits(operations):
    """Converts a set of bit positions to an integer. None means that only bit 31 is set."""
    return sum(1 << bit for bit in ({31} if operations is None else operations))


class Codec(FieldByField, unittest.TestCase):
    def found(self, theirs, name):
        underscored = BaseField.underscore_name(name)
        return getattr(theirs, underscored if underscored in theirs._struct.fields else RENAMED[name])

    def compare_plain(self, found, wanted, here):
        if isinstance(wanted, int) and isinstance(found, (set, type(None))):
            self.assertEqual(bits(found), wanted & 0xFFFFFFFF, here)
        else:
            self.assertEqual(plain(found), wanted, here)

    def test_kafka_python_decodes_and_encodes_every_sample_message_identically(self):
        known, compared = classes(), set()
        for message, version, value, encoded in independent_codec.samples():
            theirs = known.get(message["name"])
            if theirs is None or version > theirs.max_version:
                continue
            with self.subTest(message=message["name"], version=version):
                flexible = theirs.flexible_version_q(version)
                # Avoid `decode`, because ApiVersionsResponse overrides it to check for an older version first.
                decode = theirs._struct.compiled_decode_from(
                    version, compact=flexible, tagged=flexible, data_class=theirs[None]
                )
                decoded, end = decode(memoryview(encoded), 0)
                self.assertEqual(end, len(encoded))
                self.compare(message, message["fields"], value, decoded, version, message["name"])
                decoded._header = None
                self.assertEqual(bytes(decoded.encode(version=version)).hex(), encoded.hex())
                compared.add(message["name"])
        self.assertEqual(compared, set(known))

    def test_golden_file_matches_the_generated_sample_messages(self):
        with open(os.path.join(os.path.dirname(independent_codec.__file__), "golden.txt")) as file:
            golden = [line.rstrip("\n").split("\t") for line in file]
        samples = [
            [message["name"], str(version), encoded.hex()]
            for message, version, _, encoded in [*independent_codec.samples(), *independent_codec.extension_samples()]
        ]
        self.assertEqual(golden, samples)
