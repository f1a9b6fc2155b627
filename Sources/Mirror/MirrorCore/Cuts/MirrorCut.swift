package import BackupCore
package import InternalRecords
package import Model

/// The new failover cuts that one `CutSelection` has computed. A partition's failover cut is the offset at which a
/// failover would end the log without splitting a transaction. The destination has committed all records below these
/// offsets.
package struct MirrorCut {
    /// The new failover cut of each partition that has got one.
    package var partitions: [TopicPartition: MirroredTopicState.PartitionCut] = [:]
    /// The time up to which each topic's failover cut has all records of the source cluster. A topic is absent if the
    /// current mirror coordinator has not computed a cut for all of the topic's partitions yet.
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
    /// The topics that get no new failover cut, although they share a transactional producer with a topic that gets a
    /// new cut.
    package var omittedTopics: Set<Identifier> = []
    /// The topics whose new failover cuts cannot be proven to include only whole transactions, with the reasons.
    package var uncertainties: [Identifier: String] = [:]
    package var maxProducerID: Int64 = -1
    /// The partitions in which a transaction is open at the end of the failover cut.
    var partitionsWithOpenTransactions: Set<TopicPartition> = []
    /// The end offset of the last data batch that the mirror has copied, for each partition whose failover cut was
    /// computed from the newest `CutAttempt`. This end offset can be higher than the partition's failover cut.
    package var dataEnds: [TopicPartition: Offset] = [:]
    /// For each partition, the sequence number and the time of the `CutAttempt` from which its failover cut was
    /// computed.
    var attempts: [PartitionKey: CutHistory.Completion] = [:]

    package init() {}

    /// Adds the failover cut of one partition.
    ///
    /// - Parameters:
    ///   - transactions: All transactions of the partition that were considered for the cut.
    ///   - included: The transactions that the cut includes.
    mutating func add(
        _ partition: TopicPartition, offsets: (logStart: Offset, end: Offset),
        transactions: [TransactionPart], included: [TransactionPart]
    ) {
        let end = offsets.end
        let open = transactions.filter {
            $0.offsets.lowerBound < end && $0.markerOffset ?? end >= end
        }
        if !open.isEmpty { partitionsWithOpenTransactions.insert(partition) }
        // Keep `read_committed` consumers below the first transaction that a failover would abort. The log's own last
        // stable offset is not enough, because the log may already have that transaction's commit marker beyond the
        // failover cut.
        let firstAborted = open.filter { !included.contains($0) }.map(\.offsets.lowerBound).min()
        partitions[partition] = .init(
            logStartOffset: min(offsets.logStart, end).rawValue,
            endOffset: end.rawValue, stableOffset: (firstAborted ?? end).rawValue,
            committedProducerIDs: open.filter(included.contains).map(\.producerID.rawValue))
    }
}
