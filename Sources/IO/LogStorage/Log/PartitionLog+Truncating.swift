public import LogDirectories
internal import LogIntegrity
public import Model
internal import Ports
internal import ProducerState
internal import Records

/// The methods that truncate the end of the log. A log is truncated when a follower has diverged from the leader, or
/// when a snapshot replaces the log.
///
/// Truncation lowers the recovery point. The caller must write the lower recovery point to the checkpoint file before
/// the next append (`isRecoveryPointLowered`). Otherwise, recovery after a crash would start at the old recovery point,
/// and would not check the new batches below that point. One checkpoint write covers all partitions that are truncated
/// together.
///
/// Before the truncation changes any segment, it updates the manifest. The update withdraws the claims of the truncated
/// batches, and marks the checkpointed recovery point as outdated. Without this update, the next startup would conclude
/// that the broker has lost synced data.
extension PartitionLog {
    /// Prepares a truncation to `offset`, without removing any records. This method withdraws the claims of the batches
    /// from `offset` on.
    ///
    /// The caller should follow these steps:
    ///
    /// 1. Call `prepareWriteBack`, and perform the flush that it returns. If the caller skips this step,
    /// `prepareTruncation` syncs the segments on the calling thread.
    /// 2. Call `prepareTruncation`, and perform the manifest sync that it returns.
    /// 3. Call `truncate`. If the log has stayed unchanged during the manifest sync, `truncate` does not need to sync
    /// the manifest again.
    ///
    /// If the caller never truncates the log, the next flush claims the batches again.
    ///
    /// - Returns: The manifest sync that the caller must perform, or nil if `truncate` has to do all the work.
    public func prepareTruncation(to offset: Offset) throws(LogError) -> ManifestSync? {
        guard isOnDisk, offset < logEndOffset, offset >= segments[0].baseOffset else { return nil }
        let span = try remainingSpans(afterTruncatingTo: offset).spans.last
        // Do not prepare a truncation that goes below the log start offset. The preparation would lower the log start
        // offset in the manifest file. If the caller then never called `truncate`, deleted records would become visible
        // again.
        guard span.end.offset >= logStartOffset else { return nil }
        try endCleaning()
        try withdrawClaims(after: span, lowersStart: true, by: .nextFlush)
        flushState.preparedTruncation = PreparedTruncation(of: self, after: span)
        return ManifestUpdate(manifest: local.manifest, directory: directory).prepareSync()
    }

    /// Computes the result of a truncation to `offset`, without truncating the log.
    ///
    /// - Returns: `point` is the new end of the log. `spans` has the remaining spans of the truncated segment.
    private func remainingSpans(afterTruncatingTo offset: Offset) throws(LogError) -> (
        point: LogPoint, spans: SegmentSpans
    ) {
        let segment = segments[segmentIndex(for: offset)]
        let point = try segment.truncationPoint(for: offset)
        var spans = try segment.spans(upTo: point)
        spans.setAborted(try segment.transactionIndex.transactions())
        return (point, spans)
    }

