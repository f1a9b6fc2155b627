internal import Bytes
package import Model
internal import Records

/// The methods that examine the leaders' logs with extra fetches, called *probes* (docs/design/backup.md). Probes have
/// two purposes:
///
/// - When a leader cannot serve a range of offsets, the backup skips that range and records it as a *gap*. A probe
///   later checks whether the leader can serve the range again.
/// - A probe checks whether the leader still has the batches that were backed up earlier.
extension BackupSession {
    /// The maximum number of gaps that the backup records for one log. Beyond this limit, a new gap is merged with the
    /// last gap.
    static let gapsMax = 100
    /// The backup periodically probes its gaps, to check whether the leader can serve these offsets again. After this
    /// number of empty responses for one log, the backup postpones that check.
    private static let emptyResponsesMax = 4

    /// The partitions that have gaps above the log start offset, in ascending order.
    package var partitionsWithGaps: [TopicPartition] {
        state.gaps.isEmpty ? [] : partitions.filter { !gaps(of: $0).isEmpty }
    }

    private func gaps(of partition: TopicPartition) -> [Range<Offset>] {
        guard let id = logIDs[partition], let start = trackers[partition]?.logStartOffset
        else { return [] }
        return state.gaps(of: id, within: start..<Offset(.max))
    }

    /// Returns true if `gapDelay` has passed since `start`, or if the clock was set back.
    private func hasWaited(since start: Timestamp, now: Timestamp) -> Bool {
        now < start || now - start >= gapDelay
    }

    // MARK: Checks

    /// Plans the probes. There are two kinds of probe:
    ///
    /// - If the log has a gap, a probe tests whether the gap has become readable.
    /// - If the partition was backed up before, a probe tests whether the leader still has the last batch of that
    ///   backup.
    ///
    /// `highWatermarks` must have been read after the previous restore point (`previousPoint`) was taken.
    mutating func planChecks(highWatermarks: [TopicPartition: Offset], now: Timestamp) {
        (evidence.lostBatches, evidence.compactedBatches) = ([:], [:])
        for partition in partitions {
            guard var probes = trackers[partition]?.probes else { continue }
            (probes.checks, probes.search, probes.emptyResponseCount) = ([], nil, 0)
            probes.highWatermark = highWatermarks[partition] ?? .zero
            let gaps = gaps(of: partition)
            if !gaps.isEmpty, probes.gapCheckTime.map({ hasWaited(since: $0, now: now) }) ?? true {
                probes.gapCheckTime = now
                // Test whether a gap has become readable. If so, the backup copies the whole log again.
                //
                // Test only the first and the last offset of each gap, because these two offsets are known to have
                // failed. An offset in the middle may have been readable all along. Testing such an offset would always
                // succeed, and the backup would needlessly copy the log again after every test.
                probes.checks = gaps.flatMap { gap -> [LogProbes.Check] in
                    [.gap(gap, at: gap.lowerBound), .gap(gap, at: gap.upperBound - 1)]
                }
            }
            trackers[partition]?.probes = probes
        }
        guard let previousPoint else { return }
        for (earlier, log) in previousPoint.state.logs {
            let partition = log.partition
            guard let id = logIDs[partition], let start = trackers[partition]?.logStartOffset,
                trackers[partition]?.log.topicID == log.topicID
            else { continue }
            let isReplaced = previousPoint.chain != head.name.chain || id != earlier
            if isReplaced, trackers[partition]?.lastBatch == nil {
                let unread = previousPoint.state.unreadPartitions[partition]
                state.keySamples[id] = previousPoint.state.keySamples[earlier].map {
                    KeySample(replacing: $0, readTime: unread?.lastReadTime ?? previousPoint.time)
                }
            }
            guard let end = highWatermarks[partition] else { continue }
            for copy in previousPoint.copies(of: earlier, replacedBy: id, inChain: head.name.chain)
            {
                guard let batch = copy.lastBatch, batch.lastOffset >= start else { continue }
                if batch.lastOffset < end {
                    trackers[partition]?.probes.checks.append(.earlierCopy(copy, lastBatch: batch))
                } else {
                    evidence.lostBatches[partition, default: []].insert(batch)
                }
            }
        }
    }

