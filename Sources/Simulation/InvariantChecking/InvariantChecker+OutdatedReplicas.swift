package import Model

extension InvariantChecker {
    /// Returns true if an outdated leader of the partition has ever served reads.
    package func hadOutdatedLeader(in topicPartition: TopicPartition) -> Bool {
        let state = metadata.key(of: topicPartition).flatMap { partitions.partitionStates[$0] }
        return state?.hadOutdatedLeader == true
    }

    /// Must be called before a fault damages a replica's manifest. If the replica needs a rebuild, it can lose that
    /// flag, so the checker treats it as an outdated leader if it is elected.
    package func willDamageManifest(of topicPartition: TopicPartition, on node: BrokerID) {
        let state = metadata.key(of: topicPartition).flatMap { partitions.partitionStates[$0] }
        if state?.outdatedReplicas.contains(node) == true { state?.forgottenRebuilds.insert(node) }
    }
}