    /// Removes all records at and above `offset`. Returns true if any records were removed. Blocks briefly on disk I/O.
    ///
    /// The new log end offset can be lower than `offset`:
    ///
    /// - If `offset` is inside a batch, the whole batch is removed.
    /// - If the log has no records just below `offset`, the log normally ends directly after its last remaining batch.
    ///
    /// - Parameter destination: The directory of a set-aside entry for the removed records. This method moves only
    ///   whole segments there. The caller must save the other removed records first, by running a `SetAsideCopyTask`
    ///   for `tail(from: offset)` to completion.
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
        let (point, spans) = try remainingSpans(afterTruncatingTo: offset)
        try withdrawClaims(after: spans.last, lowersStart: true)
        // Delete the newest segment first, so that a crash midway leaves no offset gap.
        let removed = segments.count - 1 > last
        while segments.count - 1 > last {
            try moveLogFile(of: active, to: destination)
            try removeFiles(of: active)
            local.segments.removeLast()
        }
        if active.isMissing {
            (active.producersBeforeLoss, active.nextOffset) = (nil, active.baseOffset)
            try createFiles()
        }
        if removed { try syncDestination(destination) }
        if removed { try syncDirectory() }
        try active.truncate(to: point)
        active.spans = spans
        updateStateAfterTruncation(to: logEndOffset)
        if let file = active.openLogFile { flushState.addUnsynced([file], upTo: logEndOffset) }
        try truncateProducers(to: logEndOffset, now: now)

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
        let wasOnDisk = isOnDisk
        // If the directory cannot be created, the log must not report the new offset, which no restart would restore.
        if offset > .zero { try ensureFilesExist() }
        // Remove the old segments, newest first. Only then write the new start offset to the log's manifest file. With
        // this order, a crash leaves either the oldest part of the old log, or the new empty log.
        if segments.contains(where: \.isOnDisk) {
            try withdrawClaims(after: LogSpan(emptyAt: segments[0].baseOffset), lowersStart: false)
            for old in segments.reversed() where old.isOnDisk {
                try moveLogFile(of: old, to: destination)
                try removeFiles(of: old)
            }
            try syncDestination(destination)
            try syncDirectory()
        }
        local.restart(at: offset, now: now)
        let isLowered =
            min(offset, remoteStart ?? offset) < max(maxCheckpointedRecoveryPoint, earliestOffset)
        (logStartOffset, remoteStartOffset) = (offset, remoteStart)
        local.manifest.edit { head in
            (head.startOffset, head.gapEnd, head.unlistedEnd) = (earliestOffset, .zero, .zero)
            head.needsRebuild = false
            if isLowered { head.isRecoveryPointStale = true }
        }
        (flushState.logStartChanges, flushState.lastMarkerEnd) = ([], .zero)
        (cleanedUpTo, obsoleteSearchStart) = (.zero, .zero)
        durableOffset = isDirectoryDurable ? offset : .zero
        recoveryPoint = durableOffset
        epochs.removeAll()
        flushState.generation += 1
        if wasOnDisk { flushState.removeAllUnsynced() }
        flushState.epochsChanged += 1
        try removeSnapshots()
        producers?.truncateFully(at: offset)
        if isOnDisk { try local.storeWithdrawal(by: wasOnDisk ? .now : .nextFlush) }
        // Create the empty segment's file, because Apache Kafka derives the log start offset from that file's name.
        if isOnDisk { try createFiles() }
        guard isOnDisk, isDirectoryDurable else { return }
        _ = try writeEpochs(isDurable: true)
        try syncDirectory()
    }

    /// Durably withdraws the claims of the batches that a truncation will remove. The method skips the write if
    /// `prepareTruncation` has already withdrawn them. Blocks on disk I/O.
    ///
    /// - Parameter span: The last span that the truncation keeps.
    private func withdrawClaims(
        after span: LogSpan, lowersStart: Bool, by deadline: ManifestFile.Deadline = .now
    ) throws(LogError) {
        guard isOnDisk else { return }
        try syncJournaledBatches()
        let end = span.end.offset
        local.manifest.edit { head in
            if end < max(maxCheckpointedRecoveryPoint, logStartOffset) {
                head.isRecoveryPointStale = true
            }
            if lowersStart { head.startOffset = min(head.startOffset, end) }
        }
        // Invalidate the flushes in flight, so that their completion does not record the removed batches as synced.
        flushState.generation += 1
        let isWithdrawn =
            flushState.preparedTruncation.take() == PreparedTruncation(of: self, after: span)
            && !span.end.precedes(local.syncedSpan.end) && local.manifest.isHeadDurable
        if !isWithdrawn { try local.withdraw(after: span, oldEnd: logEndOffset, by: deadline) }
    }

    private func updateStateAfterTruncation(to end: Offset) {
        logStartOffset = min(logStartOffset, end)
        cleanedUpTo = min(cleanedUpTo, end)
        obsoleteSearchStart = min(obsoleteSearchStart, end)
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

/// A snapshot of a log's state, taken when `prepareTruncation` updates the manifest file ahead of a truncation. The
/// truncation compares the snapshot with the log's current state. If an append or a journal write has happened in
/// between, the truncation must update and sync the manifest file again.
struct PreparedTruncation: Equatable {
    let end: LogPoint
    let logEndOffset: Offset
    let journaledCommits: Int

    init(of log: PartitionLog, after span: LogSpan) {
        end = span.end
        logEndOffset = log.logEndOffset
        journaledCommits = log.flushState.journal.current.commits
    }
}
