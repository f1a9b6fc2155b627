internal import Bytes
public import LogDirectories
internal import LogIntegrity
public import Model
internal import Ports
public import ProducerState
public import Records

/// The log's producer and transaction state, and the snapshot files that restore it after a restart.
///
/// The producer table is derived entirely from the log. A `.snapshot` file avoids replaying the log below the offset in
/// its name. A snapshot is written on segment roll, on clean shutdown, and after every `LogLimits.snapshotInterval`
/// bytes. Only the latest snapshot and those at segment base offsets are kept.
extension PartitionLog {
    /// Validates a batch against the producer state (KIP-98). Returns whether it is new or a duplicate, or throws.
    public func checkProducer(
        _ batch: RecordBatchHeader, marker: EndTransactionMarker? = nil,
        origin: AppendOrigin = .client, mustStartAtZero: Bool = false
    ) throws(ProducerStateError) -> ProducerStateTable.ValidationResult {
        guard let producers else { return .append }
        return try producers.check(
            batch, marker: marker, origin: origin, mustStartAtZero: mustStartAtZero)
    }

    /// The first offset that `read_committed` consumers must not read, or nil if no transaction is open.
    public var firstUnstableOffset: Offset? {
        producers?.firstUnstableOffset.map { max($0, earliestOffset) }
    }

    /// Returns the last stable offset, which is the exclusive upper bound for `read_committed` consumers.
    public func lastStableOffset(highWatermark: Offset) -> Offset {
        producers?.lastStableOffset(
            highWatermark: highWatermark, logStartOffset: earliestOffset) ?? highWatermark
    }

    /// Applies a new high watermark. Completed transactions below it no longer hold back the last stable offset.
    /// Returns true if the last stable offset may have advanced.
    @discardableResult
    public func highWatermarkAdvanced(to highWatermark: Offset) -> Bool {
        producers?.highWatermarkAdvanced(to: highWatermark) ?? false
    }

    /// Returns the aborted transactions that a `read_committed` fetch of `from..<end` must include.
    ///
    /// - Throws: An error if the list could be incomplete. The error is `corruptBatch` if the marker of a transaction
    ///   in the range may be corrupt, and `missingRecords` if such a marker may be missing. The error is also
    ///   `missingRecords` until a lost producer snapshot has been restored from tiered storage (`lacksProducerState`).
    public func abortedTransactions(
        from: Offset, to end: Offset
    ) throws(LogError) -> [AbortedTransaction] {
        try checkOpen()
        guard !lacksProducerState else { throw .missingRecords(earliestOffset..<logStartOffset) }
        var found: [AbortedTransaction] = []
        for segment in segments[segmentIndex(for: from)...] {
            if segment.isMissing, segment.firstUndecidedOffset < end {
                throw .missingRecords(segment.offsets)
            }
            if let damage = segment.damage.first(where: {
                $0.end.offset > from && $0.firstUndecidedOffset < end
            }) {
                throw Segment.misplacedBatch(at: damage.start.offset)
            }
            if try segment.transactionIndex.collect(from: from, to: end, into: &found) { break }
        }
        return found
    }

    /// Removes producers that have been inactive for `producer.id.expiration.ms`. Returns their number.
    @discardableResult
    public func removeExpiredProducers(now: Timestamp) -> Int {
        producers?.removeExpired(now: now) ?? 0
    }

    // MARK: Applying appended batches

    /// Parses the transaction markers in `batches` before they are written. Data batches are skipped without parsing.
    func parseTransactionMarkers(
        in bytes: SharedBytes, _ batches: ArraySlice<RecordBatchHeader>
    ) throws(LogError) -> [Offset: EndTransactionMarker] {
        var markers: [Offset: EndTransactionMarker] = [:]
        guard producers != nil else { return markers }
        var position = 0
        for batch in batches {
            if batch.isControl, batch.hasProducerID {
                do throws(RecordBatchError) {
                    let view = try RecordBatchView(bytes, at: position)
                    markers[batch.baseOffset] = try view.endTransactionMarker()
                } catch {
                    throw .corruptBatch(error)
                }
            }
            position += batch.sizeInBytes
        }
        return markers
    }

    /// Applies an appended batch to the producer state. An abort marker also adds a transaction index entry, which this
    /// method returns.
    @discardableResult
    func updateProducerState(
        of batch: RecordBatchHeader, _ marker: EndTransactionMarker?, in segment: Segment
    ) throws(LogError) -> AbortedTransaction? {
        if marker != nil { flushState.lastMarkerEnd = batch.nextOffset }
        guard let aborted = producers?.apply(batch, marker: marker)?.abortedTransaction else {
            return nil
        }
        try segment.transactionIndex.append(aborted)
        return aborted
    }

