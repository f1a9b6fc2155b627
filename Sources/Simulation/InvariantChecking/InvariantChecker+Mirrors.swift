package import Model

/// The replication checks for a topic in the destination cluster of a cluster mirror.
extension InvariantChecker {
    /// Makes the checker compare the replicas of a mirrored, compacted topic with the records that the `source` cluster
    /// has committed. Call this method before the mirror creates the topic.
    ///
    /// The replicas cannot be compared with each other. One leader may copy a range of offsets before the source
    /// compacts that range, and the next leader may copy the same range afterwards. The replicas then have different
    /// records, although each replica is a valid compaction of the source's log.
    package func compare(mirroredTopic topic: Identifier, with source: InvariantChecker) {
        partitions.sourceRecords[topic] = { [weak source] partition in
            source?.key(of: partition).flatMap {
                source?.partitions.partitionStates[$0]?.committed.records
            }
        }
    }
}
