internal import InvariantChecking
internal import Metadata
internal import Model

/// A client that produces to stale leaders, which were fenced and replaced but do not know it yet. They must not
/// acknowledge `acks=1` writes, because those records would never be replicated (docs/decisions/0010).
final class StaleLeaderProbe {
    /// The probe's producer number. The workload's own producers are numbered from 0.
    static let number = 1_000

    private let writer: TargetNodeProducer
    private let history: ProduceConsumeHistory
    private let checker: InvariantChecker
    private var nextIndex = 0

    init(on cluster: SimulatedCluster, history: ProduceConsumeHistory) {
        writer = TargetNodeProducer(on: cluster.makeClient())
        self.history = history
        checker = cluster.checker
        history.registerProducer(Self.number, .acksOne)
    }

    /// Produces a record to the previous leader of `topicPartition` if that leader was fenced and replaced.
    func sendProbe(_ topicPartition: TopicPartition) {
        guard let key = checker.key(of: topicPartition),
            let former = checker.replacedLeader(of: key)
        else { return }
        let value = ProduceConsumeHistory.Value(
            producer: Self.number, partition: topicPartition.partition, index: nextIndex)
        nextIndex += 1
        history.recordSent(value)
        writer.write("\(value)", to: key, on: former.node) { [checker] offset in
            // The acknowledgement is valid if the node leads again, or if all possible successors still fetched the
            // record.
            guard checker.replacedLeader(of: key)?.epoch == former.epoch,
                checker.committedEnd(of: topicPartition) <= offset
            else { return }
            checker.report(
                .fencedHoldNoLease,
                "\(topicPartition) epoch \(former.epoch.rawValue): \(former.node.rawValue) was fenced and "
                    + "replaced, but still acknowledges writes")
        }
    }
}
