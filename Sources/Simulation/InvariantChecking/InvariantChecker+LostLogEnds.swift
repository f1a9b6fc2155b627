package import Model

/// Tracks the replicas in which fault injection has removed the end of the log.
extension InvariantChecker {
    /// Records that fault injection is about to remove the end of a partition's log on a stopped node.
    package func willLoseLogEnd(of topicPartition: TopicPartition, on node: BrokerID) {
        guard let key = metadata.key(of: topicPartition) else { return }
        partitions.willLoseLogEnd(of: key, on: node)
    }

    /// Records that fault injection may remove the end of every log on a stopped node, including the logs of internal
    /// topics.
    package func willLoseAllLogEnds(on node: BrokerID) {
        for key in partitions.partitionStates.keys { partitions.willLoseLogEnd(of: key, on: node) }
    }

    /// Returns true if a replica lost the end of its log, and then became the partition's leader before it had fetched
    /// the lost records again. The simulation accepts such an election only if all of the lost records were
    /// uncommitted.
    package func hadLeaderWithLostEnd(in topicPartition: TopicPartition) -> Bool {
        let state = metadata.key(of: topicPartition).flatMap { partitions.partitionStates[$0] }
        return state?.hadLeaderWithLostEnd == true
    }
}
