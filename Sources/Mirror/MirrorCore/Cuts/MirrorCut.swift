package import BackupCore
package import InternalRecords
package import Model

/// The new failover offsets that one `CutSelection` has computed. A partition's failover offset (its *cut*) is the
/// offset at which a failover would end the log without splitting a transaction. In each partition, the destination
/// cluster has committed all records below the failover offset.
package struct MirrorCut {
    /// For each partition, the newly computed offset at which a failover would end the log. A partition is absent if no
    /// new offset was computed for it.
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
    /// True if `groupOffsets` holds exactly the offsets that the groups had committed at the point to which a failover
    /// would truncate the logs. This is the case if the mirror has read them from `__consumer_offsets`. False if the
    /// mirror has fetched them from the group coordinators instead, so that they can be older.
    package var hasExactOffsets = true
    /// True if a partition of `__consumer_offsets` could not be read, so that some groups are missing or outdated.
    package var lacksGroups = false
    /// The topics to which a transactional producer has written.
    package var transactionalTopics: Set<Identifier> = []
    /// The topics that the mirror skipped when it computed new failover offsets (the offsets at which a failover would
    /// end the logs). A skipped topic is listed only if a related topic did get new offsets. Topics are related if the
    /// same transactional producer uses them.
    ///
    /// For example, the mirror can skip a topic that it is still copying for the first time, so that the related topics
    /// do not have to wait.
    package var omittedTopics: Set<Identifier> = []
    /// The topics in which a failover to the offsets in `partitions` might split a transaction. Each topic maps to the
    /// reason why the mirror cannot rule out a split.
    package var uncertainties: [Identifier: String] = [:]
    package var maxProducerID: Int64 = -1
    /// The partitions that have an open transaction at their failover offset, which is the offset at which a failover
    /// would end the log.
    var partitionsWithOpenTransactions: Set<TopicPartition> = []
    /// For each partition, the end offset of the last data batch that the mirror has copied. A failover may truncate
    /// the log at a lower offset.
    ///
    /// A partition has an entry only if the mirror has computed that truncation offset from its latest reading of the
    /// source cluster's high watermarks.
    package var dataEnds: [TopicPartition: Offset] = [:]
    /// The mirror computes the offset at which a failover would end a partition's log from a snapshot of the source
    /// cluster's high watermarks (`CutAttempt`). For each partition, this dictionary has the sequence number and the
    /// time of the snapshot that was used.
    var attempts: [PartitionKey: CutHistory.Completion] = [:]

    package init() {}

    /// Adds the offsets at which one partition's log would start and end after a failover.
    ///
    /// - Parameter transactions: All transactions of the partition that were considered when the end offset was chosen.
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
        // Find the first transaction that a failover would abort. `read_committed` consumers must stop before that
        // transaction. The log's own last stable offset is not a safe limit, because the log may already contain the
        // transaction's commit marker in the part that a failover would remove.
        let firstAborted = open.filter { !included.contains($0) }.map(\.offsets.lowerBound).min()
        partitions[partition] = .init(
            logStartOffset: min(offsets.logStart, end).rawValue,
            endOffset: end.rawValue, stableOffset: (firstAborted ?? end).rawValue,
            committedProducerIDs: open.filter(included.contains).map(\.producerID.rawValue))
    }
}
