public import Model
internal import Ports
internal import ProducerState
internal import Records

/// Truncation of the end of the log, for a follower that has diverged from the leader or a log replaced by a snapshot.
///
/// Truncation lowers the recovery point. Until the lower value is checkpointed, recovery would skip batches appended
/// after the truncation. The owner must therefore write the checkpoint before the next append
/// (`isRecoveryPointLowered`). Partitions that are truncated together share one write.
///
/// Until that write, a marker file in the log's directory explains why the log ends below its recovery point. Without
/// the marker, startup would conclude that the broker has lost synced data.
extension PartitionLog {
    static let truncationMarker = ".martlet_cut"

    /// Removes all records at and above `offset`. If `offset` is inside a batch, the whole batch is removed. If it
    /// is among missing records or follows an offset gap, the log ends with the preceding batch.
    ///
    /// Returns true if any records were removed. Blocks briefly on disk I/O if segments are deleted.
    ///
    /// - Parameter destination: the directory of a completed `SetAsideCopyTask` for `tail(from: offset)`. Whole
    ///   segments are moved there instead of being deleted.
    @discardableResult
    public func truncate(
        to offset: Offset, now: Timestamp, movingSegmentsTo destination: String? = nil
    ) throws(LogError) -> Bool {
        try checkOpen()
        precondition(offset >= .zero, "the offset must not be negative")
        guard offset < logEndOffset else {
            // An epoch without records that starts here may still belong to the divergent history.
            if epochs.truncateEnd(at: offset) { flushState.epochsChanged += 1 }
            return false
        }
        guard offset >= segments[0].baseOffset else {
            try truncateFully(andStartAt: offset, now: now, movingSegmentsTo: destination)
            return true
        }
        try endCleaning()
        let last = segmentIndex(for: offset)
        try writeTruncationMarker(
            from: segments[last].isMissing ? segments[last].baseOffset : offset)
        try limitSyncedSegments(below: segments[last].baseOffset)
        // Delete the newest segment first, so that a crash midway leaves no offset gap.
        let removed = segments.count - 1 > last
        while segments.count - 1 > last {
            try moveLogFile(of: active, to: destination)
            try removeFiles(of: active)
            segments.removeLast()
        }
        if active.isMissing {
            (active.producersBeforeLoss, active.nextOffset) = (nil, active.baseOffset)
            try createFiles()
        }
        if removed { try syncDestination(destination) }
        if removed { try syncDirectory() }
        try active.truncate(to: min(offset, logEndOffset))
        try removeLogStartMarker(above: logEndOffset)
        updateStateAfterTruncation(to: logEndOffset)
        if let file = active.openLogFile { flushState.addUnsynced([file], upTo: logEndOffset) }
        try truncateProducers(to: logEndOffset, now: now)
        try forgetGaps(above: logEndOffset)
        return true
    }

    /// Removes all records and restarts the log at `offset`. Blocks briefly on disk I/O. If the log's directory has not
    /// been synced yet, the durable offset stays at zero until the next flush.
    ///
    /// - Parameter destination: the directory of a completed `SetAsideCopyTask` for `wholeLog`, which receives the
    ///   segments.
    /// - Parameter remoteStart: The first retained offset, if the records before `offset` are in tiered storage.
    public func truncateFully(
        andStartAt offset: Offset, now: Timestamp, movingSegmentsTo destination: String? = nil,
        remoteStart: Offset? = nil
    ) throws(LogError) {
        try checkOpen()
        precondition(offset >= .zero, "the offset must not be negative")
        try endCleaning()
        try completePendingRenames()
        try writeTruncationMarker(from: min(offset, logStartOffset))
        try removeLogStartMarker(above: remoteStart ?? offset)
        try limitSyncedSegments(below: .zero)
        let segment = Segment(
            at: offset, in: directory, on: fileSystem, isOnDisk: false, now: now)
        // The empty segment's file name preserves the start offset across a restart. It is therefore created before the
        // old segments are removed, unless one of them has the same name.
        let hasSameBaseOffset = segments.contains { $0.isOnDisk && $0.baseOffset == offset }
        let wasOnDisk = isOnDisk
        let isWanted = wasOnDisk || offset > .zero
        if isWanted, !hasSameBaseOffset { try createSegmentFile(segment) }
        for old in segments.reversed() where old.isOnDisk {
            try moveLogFile(of: old, to: destination)
            try removeFiles(of: old)
        }
        try syncDestination(destination)
        if hasSameBaseOffset { try createSegmentFile(segment) }
        segments = [segment]
        let previousStart = earliestOffset
        (logStartOffset, remoteStartOffset) = (offset, remoteStart)
        if hasTieredMarker { try persistLogStart(after: previousStart) }
        cleanedUpTo = .zero
        durableOffset = isDirectoryDurable ? offset : .zero
        recoveryPoint = durableOffset
        epochs.removeAll()
        flushState.generation += 1
        if wasOnDisk { flushState.removeAllUnsynced() }
        flushState.epochsChanged += 1
        try removeSnapshots()
        producers?.truncateFully(at: offset)
        try forgetGaps(above: .zero)
        guard isOnDisk, isDirectoryDurable else { return }
        _ = try writeEpochs(isDurable: true)
        try syncDirectory()
    }

