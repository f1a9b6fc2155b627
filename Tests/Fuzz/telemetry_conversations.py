"""The conversation of a client that pushes its metrics (KIP-714)."""

import gzip
import struct

import independent_codec as codec

import configs
import mutation

UNCOMPRESSED, GZIP = 0, 1
NAMES = mutation.SHORT_STRINGS + ["org.apache.kafka.a.b", '"\n\\', "x" * 300]


def field(number, *parts):
    """A length-delimited Protocol Buffers field."""
    body = b"".join(parts)
    return codec.varint(number << 3 | 2) + codec.varint(len(body)) + body


def metrics_data(rng):
    """An OpenTelemetry MetricsData message with extreme names and values. Half of the messages are corrupt."""

    def text():
        return rng.choice(NAMES).encode(errors="replace")

    def point():
        attributes = [field(7, field(1, text()), field(2, field(1, text()))) for _ in range(rng.choice([0, 1, 20]))]
        return field(1, b"\x21" + struct.pack("<d", rng.choice(mutation.FLOATS)), *attributes)

    def metric():
        return field(2, field(1, text()), field(rng.choice([5, 7]), point(), point(), b"\x10\x01\x18\x01"))

    data = bytearray(field(1, field(2, *(metric() for _ in range(rng.randint(1, 5))))))
    for _ in range(rng.choice([0, 0, 1, 4])):
        data[rng.randrange(len(data))] = rng.choice([0, 0x7F, 0x80, 0xFF, rng.randrange(256)])
    return bytes(data)


def telemetry(s):
    resource = dict(ResourceType=configs.CLIENT_METRICS, ResourceName="everything")
    s.admin("IncrementalAlterConfigs", Resources=[dict(resource, Configs=[dict(Name="metrics", Value="*")])])
    # An instance may push only once per interval, so each push has its own.
    for _ in range(30):
        instance = s.uuid()
        subscription = s.call("GetTelemetrySubscriptions", ClientInstanceId=instance).get("SubscriptionId", 0)
        compression, data = s.rng.choice([UNCOMPRESSED, GZIP]), metrics_data(s.rng)
        s.call(
            "PushTelemetry",
            ClientInstanceId=instance,
            SubscriptionId=subscription,
            Terminating=s.rng.random() < 0.2,
            CompressionType=compression,
            Metrics=gzip.compress(data, mtime=0) if compression == GZIP else data,
        )


CONVERSATIONS = [telemetry]
