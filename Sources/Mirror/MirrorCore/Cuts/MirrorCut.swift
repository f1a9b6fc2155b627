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
    /// For each topic, the time up to which a failover would keep all records that were written in the source cluster.
    /// A topic is absent until the current mirror coordinator has computed failover offsets for all of the topic's
    /// partitions.
    package var times: [Identifier: Timestamp] = [:]
    /// The offsets that the source cluster's consumer groups had committed in `partitions` at the failover cut.
    package var groupOffsets: [GroupPartition: GroupOffset] = [:]
    /// True if the group offsets were read from `__consumer_offsets`, so that they match the failover cut exactly.
    /// False if they were fetched from the group coordinators, in which case they can be older than the cut.
    package var hasExactOffsets = true
    /// True if a partition of `__consumer_offsets` could not be read, so that some groups are missing or outdated.
    package var lacksGroups = false
    /// The topics to which a transactional producer has written.
    package var transactionalTopics: Set<Identifier> = []
    /// The topics whose failover offsets do not advance, although they share a transactional producer with a topic
    /// whose failover offsets advance. Failover offsets are the offsets at which a failover would end a topic's logs.
    package var omittedTopics: Set<Identifier> = []
    /// The topics for which the mirror cannot prove that a failover at the new offsets would split no transaction. Each
    /// value is the reason why the proof is not possible.
    package var uncertainties: [Identifier: String] = [:]
    package var maxProducerID: Int64 = -1
    /// The partitions that have an open transaction at their failover offset, which is the offset at which a failover
    /// would end the log.
    var partitionsWithOpenTransactions: Set<TopicPartition> = []
    /// For each partition, the end offset of the last data batch that the mirror has copied. This offset can be higher
    /// than the offset at which a failover would end the partition's log.
    ///
    /// A partition is listed only if its failover offset was computed from the newest high watermarks that were read
    /// from the source cluster (the newest `CutAttempt`).
    package var dataEnds: [TopicPartition: Offset] = [:]
    /// For each partition, the sequence number and the time of the `CutAttempt` that determined the partition's
    /// failover offset. A `CutAttempt` holds the offsets that were read from the source cluster at one time.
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
