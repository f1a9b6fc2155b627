package import BackupCore
package import InternalRecords
package import Model

/// A *cut*: for each partition, an offset at which a failover can truncate the mirrored log without splitting a
/// transaction. These offsets are also called failover offsets. `CutSelection` computes them.
///
/// All records below these offsets are already replicated within the destination cluster.
package struct MirrorCut {
    /// For each partition, the newly computed offset at which a failover would truncate the partition's log. A
    /// partition has no entry if the mirror has computed no new offset for it.
    package var partitions: [TopicPartition: MirroredTopicState.PartitionCut] = [:]
    /// For each topic, the time up to which the topic is safely mirrored. A failover would keep every record that the
    /// source cluster committed before this time.
    ///
    /// A topic has no entry until the current mirror coordinator has computed, for all partitions of the topic, where a
    /// failover would truncate the log.
    package var times: [Identifier: Timestamp] = [:]
    /// The offsets from which consumer groups would resume after a failover. The groups committed these offsets in the
    /// source cluster. Only the partitions in `partitions` are covered.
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
    /// The topics that the mirror skipped when it computed where a failover would truncate the logs. The set contains
    /// only topics that may share transactions with the remaining topics.
    ///
    /// For example, a transactional producer writes to topics A and B, and the initial copy of B is still running. The
    /// mirror can compute the offsets for A without waiting for B. This set then contains B.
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
    /// The dictionary contains only the partitions for which the mirror has used its newest snapshot of the source
    /// cluster's high watermarks.
    package var dataEnds: [TopicPartition: Offset] = [:]
    /// The mirror regularly takes a snapshot of the source cluster's high watermarks (`CutAttempt`). It uses a snapshot
    /// to compute where a failover would truncate a partition's log. This dictionary records which snapshot was used
    /// for each partition, by the snapshot's sequence number and time.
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
