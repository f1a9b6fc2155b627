public import Bytes
public import LogDirectories
internal import LogIntegrity
public import Model
internal import Ports
public import ProducerState
public import Records

extension PartitionLog {
    /// Appends a batch as leader, for a producer, a coordinator or the metadata quorum. Sets the batch's base offset
    /// and leader `epoch` in place and writes it, unless it is a duplicate.
    ///
    /// The caller must have validated the batch and must own its bytes. If this method throws, the log is unchanged.
    ///
    /// - Parameter mustStartAtZero: see `ProducerStateTable.check`.
    public func append(
        _ batch: inout RecordBatchView, epoch: LeaderEpoch, origin: AppendOrigin = .client,
        mustStartAtZero: Bool = false, now: Timestamp
    ) throws(LogError) -> AppendOutcome {
        try checkOpen()
        try check(batch.sizeInBytes, epoch)
        if producers != nil, batch.hasProducerID {
            let producerValidation = try producerValidation(on: batch, origin, mustStartAtZero)
            if case .duplicate(let earlier) = producerValidation {
                // The original of this duplicate batch may still be in the tail. If buffering is now turned off
                // (`tailBudget` is nil), the caller assumes that the batch is in the segment file, and may acknowledge
                // it at once. So write the tail to the file first.
                if tailBudget == nil { try writeTail() }
                return .duplicate(of: earlier)
            }
        }
        batch.stamp(baseOffset: logEndOffset)
        batch.stamp(partitionLeaderEpoch: epoch)
        return .appended(try write(batch.bytes, [batch.header], now: now))
    }

    private func producerValidation(
        on batch: RecordBatchView, _ origin: AppendOrigin, _ mustStartAtZero: Bool
    ) throws(LogError) -> ProducerStateTable.ValidationResult {
        let marker: EndTransactionMarker?
        do throws(RecordBatchError) {
            marker = try batch.endTransactionMarker()
        } catch {
            throw .corruptBatch(error)
        }
        do throws(ProducerStateError) {
            return try checkProducer(
                batch.header, marker: marker, origin: origin, mustStartAtZero: mustStartAtZero)
        } catch {
            throw .producer(error)
        }
    }

    /// Appends batches without changing their offsets and leader epochs: data that a follower fetched, or batches that
    /// were built with their offsets.
    ///
    /// CRCs are verified, and a partial batch at the end is ignored. Offsets must ascend, but may have gaps from
    /// compaction. If any batch is corrupt, none is written. Returns nil if `bytes` contains no complete batch.
    ///
    /// - Parameter epochStarts: The leader epochs that start among these offsets in the log from which the batches were
    ///   read, in ascending order.
    /// - Parameter sourceRemovalEnd: The tombstone removal end of the log that the batches come from. If the value is
    ///   nil, any offset gap may have held a tombstone.
    public func append(
        replicated bytes: SharedBytes, epochStarts: [LeaderEpochCache.Entry] = [],
        sourceRemovalEnd: Offset? = nil, now: Timestamp
    ) throws(LogError) -> AppendResult? {
        try checkOpen()
        let headers = try checkedHeaders(bytes)
        guard let first = headers.first else { return nil }
        let whole = headers.reduce(0) { $0 + $1.sizeInBytes }
        // If writing the batch that contains the log start offset fails, the log starts at that batch's base offset.
        defer { logStartOffset = min(logStartOffset, logEndOffset) }
        if first.baseOffset < logEndOffset { try moveStart(to: first) }
        let endAfterGap = headers.endOfLastGap(after: logEndOffset)
        if let endAfterGap {
            try prepareCopiedGap(endingAt: endAfterGap, sourceRemovalEnd: sourceRemovalEnd)
        }
        let next = epochCache(afterAppending: headers, starts: epochStarts)
        if let next {
            try saveEpochsBeforeAppend(next)
        } else if endAfterGap != nil, try epochFileListsTruncatedEpoch() {
            // Recovery would mistake a truncated epoch in an offset gap for a compacted epoch start.
            _ = try writeEpochs(isDurable: true)
        }
        defer {
            if let next {
                epochs = next
                // A failed append may have written only some of the batches.
                epochs.truncateEnd(at: logEndOffset)
            }
        }
        return try write(bytes[0..<whole], headers, endAfterGap: endAfterGap, now: now)
    }

    func checkedHeaders(
        _ bytes: SharedBytes
    ) throws(LogError) -> [RecordBatchHeader] {
        var headers: [RecordBatchHeader] = []
        var sequence = RecordBatchSequence(bytes)
        var expected: Offset?
        var epoch = latestEpoch ?? .none
        do throws(RecordBatchError) {
            while let batch = try sequence.next() {
                try batch.checkCRC()
                headers.append(batch.header)
            }
        } catch {
            throw .corruptBatch(error)
        }
        for header in headers {
            if let expected, header.baseOffset < expected {
                throw .unexpectedOffset(expected: expected, found: header.baseOffset)
            }
            try check(header.sizeInBytes, header.partitionLeaderEpoch, after: epoch)
            epoch = max(epoch, header.partitionLeaderEpoch)
            expected = header.nextOffset
        }
        return headers
    }

