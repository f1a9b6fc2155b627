internal import Configuration
internal import Metadata
internal import Model
internal import Ports
public import WireMessages

extension ShardContext {
    /// The lowest age at which metadata counts as stale. A controller failover takes less time.
    private static let staleMetadataAgeMin = Duration.seconds(5)
    /// The maximum number of unusable logs that the report names.
    private static let unusableLogExamplesMax = 3

    /// This node's report of its own health, for the DescribeCluster response.
    public var healthReport: BrokerHealthReport {
        // The metadata loop may have read the clock later than this loop.
        let age = node.health.heartbeatState.metadataCurrentAsOf.map { max(loop.now - $0, .zero) }
        let ageMax = max(Self.staleMetadataAgeMin, node.configuration.heartbeatInterval * 3)
        var digest: UInt64 = 0
        image.forEachTopic { digest &+= $0.id.uuid.low }
        for broker in image.allBrokers {
            digest &+= UInt64(truncatingIfNeeded: broker.epoch.rawValue)
        }
        let unusable = node.health.unusableLogs
        let logProblem =
            "it has no usable log for \(unusable.count) of the partitions that it leads: "
            + unusable.prefix(Self.unusableLogExamplesMax).joined(separator: "; ")
        return BrokerHealthReport(
            brokerID: nodeID, metadataAge: age, isMetadataStale: age.map { $0 > ageMax } ?? true,
            metadataOffset: image.position.lastOffset, metadataDigest: digest,
            problem: node.health.readinessProblem(at: loop.now)
                ?? (unusable.isEmpty ? nil : logProblem),
            unusableLogCount: unusable.count)
    }
}
