package import Bytes
internal import InternalRecords
package import Model
package import Records

/// Tracks the backup's progress in copying one partition's log, and the transactions in that log. For the transactions,
/// it reads only batch headers and transaction markers. It decodes data records only in `__consumer_offsets` and in the
/// schema registry's topic.
package struct LogTracker {
    /// The outcome of reading one fetch response.
    package struct Read {
        /// The complete batches that had not been copied before.
        package var batches = SharedBytes.empty
        /// True if compaction has removed records from the range that was read.
        package var hasGaps = false
        package var recordCount = 0
        package var maxProducerID = ProducerID.none
        /// The offset after the last fetched batch that is not a transaction marker, or zero if there is no such batch.
        package var dataEnd = Offset.zero
        /// The highest schema ID in each schema registry context, if the log belongs to the schema registry's topic.
        var highestSchemaIDs: [String: Int64] = [:]
        /// True if a batch has a producer ID from the range that the controller never allocates. `martlet restore
        /// --topic` and the schema registry choose their own producer IDs from that range.
        var hasSelfAssignedProducer = false
        /// The base offset, the largest timestamp and the size in bytes of each new batch.
        var headers: [(baseOffset: Offset, maxTimestamp: Timestamp, size: Int)] = []
    }

    /// The result of comparing the last copied batch with the leader's log.
    package enum Comparison {
        case equal
        /// The response has no complete batch, for example because other partitions have filled it.
        case unknown
        /// The batches cannot be compared because of compaction. Either the leader has compacted its batch since the
        /// backup copied the batch, or the backup holds a compacted version and the leader may still have the original.
        case compacted
        case different
    }

    var log: ArchivedLog
    package private(set) var progress: LogProgress
    /// The batch that ends at `progress.position`, or nil if that batch was not copied.
    private(set) var lastBatch: BatchFingerprint?
    /// The log start offset that the backup uses. This is normally the highest log start offset that any leader has
    /// reported. As an exception, `lowerLogStart(to:)` lowers the value if deleted records reappear on the leader.
    private(set) var logStartOffset: Offset
    /// The log start offset that the current leader has reported most recently. This offset decreases if a broker
    /// restarts from an earlier state, and also if a new leader has deleted fewer records than the previous leader.
    private var leaderStartOffset = Offset.zero
    /// The leader epoch in which a fetch has confirmed that the leader's log matches the copy. The value is nil after a
    /// reconnection.
    package var confirmedEpoch: LeaderEpoch?
    /// The offset of the last fetch, if that fetch failed with `OFFSET_OUT_OF_RANGE`.
    var outOfRangeOffset: Offset?
    /// True while the backup copies this log again from the start, for example because it may have missed tombstones.
    /// The value becomes false when the new copy has caught up.
    ///
    /// The flag is not set if the backup has started over because the source log was truncated.
    var isRepeatedCopy = false
    /// The time at which reads of this log began to fail, or nil if no read has failed. The value is reset to nil when
    /// the log is included in a restore point.
    var failingSince: Instant?
    /// True if the backup may be far behind the leader in copying this log. This is the case when the backup continues
    /// the work of an earlier backup process, or after it could not read the log. The value becomes false when the
    /// backup has caught up.
    var isBehind = false
    /// Evidence that the log has never had a record: the leader's latest report of a high watermark of 0. The value is
    /// nil if the log may have records.
    var emptyLog: EmptyLog?
    var probes = LogProbes()
    /// The transactions that have ended since the backup began to create the current restore point. `ConsistentCut`
    /// uses this list to choose the restore point's cut.
    private var endedTransactions: [TransactionPart] = []
    /// The non-transactional offset commits that were read since `holdChanges()`.
    private var heldCommits: [OffsetCommit] = []
    private var isHolding = false
    /// The newest offset commit for each group and partition, if this log is a partition of `__consumer_offsets`.
    private var commits: [GroupPartition: OffsetCommit] = [:]

    init(
        _ log: ArchivedLog, progress: LogProgress? = nil, lastBatch: BatchFingerprint? = nil,
        logStartOffset: Offset = .zero
    ) {
        self.log = log
        self.logStartOffset = logStartOffset
        self.lastBatch = lastBatch
        self.progress =
            progress ?? LogProgress(position: .zero, lastEpoch: .none, openTransactions: [])
    }

    /// Creates a tracker for a cluster mirror instead of a backup. The topic ID, the replication factor and the start
    /// time matter only to a backup, so they get placeholder values.
    package init(_ partition: TopicPartition, progress: LogProgress, lastBatch: RecordBatchHeader?)
    {
        let log = ArchivedLog(
            partition: partition, topicID: .zero, replicationFactor: 0, startTime: .none)
        self.init(log, progress: progress, lastBatch: lastBatch.map { BatchFingerprint($0) })
    }

    package var isOffsetsLog: Bool { log.partition.topic == TopicSelection.offsetsTopic }

    /// The number of committed group offsets that the tracker stores.
    package var groupOffsetCount: Int { commits.count }

    /// The transactions that `ConsistentCut` must either include in the next restore point or exclude from it. The list
    /// starts with the transactions whose commit or abort markers the backup has read since `holdChanges()`. The log's
    /// open transactions follow.
    package var transactions: [TransactionPart] { endedTransactions + progress.openTransactions }

    /// Returns the next fetch to send to the leader. A fetch normally starts after the last copied batch.
    ///
    /// The first fetch in a new leader epoch instead requests the last copied batch again, to confirm that the leader
    /// still has that batch. The backup skips this confirmation in two cases:
    ///
    /// - The batch is below the leader's log start offset.
    /// - The batch extends beyond the end of the leader's log (`leaderEnd`). The response to a normal fetch then shows
    ///   whether the leader has lost records.
    package func nextFetch(leaderEnd: Offset, leaderEpoch: LeaderEpoch) -> BackupSession.Fetch {
        let repeated = progress.position <= leaderEnd ? comparisonOffset(in: leaderEpoch) : nil
        return BackupSession.Fetch(
            partition: log.partition, offset: repeated ?? progress.position,
            lastFetchedEpoch: progress.lastEpoch, leaderEpoch: leaderEpoch)
    }

    /// Describes the part of the log that has been copied so far. If the backup cannot read the partition while it
    /// takes a restore point, the restore point uses this description.
    ///
    /// The result contains the copied offset range. It also contains an abort marker for each transaction that is still
    /// open at the end of that range.
    func cutOfCopiedBatches(leaderEpoch: LeaderEpoch) -> LogCut {
        LogCut(
            offsets: logStartOffset..<max(logStartOffset, progress.position),
            leaderEpoch: max(leaderEpoch, progress.lastEpoch),
            markers: progress.openTransactions.map {
                .init(producerID: $0.producerID, producerEpoch: $0.producerEpoch, isCommit: false)
            })
    }

    /// Makes the tracker buffer the offset commits and the ended transactions that it reads. The tracker applies them
    /// to the backed-up consumer group offsets only when `releaseChanges()` is called.
    ///
    /// Call this method before choosing the cut of a restore point. The buffering lets the restore point exclude the
    /// commits and transactions that lie beyond the cut.
    package mutating func holdChanges() { isHolding = true }

    /// Resumes the updates of the backed-up consumer group offsets, which `holdChanges()` has paused. Applies the
    /// offset commits that arrived during the pause, and clears the list of ended transactions.
    ///
    /// Call this method after the cut of a restore point has been chosen. Until then, the restore point may still have
    /// to exclude some of these commits. Later restore points always include these commits.
    package mutating func releaseChanges() {
        isHolding = false
        Self.merge(
            heldCommits + endedTransactions.filter(\.isCommitted).flatMap(\.commits), &commits)
        (heldCommits, endedTransactions) = ([], [])
    }

    /// Returns the committed offset of each group and partition. The method starts with the offsets that the tracker
    /// has stored, and applies the offset commits in `transactions` on top of these offsets.
    package func groupOffsets(including transactions: [TransactionPart]) -> [GroupPartition:
        GroupOffset]
    {
        var commits = commits
        Self.merge(transactions.flatMap(\.commits), &commits)
        return commits.compactMapValues(\.value)
    }

    /// Lowers the log start offset, because previously deleted records have reappeared on the leader.
    mutating func lowerLogStart(to start: Offset) {
        (logStartOffset, confirmedEpoch) = (start, nil)
    }

    /// Records the log start offset. Returns the offsets that were deleted before they were copied.
    package mutating func advanceLogStart(to start: Offset) -> Range<Offset>? {
        // A decrease of the leader's log start offset may mean that the leader's log has changed, but does not prove
        // it. To find out, clear `confirmedEpoch`. The next fetch then compares the last copied batch with the leader's
        // log.
        if start < leaderStartOffset { confirmedEpoch = nil }
        leaderStartOffset = start
        logStartOffset = max(logStartOffset, start)
        guard start > progress.position else { return nil }
        let skipped = progress.position..<start
        // Forget the open transactions. Each transaction either ends in the skipped range, or is tracked again from its
        // next batch.
        progress = LogProgress(position: start, lastEpoch: .none, openTransactions: [])
        lastBatch = nil
        return skipped
    }

    /// Returns the offset at which the last copied batch must be fetched again before the copy continues. Returns nil
    /// if the copy was already confirmed in this leader epoch, or if retention has deleted that batch.
    package func comparisonOffset(in leaderEpoch: LeaderEpoch) -> Offset? {
        guard confirmedEpoch != leaderEpoch, let lastBatch,
            lastBatch.lastOffset >= leaderStartOffset
        else { return nil }
        return lastBatch.lastOffset
    }

    /// Compares the last copied batch with the first batch of a fetch at `comparisonOffset(in:)`.
    package func compare(with records: SharedBytes) throws(BackupError) -> Comparison {
        try lastBatch.map { batch throws(BackupError) in try compare(batch, with: records) }
            ?? .equal
    }

    /// Checks whether the leader still has a batch that the backup has copied. `records` is the leader's response to a
    /// fetch at the last offset of `batch`. The method compares `batch` with the first batch in that response.
    func compare(_ batch: BatchFingerprint, with records: SharedBytes) throws(BackupError)
        -> Comparison
    {
        var sequence = RecordBatchSequence(records)
        let found: RecordBatchView?
        do { found = try sequence.next() } catch {
            throw BackupError("The last copied batch of \(log.partition) cannot be read: \(error).")
        }
        guard let first = found else { return .unknown }
        if BatchFingerprint(first.header) == batch { return .equal }
        // Each replica compacts its log at a different time, so a new leader can still have the original form of a
        // batch that was copied in its compacted form.
        if batch.mayBeCompactedForm(of: first.header) { return .compacted }
        let isCompacted = first.baseOffset > batch.lastOffset || !first.header.hasAllRecords
        return isCompacted ? .compacted : .different
    }

    /// Reads the new batches of a fetch response. If this method throws, the tracker is unchanged.
    package mutating func read(_ records: SharedBytes) throws(BackupError) -> Read {
        var read = Read()
        var (next, last) = (progress, lastBatch)
        var (finished, plainCommits): ([TransactionPart], [OffsetCommit]) = ([], [])
        var sequence = RecordBatchSequence(records)
        var (start, end) = (0, 0)
        do {
            while let batch = try sequence.next() {
                end += batch.sizeInBytes
                guard batch.nextOffset > next.position else {
                    guard end - batch.sizeInBytes == start else {
                        throw BackupError("the offsets do not ascend")
                    }
                    start = end
                    continue
                }
                try batch.checkCRC()
                let isCompacted = batch.baseOffset > next.position || !batch.header.hasAllRecords
                read.recordCount += Int(batch.recordCount)
                read.headers.append(
                    (batch.baseOffset, batch.header.maxTimestamp, batch.sizeInBytes))
                read.hasGaps = read.hasGaps || isCompacted
                if !batch.isControl { read.dataEnd = batch.nextOffset }
                if batch.producerID < ProducerID.firstSelfAssigned {
                    read.maxProducerID = max(read.maxProducerID, batch.producerID)
                } else {
                    read.hasSelfAssignedProducer = true
                }
                if log.partition.topic == SchemaIDs.topic {
                    try SchemaIDs.raise(&read.highestSchemaIDs, to: batch)
                }
                let commits = isOffsetsLog ? try Self.commits(in: batch) : []
                if !batch.header.isTransactional {
                    plainCommits += commits
                } else if let transaction = try Self.track(
                    batch, commits, in: &next.openTransactions)
                {
                    finished.append(transaction)
                }
                next.position = batch.nextOffset
                last = BatchFingerprint(batch.header)
                next.lastEpoch = max(next.lastEpoch, batch.partitionLeaderEpoch)
            }
        } catch {
            throw BackupError(
                "The batch at offset \(next.position.rawValue) of \(log.partition) cannot be read: \(error)."
            )
        }
        (progress, lastBatch) = (next, last)
        endedTransactions += finished
        heldCommits += plainCommits
        if !isHolding { releaseChanges() }
        read.batches = records[start..<end]
        return read
    }

    /// Adds a transactional batch to its producer's open transaction. If the batch is a commit or abort marker, removes
    /// that transaction from `open` and returns the transaction.
    private static func track(
        _ batch: RecordBatchView, _ commits: [OffsetCommit], in open: inout [TransactionPart]
    ) throws(RecordBatchError) -> TransactionPart? {
        let index = open.firstIndex { $0.producerID == batch.producerID }
        if batch.header.isControl {
            guard let index, let marker = try batch.endTransactionMarker() else { return nil }
            var transaction = open.remove(at: index)
            (transaction.markerOffset, transaction.isCommitted) = (
                batch.baseOffset, marker.isCommit
            )
            return transaction
        }
        guard let index else {
            open.append(
                TransactionPart(
                    producerID: batch.producerID, producerEpoch: batch.producerEpoch,
                    offsets: batch.baseOffset..<batch.nextOffset, commits: commits))
            return nil
        }
        open[index].offsets = open[index].offsets.lowerBound..<batch.nextOffset
        open[index].producerEpoch = batch.producerEpoch
        open[index].commits += commits
        return nil
    }

    private static func commits(in batch: RecordBatchView) throws -> [OffsetCommit] {
        guard !batch.header.isControl else { return [] }
        var commits: [OffsetCommit] = []
        var cursor = try batch.records()
        while let record = try cursor.next() {
            // Record types 0 and 1 are offset commits. The other types describe group members, which are not restored.
            guard let key = record.key, key.count >= 2, key.integer(at: 0, as: UInt16.self) <= 1,
                case .offset(let name, let value)? = try GroupRecord(key: key, value: record.value)
            else { continue }
            commits.append(
                OffsetCommit(
                    key: GroupPartition(name.group, TopicPartition(name.topic, name.partition)),
                    value: value.map { GroupOffset(Offset($0.offset), metadata: $0.metadata) },
                    recordOffset: record.offset))
        }
        return commits
    }

    private static func merge(
        _ new: [OffsetCommit], _ commits: inout [GroupPartition: OffsetCommit]
    ) {
        for commit in new.sorted(by: { $0.recordOffset < $1.recordOffset })
        where commits[commit.key]?.recordOffset ?? .none < commit.recordOffset {
            commits[commit.key] = commit.value == nil ? nil : commit
        }
    }
}