    /// Selects the next probe to send. Call this method only after the backup has copied the log up to its high
    /// watermark.
    ///
    /// An `earlierCopy` probe fetches the last batch of an earlier backup, to test whether the leader has lost that
    /// batch. The probe is skipped if the current backup ends with the same batch. The probe is postponed while the
    /// current backup has a gap within the earlier backup's offsets.
    ///
    /// - Returns: An index into `tracker.probes.checks`, or nil if no probe can be sent now.
    func nextCheck(of tracker: LogTracker) -> Int? {
        guard attempt == nil else { return nil }
        return tracker.probes.checks.firstIndex { check in
            switch check {
            case .earlierCopy(let copy, let batch):
                batch != tracker.lastBatch && !copy.hasOffset(in: gaps(of: tracker.log.partition))
            case .gap: tracker.probes.emptyResponseCount < Self.emptyResponsesMax
            }
        }
    }

    /// Handles the response to a probe. Returns false if the caller must read the log's start offset and high watermark
    /// again before the next fetch.
    ///
    /// - Parameter records: The returned records, or nil if the leader cannot serve the offset.
    mutating func receive(probed records: SharedBytes?, of fetch: Fetch, now: Timestamp)
        throws(BackupError) -> Bool
    {
        let partition = fetch.partition
        guard let tracker = trackers[partition] else { return false }
        let found = records.map(IntactBatches.init)
        let isEmpty = found.map { $0.first == nil && !$0.isFollowedByDamage } ?? false
        guard tracker.probes.search == nil else {
            if !isEmpty { try continueSearch(with: found, of: fetch) }
            return true
        }
        guard let index = nextCheck(of: tracker) else { return true }
        switch tracker.probes.checks[index] {
        case .earlierCopy(_, let batch):
            switch try tracker.compare(batch, with: found?.bytes ?? .empty) {
            case .different: evidence.lostBatches[partition, default: []].insert(batch)
            case .compacted: evidence.compactedBatches[partition, default: []].insert(batch)
            case .equal, .unknown: break
            }
        case .gap(let gap, _):
            if let first = found?.first, first.baseOffset < gap.upperBound {
                copyAgain(tracker.log, because: .gapReadable(partition), now: now)
                return false
            }
            if isEmpty { trackers[partition]?.probes.emptyResponseCount += 1 }
        }
        if !isEmpty { trackers[partition]?.probes.checks.remove(at: index) }
        return true
    }

    /// Checks whether the source cluster has lost records of compacted partitions (docs/design/backup.md).
    ///
    /// A missing batch does not prove a loss in such a partition, because compaction also removes batches. The backup
    /// therefore checks record keys. It stores a sample of the copied keys (`KeySample`). When the backup copies the
    /// partition again from the beginning, it expects to see these keys again. A missing key indicates a loss.
    ///
    /// Call this method only after the cut of the restore point is known. Before then, a key could be missing only
    /// because its record has not been copied yet.
    mutating func compareKeySamples(now: Timestamp) {
        for partition in includedPartitions {
            guard let id = logIDs[partition], let sample = state.keySamples[id],
                let start = trackers[partition]?.logStartOffset
            else { continue }
            if let batches = evidence.compactedBatches[partition],
                sample.revealsRewind(
                    logStart: start, tombstoneRetention: tombstoneRetention(of: partition.topic),
                    now: now)
            {
                evidence.lostBatches[partition, default: []].formUnion(batches)
            }
            state.keySamples[id]?.endComparison()
        }
    }

    // MARK: Gaps