    private func writeTruncationMarker(from offset: Offset) throws(LogError) {
        guard isOnDisk, offset < maxCheckpointedRecoveryPoint else { return }
        hasTruncationMarker = true
        do throws(FileError) {
            try fileSystem.createMarkerFile(Self.truncationMarker, in: directory)
        } catch {
            // Truncation must work on a full disk. At worst, the missing marker causes a false report of data loss.
            guard error.kind == .noSpace else { throw .file(error) }
        }
    }

    /// Removes the truncation marker, if there is one, once the lowered recovery point has been checkpointed.
    public func removeTruncationMarker() throws(LogError) {
        guard hasTruncationMarker, isOnDisk, !isRecoveryPointLowered else { return }
        try removeIfPresent(PathName.join(directory, Self.truncationMarker))
        hasTruncationMarker = false
        flushState.directoryChanges += 1
    }

    private func updateStateAfterTruncation(to end: Offset) {
        logStartOffset = min(logStartOffset, end)
        cleanedUpTo = min(cleanedUpTo, end)
        durableOffset = min(durableOffset, end)
        if recoveryPoint > end { recoveryPoint = end }
        flushState.generation += 1
        flushState.isTruncationUnsynced = true
        flushState.capEndOffsets(to: end)
        if epochs.truncateEnd(at: end) { flushState.epochsChanged += 1 }
    }

    func syncDirectory() throws(LogError) {
        let directory = directory
        try syncing { () throws(FileError) in try fileSystem.syncDirectory(directory) }
        flushState.directorySynced = flushState.directoryChanges
    }

    /// Removes a segment's files, ignoring those that do not exist.
    func removeFiles(of segment: Segment) throws(LogError) {
        segment.release()
        flushState.directoryChanges += 1
        // Remove the log file last. After a crash, startup rebuilds missing indexes and removes orphaned ones.
        for kind in segment.fileKinds.reversed() { try removeIfPresent(segment.path(kind)) }
    }

    func removeIfPresent(_ path: String) throws(LogError) {
        do throws(FileError) {
            try fileSystem.remove(path)
        } catch {
            guard error.kind == .notFound else { throw .file(error) }
        }
    }
}

extension Segment {
    /// Removes the batch that contains `offset` and all later batches. The segment accepts appends again.
    func truncate(to offset: Offset) throws(LogError) {
        guard isOnDisk else { return }
        let position = try position(of: offset)
        let end = try header(at: position).map { min(offset, $0.baseOffset) } ?? offset
        recents.removeAll()
        hints.removeAll()
        try offsetIndex.truncate(to: end)
        try timeIndex.truncate(to: end)
        try transactionIndex.truncate(to: end)
        try truncateFile(to: position)
        size = position
        nextOffset = end
        bytesSinceIndexEntry = 0
        if position == 0 { firstTimestamp = nil }
        try recoverTailState()
        nextOffset = end
        // No file records a log end offset within an offset gap, so a restart would report the gap as lost records.
        if recordsEnd < end, let last = try findRecordsEnd() { nextOffset = last.offset }
        recents.record(nextOffset, at: position)
    }
}
