package import BackupCore
package import InternalRecords
package import Model

/// The new failover offsets that one `CutSelection` has computed. A partition's failover offset (its *cut*) is the
/// offset at which a failover would end the log without splitting a transaction. In each partition, the destination
/// cluster has committed all records below the failover offset.
package struct MirrorCut {
    /// For each partition, the newly computed offset at which a failover would truncate the partition's log. A
    /// partition has no entry if the mirror has computed no new offset for it.
    package var partitions: [TopicPartition: MirroredTopicState.PartitionCut] = [:]
    /// For each topic, the time up to which the topic is safe: a failover would keep every record that the source
    /// cluster received before this time.
    ///
    /// A topic has an entry only after the current mirror coordinator has computed, for each of the topic's partitions,
    /// the offset at which a failover would end the log.
    package var times: [Identifier: Timestamp] = [:]
    /// The committed offsets of the source cluster's consumer groups for `partitions`, as of the point at which a
    /// failover would end the logs.
    package var groupOffsets: [GroupPartition: GroupOffset] = [:]
    /// True if the mirror has read `groupOffsets` from `__consumer_offsets`. The group offsets then match exactly the
    /// records that a failover would keep.
    ///
    /// False if the mirror has fetched the group offsets from the group coordinators instead. The group offsets can
    /// then be older than the records.
    package var hasExactOffsets = true
    /// True if a partition of `__consumer_offsets` could not be read, so that some groups are missing or outdated.
    package var lacksGroups = false
    /// The topics to which a transactional producer has written.
    package var transactionalTopics: Set<Identifier> = []
    /// The topics that got no new failover offsets, although other topics with the same transactional producer did.
    /// Failover offsets are the offsets at which a failover would end the logs.
    ///
    /// For example, a producer writes to topics A and B, and the mirror is still copying B for the first time. The
    /// mirror can skip B so that A does not have to wait. This set then contains B.
    package var omittedTopics: Set<Identifier> = []
    /// The topics in which a failover to the offsets in `partitions` might split a transaction. Each topic maps to the
    /// reason why the mirror cannot rule out a split.
    package var uncertainties: [Identifier: String] = [:]
    package var maxProducerID: Int64 = -1
    /// The partitions that have an open transaction at their failover offset, which is the offset at which a failover
    /// would end the log.
    var partitionsWithOpenTransactions: Set<TopicPartition> = []
    /// For each partition, the end offset of the last data batch that the mirror has copied. The partition's failover
    /// offset (the offset at which a failover would end the log) can be lower.
    ///
    /// The mirror computes failover offsets from snapshots of the source cluster's high watermarks. This dictionary
    /// contains only the partitions whose failover offset comes from the newest snapshot.
    package var dataEnds: [TopicPartition: Offset] = [:]
    /// For each partition, the sequence number and the time of the snapshot from which the mirror computed the
    /// partition's failover offset. A snapshot (`CutAttempt`) holds the source cluster's high watermarks. The failover
    /// offset is the offset to which a failover would truncate the log.
    var attempts: [PartitionKey: CutHistory.Completion] = [:]

    package init() {}

    /// Records in `partitions` at which offsets the log of `partition` would start and end after a failover.
    ///
    /// - Parameter transactions: The partition's transactions. This method uses them to find the transactions that are
    ///   still open at the end offset.
    /// - Parameter included: The committed transactions that a failover would keep.
    mutating func add(
        _ partition: TopicPartition, offsets: (logStart: Offset, end: Offset),
        transactions: [TransactionPart], included: [TransactionPart]
    ) {
        let end = offsets.end
        let open = transactions.filter {
            $0.offsets.lowerBound < end && $0.markerOffset ?? end >= end
        }
        if !open.isEmpty { partitionsWithOpenTransactions.insert(partition) }
        // A failover truncates the log at `end`, and aborts the open transactions that are not in `included`. Find the
        // first of these transactions, because `read_committed` consumers must stop before it.
        //
        // The log's own last stable offset is not a safe limit. The log may contain the transaction's commit marker at
        // or after `end`, so the transaction looks committed until the failover removes that marker.
        let firstAborted = open.filter { !included.contains($0) }.map(\.offsets.lowerBound).min()
        partitions[partition] = .init(
            logStartOffset: min(offsets.logStart, end).rawValue,
            endOffset: end.rawValue, stableOffset: (firstAborted ?? end).rawValue,
            committedProducerIDs: open.filter(included.contains).map(\.producerID.rawValue))
    }
}
