"""Encodes the record batches of histories, and decodes the batches of responses."""

import gzip
import struct

from kafka.record.util import calc_crc32c

from support.clients.raw_client import codec, record_field, zigzag

GZIP, CODEC_MASK, TRANSACTIONAL, CONTROL, DELETE_HORIZON = 1, 7, 0x10, 0x20, 0x40
# The fields before the checksummed part of a batch, and the fields of that part before the records.
PREFIX, HEADER = struct.Struct(">qiibI"), struct.Struct(">hiqqqhii")
HEADER_FIELDS = "Attributes LastOffsetDelta BaseTimestamp MaxTimestamp ProducerId ProducerEpoch BaseSequence Count"
# The length in a batch does not count the base offset and the length itself.
LENGTH_END = 12
DEFECTS = ("checksum", "count", "control", "magic", "truncated", "two batches", "base offset", "max timestamp")


def encode(batch, producer_id=-1, epoch=-1, sequence=-1):
    """Returns the bytes of a `history.Batch`."""
    count, defect = len(batch.records), batch.defect
    records = b"".join(
        record_field(b"\0" + zigzag(index) + zigzag(index) + record_field(key) + record_field(value) + zigzag(0))
        for index, (key, value) in enumerate(batch.records)
    )
    attributes = GZIP * batch.is_compressed | TRANSACTIONAL * batch.is_transactional | CONTROL * (defect == "control")
    max_timestamp = batch.timestamp + count - 1 + (defect == "max timestamp")
    header = attributes, count - 1, batch.timestamp, max_timestamp, producer_id, epoch, sequence
    body = HEADER.pack(*header, count + (defect == "count"))
    body += gzip.compress(records, mtime=0) if batch.is_compressed else records
    length = PREFIX.size - LENGTH_END + len(body)
    checksum = calc_crc32c(body) ^ (defect == "checksum")
    data = PREFIX.pack(5 * (defect == "base offset"), length, -1, 2 + (defect == "magic"), checksum) + body
    return {"truncated": data[:-1], "two batches": data * 2}.get(defect, data)


def decode(data):
    """Returns the complete batches in `data` as dictionaries. Clients discard a partial batch at the end."""
    decoded = []
    while len(data) >= PREFIX.size:
        offset, length, leader_epoch, magic, checksum = PREFIX.unpack_from(data)
        if len(data) < LENGTH_END + length:
            break
        body, data = data[PREFIX.size : LENGTH_END + length], data[LENGTH_END + length :]
        batch = dict(zip(HEADER_FIELDS.split(), HEADER.unpack_from(body)))
        batch |= dict(BaseOffset=offset, LeaderEpoch=leader_epoch, Magic=magic, IsIntact=calc_crc32c(body) == checksum)
        records = body[HEADER.size :]
        if records and batch["Attributes"] & CODEC_MASK == GZIP:
            records = gzip.decompress(records)
        reader = codec.Reader(records)
        batch["Contents"] = [decode_record(reader, batch) for _ in range(batch["Count"])]
        decoded.append(batch)
    return decoded


def decode_record(reader, batch):
    def number():
        value = reader.varint()
        return value >> 1 ^ -(value & 1)

    def field():
        size = number()
        return None if size < 0 else reader.take(size)

    reader = codec.Reader(field())
    reader.take(1)
    record = dict(Timestamp=batch["BaseTimestamp"] + number(), Offset=batch["BaseOffset"] + number(), Key=field())
    record |= dict(Value=field(), Headers=[[field(), field()] for _ in range(number())])
    if batch["Attributes"] & CONTROL:
        record["MarkerVersion"], record["CoordinatorEpoch"] = struct.unpack(">hi", record.pop("Value"))
    return record