    /// Handles a fetch that has failed because the leader cannot serve the requested offset.
    ///
    /// At first, this method throws an error. Once the fetches of the same offset have kept failing for `gapDelay`, the
    /// method normally starts a search for the next readable offset instead.
    mutating func receiveFailure(of fetch: Fetch, cause: String, now: Timestamp) throws(BackupError)
    {
        let partition = fetch.partition
        guard let tracker = trackers[partition] else { return }
        let known = tracker.probes.failure
        let since = known.flatMap { $0.offset == fetch.offset ? $0.since : nil } ?? now
        trackers[partition]?.probes.failure = (fetch.offset, since)
        let error = BackupError(
            "\(partition) cannot be read at offset \(fetch.offset.rawValue): \(cause).")
        // The code after this guard skips the unreadable offsets. That must never happen in `__consumer_offsets`,
        // because the backup would miss offset commits and restore some groups with outdated offsets. The `logIDs`
        // condition prevents the skip, because `logIDs` has no entries for that topic.
        guard attempt == nil, logIDs[partition] != nil, hasWaited(since: since, now: now) else {
            throw error
        }
        guard fetch.offset == tracker.progress.position else {
            // The failed fetch was only meant to verify that the leader still has the last backed-up batch. Give up
            // that verification, and continue to copy new records. The backup does the same when retention has deleted
            // that batch.
            trackers[partition]?.confirmedEpoch = fetch.leaderEpoch
            return
        }
        let search = GapSearch(fetch.offset..<max(fetch.offset, tracker.probes.highWatermark))
        guard search.nextOffset != nil else { throw error }
        trackers[partition]?.probes.search = search
    }

    private mutating func continueSearch(with found: IntactBatches?, of fetch: Fetch)
        throws(BackupError)
    {
        let partition = fetch.partition
        guard let tracker = trackers[partition], var search = tracker.probes.search else { return }
        let start = tracker.progress.position
        trackers[partition]?.probes.search = nil
        if let found, let first = found.first {
            if search.receiveBatch(first.baseOffset, fetchedAt: fetch.offset) {
                guard start < first.baseOffset else {
                    throw BackupError("\(partition) was unreadable for a while.")
                }
                return try skip(start..<first.baseOffset, in: tracker, before: found.bytes)
            }
        } else {
            search.receiveFailure(at: fetch.offset)
        }
        guard search.nextOffset != nil else {
            throw BackupError(
                "The leader cannot serve \(partition) from offset \(start.rawValue) on. Run `martlet doctor`."
            )
        }
        trackers[partition]?.probes.search = search
    }

    /// Skips the offsets in `gap`, and continues the backup with `records`, which follow the gap.
    ///
    /// The backup fills the gap with placeholder batches. First come abort markers for the open transactions, because
    /// the real markers may be among the skipped records. Empty batches cover the remaining offsets, so that the stored
    /// offsets stay contiguous.
    private mutating func skip(
        _ gap: Range<Offset>, in tracker: LogTracker, before records: SharedBytes
    ) throws(BackupError) {
        let partition = tracker.log.partition
        let replacement = try gap.replacementBatches(
            in: partition,
            aborting: tracker.progress.openTransactions.map { ($0.producerID, $0.producerEpoch) },
            leaderEpoch: max(tracker.progress.lastEpoch, .zero))
        guard let id = logIDs[partition],
            let read = try trackers[partition]?.read(SharedBytes(joining: replacement + [records]))
        else { return }
        // Discard the key sample, because the skipped records in `gap` may have overwritten or deleted the sampled
        // keys. The backup would wrongly suspect data loss if these keys disappeared from the source.
        state.keySamples[id] = nil
        store(read, of: partition, from: gap.lowerBound)
        var gaps = state.gaps[id] ?? []
        let start = gaps.count < Self.gapsMax ? gap.lowerBound : gaps.removeLast().lowerBound
        state.gaps[id] = gaps + [start..<gap.upperBound]
        notices.append(.recordsSkipped(partition, gap))
    }
}

/// The record batches of a fetch response that precede the first corrupt batch.
struct IntactBatches {
    let bytes: SharedBytes
    let first: RecordBatchView?
    let isFollowedByDamage: Bool

    init(_ records: SharedBytes) {
        var sequence = RecordBatchSequence(records)
        var (size, isDamaged) = (0, false)
        var first: RecordBatchView?
        do throws(RecordBatchError) {
            while let batch = try sequence.next() {
                try batch.checkCRC()
                size += batch.sizeInBytes
                first = first ?? batch
            }
        } catch {
            isDamaged = true
        }
        (bytes, self.first, isFollowedByDamage) = (records[0..<size], first, isDamaged)
    }
}
