internal import Broker
internal import Metadata
internal import Model

/// The lease invariant: a leader that was fenced and replaced must not still hold the lease that lets it respond
/// without its followers.
final class LeaseRules {
    private let violations: Violations
    /// The newest metadata image observed on any loop.
    private var newest = MetadataImage()
    /// The brokers that are fenced in that image, with their broker epochs.
    private var fenced: [BrokerID: BrokerEpoch] = [:]

    init(_ violations: Violations) { self.violations = violations }

    /// Observes the lease and metadata state of one loop.
    ///
    /// - Returns: True if the loop holds a lease while its node is fenced.
    func observe(
        _ standing: StandingFacts, of node: BrokerID, image: () -> MetadataImage?
    ) -> Bool {
        if standing.metadataOffset > newest.position.lastOffset, let image = image() {
            newest = image
            fenced = [:]
            for broker in image.allBrokers where broker.isFenced {
                fenced[broker.id] = broker.epoch
            }
        }
        return standing.hasLease && !fenced.isEmpty && fenced[node] == standing.epoch
    }

    /// Returns whether the node is fenced in the newest metadata.
    func isFenced(_ node: BrokerID) -> Bool { fenced[node] != nil }

    /// - Parameter facts: The state of a replica on a loop for which `observe` returned true.
    func check(_ facts: ReplicaFacts, of node: BrokerID) {
        guard facts.isLeader, let state = newest.partition(facts.key) else { return }
        guard state.leaderEpoch > facts.leaderEpoch else { return }
        violations.report(
            .fencedHoldNoLease,
            "\(facts.partition) epoch \(facts.leaderEpoch.rawValue): \(node.rawValue) was fenced and "
                + "replaced, and still holds its lease")
    }
}
