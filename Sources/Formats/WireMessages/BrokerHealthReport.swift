internal import Bytes
public import Model
public import Wire

/// A broker's report of its own health, sent as a tagged field of the DescribeCluster response (docs/design/health.md).
///
/// A broker responds to DescribeCluster and Metadata from its local copy of the metadata, even if it has lost contact
/// with the controllers. The report lets a tool determine how old that copy is.
public struct BrokerHealthReport: Hashable, Sendable {
    /// The tag number of the field, in both the request and the response.
    public static let tag: UInt32 = 0x4d76
    /// The empty field with which a client requests the report. Apache Kafka ignores the field.
    public static var requestField: RawTaggedField { RawTaggedField(tag: tag, data: .empty) }

    /// The size of the broker ID (int32), the age in milliseconds (int32), the stale flag (int8), the offset (int64),
    /// the digest (int64) and the number of unusable logs (int32). The rest of the field is the problem in UTF-8.
    private static let fixedSize = 29
    private static let problemBytesMax = 1_024

    public let brokerID: BrokerID
    /// The time since the broker last knew that its metadata was current, or nil if it has not known that yet.
    public let metadataAge: Duration?
    /// True if the metadata is older than it is in a healthy cluster.
    public let isMetadataStale: Bool
    /// The last offset of the metadata log that the broker has applied.
    public let metadataOffset: Offset
    /// A hash of the topic IDs and broker epochs at `metadataOffset`. Two brokers with the same offset and different
    /// digests have different metadata logs.
    public let metadataDigest: UInt64
    /// The reason why the broker cannot serve at the moment, such as a stalled disk, or nil.
    public let problem: String?
    /// The number of partitions that the broker leads according to the metadata, but for which it has no usable log.
    public let unusableLogCount: Int

    public init(
        brokerID: BrokerID, metadataAge: Duration?, isMetadataStale: Bool, metadataOffset: Offset,
        metadataDigest: UInt64, problem: String?, unusableLogCount: Int = 0
    ) {
        self.brokerID = brokerID
        self.metadataAge = metadataAge
        self.isMetadataStale = isMetadataStale
        self.metadataOffset = metadataOffset
        self.metadataDigest = metadataDigest
        self.problem = problem
        self.unusableLogCount = unusableLogCount
    }

    /// Decodes the report from the tagged fields of a response. Returns nil if the response has no report.
    public init?(in fields: [RawTaggedField]) {
        guard let data = fields.first(where: { $0.tag == Self.tag })?.data,
            data.count >= Self.fixedSize
        else { return nil }
        brokerID = BrokerID(data.integer(at: 0, as: Int32.self))
        let age = data.integer(at: 4, as: Int32.self)
        metadataAge = age < 0 ? nil : .milliseconds(age)
        isMetadataStale = data[8] != 0
        metadataOffset = Offset(data.integer(at: 9, as: Int64.self))
        metadataDigest = data.integer(at: 17, as: UInt64.self)
        unusableLogCount = max(0, Int(data.integer(at: 25, as: Int32.self)))
        let text = data[Self.fixedSize..<min(data.count, Self.fixedSize + Self.problemBytesMax)]
        problem = text.isEmpty ? nil : String(decoding: text.array, as: UTF8.self)
    }

    /// The report as a tagged field.
    public var field: RawTaggedField {
        var writer = ByteWriter(capacity: Self.fixedSize)
        writer.int32(brokerID.rawValue)
        writer.int32(Int32(clamping: metadataAge?.inMilliseconds ?? -1))
        writer.bool(isMetadataStale)
        writer.int64(metadataOffset.rawValue)
        writer.uint64(metadataDigest)
        writer.int32(Int32(clamping: unusableLogCount))
        writer.utf8(problem ?? "")
        return RawTaggedField(tag: Self.tag, data: writer.finish())
    }
}
