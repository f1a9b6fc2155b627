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
    /// cluster committed before this time.
    ///
    /// A topic has an entry only after the current mirror coordinator has computed, for each of the topic's partitions,
    /// the offset at which a failover would end the log.
    package var times: [Identifier: Timestamp] = [:]
    /// The committed offsets of the source cluster's consumer groups for `partitions`, as of the point at which a
    /// failover would end the logs.
    package var groupOffsets: [GroupPartition: GroupOffset] = [:]
    /// True if the mirror has read `groupOffsets` directly from the source cluster's `__consumer_offsets`. A failover
    /// then keeps or removes a transaction's offset commits together with its records.
    ///
    /// False if the mirror has fetched group offsets from the group coordinators instead. These offsets can be
    /// outdated, so consumers may process some records again after a failover.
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
    /// For each partition, an offset at or after the end of the last data batch that the mirror has copied. Any copied
    /// batch beyond this offset is a transaction marker.
    ///
    /// The mirror uses snapshots of the source cluster's high watermarks to compute the offset at which a failover
    /// would end each log. This dictionary contains only the partitions for which the mirror used the newest snapshot.
    package var dataEnds: [TopicPartition: Offset] = [:]
    /// For each partition, identifies the snapshot from which the mirror computed the partition's failover offset (the
    /// offset to which a failover would truncate the log). The mirror regularly takes a numbered snapshot of the source
    /// cluster's high watermarks (`CutAttempt`). Each value holds a snapshot's number and time.
    var attempts: [PartitionKey: CutHistory.Completion] = [:]

    package init() {}

    /// Stores the start offset and the end offset that the log of `partition` would have after a failover.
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
        // Find the first transaction that a failover would abort, because `read_committed` consumers must stop before
        // it. A failover truncates the log at `end`. It then commits the open transactions that are listed in
        // `included`, and aborts the other open transactions.
        //
        // The log's own last stable offset is not a safe limit. A transaction can look committed now, although the
        // failover would remove its commit marker and abort it.
        let firstAborted = open.filter { !included.contains($0) }.map(\.offsets.lowerBound).min()
        partitions[partition] = .init(
            logStartOffset: min(offsets.logStart, end).rawValue,
            endOffset: end.rawValue, stableOffset: (firstAborted ?? end).rawValue,
            committedProducerIDs: open.filter(included.contains).map(\.producerID.rawValue))
    }
}
