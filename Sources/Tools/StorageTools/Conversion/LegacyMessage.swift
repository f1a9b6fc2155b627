internal import Bytes
internal import Compression
internal import Model
internal import Records

/// The reason why an entry of a segment cannot be converted.
struct InvalidEntry: Error, Equatable {
    let reason: String

    init(_ reason: String) { self.reason = reason }
}

/// A *legacy message*: an entry of a segment in message format v0 or v1, which Kafka wrote before 0.11 (Kafka's
/// `AbstractLegacyRecordBatch`).
///
/// The layout is offset, size, CRC-32, magic, attributes, timestamp (v1 only), key and value. The value of a compressed
/// message is a sequence of uncompressed *inner messages*, and its offset is the offset of the last inner message.
struct LegacyMessage {
    /// The size in bytes up to which a converted batch may exceed its message. A consumer's default
    /// `max.partition.fetch.bytes` and the lowest `segment.bytes` have this value.
    static let batchBytesMax = 1 << 20

    /// The records with their absolute offsets and the timestamps that a consumer receives. The array is never empty.
    let records: [Record]
    let timestampType: TimestampType
    let lastOffset: Offset
    private let compression: CompressionCodec
    private let sizeInBytes: Int

    /// Returns true if the magic byte of a complete entry is 0 or 1.
    static func isLegacy(_ entry: SharedBytes) -> Bool {
        entry[RecordBatchHeader.FieldOffset.magic] < 2
    }

    /// Decodes a complete entry, and verifies its CRC and the CRCs of its inner messages.
    init(_ entry: SharedBytes) throws(InvalidEntry) {
        var reader = ByteReader(entry)
        let outer = try Fields(from: &reader)
        sizeInBytes = entry.count
        compression = outer.compression
        timestampType = outer.hasLogAppendTime ? .logAppendTime : .createTime
        lastOffset = Offset(outer.offset)
        let inner = outer.compression == .none ? [outer] : try outer.innerMessages()
        guard let first = inner.first, let last = inner.last else {
            throw InvalidEntry("the compressed message is empty")
        }
        guard zip(inner, inner.dropFirst()).allSatisfy({ $0.offset < $1.offset }),
            last.offset <= outer.offset
        else { throw InvalidEntry("the offsets of the inner messages are out of order") }
        // Inner offsets are absolute in format v0. In format v1, only their distances are meaningful (KIP-31).
        let base = outer.magic == 0 ? 0 : outer.offset - last.offset
        guard outer.offset - (base + first.offset) <= Int64(Int32.max) else {
            throw InvalidEntry("the message spans more offsets than a record batch can")
        }
        records = inner.map { message in
            Record(
                offset: Offset(base + message.offset),
                timestamp: outer.hasLogAppendTime ? outer.timestamp : message.timestamp,
                key: message.key, value: message.value)
        }
    }

    /// Returns the message as record batches with the same codec. The result is one batch, unless that batch would
    /// exceed both the message's size and `batchBytesMax`.
    ///
    /// The result does not depend on the neighboring messages, so replicas that have rolled their segments at different
    /// offsets still get identical batches.
    func batches(leaderEpoch: LeaderEpoch) throws(InvalidEntry) -> [RecordBatchView] {
        do {
            return try batches(of: records[...], through: lastOffset, leaderEpoch).map {
                try RecordBatchView($0)
            }
        } catch {
            throw InvalidEntry("the records cannot be encoded: \(error)")
        }
    }

    private func batches(of part: ArraySlice<Record>, through last: Offset, _ epoch: LeaderEpoch)
        throws(CompressionError) -> [SharedBytes]
    {
        let first = part[part.startIndex]
        var options = RecordBatchBuilder.Options()
        (options.baseOffset, options.partitionLeaderEpoch) = (first.offset, epoch)
        (options.compression, options.timestampType) = (compression, timestampType)
        var builder = RecordBatchBuilder(options, capacity: RecordBatchHeader.size + sizeInBytes)
        for record in part { builder.append(record) }
        let batch = try builder.finish(lastOffset: last)
        guard part.count > 1, batch.count > max(sizeInBytes, Self.batchBytesMax) else {
            return [batch]
        }
        let middle = part.startIndex + part.count / 2
        return try batches(of: part[..<middle], through: part[middle - 1].offset, epoch)
            + batches(of: part[middle...], through: last, epoch)
    }
}

/// The fields of an outer or inner message.
private struct Fields {
    let offset: Int64
    let magic: Int8
    let compression: CompressionCodec
    let hasLogAppendTime: Bool
    /// The timestamp, which is -1 in format v0.
    let timestamp: Timestamp
    let key: SharedBytes?
    let value: SharedBytes?

    init(from reader: inout ByteReader) throws(InvalidEntry) {
        let (storedCRC, body): (UInt32, SharedBytes)
        let attributes: Int8
        do throws(DecodeError) {
            offset = try reader.int64()
            let size = Int(try reader.int32())
            storedCRC = try reader.uint32()
            body = try reader.bytes(max(size - 4, 0))
            var fields = ByteReader(body)
            magic = try fields.int8()
            attributes = try fields.int8()
            timestamp = magic == 0 ? .none : Timestamp(try fields.int64())
            key = try Self.nullableBytes(from: &fields)
            value = try Self.nullableBytes(from: &fields)
            try fields.finish()
        } catch {
            throw InvalidEntry("the message is malformed: \(error)")
        }
        guard RawCompression.crc32(body) == storedCRC else {
            throw InvalidEntry("the message fails its CRC check")
        }
        guard magic == 0 || magic == 1, (0..<Int64.max - Int64(Int32.max)).contains(offset),
            let codec = CompressionCodec(rawValue: UInt8(attributes & 7)), codec != .zstd
        else { throw InvalidEntry("the message has an invalid offset, magic byte or codec") }
        compression = codec
        hasLogAppendTime = magic == 1 && attributes & 8 != 0
    }

    private static func nullableBytes(from reader: inout ByteReader) throws(DecodeError)
        -> SharedBytes?
    {
        let count = try reader.int32()
        return count < 0 ? nil : try reader.bytes(Int(count))
    }

    /// Decompresses the value. As in Kafka, an inner message may have another magic byte than the outer message,
    /// because the cleaner of Kafka 0.10 wrote such messages (KAFKA-4298).
    func innerMessages() throws(InvalidEntry) -> [Fields] {
        guard var payload = value else { return [] }
        if magic == 0, compression == .lz4 { payload = LZ4FrameHeader.correctingChecksum(payload) }
        var reader: ByteReader
        do throws(CompressionError) {
            reader = ByteReader(
                try compression.decompress(payload, limit: RecordBatchView.maxDecompressedBytes))
        } catch {
            throw InvalidEntry("the message cannot be decompressed: \(error)")
        }
        var messages: [Fields] = []
        while reader.remaining > 0 { messages.append(try Fields(from: &reader)) }
        guard messages.allSatisfy({ $0.compression == .none }) else {
            throw InvalidEntry("an inner message is compressed")
        }
        return messages
    }
}
