public import LogDirectories
internal import LogIntegrity
internal import Model
internal import Ports
internal import ProducerState

/// Group commit and checkpoints: selecting the files to sync and applying the result.
///
/// A group commit makes batches durable by syncing the segment files and any directories with new files. It runs for
/// every event loop iteration that has appends. A checkpoint runs once a minute. It also writes and syncs the state
/// that recovery would otherwise rebuild (leader epochs and producer state), so that the recovery point can advance.
extension PartitionLog {
    /// True if a power failure could restore truncated records. The next flush makes the truncation durable.
    public var isTruncationUnsynced: Bool { flushState.isTruncationUnsynced && isOnDisk }

    /// True if the log may have a transaction marker that is not durable yet, and that a power failure could therefore
    /// remove.
    public var hasUnsyncedTransactionMarker: Bool { durableOffset < flushState.lastMarkerEnd }

    /// Returns the files to sync to make all appends so far durable, or nil if they already are.
    public func prepareFlush() -> FlushRequest? {
        guard isOnDisk else { return nil }
        deferringFailure(local.prepareManifest)
        guard hasUnsynced else { return nil }
        return addingTail(
            to: makeFlushRequest(isCheckpoint: false, files: unsyncedFiles(beside: [])))
    }

    /// Returns the files to sync to advance the recovery point to the log end offset. First writes index entries, the
    /// leader epoch checkpoint and, every `LogLimits.snapshotInterval` bytes, a producer snapshot.
    ///
    /// If nothing has changed since the last checkpoint, releases the log's file descriptors and returns nil.
    ///
    /// - Parameter stagesEpochs: If true, a compacted log leaves the sync of a changed leader epoch file to the request
    ///   instead of blocking on it. The recovery point then advances only with the following flush. Only one such
    ///   request may be in flight.
    public func prepareCheckpoint(stagesEpochs: Bool = false) throws(LogError) -> FlushRequest? {
        guard isOnDisk else {
            recoveryPoint = logEndOffset
            return nil
        }
        if let failure = flushState.manifestFailure { throw failure }
        local.manifest.checkPresence()
        // Update the start offset in the log's manifest file, except in two cases:
        // - This is the metadata log, whose snapshots determine its start offset.
        // - The log has offset gaps that still need to be checked against another replica. The log may have lost its
        //   first segment. Overwriting the stored start offset would destroy the only evidence of that loss.
        if partition != .metadata, !needsGapConfirmation {
            copyStartOffsetToManifest()
        }
        try local.prepareManifest()
        guard hasUnsaved else {
            // The log has been idle since the last checkpoint, so it does not need its file descriptors.
            releaseFiles()
            return nil
        }
        for segment in segments.dropLast() { segment.release() }
        for file in try active.writeForCheckpoint() {
            flushState.addUnsyncedForCheckpoint(file)
            flushState.directoryChanges += 1
        }
        if flushState.bytesSinceSnapshot >= LogLimits.snapshotInterval {
            try takeProducerSnapshot(at: logEndOffset)
        }
        let writesEpochs =
            !areEpochsSaved
            && flushState.pendingCheckpoint?.epochsChanged != flushState.epochsChanged
        let stagesEpochs = stagesEpochs && writesEpochs && mayHaveCompactedEpochStarts
        var paths: [SyncPath] = []
        if stagesEpochs {
            let file = LeaderEpochFile(in: directory, on: fileSystem)
            paths.append(try onDisk { () throws(FileError) in try file.stage(epochs.entries) })
        } else if writesEpochs {
            paths.append(try writeEpochs(isDurable: false))
        }
        let files = unsyncedFiles(beside: flushState.waitingForCheckpoint)
        var request = makeFlushRequest(isCheckpoint: true, files: files, paths: paths)
        request.stagesEpochs = stagesEpochs
        return addingTail(to: request)
    }

    /// True if the log has changed since its recovery point was last checkpointed, or if the log still has files to
    /// sync.
    public var needsCheckpoint: Bool { isOnDisk && hasUnsaved }

    func addingTail(to request: FlushRequest) -> FlushRequest {
        var request = request
        request.tail = active.tailForFlush()
        return request
    }