    private func check(
        _ size: Int, _ epoch: LeaderEpoch, after last: LeaderEpoch? = nil
    ) throws(LogError) {
        let last = last ?? latestEpoch ?? .none
        guard epoch >= last || epoch < .zero else {
            throw .staleLeaderEpoch(last: last, found: epoch)
        }
        guard size <= Int(Int32.max) else {
            throw .batchTooLarge(size: size, limit: Int(Int32.max))
        }
    }

    /// Lowers the start offset of an empty log to the base offset of the batch `first`, so that the whole batch can be
    /// appended. This is needed when DeleteRecords has moved the leader's log start offset into the middle of a batch.
    private func moveStart(to first: RecordBatchHeader) throws(LogError) {
        let isEmpty = segments.count == 1 && active.size == 0
        guard isEmpty, first.lastOffset >= logStartOffset else {
            throw .unexpectedOffset(expected: logEndOffset, found: first.baseOffset)
        }
        let start = logStartOffset
        try truncateFully(andStartAt: first.baseOffset, now: active.createdAt)
        logStartOffset = start
        try persistLogStart(after: first.baseOffset)
    }

    // MARK: Writing

    /// Writes the batches in `bytes`, described by `headers`, with one write per segment.
    ///
    /// - Parameter endAfterGap: Nil if the batches have no offset gaps. Otherwise, the end offset of the batch that
    ///   contains or directly follows the last gap.
    private func write(
        _ bytes: SharedBytes, _ headers: [RecordBatchHeader], endAfterGap: Offset? = nil,
        now: Timestamp
    ) throws(LogError) -> AppendResult {
        try ensureFilesExist()
        var rolls = 0
        var run = 0..<0
        var runBytes = 0
        var written = 0
        for (index, header) in headers.enumerated() {
            if try mustRoll(before: header, after: runBytes, now: now) {
                try write(bytes[written..<written + runBytes], headers[run])
                written += runBytes
                try roll(before: header, now: now)
                // If these batches have an offset gap, add the gap to the log's manifest file again. Log recovery
                // treats a gap as damage unless the manifest file lists it.
                //
                // The gap was already added before this append. However, the segment roll can remove that manifest
                // entry if the roll performs the log's first flush after a truncation.
                if let endAfterGap { try permitGap(beforeBatchEndingAt: endAfterGap) }
                run = index..<index
                runBytes = 0
                rolls += 1
            }
            run = run.lowerBound..<index + 1
            runBytes += header.sizeInBytes
        }
        try write(bytes[written..<written + runBytes], headers[run])
        let first = headers[0]
        let last = headers[headers.count - 1]
        return AppendResult(
            firstOffset: first.baseOffset, lastOffset: last.lastOffset,
            maxTimestamp: headers.reduce(.none) { max($0, $1.maxTimestamp) },
            logAppendTime: first.timestampType == .logAppendTime ? first.maxTimestamp : .none,
            logStartOffset: earliestOffset, bytes: bytes.count, batches: headers.count,
            didRoll: rolls > 0)
    }

    private func write(
        _ bytes: SharedBytes, _ batches: ArraySlice<RecordBatchHeader>
    ) throws(LogError) {
        guard !batches.isEmpty else { return }
        if !active.isOnDisk {
            try active.create()
            flushState.directoryChanges += 1
        }
        let markers = try parseTransactionMarkers(in: bytes, batches)
        do throws(LogError) {
            try active.append(
                bytes, batches, settings: configuration,
                bufferingIn: tailBudget(forAppending: bytes.count))
        } catch {
            flushState.journal.current.undoneWrites += 1
            throw error
        }
        for batch in batches {
            updateEpochCache(of: batch)
            let marker = markers.isEmpty ? nil : markers[batch.baseOffset]
            if let aborted = try updateProducerState(of: batch, marker, in: active) {
                active.spans.addAborted(aborted)
            }
        }
        flushState.bytesSinceSnapshot += bytes.count
        // If the log has a tail, the write-back that writes the tail also writes the index entries.
        if !hasTail { active.writeIndexes() }
    }

    /// Records that a new leader epoch starts at the log end offset, before any batch is written in it (KIP-101).
    public func beginEpoch(_ epoch: LeaderEpoch) throws(LogError) {
        try checkOpen()
        if epochs.assign(epoch, at: logEndOffset) { flushState.epochsChanged += 1 }
    }

    func updateEpochCache(of header: RecordBatchHeader) {
        if epochs.assign(header.partitionLeaderEpoch, at: header.baseOffset) {
            flushState.epochsChanged += 1
        }
    }
}
