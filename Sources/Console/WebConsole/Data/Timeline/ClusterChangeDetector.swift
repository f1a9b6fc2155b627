internal import ClientRuntime
internal import Model
internal import Platform
internal import Telemetry

/// A detector of cluster changes that compares consecutive topologies, for a console that has no access to the metadata
/// log.
actor ClusterChangeDetector {
    private(set) var log = ClusterChangeLog()
    private var previous: Topology?
    private var controllerEpoch: Term?

    func observe(_ quorum: QuorumDescription) {
        guard let known = controllerEpoch else { return controllerEpoch = quorum.leaderEpoch }
        guard quorum.leaderEpoch > known, quorum.leaderID != .none else { return }
        controllerEpoch = quorum.leaderEpoch
        var change = ClusterChange(time: SystemClock.wall())
        change.newController = (quorum.leaderEpoch, quorum.leaderID)
        log.append(change)
    }

    func observe(_ topology: Topology) {
        defer { previous = topology }
        guard let previous,
            previous.topics != topology.topics || previous.brokers != topology.brokers
        else { return }
        var change = ClusterChange(time: topology.time)
        let (wereUp, areUp) = (previous.upBrokers, topology.upBrokers)
        change.brokerEvents =
            wereUp.filter { !areUp.contains($0) }.map { ($0, .fenced) }
            + areUp.filter { !wereUp.contains($0) }.map { ($0, .unfenced) }
        for broker in topology.brokers where !broker.isUp {
            change.inactiveBrokers[BrokerID(broker.id)] = .fenced
        }
        change.createdTopics = topology.topics.filter { previous[$0.name]?.id != $0.id }.map(\.name)
        change.deletedTopics = previous.topics.filter { topology[$0.name]?.id != $0.id }.map(\.name)
        var changed:
            [(TopicPartition, ClusterChange.PartitionState, ClusterChange.PartitionState)] = []
        for topic in topology.topics {
            guard let old = previous[topic.name], old.id == topic.id else { continue }
            for (number, (before, after)) in zip(Int32(0)..., zip(old.partitions, topic.partitions))
            where before != after {
                changed.append(
                    (
                        TopicPartition(topic.name, number), Self.partitionState(before),
                        Self.partitionState(after)
                    ))
            }
        }
        change.setTransitions(changed)
        log.append(change)
    }

    private static func partitionState(_ partition: Topology.Partition)
        -> ClusterChange.PartitionState
    {
        ClusterChange.PartitionState(
            leader: BrokerID(partition.leader), replicas: partition.replicas.map { BrokerID($0) },
            isr: partition.isr.map { BrokerID($0) })
    }
}