    /// Records that the flush request's files and directories were synced. Returns true if the durable offset advanced.
    /// A flush request created before a truncation is ignored.
    @discardableResult
    public func flushCompleted(_ request: FlushRequest) -> Bool {
        flushState.journal.flushCompleted(covering: request.journal)
        active.trimTail()
        guard request.generation == flushState.generation else { return false }
        precondition(!request.hasTail, "a flush must write its tail before the sync")
        local.flushCompleted(upTo: request.lastSpan, request.manifest)
        if flushState.isTruncationUnsynced { limitGapsToLogEnd() }
        if !request.defersManifestWrite || !local.deferManifestWrite() {
            deferringFailure { () throws(LogError) in
                try local.storeManifestIfPossible(by: .nextCheckpoint)
            }
        }
        flushState.directorySynced = max(
            flushState.directorySynced, request.directoryChanges)
        flushState.parentSynced = max(flushState.parentSynced, request.parentChanges)
        flushState.removeSynced(request)
        flushState.isTruncationUnsynced = false
        if request.hasTopicID { flushState.isTopicIDUnsynced = false }
        if let pending = flushState.pendingCheckpoint,
            pending.directoryChanges <= flushState.directorySynced
        {
            flushState.pendingCheckpoint = nil
            if pending.generation == flushState.generation {
                applyCheckpoint(at: pending.endOffset, epochsChanged: pending.epochsChanged)
            }
        }
        if request.stagesEpochs, !areEpochsSaved {
            deferringFailure { () throws(LogError) in try installEpochs(stagedBy: request) }
        } else if request.isCheckpoint {
            applyCheckpoint(at: request.endOffset, epochsChanged: request.epochsChanged)
        }
        guard request.endOffset > durableOffset else { return false }
        durableOffset = request.endOffset
        return true
    }

    private func applyCheckpoint(at end: Offset, epochsChanged: Int) {
        flushState.epochsSaved = max(flushState.epochsSaved, epochsChanged)
        // Keep the recovery point at or before the first corrupt batch, so that every startup scans that batch and
        // detects the corruption again.
        let corrupt = firstUnreplayedOffset
        recoveryPoint = max(recoveryPoint, min(end, corrupt ?? end))
    }

    /// Installs the leader epoch file that `request` has synced. If the epochs have changed in the meantime, or if the
    /// disk is full, the next checkpoint stages the file again.
    private func installEpochs(stagedBy request: FlushRequest) throws(LogError) {
        guard request.epochsChanged == flushState.epochsChanged else { return }
        do throws(FileError) {
            try LeaderEpochFile(in: directory, on: fileSystem).installStaged()
        } catch {
            guard error.kind == .noSpace else { throw .file(error) }
            return
        }
        flushState.directoryChanges += 1
        flushState.pendingCheckpoint = (
            request.generation, flushState.directoryChanges, request.epochsChanged,
            request.endOffset
        )
    }

    /// Calls `write` to update the manifest or the leader epoch file, and postpones any error until
    /// `prepareCheckpoint` throws it. A "file not found" error is ignored.
    ///
    /// Postponing the error is safe. The records themselves do not depend on this update.
    private func deferringFailure(_ write: () throws(LogError) -> Void) {
        do throws(LogError) {
            try write()
        } catch {
            // Ignore a "file not found" error. That error is expected when the log's directory has been renamed, which
            // happens shortly before the log is closed.
            if !error.isNotFound { flushState.manifestFailure = error }
        }
    }

    /// Prepares the deletion of the segments before `next`. Returns the paths that must be synced before the deletion.
    ///
    /// If the segment `next` exists only in memory, the deletion would leave no segment on disk. In that case, this
    /// method creates the log's files and writes the leader epoch checkpoint. A restart needs these files to restore
    /// the log end offset, the producer state and the leader epochs.
    func prepareRemoval(before next: Segment) throws(LogError) -> [SyncPath] {
        guard !next.isOnDisk else { return [] }
        try createFiles()
        return [try writeEpochs(isDurable: false)]
    }

    /// Syncs the log and advances its recovery point on the calling thread. Blocks on disk I/O.
    public func flush() throws(LogError) {
        try checkOpen()
        try complete(try prepareCheckpoint())
    }

    /// Syncs the flush request's files and applies the result. Blocks on disk I/O.
    func complete(_ request: FlushRequest?) throws(LogError) {
        guard let request else { return }
        // Write the tail separately from the sync, so that a full disk is not reported as a failed sync. After a failed
        // write, the batches stay in memory and can be written later.
        try onDisk { () throws(FileError) in try request.writeTail() }
        try syncing { () throws(FileError) in try request.sync(on: fileSystem) }
        flushCompleted(request)
    }

    /// Adds unsynced files found at startup to the next flush, or syncs them immediately if file descriptors are
    /// scarce.
    func addToNextFlush(_ files: [any File], of sealed: Segment) throws(LogError) {
        guard fileSystem.descriptorPressure > .ample else {
            return flushState.addUnsynced(files, upTo: sealed.nextOffset)
        }
        try syncing { () throws(FileError) in for file in files { try file.sync() } }
        sealed.release()
    }

    /// Syncs the log, writes the files that allow it to be reopened without recovery, and closes it. Blocks on disk
    /// I/O.
    ///
    /// The log is closed even if this method throws. The caller must then not write the clean shutdown marker.
    public func close() throws(LogError) { try complete(try beginClosing()) }

