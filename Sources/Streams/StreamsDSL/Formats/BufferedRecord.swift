import Serialization
import StreamsCore

/// An entry of a suppression buffer or of the grace buffer of a join (Kafka's `BufferValue`, version 3).
///
/// The layout is `record context ‖ prior ‖ old ‖ new ‖ buffer time`.
struct BufferedRecord {
    var context: RecordContext
    /// The value that was last forwarded to downstream operators.
    var prior: [UInt8]?
    var old: [UInt8]?
    var new: [UInt8]?
    var bufferTime: Int64 = 0

    /// The special length that is encoded instead of the old value if the old value equals `prior`.
    private static var sameAsPrior: Int32 { -2 }

    /// The entry's size in memory, excluding its key, as Kafka estimates it. A buffer's byte limit uses this estimate.
    var estimatedSize: Int {
        let values = (prior?.count ?? 0) + (old == prior ? 0 : old?.count ?? 0) + (new?.count ?? 0)
        let headers = context.headers.reduce(0) { $0 + $1.key.utf16.count + ($1.value?.count ?? 0) }
        return 28 + values + headers + (context.topic?.utf16.count ?? 0)
    }

    static var serde: Serde<BufferedRecord> {
        Serde(
            serialize: { record, _ in record.encoded },
            deserialize: { bytes, _ in
                guard let record = decode(bytes) else {
                    throw SerializationError(
                        "The buffered record is corrupt, or was written by Kafka Streams before version 2.7."
                    )
                }
                return record
            })
    }

    private var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(estimatedSize + 24)
        bytes.append(int64: context.timestamp)
        bytes.append(int64: context.offset)
        bytes.append(sized: Array((context.topic ?? "").utf8))
        bytes.append(int32: context.partition)
        bytes.append(int32: Int32(clamping: context.headers.count))
        for header in context.headers {
            bytes.append(sized: Array(header.key.utf8))
            bytes.append(sized: header.value)
        }
        bytes.append(sized: prior)
        if old != nil, old == prior {
            bytes.append(int32: Self.sameAsPrior)
        } else {
            bytes.append(sized: old)
        }
        bytes.append(sized: new)
        bytes.append(int64: bufferTime)
        return bytes
    }

    private static func decode(_ bytes: [UInt8]) -> BufferedRecord? {
        var reader = BigEndianReader(bytes)
        guard let context = decodeContext(&reader), let prior = reader.readLengthPrefixedBytes()
        else { return nil }
        var lookahead = reader
        var old = prior
        if lookahead.int32() == sameAsPrior {
            reader = lookahead
        } else {
            guard let value = reader.readLengthPrefixedBytes() else { return nil }
            old = value
        }
        guard let new = reader.readLengthPrefixedBytes(), let time = reader.int64(),
            reader.remaining == 0
        else {
            return nil
        }
        return BufferedRecord(context: context, prior: prior, old: old, new: new, bufferTime: time)
    }

    private static func decodeContext(_ reader: inout BigEndianReader) -> RecordContext? {
        guard let timestamp = reader.int64(), let offset = reader.int64(),
            let topic = reader.readLengthPrefixedBytes(), let partition = reader.int32(),
            let count = reader.int32()
        else { return nil }
        var context = RecordContext(partition: partition, offset: offset, timestamp: timestamp)
        if let topic, !topic.isEmpty { context.topic = String(decoding: topic, as: UTF8.self) }
        for _ in 0..<max(count, 0) {
            guard case let key?? = reader.readLengthPrefixedBytes(),
                let value = reader.readLengthPrefixedBytes()
            else { return nil }
            context.headers.append(
                RecordHeader(key: String(decoding: key, as: UTF8.self), value: value))
        }
        return context
    }
}
