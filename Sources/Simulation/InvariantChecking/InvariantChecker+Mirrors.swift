package import Model

/// The replication checks for a topic in the destination cluster of a cluster mirror.
extension InvariantChecker {
    /// Compares the replicas of a compacted topic with the records that `source` has committed. Call this method before
    /// the mirror creates the topic.
    ///
    /// Two leaders can copy the same offsets before and after the source compacts them. The replicas then have
    /// different records, although each replica is a valid compaction of the source's log.
    package func compare(mirroredTopic topic: Identifier, with source: InvariantChecker) {
        partitions.sourceRecords[topic] = { [weak source] partition in
            source?.key(of: partition).flatMap {
                source?.partitions.partitionStates[$0]?.committed.records
            }
        }
    }
}