    /// Like `close`, but leaves the sync to the caller, so that many logs can be synced together. Returns the files to
    /// sync, or nil if everything is durable.
    public func beginClosing() throws(LogError) -> FlushRequest? {
        guard isOnDisk else {
            state = .closed
            return nil
        }
        defer {
            for segment in segments { segment.release() }
            state = .closed
        }
        local.manifest.endDeferredWrites()
        try endCleaning()
        let files = try active.seal()
        flushState.addUnsynced(files, upTo: logEndOffset)
        flushState.directoryChanges += files.isEmpty ? 0 : 1
        if needsSnapshotAtClose { try takeProducerSnapshot(at: logEndOffset) }
        return try prepareCheckpoint()
    }

    /// True if closing the log must ensure that a producer snapshot exists at the log end offset.
    ///
    /// This can be necessary even if the active segment is empty. The last segment roll wrote a snapshot at that
    /// offset, but a power failure or log recovery may have removed the file since then.
    private var needsSnapshotAtClose: Bool {
        if active.size > 0 { return true }
        // The active segment is empty, so the producer snapshot would be at the segment's base offset. Such a snapshot
        // must contain the producer state of all earlier records. Write the snapshot only if both conditions hold:
        // - The log is known to have no missing records.
        // - The producer state has reached the log end offset. The state can lag if the log has started a new segment
        //   after an offset gap, and the first append to that segment has failed.
        return size > 0 && health.missingRanges.isEmpty && !needsGapConfirmation
            && producers?.mapEndOffset == logEndOffset
    }

    /// Releases all file descriptors except those of unsynced files. The next read or append reopens the files.
    public func releaseFiles() {
        for segment in segments.dropLast() { segment.release() }
        if hasUnsynced { active.releaseIndexes() } else { active.release() }
    }

    /// Frees the preallocated disk space of the active segment, unless the topic has `preallocate=true` or the log is
    /// damaged. Blocks briefly on disk I/O.
    public func endPreallocation() throws(LogError) {
        try checkOpen()
        if !configuration.preallocates, health.isWhole { try active.endPreallocation() }
    }

    var areEpochsSaved: Bool { flushState.epochsSaved == flushState.epochsChanged }

    private var hasUnsynced: Bool {
        durableOffset < logEndOffset || isTruncationUnsynced || !flushState.waiting.isEmpty
            || flushState.isTopicIDUnsynced || local.hasUnclaimedBytes || local.manifest.needsSync
            || flushState.directorySynced < flushState.directoryChanges
            || flushState.parentSynced < flushState.parentChanges
            || flushState.journal.hasUnsyncedCommits || hasTail
    }

    private var hasUnsaved: Bool {
        hasUnsynced || recoveryPoint < logEndOffset || !areEpochsSaved
            || !flushState.waitingForCheckpoint.isEmpty
    }

    func unsyncedFiles(beside files: [any File]) -> [any File] {
        var files = files + flushState.waiting.map(\.file)
        if let file = active.openLogFile, !files.contains(where: { $0 === file }) {
            files.append(file)
        }
        return files
    }

    func makeFlushRequest(isCheckpoint: Bool, files: [any File], paths: [SyncPath] = [])
        -> FlushRequest
    {
        let manifest = local.manifest.prepareSync(isCheckpoint: isCheckpoint)
        var paths = paths + (manifest.isNeeded ? [.file(local.manifest.path)] : [])
        if flushState.isTopicIDUnsynced {
            paths.append(.file(PathName.join(directory, PartitionMetadataFile.name)))
        }
        if flushState.directorySynced < flushState.directoryChanges || manifest.includesDirectory {
            paths.append(.directory(directory))
        }
        if flushState.parentSynced < flushState.parentChanges {
            paths.append(.directory(PathName.parent(of: directory)))
        }
        return FlushRequest(
            partition: partition, files: files, paths: paths, endOffset: logEndOffset,
            isCheckpoint: isCheckpoint, hasTopicID: flushState.isTopicIDUnsynced,
            generation: flushState.generation, directoryChanges: flushState.directoryChanges,
            parentChanges: flushState.parentChanges, epochsChanged: flushState.epochsChanged,
            lastSpan: active.spans.last, manifest: manifest, journal: flushState.journal.current)
    }

    /// True if only a synced file may replace the leader epoch checkpoint. A power loss could otherwise leave an empty
    /// file, and recovery cannot rebuild compacted epoch starts from the batches.
    private var mayHaveCompactedEpochStarts: Bool {
        isCleaning || isCompacted(from: logStartOffset)
    }

    /// Replaces the leader epoch checkpoint. Unless `isDurable` is set, the caller must sync the returned path.
    ///
    /// A compacted log always replaces the file durably.
    func writeEpochs(isDurable: Bool) throws(LogError) -> SyncPath {
        let isDurable = isDurable || mayHaveCompactedEpochStarts
        let file = LeaderEpochFile(in: directory, on: fileSystem)
        try onDisk { () throws(FileError) in try file.write(epochs.entries, isDurable: isDurable) }
        flushState.directoryChanges += 1
        if isDurable { flushState.epochsSaved = flushState.epochsChanged }
        return .file(file.file.path)
    }
}
