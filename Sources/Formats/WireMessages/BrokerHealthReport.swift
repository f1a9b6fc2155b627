internal import Bytes
public import Model

/// A broker's report of its own health, sent in the DescribeCluster response (docs/design/health.md).
///
/// A broker responds to DescribeCluster and Metadata from its local copy of the metadata, even if it has lost contact
/// with the controllers. The report lets a tool determine how old that copy is.
public struct BrokerHealthReport: Hashable, Sendable {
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

    /// Returns nil if the response has no report, as with Apache Kafka.
    public init?(in response: DescribeClusterResponse) {
        guard let health = response.brokerHealth else { return nil }
        brokerID = BrokerID(health.brokerID)
        metadataAge = health.metadataAgeMs < 0 ? nil : .milliseconds(health.metadataAgeMs)
        isMetadataStale = health.isMetadataStale
        metadataOffset = Offset(health.metadataOffset)
        metadataDigest = UInt64(bitPattern: health.metadataDigest)
        unusableLogCount = max(0, Int(health.unusableLogCount))
        problem =
            health.problem.isEmpty ? nil : health.problem.truncated(toBytes: Self.problemBytesMax)
    }

    /// The value for `DescribeClusterResponse.brokerHealth`.
    public var field: DescribeClusterResponse.BrokerHealth {
        .init(
            brokerID: brokerID.rawValue,
            metadataAgeMs: Int32(clamping: metadataAge?.inMilliseconds ?? -1),
            isMetadataStale: isMetadataStale, metadataOffset: metadataOffset.rawValue,
            metadataDigest: Int64(bitPattern: metadataDigest),
            unusableLogCount: Int32(clamping: unusableLogCount), problem: problem ?? "")
    }
}
