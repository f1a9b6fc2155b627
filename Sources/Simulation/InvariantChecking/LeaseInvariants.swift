internal import Broker
internal import Metadata
internal import Model

/// The checker for the lease invariant: a leader that was fenced and replaced must no longer hold a lease. A lease lets
/// a leader respond without waiting for its followers.
final class LeaseInvariants {
    private let violations: ViolationLog
    /// The newest metadata image observed on any event loop.
    private var newest = MetadataImage()
    /// The brokers that are fenced in the newest metadata image, with their broker epochs.
    private var fenced: [BrokerID: BrokerEpoch] = [:]

    init(_ violations: ViolationLog) { self.violations = violations }

    /// Observes the leader lease and the metadata image of one event loop.
    ///
    /// - Returns: True if the loop holds a lease while its node is fenced.
    func observe(
        _ shardStatus: ShardStatus, of node: BrokerID, image: () -> MetadataImage?
    ) -> Bool {
        if shardStatus.metadataOffset > newest.position.lastOffset, let image = image() {
            newest = image
            fenced = [:]
            for broker in image.allBrokers where broker.isFenced {
                fenced[broker.id] = broker.epoch
            }
        }
        return shardStatus.hasLease && !fenced.isEmpty && fenced[node] == shardStatus.epoch
    }

    /// Returns whether the node is fenced in the newest metadata.
    func isFenced(_ node: BrokerID) -> Bool { fenced[node] != nil }

    /// Reports a violation if a fenced and replaced leader still holds its lease.
    ///
    /// - Parameter status: The state of a replica on a loop for which `observe` returned true.
    func check(_ status: LocalReplicaStatus, of node: BrokerID) {
        guard status.isLeader, let state = newest.partition(status.key) else { return }
        // Exempt a broker in controlled shutdown from this check. The controller normally waits for a broker's
        // leadership lease to expire before it fences the broker. In a controlled shutdown, the broker requests the
        // fencing itself, and the controller does not wait. Such a broker can therefore still hold its lease after a
        // new leader has been elected.
        guard state.leaderEpoch > status.leaderEpoch,
            newest.broker(node)?.isInControlledShutdown != true
        else { return }
        violations.report(
            .fencedHoldNoLease,
            "\(status.partition) epoch \(status.leaderEpoch.rawValue): \(node.rawValue) was fenced and "
                + "replaced, and still holds its lease")
    }
}
