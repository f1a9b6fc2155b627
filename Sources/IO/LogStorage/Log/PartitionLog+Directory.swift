public import LogDirectories
public import Model
public import Ports

/// Creation, renaming and deletion of the log's directory.
extension PartitionLog {
    /// Creates the directory, `partition.metadata` and the manifest if they are missing. Runs before the first append.
    func ensureFilesExist() throws(LogError) {
        switch state {
        case .closed: throw .closed
        case .present(hasMetadata: true): return
        case .present(hasMetadata: false): break
        case .absent:
            let directory = directory
            try onDisk { () throws(FileError) in
                try fileSystem.createDirectory(directory, withParents: false)
            }
            state = .present(hasMetadata: false)
            flushState.parentChanges += 1
        }
        if let topicID, topicID != .zero {
            let file = PartitionMetadataFile(in: directory, on: fileSystem)
            try onDisk { () throws(FileError) in try file.write(topicID) }
            flushState.isTopicIDUnsynced = true
            flushState.directoryChanges += 1
        }
        // For the KRaft metadata log, sync the manifest file at once. The manifest records which batches have been
        // synced. After a power failure, recovery needs that information to distinguish the harmless loss of unsynced
        // batches from corruption.
        try local.storeManifest(by: partition == .metadata ? .now : .nextFlush)
        state = .present(hasMetadata: true)
    }

    /// Creates the directory and an empty active segment, whose name preserves the log's offset across a restart.
    public func createFiles() throws(LogError) { try createSegmentFile(active) }

    func createSegmentFile(_ segment: Segment) throws(LogError) {
        try ensureFilesExist()
        guard !segment.isOnDisk else { return }
        try segment.create()
        flushState.directoryChanges += 1
    }

    /// True if the log directory's entry in its parent has been synced and survives a power failure.
    var isDirectoryDurable: Bool { flushState.parentSynced == flushState.parentChanges }

    /// Records that the log's directory has a new name that is not synced yet. No later append becomes durable before
    /// that name does.
    public func directoryWasRenamed() { flushState.parentChanges += 1 }

    /// Renames the log's directory with the `-delete` suffix, so that startup ignores it, and closes the log. The
    /// rename is durable once the parent directory is synced.
    ///
    /// - Parameter uniqueID: distinguishes the name from those of earlier deletions of this partition.
    /// - Returns: the new path, to be removed with `FileSystem.removeTree` after `file.delete.delay.ms`, or nil if the
    ///   log is not on disk.
    public func renameForDeletion(_ uniqueID: UUID) throws(LogError) -> String? {
        try renameAndClose(LogDirectoryName.deleted(partition, uniqueID), then: closeWithoutSync)
    }

    /// Like `renameForDeletion`, but with the `-stray` suffix, for a log not known to be deleted. Its files are kept.
    public func renameAsStray(_ uniqueID: UUID) throws(LogError) -> String? {
        try renameAndClose(LogDirectoryName.stray(partition, uniqueID), then: closeKeepingTail)
    }

    /// The log stays open if the disk has no space for the longer name, so that the caller can free space and retry.
    private func renameAndClose(_ name: String, then close: () -> Void) throws(LogError) -> String?
    {
        guard isOnDisk else { return nil }
        try stopBackgroundWork()
        do throws(LogError) {
            let path = try Self.rename(directory, to: name, on: fileSystem)
            close()
            return path
        } catch {
            if !error.isNoSpace { close() }
            throw error
        }
    }

    /// Renames the directory of a log that cannot be opened, within the same parent. Returns the new path.
    public static func rename(
        _ directory: String, to name: String, on fileSystem: any FileSystem
    ) throws(LogError) -> String {
        let target = PathName.join(PathName.parent(of: directory), name)
        try onDisk { () throws(FileError) in try fileSystem.rename(directory, to: target) }
        return target
    }

    /// Durably renames the directory with the `-delete` suffix so that another log can replace it. The next call must
    /// be `closeWithoutSync` if the replacement succeeds, or `undoRename` if it fails.
    public func renameForReplacement(_ uniqueID: UUID) throws(LogError) -> String? {
        guard isOnDisk else { return nil }
        try stopBackgroundWork()
        let name = LogDirectoryName.deleted(partition, uniqueID)
        let path = try Self.rename(directory, to: name, on: fileSystem)
        try syncing { () throws(FileError) in
            try fileSystem.syncDirectory(PathName.parent(of: directory))
        }
        return path
    }

    private func stopBackgroundWork() throws(LogError) {
        local.manifest.endDeferredWrites()
        do throws(LogError) {
            try writeTail()
        } catch {
            // Ignore a full disk. The log's directory must still be renamed, because deleting or moving the log may be
            // the only way to free space.
            guard error.isNoSpace else { throw error }
        }
        // If the log's directory has unsynced changes, such as a new segment file, sync the directory before it is
        // renamed. The next write-back could not sync the directory, because the write-back would use the old path.
        if flushState.journal.hasUnsyncedCommits,
            flushState.directorySynced < flushState.directoryChanges
        {
            try syncDirectory()
        }
        try endCleaning()
        for removal in removals {
            try onDisk { () throws(FileError) in try removal.renameWithoutSync(on: fileSystem) }
        }
        removals.removeAll()
    }

    /// Reverts `renameForReplacement` by durably renaming the directory from `path` to its original name.
    public func undoRename(from path: String) throws(LogError) {
        let directory = directory
        try onDisk { () throws(FileError) in try fileSystem.rename(path, to: directory) }
        try syncing { () throws(FileError) in
            try fileSystem.syncDirectory(PathName.parent(of: directory))
        }
    }

    /// Closes a deleted or replaced log without syncing it, after its directory was renamed.
    ///
    /// The log may still have a tail that it could not write because the disk was full. This method drops the tail,
    /// because keeping it would keep the segment file open and its disk space in use.
    public func closeWithoutSync() {
        active.discardTail()
        closeKeepingTail()
    }

    /// Closes the log without syncing it, but keeps a tail that remains because the disk was full. The next write-back
    /// writes the tail, even though the log is closed.
    private func closeKeepingTail() {
        local.manifest.endDeferredWrites()
        if flushState.journal.hasUnsyncedCommits, !isClosed {
            flushState.journal.filesAtClose = unsyncedFiles(beside: [])
        }
        for segment in segments { segment.release() }
        state = .closed
        // Invalidate the flushes in flight, so that their completion does not write a manifest file at the old path.
        flushState.generation += 1
    }
}
