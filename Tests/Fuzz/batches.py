"""Record batches with a correct checksum, optionally with boundary values in header and record fields."""

import gzip
import struct
import time

import independent_codec as codec
from kafka.record.util import calc_crc32c

import mutation
from support.clients.raw_client import record_field, zigzag

TRANSACTIONAL = 0x10
HEADER_TYPES = {
    "base_offset": "int64",
    "leader_epoch": "int32",
    "last_offset_delta": "int32",
    "first_timestamp": "int64",
    "max_timestamp": "int64",
    "producer_id": "int64",
    "producer_epoch": "int16",
    "sequence": "int32",
    "count": "int32",
}


def compress(codec_id, data):
    """Frames `data` for a codec. Snappy, LZ4 and zstd use stored blocks, which need no library."""
    blocks = [data[start : start + 60_000] for start in range(0, len(data), 60_000)]
    if codec_id == 1:
        return gzip.compress(data, 1, mtime=0)
    if codec_id == 2:
        return codec.varint(len(data)) + b"".join(struct.pack("<BH", 61 << 2, len(each) - 1) + each for each in blocks)
    if codec_id == 3:
        stored = b"".join(struct.pack("<I", len(each) | 1 << 31) + each for each in blocks)
        return bytes.fromhex("04224d18604082") + stored + bytes(4)
    if codec_id == 4:
        stored = b"".join((len(each) << 3).to_bytes(3, "little") + each for each in blocks)
        return bytes.fromhex("28b52ffd0058") + stored + b"\1\0\0"
    return data


def record(rng, index, timestamp_delta, is_mutated):
    key = rng.choice([b"a", b"b", b"c", b""])
    value = rng.choice([b"value", b"v" * 300, b"", None])
    offset_delta, header_count = index, 1
    change = rng.randrange(14) if is_mutated else None
    if change == 0:
        offset_delta = mutation.integer(rng, "int32", index)
    elif change == 1:
        header_count = mutation.integer(rng, "int32")
    elif change == 2:
        key = None
    elif change == 3:
        value = bytes(rng.choices([5_000, 70_000, 600_000], [10, 5, 1])[0])
    body = (
        b"\0"
        + zigzag(timestamp_delta)
        + zigzag(offset_delta)
        + record_field(key)
        + record_field(value)
        + zigzag(header_count)
        + record_field(b"header")
        + record_field(None)
    )
    return record_field(body)


def build(rng, count=3, producer=(-1, -1), sequence=-1, attributes=0, is_mutated=False):
    now = int(time.time() * 1000)
    header = dict(
        base_offset=0,
        leader_epoch=-1,
        last_offset_delta=count - 1,
        first_timestamp=now,
        max_timestamp=now,
        producer_id=producer[0],
        producer_epoch=producer[1],
        sequence=sequence,
        count=count,
    )
    deltas = [0] * count
    attributes |= rng.choice([0, 0, 0, 1, 2, 3, 4])
    change = rng.random() if is_mutated else 1
    if change < 0.3:
        # Extreme timestamps that are consistent with each other pass validation and reach the log.
        header["first_timestamp"] = header["max_timestamp"] = mutation.integer(rng, "int64", now)
    elif change < 0.45:
        deltas[-1] = mutation.integer(rng, "int64", now)
        header["max_timestamp"] = min(now + max(deltas), 2**63 - 1)
    elif change < 0.55:
        attributes ^= 1 << rng.randrange(8)
    elif change < 0.9:
        for name in rng.sample(list(HEADER_TYPES), rng.choice([1, 1, 2, 3])):
            header[name] = mutation.integer(rng, HEADER_TYPES[name], header[name])
    records = b"".join(record(rng, index, delta, is_mutated) for index, delta in enumerate(deltas))
    base_offset, leader_epoch, *rest = header.values()
    body = struct.pack(">hiqqqhii", attributes, *rest) + compress(attributes & 7, records)
    return struct.pack(">qiibI", base_offset, len(body) + 9, leader_epoch, 2, calc_crc32c(body)) + body
