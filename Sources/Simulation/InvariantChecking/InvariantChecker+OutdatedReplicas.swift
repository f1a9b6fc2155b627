package import Model

/// Tracks the replicas that need a rebuild.
extension InvariantChecker {
    /// Returns true if an outdated leader of the partition has ever served reads.
    package func hadOutdatedLeader(in topicPartition: TopicPartition) -> Bool {
        let state = metadata.key(of: topicPartition).flatMap { partitions.partitionStates[$0] }
        return state?.hadOutdatedLeader == true
    }

    /// Records that fault injection is about to damage the manifest of a replica on a stopped node.
    package func willDamageManifest(of topicPartition: TopicPartition, on node: BrokerID) {
        let state = metadata.key(of: topicPartition).flatMap { partitions.partitionStates[$0] }
        if state?.outdatedReplicas.contains(node) == true { state?.forgottenRebuilds.insert(node) }
    }
}
