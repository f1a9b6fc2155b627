package import Balancing
package import Metadata
package import Model

/// The invariants of the balancer, checked on every committed batch of the metadata log.
package final class BalancerInvariants {
    private struct Replica: Hashable {
        let key: PartitionKey
        let broker: BrokerID
    }

    private let report: (Invariant, String) -> Void
    private let minInSync: Int
    private let movesMax: Int
    /// The committed metadata.
    package private(set) var image = MetadataImage()
    /// The replicas that have left their broker since the cluster or its goals last changed.
    private var removed: Set<Replica> = []
    /// The target replicas of the manual reassignments in progress.
    private var manualTargets: [PartitionKey: [BrokerID]] = [:]
    /// True while the cluster is balanced and suffers only short faults, so that no replica list may change.
    package var expectsNoMoves = false
    /// The number of replicas that were copied.
    package private(set) var copiedCount = 0

    package init(minInSync: Int, movesMax: Int, report: @escaping (Invariant, String) -> Void) {
        self.minInSync = minInSync
        self.movesMax = movesMax
        self.report = report
    }

    package var state: BalancerState {
        config(BalancerState.key).flatMap { BalancerState(json: $0) } ?? BalancerState()
    }
    package var requests: BalancerRequests { BalancerRequests(config: config) }

    private func config(_ name: String) -> String? {
        image.config(name, of: ConfigResource(.broker, ""))
    }

    /// Records that a broker has joined or died, or that a goal has changed. Replicas may then return to their brokers.
    package func goalsChanged() { removed = [] }

    /// Records that an operator is about to reassign a partition.
    package func expectManualReassignment(of key: PartitionKey, to target: [BrokerID]) {
        manualTargets[key] = target
    }

    package func committed(_ next: MetadataImage) {
        let previous = image
        image = next
        var reassigning = 0
        next.forEachPartition { topic, key, partition in
            if partition.isReassigning, manualTargets[key] == nil { reassigning += 1 }
            guard let before = previous.partition(key), before.replicas != partition.replicas else {
                return
            }
            checkChange(
                of: key, named: TopicPartition(topic.name, key.partition), from: before,
                to: partition)
        }
        if reassigning > movesMax {
            report(
                .balancerMovesAreLimited, "\(reassigning) partitions are being reassigned at once")
        }
        checkThrottles()
    }

    private func checkChange(
        of key: PartitionKey, named name: TopicPartition, from before: PartitionImage,
        to after: PartitionImage
    ) {
        let change =
            "\(name) changed from \(before.replicas.map(\.rawValue)) to \(after.replicas.map(\.rawValue))"
        let dropped = before.replicas.filter { !after.replicas.contains($0) }
        if !dropped.isEmpty, after.isr.count < min(before.isr.count, minInSync) {
            report(.movesKeepMinISR, "\(change), which left the ISR \(after.isr.map(\.rawValue))")
        }
        if let target = manualTargets[key] {
            if after.replicas.filter({ !after.removingReplicas.contains($0) }) != target {
                report(.manualReassignmentsAreKept, change)
            }
            if !after.isReassigning { manualTargets[key] = nil }
            return
        }
        if expectsNoMoves { report(.balancerIsStable, "\(change) in a balanced cluster") }
        for broker in after.replicas where !before.replicas.contains(broker) {
            copiedCount += 1
            if removed.contains(Replica(key: key, broker: broker)) {
                report(.balancerIsStable, "\(change), and so returned to broker \(broker.rawValue)")
            }
            if requests.drainedBrokers.contains(broker) { report(.drainedBrokersStayEmpty, change) }
        }
        for broker in dropped where !before.addingReplicas.contains(broker) {
            removed.insert(Replica(key: key, broker: broker))
        }
    }

    private func checkThrottles() {
        let state = state
        let rate = config("follower.replication.throttled.rate")
        if state.moves.isEmpty ? state.phase != .moving && rate != nil : rate == nil {
            report(
                .balancerMovesAreLimited,
                "the rate is \(rate ?? "unset") with \(state.moves.count) moves")
        }
        image.forEachTopic { topic in
            let expected = state.moves.filter { $0.key.topicID == topic.id }.flatMap { move in
                move.addedReplicas.map { "\(move.key.partition):\($0.rawValue)" }
            }
            let list = image.config(
                "follower.replication.throttled.replicas", of: ConfigResource(.topic, topic.name))
            guard Set((list ?? "").split(separator: ",").map(String.init)) != Set(expected) else {
                return
            }
            report(
                .balancerMovesAreLimited,
                "\(topic.name) throttles \(list ?? "nothing") instead of \(expected)")
        }
    }
}
