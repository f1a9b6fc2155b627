public import Bytes
public import Wire

/// The phase of an attempt to undelete a topic. An attempt moves from `restoring` to `restored` or to `failed`.
public enum RestorePhase: Int8, Sendable {
    /// The brokers are putting the logs in place. The topic does not exist yet, but its name is reserved.
    case restoring = 1
    /// The controller has created the topic.
    case restored = 2
    /// The attempt has failed, and the topic is still deleted.
    case failed = 3
}

/// The operation that a `DeletedTopicsCommand` requests.
public enum DeletedTopicsAction: Int8, Sendable {
    case list = 0
    case undelete = 1
    case purge = 2
}

extension DeletedTopicRestore {
    /// The phase of the attempt. An unknown code counts as a failed attempt.
    public var phase: RestorePhase {
        get { RestorePhase(rawValue: phaseCode) ?? .failed }
        set { phaseCode = newValue.rawValue }
    }
}

extension DeletedTopicsResult.DeletedTopicListing {
    /// The phase of the latest undeletion attempt, or nil if there was no attempt.
    public var phase: RestorePhase? { RestorePhase(rawValue: phaseCode) }
}

extension DeletedTopicReport.PartitionCopy {
    /// The end offset of a copy that the broker has released or lost.
    public static let gone: Int64 = -1
    /// The end offset of a copy that the broker cannot read at present, for example in an offline log directory.
    public static let unavailable: Int64 = -2
}

extension DeletedTopicReport.TopicCopies {
    /// Returns this report combined with the broker's previous report about the same topic.
    ///
    /// A broker cannot distinguish a log that never had a record, and therefore has no files, from a log whose files
    /// have disappeared. The previous report makes that distinction, and preserves the high watermark of a lost copy.
    public func merged(with previous: Self?) -> Self {
        guard let previous else { return self }
        let known = Dictionary(previous.partitions.map { ($0.index, $0) }) { first, _ in first }
        var merged = self
        for (position, copy) in partitions.enumerated() {
            guard let earlier = known[copy.index] else { continue }
            merged.partitions[position].highWatermark = max(
                copy.highWatermark, earlier.highWatermark)
            if copy.endOffset == 0, earlier.endOffset != 0,
                earlier.endOffset != DeletedTopicReport.PartitionCopy.unavailable
            {
                merged.partitions[position].endOffset = DeletedTopicReport.PartitionCopy.gone
            }
        }
        return merged
    }
}

/// A message about deleted topics that travels in a tagged field, or is stored in the values of config records
/// (decision 0154). Apache Kafka ignores it in both places.
public protocol DeletedTopicMessage: WireMessage {}

extension DeletedTopicLayout: DeletedTopicMessage {}
extension DeletedTopicRestore: DeletedTopicMessage {}
extension DeletedTopicReport: DeletedTopicMessage {}
extension DeletedTopicsCommand: DeletedTopicMessage {}
extension DeletedTopicsResult: DeletedTopicMessage {}

extension DeletedTopicMessage {
    /// The tag number of the field, chosen far above the tags that Kafka assigns.
    public static var tag: UInt32 { 0x4d32 }

    /// The number of bytes in one config value. Their base64 encoding stays below the limit of 32,767 bytes per string.
    private static var bytesPerConfigValue: Int { 24_000 }

    /// Decodes the message from the tagged fields of a request or response. Returns nil if the field is absent.
    public init?(in fields: [RawTaggedField]) throws(DecodeError) {
        guard let field = fields.first(where: { $0.tag == Self.tag }) else { return nil }
        var reader = ByteReader(field.data)
        try self.init(from: &reader, version: 0)
    }

    /// Decodes the message from the result of `configValues()`. Returns nil if the values are missing or malformed.
    public init?(configValues: [String]) {
        guard !configValues.isEmpty, let bytes = SharedBytes(base64: configValues.joined()) else {
            return nil
        }
        var reader = ByteReader(bytes)
        do throws(DecodeError) {
            try self.init(from: &reader, version: 0)
        } catch {
            return nil
        }
    }

    /// Encodes the message as a tagged field. No string in the message may be longer than 32,767 bytes.
    public func field() -> RawTaggedField { RawTaggedField(tag: Self.tag, data: encoded()) }

    /// Encodes the message as base64, split into strings that each fit in a config record. No string in the message may
    /// be longer than 32,767 bytes.
    public func configValues() -> [String] {
        let digits = Array(encoded().base64.utf8)
        let length = Self.bytesPerConfigValue / 3 * 4
        return stride(from: 0, to: digits.count, by: length).map {
            String(decoding: digits[$0..<min($0 + length, digits.count)], as: UTF8.self)
        }
    }

    private func encoded() -> SharedBytes {
        var writer = ByteWriter(capacity: 256)
        do throws(EncodeError) {
            try encode(to: &writer, version: 0)
        } catch {
            preconditionFailure("the strings of a \(Self.schemaName) must be bounded: \(error)")
        }
        return writer.finish()
    }
}

extension RetainedOffsetKey {
    /// The record type in `__consumer_offsets`. Kafka's coordinator skips record types that it does not know.
    static let typeID: Int16 = 0x4d32

    /// Encodes the key with its record type.
    func framed() throws(EncodeError) -> SharedBytes {
        var writer = ByteWriter(capacity: 64)
        writer.int16(Self.typeID)
        try encode(to: &writer, version: 0)
        return writer.finish()
    }
}
