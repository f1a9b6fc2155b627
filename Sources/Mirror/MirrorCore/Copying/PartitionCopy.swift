package import BackupCore
package import Bytes
package import Model
package import Records

/// The state machine that copies one partition of the source cluster. It receives the source's responses, verifies that
/// they continue the local log, and returns the batches to append.
///
/// An instance lasts for one leader epoch of the destination's partition, and starts at the end of the destination
/// leader's log. The caller must discard the instance if it cannot append the returned batches.
package struct PartitionCopy {
    /// The state at the end of the destination's log, from which the copying continues.
    package struct LocalEnd {
        package var offset = Offset.zero
        /// The batch that ends at `offset`, or nil if the log has no such batch.
        package var lastBatch: RecordBatchHeader?
        package var openTransactions: [TransactionPart] = []
        package var maxProducerID = ProducerID.none
        /// True if the local log has offset gaps that may still need a `TombstoneCheck`. Compaction in the source
        /// cluster causes such gaps.
        package var hasUncheckedGaps = false

        package init() {}
    }

    /// The source cluster's Fetch response for one partition.
    package struct Response {
        package var records: SharedBytes
        package var highWatermark: Offset
        package var logStartOffset = Offset.zero
        package var lastStableOffset = Offset.none
        /// The estimated time at which the source broker read these records from its log. This time can be much earlier
        /// than the time at which the mirror handles the response, for example if the mirror's process was paused after
        /// it sent the request.
        package var time: Timestamp

        package init(_ records: SharedBytes, highWatermark: Offset, time: Timestamp) {
            (self.records, self.highWatermark, self.time) = (records, highWatermark, time)
        }
    }

    /// The topic properties that determine whether the mirror may continue after an offset gap. Such a gap arises if
    /// the source cluster deletes or compacts records before the mirror has copied them.
    package struct GapRules {
        /// The topic's `delete.retention.ms`.
        package var tombstoneRetention: Duration
        /// True during the initial copy of the topic. The initial copy lasts until the mirror has stored the topic's
        /// first cut. During the initial copy, the mirror is allowed to skip records that the source cluster has
        /// already deleted.
        package var isInitialCopy: Bool
        /// True if the local log has no records. It then does not matter if the mirror misses a tombstone, because the
        /// tombstone could not delete any local record.
        package var isLogEmpty: Bool

        package init(tombstoneRetention: Duration, isInitialCopy: Bool, isLogEmpty: Bool) {
            self.tombstoneRetention = tombstoneRetention
            (self.isInitialCopy, self.isLogEmpty) = (isInitialCopy, isLogEmpty)
        }
    }

    /// Batches that the caller must append to the local log.
    package struct Append {
        package var batches: [SharedBytes] = []
        package var recordCount = 0
        /// True if compaction has removed records from the range of these batches.
        package var hasGaps = false
    }

    /// The maximum number of committed or aborted transactions that the mirror keeps in memory for one partition. The
    /// mirror needs these transactions to compute a cut.
    ///
    /// If the limit is exceeded, the mirror forgets all of these transactions. It must then start again with a new
    /// attempt.
    static let endedTransactionsMax = 20_000
    /// The largest number of producers in `inputTopics`. At this limit, the entry with the lowest producer ID is
    /// dropped.
    static let inputProducersMax = 10_000
    /// The maximum number of entries in `lagSamples`, from which the mirror computes its lag. Each entry is a high
    /// watermark of the source partition with a timestamp.
    ///
    /// While the list is full, the mirror adds no entries. The reported lag can then be too high, but never too low.
    private static let lagSamplesMax = 600
    private static let lagSampleInterval = Duration.seconds(1)
    /// The lag at which the mirror starts to check for missed tombstones.
    ///
    /// The source cluster's compaction can remove a tombstone before a lagging mirror has copied it. The mirror checks
    /// for this case if it finds an offset gap while its lag is at least this value or `delete.retention.ms`, whichever
    /// is shorter.
    ///
    /// `delete.retention.ms` alone would not be a safe limit, because someone could lower that config temporarily
    /// without the mirror noticing.
    private static let trustedLagMax = Duration.seconds(2)

    package let partition: TopicPartition
    /// The reason why the mirror cannot continue to copy this partition without the operator's decision, or nil.
    package private(set) var failure: String?
    /// A warning that names the records that the mirror has skipped, because the source cluster deleted them before
    /// they were copied. Nil if the mirror has skipped no records.
    package private(set) var warning: String?
    /// The source cluster's high watermark in the latest response.
    package private(set) var sourceEnd: Offset?
    /// The source partition's log start offset, according to the latest response from the source cluster.
    package private(set) var sourceStart = Offset.zero
    /// The time up to which the mirror is known to have caught up: it has copied every record that the source partition
    /// had at this time. The partition's lag is measured from this time.
    package private(set) var caughtUpTime: Timestamp
    /// True once a Fetch response from the source cluster has been used to update `caughtUpTime`. Until then, the
    /// partition's lag is based only on the time that was passed to the initializer.
    package private(set) var isLagMeasured = false
    /// The time of the source's latest Fetch response for the partition, including a response with an error code.
    package var responseTime: Timestamp?
    /// True if the source's latest metadata has no leader for the partition.
    package var isSourceOffline = false
    package private(set) var maxProducerID: ProducerID
    /// The topics for which each transactional producer has committed group offsets in this log.
    package private(set) var inputTopics: [ProducerID: Set<Identifier>] = [:]
    /// An upper bound on the end offset of the copied data batches. Beyond this offset, the mirror has copied only
    /// transaction markers.
    package private(set) var dataEnd: Offset
    /// The pending check for missed tombstones, or nil if no check is needed. The caller runs the check by fetching and
    /// comparing records, and then calls `concludeCheck()`.
    ///
    /// A check is needed if a lagging mirror finds offset gaps in the source log. Compaction may then have removed a
    /// tombstone before the mirror could copy it. Until the check passes, the mirror does not advance the partition's
    /// cut.
    package var check: TombstoneCheck?
    /// The offset of the last fetch, if that fetch failed with OFFSET_OUT_OF_RANGE. The caller must then look up the
    /// source cluster's log start offset.
    package private(set) var outOfRangeOffset: Offset?
    private var tracker: LogTracker
    private var endedTransactions: [TransactionPart] = []
    private var generationNumber: Int64
    /// The source cluster's high watermarks that the mirror has not reached yet. Each entry also has the time of the
    /// Fetch response that reported the high watermark. Once the mirror has copied all records below an entry's
    /// `offset`, it sets `caughtUpTime` to that entry's `time`.
    private var lagSamples: [(offset: Offset, time: Timestamp)] = []
    /// The position at which the mirror began to skip offsets of the source partition, or nil if no skip is in
    /// progress.
    ///
    /// The mirror skips offsets if the source cluster has deleted their records before they were copied. The skip ends
    /// when the mirror creates placeholder batches that advance the local log past these offsets.
    private var beforeSkip: LogProgress?

    /// Creates the state machine that mirrors a partition. Copying resumes at `end`, the end of the local log.
    ///
    /// - Parameters:
    ///   - caughtUpTime: A time at which the local log was up to date: the source cluster then had no record beyond
    ///     `end`.
    ///   - seed: A random number that initializes the `generation` counter, so that the counters of different instances
    ///     do not collide.
    package init(
        _ partition: TopicPartition, from end: LocalEnd, caughtUpTime: Timestamp, seed: UInt64
    ) {
        // Ignore the last batch if it has no records and no producer ID. Such a batch is a placeholder that does not
        // exist in the source cluster. The mirror writes a placeholder to advance the local log past records that the
        // source has deleted.
        let last = end.lastBatch.flatMap { $0.recordCount > 0 || $0.hasProducerID ? $0 : nil }
        let progress = LogProgress(
            position: end.offset, lastEpoch: last?.partitionLeaderEpoch ?? .none,
            openTransactions: end.openTransactions)
        // `LogTracker` detects diverged logs by comparing `lastBatch` with the same batch in the source cluster. The
        // mirror also writes empty placeholder batches, which do not exist in the source and would fail that
        // comparison. To exclude placeholders, pass the batch only if it has a record for each of its offsets.
        tracker = LogTracker(
            partition, progress: progress, lastBatch: last?.hasAllRecords == true ? last : nil)
        (self.partition, self.caughtUpTime) = (partition, caughtUpTime)
        (maxProducerID, generationNumber) = (end.maxProducerID, Int64(seed >> 2))
        dataEnd = end.offset
        if end.hasUncheckedGaps { check = TombstoneCheck(below: end.offset) }
    }

    package var position: Offset { tracker.progress.position }
    package var lastEpoch: LeaderEpoch { tracker.progress.lastEpoch }

    // MARK: Cuts

    /// A counter with which the mirror detects that its readings of the source partition are no longer valid.
    ///
    /// Some events, such as a compaction of the source log, invalidate the readings and increase this counter. The
    /// mirror then uses only the readings that it has taken after the increase.
    ///
    /// The value is nil in these situations, in which no reading is usable:
    ///
    /// - The last copied batch has not been compared with the source log yet.
    /// - Copying has failed.
    /// - The mirror is skipping records that the source has deleted.
    /// - The check for missed tombstones (`check`) has not finished.
    package var generation: Int64? {
        tracker.confirmedEpoch == nil || failure != nil || beforeSkip != nil || check != nil
            ? nil : generationNumber
    }

    /// The ended transactions that `forgetTransactions` has not removed yet, followed by the open transactions.
    package var transactions: [TransactionPart] { endedTransactions + tracker.transactions }

    /// Forgets the ended transactions whose commit or abort markers are below `offset`.
    ///
    /// The mirror remembers the partition's transactions so that no cut splits a transaction. The caller must ensure
    /// that the forgotten transactions are no longer needed for that purpose.
    package mutating func forgetTransactions(endingBelow offset: Offset) {
        endedTransactions.removeAll { $0.markerOffset ?? offset < offset }
    }

    /// The group offsets that the mirror has read so far, if the partition belongs to `__consumer_offsets`.
    package var offsetsSnapshot: OffsetsSnapshot { OffsetsSnapshot(tracker: tracker) }

    /// Processes the transactions and offset commits that `tracker` has found in the copied batches:
    ///
    /// - Moves the committed and aborted transactions to `endedTransactions`.
    /// - If a transaction commits consumer offsets, records the topics of these offsets in `inputTopics`.
    /// - Applies the buffered offset commits to the consumer group offsets in `tracker`.
    private mutating func collectEndedTransactions() {
        for transaction in tracker.transactions {
            if transaction.markerOffset != nil { endedTransactions.append(transaction) }
            let topics = transaction.inputTopics
            if !topics.isEmpty {
                inputTopics[transaction.producerID, default: []].formUnion(topics)
            }
        }
        tracker.releaseChanges()
        let excess = inputTopics.count - Self.inputProducersMax
        if excess > 0 {
            for producer in inputTopics.keys.sorted().prefix(excess) { inputTopics[producer] = nil }
        }
        if endedTransactions.count > Self.endedTransactionsMax {
            endedTransactions = []
            generationNumber += 1
        }
    }

    // MARK: Fetching

    /// Makes the next fetch verify again that the source cluster's log has the last copied batch. Call this if a source
    /// broker may have restarted.
    package mutating func requireComparison() { tracker.confirmedEpoch = nil }

    /// Returns true if the mirror has verified that the source partition's leader still has the last copied batch. Only
    /// a verification during `leaderEpoch` counts.
    package func isConfirmed(in leaderEpoch: LeaderEpoch) -> Bool {
        tracker.confirmedEpoch == leaderEpoch
    }

    package func nextFetch(leaderEpoch: LeaderEpoch) -> BackupSession.Fetch {
        tracker.nextFetch(leaderEnd: sourceEnd ?? position, leaderEpoch: leaderEpoch)
    }

    /// Marks the copy as failed, because a Fetch response has reported that the source's log diverges from the copy at
    /// `offset` (KIP-320).
    package mutating func receiveDivergence(at offset: Offset) {
        failure =
            "The source's log differs from the copy from offset \(offset.rawValue) on, but the copy "
            + "ends at offset \(position.rawValue). The source has lost or rewritten records."
    }

    package mutating func receiveOutOfRange(of fetch: BackupSession.Fetch) {
        outOfRangeOffset = fetch.offset
    }

    /// Handles the source partition's log start offset, which the mirror requests after a fetch has failed with
    /// OFFSET_OUT_OF_RANGE. The log start offset shows whether the fetch offset was before the start or after the end
    /// of the source log.
    package mutating func receive(logStart start: Offset, rules: GapRules) {
        guard let requested = outOfRangeOffset.take() else { return }
        guard start > requested else {
            return failure =
                "The source's log ends before offset \(requested.rawValue), but the copy ends at offset "
                + "\(position.rawValue). The source has lost records."
        }
        if start > position {
            let message =
                "The source deleted the offsets \(position.rawValue) to \(start.rawValue - 1) before "
                + "they were copied."
            let isExpected = partition.topic.isRepartitionTopic
            guard rules.isInitialCopy || isExpected else { return failure = message }
            if !isExpected, !rules.isLogEmpty { warning = message }
            beforeSkip = beforeSkip ?? tracker.progress
            generationNumber += 1
        }
        _ = tracker.advanceLogStart(to: start)
    }

    /// Processes a Fetch response from the source cluster, and returns the batches to append to the local log.
    ///
    /// - Throws: An error if a batch is corrupt. This `PartitionCopy` has not advanced in that case, so the caller can
    ///   repeat the fetch.
    package mutating func receive(
        _ response: Response, of fetch: BackupSession.Fetch, rules: GapRules, now: Timestamp
    ) throws(BackupError) -> Append {
        let (records, highWatermark) = (response.records, response.highWatermark)
        (sourceStart, sourceEnd) = (response.logStartOffset, highWatermark)
        var isCompacted = false
        if let offset = tracker.comparisonOffset(in: fetch.leaderEpoch) {
            guard offset == fetch.offset else { return Append() }
            switch try tracker.compare(with: records) {
            case .equal: break
            case .unknown: return Append()
            case .compacted: isCompacted = true
            case .different:
                failure =
                    "The source has another batch than the copy at offset \(offset.rawValue). The "
                    + "source has lost or rewritten records."
                return Append()
            }
        }
        tracker.holdChanges()
        let (start, read) = (position, try tracker.read(records))
        collectEndedTransactions()
        tracker.confirmedEpoch = fetch.leaderEpoch
        // If compaction has removed records from the source log, increment `generationNumber`. The new number makes the
        // mirror discard its readings so far. Otherwise, a cut at an old high watermark could lose a key:
        //
        // 1. A key has a record at offset 5, and the mirror reads the high watermark 10.
        // 2. The key gets a new record at offset 12. Compaction removes offset 5 before the mirror has copied it.
        // 3. A failover truncates the local log at offset 10. No record of the key remains.
        if read.hasGaps || isCompacted { generationNumber += 1 }
        if read.hasGaps { noteGap(in: response, rules: rules, now: now) }
        check?.skip(to: response.logStartOffset)
        if check != nil { checkMarkers(with: response) }
        var append = Append(recordCount: read.recordCount, hasGaps: read.hasGaps)
        if let skipped = beforeSkip, !read.batches.isEmpty || highWatermark == start {
            append.batches = gapFillingBatches(
                from: skipped, to: start, before: read.batches, now: now)
            beforeSkip = nil
        }
        guard failure == nil else { return Append() }
        if !read.batches.isEmpty { append.batches.append(read.batches) }
        maxProducerID = max(maxProducerID, read.maxProducerID)
        dataEnd = max(dataEnd, read.dataEnd)
        updateCaughtUpTime(highWatermark: highWatermark, now: response.time)
        return append
    }

    // MARK: Compaction

    /// Handles an offset gap that compaction has left in the source cluster's log.
    ///
    /// Compaction removes tombstones after `delete.retention.ms`. If the mirror lags, the gap may therefore have
    /// contained a tombstone that the mirror never copied. This method starts a check for such tombstones if the lag
    /// has reached either `delete.retention.ms` or `trustedLagMax`. An empty local log needs no check.
    private mutating func noteGap(in response: Response, rules: GapRules, now: Timestamp) {
        check?.extendSearch(to: response.highWatermark)
        let trustedLag = min(rules.tombstoneRetention, Self.trustedLagMax)
        guard !rules.isLogEmpty, now - caughtUpTime >= trustedLag else { return }
        check = TombstoneCheck(below: position)
    }

    /// Sets `failure` if the source cluster's compaction has removed a transaction marker before the mirror copied it.
    ///
    /// A transaction that began below the source's last stable offset has ended. Once the mirror has reached the
    /// source's high watermark, it should have copied that transaction's marker. If the transaction is still open in
    /// the local log, the marker was removed.
    private mutating func checkMarkers(with response: Response) {
        let stable = response.lastStableOffset
        // Skip the check unless the last stable offset is above the log start offset. Kafka never reports a last stable
        // offset below the log start offset, even if an open transaction began there. If the two offsets are equal, a
        // transaction without a marker may therefore simply still be open.
        guard position >= response.highWatermark, stable > response.logStartOffset,
            let transaction = tracker.progress.openTransactions.first(where: {
                $0.offsets.lowerBound < stable
            })
        else { return }
        failure =
            "The source's compaction has removed the marker of the transaction at offset "
            + "\(transaction.offsets.lowerBound.rawValue) before that marker was copied."
    }

    /// Ends the check for missed tombstones if that check has a result. Sets `failure` if the source cluster has
    /// removed a tombstone before the mirror copied it.
    package mutating func concludeCheck() {
        switch check?.conclude() {
        case .pending, nil: break
        case .passed: check = nil
        case .missed(let offset):
            failure =
                "The source has deleted the key of the record at offset \(offset.rawValue), and its "
                + "compaction has removed the tombstone before that tombstone was copied."
        }
    }

    // MARK: Deleted records

    /// Returns placeholder batches for the records that the source cluster deleted before the mirror could copy them.
    /// The placeholders go between the end of the local log and the source's log start offset:
    ///
    /// - An abort marker for each transaction that is open in the local log. The source may have deleted the real
    ///   marker. Without a marker, the transaction would block `read_committed` consumers forever.
    /// - If the source's log is empty, an empty batch that advances the local log to the source's end offset.
    ///
    /// The placeholders do not stay in the log for long, because the mirror regularly advances the local log start
    /// offset to match the source.
    private mutating func gapFillingBatches(
        from old: LogProgress, to start: Offset, before batches: SharedBytes, now: Timestamp
    ) -> [SharedBytes] {
        let epoch = max(old.lastEpoch, .zero)
        var filler = old.openTransactions.enumerated().map { index, transaction in
            RecordBatchBuilder.endTransaction(
                EndTransactionMarker(isCommit: false, coordinatorEpoch: 0),
                producerID: transaction.producerID, producerEpoch: transaction.producerEpoch,
                timestamp: now,
                offset: old.position + Int64(index), leaderEpoch: epoch)
        }
        let end = old.position + Int64(filler.count)
        // Check that there are enough free offsets for the abort markers in `filler`. The markers are appended to the
        // local log, and `end` is the offset after the last marker. `end` must not exceed either of these offsets:
        // - The source's log start offset (`start`).
        // - The base offset of the first fetched batch, which can be lower than `start`.
        let limit =
            batches.isEmpty
            ? start : Offset(Int64(bitPattern: batches.integer(at: 0, as: UInt64.self)))
        if end > min(limit, start) {
            failure =
                "The source deleted the records before offset \(start.rawValue) while transactions "
                + "were open, and the outcome of these transactions is unknown."
        } else if batches.isEmpty, end < start {
            filler.append(
                RecordBatchBuilder.emptyBatch(at: start - 1, leaderEpoch: epoch, timestamp: now))
        }
        return filler
    }

    private mutating func updateCaughtUpTime(highWatermark: Offset, now: Timestamp) {
        if position >= highWatermark {
            (caughtUpTime, isLagMeasured, lagSamples) = (now, true, [])
            return
        }
        let reached = lagSamples.prefix { [position] in $0.offset <= position }
        if let last = reached.last { (caughtUpTime, isLagMeasured) = (last.time, true) }
        lagSamples.removeFirst(reached.count)
        let isDue = lagSamples.last.map { now - $0.time >= Self.lagSampleInterval } ?? true
        if isDue, lagSamples.count < Self.lagSamplesMax { lagSamples.append((highWatermark, now)) }
    }
}

/// The committed offsets of consumer groups, as stored in one partition of `__consumer_offsets`. The snapshot covers
/// that partition's records up to `position`.
package struct OffsetsSnapshot {
    fileprivate let tracker: LogTracker

    var position: Offset { tracker.progress.position }
    var count: Int { tracker.groupOffsetCount }

    /// Returns the consumer group offsets that this `OffsetsSnapshot` holds, with the offset commits of `transactions`
    /// applied on top.
    ///
    /// - Parameter transactions: Transactions that ended after this snapshot was taken.
    func offsets(including transactions: [TransactionPart]) -> [GroupPartition: GroupOffset] {
        tracker.groupOffsets(including: transactions)
    }
}

extension Identifier {
    /// True for the name of a repartition topic, whose records Kafka Streams deletes as soon as it has processed them.
    var isRepartitionTopic: Bool { text.hasSuffix("-repartition") }
}