    // MARK: Snapshots

    func snapshotPath(_ offset: Offset) -> String {
        PathName.join(directory, SegmentFileName(offset, .producerSnapshot).description)
    }

    /// Writes a snapshot of the producer state at `end`. The next checkpoint syncs it.
    func takeProducerSnapshot(at end: Offset) throws(LogError) {
        guard let producers else { return }
        precondition(
            producers.mapEndOffset == end, "the producer state must be at the log end offset")
        flushState.bytesSinceSnapshot = 0
        // Take no snapshot while the log has corrupt batches, because the producer state lacks the updates from these
        // batches.
        guard snapshots.last ?? .none < end, !lacksProducerState, firstUnreplayedOffset == nil
        else { return }
        let file = AtomicFile(fileSystem: fileSystem, path: snapshotPath(end))
        let written = try onDisk { () throws(FileError) in
            try file.replace(with: producers.snapshot(), isDurable: false)
        }
        flushState.addUnsyncedForCheckpoint(written)
        flushState.directoryChanges += 1
        func isStray(_ snapshot: Offset) -> Bool {
            segments[segmentIndex(for: snapshot)].baseOffset != snapshot
        }
        for stray in snapshots where isStray(stray) { try removeIfPresent(snapshotPath(stray)) }
        snapshots.removeAll(where: isStray)
        snapshots.append(end)
    }

    /// Rebuilds the producer table from the latest valid snapshot at or below `limit`, then replays the rest of the
    /// log.
    ///
    /// After a recovery, `limit` is the offset at which recovery started, so that abort markers above it are added to
    /// the transaction indexes again.
    func loadProducers(upTo limit: Offset, now: Timestamp) throws(LogError) {
        guard configuration.tracksProducers else { return }
        // The snapshots between synced segments stay valid. They are needed if one of these segments is lost later.
        let kept = snapshots.filter {
            $0 > limit && $0 <= local.syncedSpan.end.segment
                && segments[segmentIndex(for: $0)].baseOffset == $0
        }
        snapshots.removeAll(where: kept.contains)
        defer { snapshots += kept }
        while let newest = snapshots.last, newest > limit {
            try removeIfPresent(snapshotPath(newest))
            snapshots.removeLast()
        }
        var table = ProducerStateTable(
            expiration: configuration.producerExpiration, at: segments[0].baseOffset)
        while let newest = snapshots.last {
            if let loaded = try readSnapshot(newest, now) {
                table = loaded
                break
            }
            recoveryReport.repairedFiles.append(
                SegmentFileName(newest, .producerSnapshot).description)
            try removeIfPresent(snapshotPath(newest))
            snapshots.removeLast()
        }
        if snapshots.isEmpty, remoteStartOffset != nil { isStartSnapshotLost = true }
        producers = table
        try restoreRecentBatches()
        try replayProducers(from: max(table.mapEndOffset, segments[0].baseOffset))
        if producers?.mapEndOffset != logEndOffset { moveProducerStateToLogEnd() }
    }

    /// Reads the producer table from a snapshot. Returns nil if the file is corrupt or missing.
    func readSnapshot(
        _ offset: Offset, _ now: Timestamp
    ) throws(LogError) -> ProducerStateTable? {
        let file = AtomicFile(fileSystem: fileSystem, path: snapshotPath(offset))
        guard let bytes = try file.read() else { return nil }
        do throws(ProducerSnapshotError) {
            return try ProducerStateTable(
                snapshot: bytes, at: offset, expiration: configuration.producerExpiration,
                now: now)
        } catch {
            recoveryReport.firstCorruption =
                recoveryReport.firstCorruption ?? "\(file.path): \(error)"
            return nil
        }
    }

    /// Restores each producer's recent batches for duplicate detection, by scanning about
    /// `LogLimits.duplicateScanBytes` of the log below the producer snapshot. A snapshot contains only the last batch
    /// of each producer, but a producer may retry earlier ones.
    private func restoreRecentBatches() throws(LogError) {
        guard let end = producers?.mapEndOffset, end > segments[0].baseOffset else { return }
        let last = segmentIndex(for: end - 1)
        var first = last
        var stop = try segments[last].position(of: end)
        var remainingBytes = LogLimits.duplicateScanBytes
        while first > 0, stop < remainingBytes {
            remainingBytes -= stop
            first -= 1
            stop = segments[first].size
        }
        guard producers?.hasWritten(from: segments[first].baseOffset) == true else { return }
        var start = try segments[first].position(remainingBytes, before: stop)
        for segment in segments[first...last] where segment.size > 0 {
            var scanner = BatchScanner(
                try segment.file(), from: start, to: segment.size, window: LogLimits.headerWindow)
            while let header = try scanner.header(), header.lastOffset < end {
                producers?.restoreBatch(header)
                scanner.skip(header)
            }
            start = 0
        }
    }

