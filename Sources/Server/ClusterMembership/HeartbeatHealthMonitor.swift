internal import Configuration
internal import Health
internal import Model
internal import ServerCore
internal import Telemetry
internal import WireMessages

/// Uses the controller's heartbeat responses to determine two values: whether other nodes can reach this broker, and
/// how old this broker's metadata is. The monitor publishes both values in `NodeHealth`. Use the monitor only on the
/// quorum loop.
final class HeartbeatHealthMonitor {
    private let node: Node
    private var freshness = MetadataFreshness()
    private var state = NodeHealth.HeartbeatState()

    init(node: Node) { self.node = node }

    /// Handles a successful heartbeat. Apache Kafka's controllers send no `feedback`, so the heartbeat alone then
    /// counts as the confirmation of the metadata.
    func heartbeatSucceeded(
        sentAt: Instant, _ feedback: BrokerHeartbeatResponse.Feedback?, applied: Offset
    ) {
        freshness.heartbeatSucceeded(
            sentAt: sentAt, committed: feedback.map { Offset($0.committedOffset) } ?? applied,
            applied: applied)
        let isUnreachable = feedback?.isUnreachable ?? false
        if isUnreachable != state.isUnreachable { logReachability(isUnreachable: isUnreachable) }
        state.isUnreachable = isUnreachable
        state.lastHeartbeat = sentAt
        publish()
    }

    /// Handles progress in the replay of the metadata log.
    func offsetApplied(_ offset: Offset) {
        freshness.offsetApplied(offset)
        publish()
    }

    private func publish() {
        state.metadataCurrentAsOf = freshness.currentAsOf
        node.health.heartbeatState = state
    }

    private func logReachability(isUnreachable: Bool) {
        let broker = node.configuration.nodeID.rawValue
        guard isUnreachable else { return node.log.info("brokerReachable", ["broker": broker]) }
        node.log.error(
            "brokerUnreachable",
            [
                "broker": broker,
                "cause":
                    "The other brokers cannot connect to this broker, so the controller moves its "
                    + "partition leaderships to other in-sync replicas.",
                "remedy": Remedy.checkAdvertisedListener,
            ])
    }
}
