internal import Bytes
internal import LogDirectories
internal import LogIntegrity
internal import Model
internal import Ports
internal import ProducerState
internal import Records

/// Rebuilding the transaction indexes that are missing, incomplete or corrupt (decision 0300). Without its index entry,
/// an aborted transaction would be visible to `read_committed` consumers.
extension PartitionLog {
    /// Rebuilds a segment's transaction index if the index is corrupt, or if `isIncomplete` returns true for the
    /// segment. Each index is replaced atomically and durably. A crash during the rebuild therefore leaves the old
    /// index, and the next startup repeats the rebuild.
    ///
    /// If the rebuild finds a corrupt batch, it marks the rest of the segment as damaged. The corrupt bytes could have
    /// contained an abort marker, so the outcome of the transactions is unknown from there on.
    func rebuildTransactionIndexes(now: Timestamp, isIncomplete: (Segment) throws(LogError) -> Bool)
        throws(LogError)
    {
        var earlier: ProducerStateTable?
        for segment in segments where segment.isOnDisk {
            let isValid = try segment.loadTransactionIndex()
            if isValid, try !isIncomplete(segment) { continue }
            let start = LogPoint(startOf: segment.baseOffset)
            if segment.damage.isEmpty,
                let invalid = try segment.firstInvalidPoint(from: start, upTo: segment.size),
                invalid.offset < segment.recordsEnd
            {
                segment.damage = [SegmentDamage(from: invalid, to: segment.end)]
            }
            var table = try producerState(before: segment, from: earlier, now: now)
            let aborted = try replay(segment, into: &table)
            earlier = table
            // The log's manifest file stores hashes of each segment's aborted transactions. Update these hashes only if
            // the segment is intact. A damaged segment keeps its old hashes, so that the next startup sees a mismatch
            // and detects the damage again.
            if segment.damage.isEmpty { segment.spans.setAborted(aborted) }
            if isValid, try segment.transactionIndex.transactions() == aborted { continue }
            try segment.transactionIndex.replace(with: aborted)
            recoveryReport.repairedFiles.append(segment.path(.transactionIndex))
        }
    }

    /// Returns the producer state at the start of a damaged range.
    func producerState(before damage: SegmentDamage, now: Timestamp) throws(LogError)
        -> ProducerStateTable
    {
        let segment = segments[segmentIndex(for: damage.start.segment)]
        var table = try producerState(before: segment, now: now)
        try forEachBatch(of: segment, from: table.mapEndOffset, upTo: segment.nextOffset) {
            batch, marker in
            if batch.baseOffset < damage.start.offset { _ = table.apply(batch, marker: marker) }
        }
        return table
    }

    /// Sets `firstUndecidedOffset` for each corrupt range of the log. From that offset on, the outcome of transactions
    /// may be unknown, because the corrupt range may contain their markers.
    ///
    /// If transactions are open where the range starts, the value is the first offset of the oldest open transaction.
    /// Otherwise, the value is the range's start offset.
    func findUndecidedOffsets(now: Timestamp) throws(LogError) {
        for segment in segments {
            for (index, damage) in segment.damage.enumerated() {
                let oldest = try producerState(before: damage, now: now).open.first
                segment.damage[index].firstUndecidedOffset =
                    oldest?.firstOffset ?? damage.start.offset
            }
        }
    }

    /// Returns the producer state at the start of `segment`, without changing the log's own producer state.
    ///
    /// - Parameter earlier: The state at a lower offset, which is used unless a snapshot is closer.
    func producerState(
        before segment: Segment, from earlier: ProducerStateTable? = nil, now: Timestamp
    ) throws(LogError) -> ProducerStateTable {
        var table = earlier ?? ProducerStateTable(expiration: configuration.producerExpiration)
        for offset in snapshots.reversed()
        where offset <= segment.baseOffset && offset > table.mapEndOffset {
            if let loaded = try readSnapshot(offset, now) { table = loaded }
        }
        for previous in segments
        where previous.baseOffset < segment.baseOffset && previous.nextOffset > table.mapEndOffset {
            _ = try replay(previous, into: &table)
        }
        return table
    }

    /// Applies the batches of `segment` to `table`, and returns the transactions that they abort.
    func replay(
        _ segment: Segment, into table: inout ProducerStateTable
    ) throws(LogError) -> [AbortedTransaction] {
        guard segment.size > 0 else { return [] }
        // Keep the active segment's file open, because it may have writes that the next flush must sync.
        defer { if segment !== active { segment.release() } }
        var aborted: [AbortedTransaction] = []
        try forEachBatch(of: segment, from: table.mapEndOffset, upTo: segment.nextOffset) {
            if let entry = table.apply($0, marker: $1)?.abortedTransaction { aborted.append(entry) }
        }
        table.highWatermarkAdvanced(to: segment.nextOffset)
        return aborted
    }
}
