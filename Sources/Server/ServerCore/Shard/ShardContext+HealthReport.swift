internal import Configuration
internal import Health
internal import Metadata
internal import Model
internal import Ports
internal import Telemetry
public import WireMessages

extension ShardContext {
    /// The lowest age at which metadata counts as stale. A controller failover takes less time.
    private static let staleMetadataAgeMin = Duration.seconds(5)

    /// Tells the node's health checks that this event loop is responsive, and passes them the request counts of this
    /// loop's listeners.
    ///
    /// If another event loop is blocked, this method also logs an error, because the blocked loop cannot log the error
    /// itself.
    package func recordLiveness() {
        node.health.dataLoopRan(index, at: loop.now)
        node.health.withSustainedFailures { metrics.network.reportActivity(to: &$0, at: loop.now) }
        guard let cause = node.health.unloggedBlockedLoop(at: loop.now) else { return }
        node.log.error("eventLoopBlocked", ["cause": cause])
    }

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
        return BrokerHealthReport(
            brokerID: nodeID, metadataAge: age, isMetadataStale: age.map { $0 > ageMax } ?? true,
            metadataOffset: image.position.lastOffset, metadataDigest: digest,
            problem: node.health.servingProblem(at: loop.now),
            unusableLogCount: node.health.unusableLogs.count)
    }
}
