package import Model

/// The record of the replicas whose disks have lost the end of a log.
extension InvariantChecker {
    /// Records that the disk of a stopped node is about to lose the end of a log.
    package func willLoseLogEnd(of topicPartition: TopicPartition, on node: BrokerID) {
        guard let key = metadata.key(of: topicPartition) else { return }
        partitions.willLoseLogEnd(of: key, on: node)
    }

    /// Returns true if a replica has become the partition's leader without the records that its disk had lost. The
    /// replication invariants allow such an election only if none of these records was committed.
    package func hadLeaderWithLostEnd(in topicPartition: TopicPartition) -> Bool {
        let state = metadata.key(of: topicPartition).flatMap { partitions.partitionStates[$0] }
        return state?.hadLeaderWithLostEnd == true
    }
}
