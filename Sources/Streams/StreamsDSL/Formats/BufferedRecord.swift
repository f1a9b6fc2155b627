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
                guard let record = decode(bytes) else { throw corruption }
                return record
            })
    }

    private static var corruption: SerializationError {
        SerializationError("The buffered record is corrupt, or has an unknown version.")
    }

    var encoded: [UInt8] {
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

/// The layouts in the changelog of a suppression buffer (Kafka's
/// `TimeOrderedKeyValueBufferChangelogDeserializationHelper`). The header `v` of a changelog record has the version.
///
/// - Version 0, without the header: `buffer time ‖ old ‖ new`.
/// - Version 1: `buffer time ‖ record context ‖ change`, where the change is a length-prefixed `old ‖ new`.
/// - Version 2: `record context ‖ change ‖ prior ‖ buffer time`.
/// - Version 3: the current layout.
extension BufferedRecord {
    /// The headers of a changelog record in the current layout.
    static var changelogHeaders: [RecordHeader] { [RecordHeader(key: "v", value: [3])] }

    /// Decodes the value of a changelog record in any layout. Versions 0 and 1 have no prior value, so the old value
    /// takes its place.
    init(changelogValue bytes: [UInt8], timestamp: Int64, headers: [RecordHeader]) throws {
        let decoded: BufferedRecord?
        if let header = headers.last(where: { $0.key == "v" }) {
            switch header.value ?? [] {
            case [1]: decoded = Self.decodeVersion1(bytes)
            // Kafka 2.4.0, 2.4.1 and 2.5.0 wrote the layout of version 3 with the header of version 2.
            case [2]: decoded = Self.decodeVersion2(bytes) ?? Self.decode(bytes)
            case [3]: decoded = Self.decode(bytes)
            default: decoded = nil
            }
        } else {
            decoded = Self.decodeVersion0(
                bytes, RecordContext(timestamp: timestamp, headers: headers))
        }
        guard let decoded else { throw Self.corruption }
        self = decoded
    }

    private static func decodeVersion0(_ bytes: [UInt8], _ context: RecordContext)
        -> BufferedRecord?
    {
        var reader = BigEndianReader(bytes)
        guard let time = reader.int64(), let change = reader.bytes(count: reader.remaining) else {
            return nil
        }
        return decodeChange(change, context, bufferTime: time)
    }

    private static func decodeVersion1(_ bytes: [UInt8]) -> BufferedRecord? {
        var reader = BigEndianReader(bytes)
        guard let time = reader.int64(), let context = decodeContext(&reader),
            case let change?? = reader.readLengthPrefixedBytes(), reader.remaining == 0
        else { return nil }
        return decodeChange(change, context, bufferTime: time)
    }

    private static func decodeVersion2(_ bytes: [UInt8]) -> BufferedRecord? {
        var reader = BigEndianReader(bytes)
        guard let context = decodeContext(&reader),
            case let change?? = reader.readLengthPrefixedBytes(),
            let prior = reader.readLengthPrefixedBytes(), let time = reader.int64(),
            reader.remaining == 0
        else { return nil }
        var record = decodeChange(change, context, bufferTime: time)
        record?.prior = prior
        return record
    }

    private static func decodeChange(_ bytes: [UInt8], _ context: RecordContext, bufferTime: Int64)
        -> BufferedRecord?
    {
        var reader = BigEndianReader(bytes)
        guard let old = reader.readLengthPrefixedBytes(),
            let new = reader.readLengthPrefixedBytes(),
            reader.remaining == 0
        else { return nil }
        return BufferedRecord(
            context: context, prior: old, old: old, new: new, bufferTime: bufferTime)
    }
}