    private func replayProducers(from start: Offset) throws(LogError) {
        guard start < logEndOffset else { return }
        for index in segments[segmentIndex(for: start)...].indices where segments[index].size > 0 {
            let end = index + 1 < segments.count ? segments[index + 1].baseOffset : logEndOffset
            try segments[index].withTemporarilyOpenFiles { () throws(LogError) in
                try forEachBatch(of: segments[index], from: start, upTo: end) {
                    header, marker throws(LogError) in
                    flushState.bytesSinceSnapshot += header.sizeInBytes
                    try updateProducerState(of: header, marker, in: segments[index])
                }
            }
        }
    }

    /// Passes the header and the transaction marker of each batch in a segment to `body`. A batch whose offsets overlap
    /// the next batch is corrupt and skipped.
    func forEachBatch(
        of segment: Segment, from start: Offset, upTo end: Offset,
        _ body: (RecordBatchHeader, EndTransactionMarker?) throws(LogError) -> Void
    ) throws(LogError) {
        var pending: (header: RecordBatchHeader, marker: EndTransactionMarker?)?
        try segment.forEachHeader(in: try segment.position(of: start)..<segment.size) {
            header, scanner throws(LogError) in
            var marker: EndTransactionMarker?
            if header.isControl, header.hasProducerID {
                let batch = try scanner.batch(header)
                do throws(RecordBatchError) {
                    marker = try batch.endTransactionMarker()
                } catch {
                    recoveryReport.firstCorruption = recoveryReport.firstCorruption ?? "\(error)"
                }
            }
            if let pending, pending.header.nextOffset <= header.baseOffset {
                try body(pending.header, pending.marker)
            }
            pending = (header, marker)
        }
        if let pending, pending.header.nextOffset <= end {
            try body(pending.header, pending.marker)
        }
    }

    /// Rolls the producer state back after the log was truncated to `end`.
    func truncateProducers(to end: Offset, now: Timestamp) throws(LogError) {
        guard let table = producers else { return }
        if table.count == 0, table.open.isEmpty, table.unreplicated.isEmpty {
            for snapshot in snapshots where snapshot > end {
                try removeIfPresent(snapshotPath(snapshot))
            }
            snapshots.removeAll { $0 > end }
            moveProducerStateToLogEnd()
        } else {
            try loadProducers(upTo: end, now: now)
        }
    }

    /// Copies the state of old producers from the log `source` to this log. Call this method after all batches of
    /// `source` have been copied to this log.
    ///
    /// Copying the batches restores the state of most producers. However, `source` can also remember producers whose
    /// batches are all below its log start offset. This method copies the state of these producers. If there are any,
    /// it blocks briefly on disk I/O.
    public func inheritProducers(of source: PartitionLog, now: Timestamp) throws(LogError) {
        guard isOnDisk, !lacksProducerState, let inherited = source.producers,
            producers?.inheritProducers(of: inherited, below: source.logStartOffset) == true
        else { return }
        // Save the producer state that was just copied from `source`, because it is only in memory so far. Add that
        // state to the producer snapshot at the active segment's base offset, which recovery may load after a restart.
        let base = active.baseOffset
        var table = try producerState(before: active, now: now)
        table.moveEndOffset(at: base)
        table.inheritProducers(of: inherited, below: source.logStartOffset)
        for later in snapshots where later > base { try removeIfPresent(snapshotPath(later)) }
        try writeSnapshot(of: table, at: base)
        snapshots = snapshots.filter { $0 < base } + [base]
    }

    /// Removes all producer snapshots, for a log that restarts empty.
    func removeSnapshots() throws(LogError) {
        for snapshot in snapshots { try removeIfPresent(snapshotPath(snapshot)) }
        snapshots.removeAll()
        isStartSnapshotLost = false
    }

    /// Moves the producer table's end offset to the log end offset without changing any producer's state.
    private func moveProducerStateToLogEnd() {
        if producers?.count == 0 {
            producers?.truncateFully(at: logEndOffset)
        } else {
            producers?.moveEndOffset(at: logEndOffset)
        }
    }

    /// Stops tracking the producer snapshots below `start` and returns their paths for deletion.
    func untrackSnapshots(below start: Offset) -> [String] {
        let removed = snapshots.filter { $0 < start }
        snapshots.removeAll { $0 < start }
        return removed.map { snapshotPath($0) }
    }
}
