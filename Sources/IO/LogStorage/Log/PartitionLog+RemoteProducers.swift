internal import Bytes
public import LogDirectories
internal import LogIntegrity
public import Model
internal import Ports
public import ProducerState
internal import Records

/// The methods that protect a tiered log's first producer snapshot, which holds the producer state at the start of the
/// first local segment (docs/design/tiered-storage.md).
///
/// The log cannot rebuild this snapshot from its local segments, because a transaction may have begun in an earlier
/// segment that is now only in tiered storage. The log therefore keeps the snapshot on disk. If the snapshot is lost,
/// the log restores it from tiered storage.
extension PartitionLog {
    /// True while the transaction indexes may lack transactions that began in tiered storage. Until `restoreProducers`
    /// is called, the log cannot list aborted transactions, and it neither uploads nor deletes segments.
    public var lacksProducerState: Bool { isStartSnapshotLost && remoteStartOffset != nil }

    /// Detects a lost or corrupt snapshot at the first segment, while the log is opened.
    func checkStartSnapshot(now: Timestamp) throws(LogError) {
        guard configuration.tracksProducers, remoteStartOffset != nil else { return }
        if try readSnapshot(segments[0].baseOffset, now) == nil { isStartSnapshotLost = true }
    }

    /// Writes the producer snapshot at the start of `next` if it is missing. Call this before deleting the segments
    /// below `next`.
    func saveProducersBeforeDeletion(below next: Segment, now: Timestamp) throws(LogError) {
        isStartSnapshotLost = false
        let offset = next.baseOffset
        guard configuration.tracksProducers, try readSnapshot(offset, now) == nil,
            remoteStartOffset == nil || snapshots.contains(where: { $0 < offset })
        else { return }
        do throws(LogError) {
            try writeSnapshot(of: try producerState(before: next, now: now), at: offset)
            snapshots = Set(snapshots + [offset]).sorted()
        } catch {
            // Deletion must work on a full disk. The next startup restores the snapshot from tiered storage.
            guard error.isNoSpace else { throw error }
        }
    }

    /// Writes a snapshot file atomically and durably.
    func writeSnapshot(of table: ProducerStateTable, at offset: Offset) throws(LogError) {
        let file = AtomicFile(fileSystem: fileSystem, path: snapshotPath(offset))
        try onDisk { () throws(FileError) in try file.replace(with: table.snapshot()).close() }
    }

    /// Rebuilds the transaction indexes, the snapshots and the producer state from a remote segment. That segment must
    /// contain the last record before the local segments. Does nothing if the segment's end is outside the local log.
    /// Blocks on disk I/O.
    ///
    /// - Parameters:
    ///   - state: The state at the end of the remote segment.
    ///   - uploaded: The entries of the remote segment's transaction index.
    public func restoreProducers(
        from state: LogContinuation, aborted uploaded: [AbortedTransaction], now: Timestamp
    ) throws(LogError) {
        try checkOpen()
        guard lacksProducerState, state.offset >= segments[0].baseOffset,
            state.offset <= logEndOffset
        else { return }
        if let damaged = health.damagedRanges.first { throw .missingRecords(damaged.offsets) }
        for offset in snapshots { try removeIfPresent(snapshotPath(offset)) }
        snapshots = []
        var table = state.producers
        for segment in segments {
            if segment.baseOffset > state.offset {
                try writeSnapshot(of: table, at: segment.baseOffset)
                snapshots.append(segment.baseOffset)
            }
            var aborted = uploaded.filter { segment.offsets.contains($0.lastOffset) }
            if segment.nextOffset > state.offset {
                aborted += try replay(segment, into: &table)
            }
            if !aborted.isEmpty || fileSystem.exists(segment.path(.transactionIndex)) {
                try segment.transactionIndex.replace(with: aborted)
                segment.spans.setAborted(aborted)
            }
        }
        // This snapshot is written last, so that an interrupted rebuild is repeated at the next startup.
        try writeSnapshot(of: state.producers, at: state.offset)
        snapshots.insert(state.offset, at: 0)
        try loadProducers(upTo: logEndOffset, now: now)
        isStartSnapshotLost = false
        local.spansChanged()
    }
}
