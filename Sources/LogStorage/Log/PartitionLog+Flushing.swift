internal import Model
internal import Ports

/// Group commit: what to sync, and what it was good for.
///
/// A commit makes batches durable: the log files, and directories in which files were made. A
/// checkpoint also writes and syncs what a recovery would otherwise rebuild (epochs, producers), so
/// that the recovery point may pass; it is taken once a minute, a commit for every turn with
/// appends.
extension PartitionLog {
    /// Whether a power cut could bring back records that were cut off the end. The next commit ends that.
    public var isCutUnsynced: Bool { flushing.isCutUnsynced && isOnDisk }

    /// What to sync so that everything appended until now is durable. Nil if it is.
    public func prepareFlush() -> FlushTicket? {
        guard isOnDisk, hasUnsynced else { return nil }
        return ticket(isCheckpoint: false, files: unsyncedFiles(beside: []))
    }

    /// What to sync so that a restart need not look at anything appended until now. Writes index
    /// entries, the epoch file and, after much log without one, a producer snapshot. Nil if the
    /// recovery point is at the log end already: then the log lets go of its files.
    public func prepareCheckpoint() throws(LogError) -> FlushTicket? {
        guard isOnDisk else {
            recoveryPoint = logEndOffset
            return nil
        }
        guard hasUnsaved else {
            // Nobody has written since the last checkpoint: descriptors are for logs in use.
            releaseFiles()
            return nil
        }
        for segment in segments.dropLast() { segment.release() }
        for file in try active.writeForCheckpoint() {
            flushing.noteForCheckpoint(file)
            flushing.directoryChanges += 1
        }
        if flushing.bytesSinceSnapshot >= LogLimit.snapshotInterval {
            try takeProducerSnapshot(at: logEndOffset)
        }
        return ticket(
            isCheckpoint: true, files: unsyncedFiles(beside: flushing.waitingForCheckpoint),
            paths: areEpochsSaved ? [] : [try writeEpochs(isDurable: false)])
    }

    /// The ticket's files and directories are durable. Answers whether the durable offset moved. A
    /// ticket from before a truncation is worth nothing.
    @discardableResult
    public func flushCompleted(_ ticket: FlushTicket) -> Bool {
        guard ticket.generation == flushing.generation else { return false }
        flushing.directorySynced = max(flushing.directorySynced, ticket.directoryChanges)
        flushing.parentSynced = max(flushing.parentSynced, ticket.parentChanges)
        flushing.forget(ticket)
        flushing.isCutUnsynced = false
        if ticket.hasTopicID { flushing.isTopicIDUnsynced = false }
        if ticket.isCheckpoint {
            flushing.epochsSaved = max(flushing.epochsSaved, ticket.epochsChanged)
            recoveryPoint = max(recoveryPoint, ticket.endOffset)
        }
        guard ticket.endOffset > durableOffset else { return false }
        durableOffset = ticket.endOffset
        return true
    }

    /// What must be on the disk before the segments in front of `next` go, for they told it too: where the log begins
    /// and ends, and who has written to it. Where nothing of the log is left, also its epochs.
    func prepareRemoval(before next: Segment) throws(LogError) -> FlushTicket {
        let files = flushing.waitingForCheckpoint
        var paths: [SyncPath] = []
        if !next.isOnDisk {
            try makeFiles()
            paths.append(try writeEpochs(isDurable: false))
        }
        return ticket(isCheckpoint: false, files: files, paths: paths)
    }

    /// Writes and syncs everything here and now. Blocks on the disk.
    public func flush() throws(LogError) {
        try checkOpen()
        try complete(try prepareCheckpoint())
    }

    /// Blocks on the disk.
    func complete(_ ticket: FlushTicket?) throws(LogError) {
        guard let ticket else { return }
        try syncing { () throws(FileError) in try ticket.sync(on: fileSystem) }
        flushCompleted(ticket)
    }

    /// What a start has found unsynced waits for the next commit; or is synced here and now, if descriptors are scarce.
    func keepForCommit(_ files: [any File], of sealed: Segment) throws(LogError) {
        guard fileSystem.descriptorSupply > .ample else {
            return flushing.note(files, upTo: sealed.nextOffset)
        }
        try syncing { () throws(FileError) in for file in files { try file.sync() } }
        sealed.release()
    }

    /// Makes the log durable, writes all that lets it be opened without a check, and lets go of its
    /// files. Blocks on the disk.
    ///
    /// After a failure the log is closed too, and the directory must not be marked as cleanly shut
    /// down.
    public func close() throws(LogError) { try complete(try beginClosing()) }

    /// The same but for the sync, so that many logs can have theirs together: the log is closed, and what the ticket
    /// names is still to be synced. Nil if all is durable.
    public func beginClosing() throws(LogError) -> FlushTicket? {
        guard isOnDisk else {
            state = .closed
            return nil
        }
        defer {
            for segment in segments { segment.release() }
            state = .closed
        }
        try endCleaning()
        let files = try active.seal()
        flushing.note(files, upTo: logEndOffset)
        flushing.directoryChanges += files.isEmpty ? 0 : 1
        if active.size > 0 { try takeProducerSnapshot(at: logEndOffset) }
        return try prepareCheckpoint()
    }

    /// Lets go of all descriptors but those that wait for a sync; whoever reads or writes next opens the files again.
    public func releaseFiles() {
        for segment in segments.dropLast() { segment.release() }
        if hasUnsynced { active.releaseIndexes() } else { active.release() }
    }

    private var areEpochsSaved: Bool { flushing.epochsSaved == flushing.epochsChanged }

    private var hasUnsynced: Bool {
        durableOffset < logEndOffset || isCutUnsynced || !flushing.waiting.isEmpty
            || flushing.isTopicIDUnsynced || flushing.directorySynced < flushing.directoryChanges
            || flushing.parentSynced < flushing.parentChanges
    }

    private var hasUnsaved: Bool {
        hasUnsynced || recoveryPoint < logEndOffset || !areEpochsSaved
            || !flushing.waitingForCheckpoint.isEmpty
    }

    private func unsyncedFiles(beside files: [any File]) -> [any File] {
        var files = files + flushing.waiting.map(\.file)
        if let file = active.openLogFile, !files.contains(where: { $0 === file }) {
            files.append(file)
        }
        return files
    }

    private func ticket(isCheckpoint: Bool, files: [any File], paths: [SyncPath] = [])
        -> FlushTicket
    {
        var paths = paths
        if flushing.isTopicIDUnsynced {
            paths.append(.file(PathName.join(directory, PartitionMetadataFile.name)))
        }
        if flushing.directorySynced < flushing.directoryChanges {
            paths.append(.directory(directory))
        }
        if flushing.parentSynced < flushing.parentChanges {
            paths.append(.directory(PathName.parent(of: directory)))
        }
        return FlushTicket(
            partition: partition, files: files, paths: paths, endOffset: logEndOffset,
            isCheckpoint: isCheckpoint, hasTopicID: flushing.isTopicIDUnsynced,
            generation: flushing.generation, directoryChanges: flushing.directoryChanges,
            parentChanges: flushing.parentChanges, epochsChanged: flushing.epochsChanged)
    }

    /// Replaces the epoch file. Unless durable at once, the file joins a flush.
    func writeEpochs(isDurable: Bool) throws(LogError) -> SyncPath {
        let file = LeaderEpochFile(in: directory, on: fileSystem)
        try onDisk { () throws(FileError) in try file.write(epochs.entries, isDurable: isDurable) }
        flushing.directoryChanges += 1
        if isDurable { flushing.epochsSaved = flushing.epochsChanged }
        return .file(file.file.path)
    }
}
