package import BackupCore
package import InternalRecords
package import Model

/// The new cuts that one search has found. The destination has committed all of their records.
package struct MirrorCut {
    /// The partitions that have completed an attempt.
    package var partitions: [TopicPartition: MirroredTopicState.PartitionCut] = [:]
    /// The time up to which each topic has all records of the source. A topic is missing if one of its partitions has
    /// not completed any attempt of this coordinator.
    package var times: [Identifier: Timestamp] = [:]
    /// The committed offsets of the source's groups in `partitions`.
    package var groupOffsets: [GroupPartition: GroupOffset] = [:]
    /// True if the group offsets come from `__consumer_offsets`. Offsets from the group coordinators can be older than
    /// the cut.
    package var hasExactOffsets = true
    /// True if a partition of `__consumer_offsets` could not be read, so that some groups are missing or outdated.
    package var lacksGroups = false
    /// The topics to which a transactional producer has written.
    package var transactionalTopics: Set<Identifier> = []
    /// The topics that transactions connect to `partitions`, but that the new cuts omit.
    package var omittedTopics: Set<Identifier> = []
    /// The topics whose new cuts cannot be proven to include only whole transactions, with the reasons.
    package var uncertainties: [Identifier: String] = [:]
    package var maxProducerID: Int64 = -1
    /// The partitions in which a transaction is open at the end of the cut.
    var partitionsWithOpenTransactions: Set<TopicPartition> = []
    /// The end of the last copied data batch of each partition that has completed the newest attempt. That end can lie
    /// beyond the cut.
    package var dataEnds: [TopicPartition: Offset] = [:]
    /// The attempt that each partition has completed.
    var attempts: [PartitionKey: CutHistory.Completion] = [:]

    package init() {}

    /// Adds the cut of one partition.
    ///
    /// - Parameters:
    ///   - runs: The partition's transactions that the cut either includes or excludes.
    ///   - included: The transactions that the cut includes.
    mutating func add(
        _ partition: TopicPartition, offsets: (logStart: Offset, end: Offset),
        runs: [TransactionRun], included: [TransactionRun]
    ) {
        let end = offsets.end
        let open = runs.filter { $0.offsets.lowerBound < end && $0.markerOffset ?? end >= end }
        if !open.isEmpty { partitionsWithOpenTransactions.insert(partition) }
        // The log may already have the commit marker of a transaction that a failover aborts, so the last stable offset
        // of the log does not protect consumers from that transaction.
        let firstAborted = open.filter { !included.contains($0) }.map(\.offsets.lowerBound).min()
        partitions[partition] = .init(
            logStartOffset: min(offsets.logStart, end).rawValue,
            endOffset: end.rawValue, stableOffset: (firstAborted ?? end).rawValue,
            committedProducerIDs: open.filter(included.contains).map(\.producerID.rawValue))
    }
}
