public import Bytes
internal import Journaling
public import LogDirectories
internal import LogIntegrity
internal import Model
public import Ports

/// A range of newly appended batches that are not durable yet. The broker makes these batches durable by copying them
/// to the journal and syncing the journal.
public struct JournalCommit: Sendable {
    /// The size in bytes of the journal entries that `PartitionLog.encode` writes for these batches.
    public let encodedSize: Int
    let topicID: TopicID
    let start: LogPoint
    let end: LogPoint
    let generation: Int
}

/// The methods that make appends durable through the log directory's journal (decision 0346). Here, to *commit* an
/// append means to make it durable on this broker.
///
/// A commit copies the batches to the journal and advances the log's durable offset. A later write-back writes the same
/// batches to the segment files and syncs these files. After the write-back, the journal no longer needs its copy.
extension PartitionLog {
    /// True if the log must sync its own files, because writing to the journal would not make all changes durable. The
    /// journal stores only appended batches. It cannot restore other changes, such as a truncation, the creation of the
    /// log's directory, or an update of the log's manifest file.
    private var needsFlush: Bool {
        let progress = flushState.journal
        return flushState.isTruncationUnsynced || flushState.isTopicIDUnsynced
            || !isDirectoryDurable
            || progress.synced.undoneWrites < progress.current.undoneWrites
            || local.manifest.needsSync || !local.manifest.isDurable
    }

    /// True if all changes are durable, in the log's files or in the journal. The segment files may still be unsynced.
    public var isCommitted: Bool { durableOffset == logEndOffset && !needsFlush }

    /// The position up to which the log's batches are durable. A batch is durable once it has been synced to disk,
    /// either in its segment file or in the journal.
    var committedPoint: LogPoint {
        let synced = local.syncedSpan.end
        guard let journaled = flushState.journal.durablePoint else { return synced }
        return synced.precedes(journaled) ? journaled : synced
    }

    /// Prepares to make all appended batches durable by writing them to the journal. The log's previous `JournalCommit`
    /// must have finished before this call.
    ///
    /// - Returns: The batches to write to the journal, or nil if the journal cannot be used. If the result is nil, the
    ///   caller must use `prepareFlush` instead.
    public func prepareJournaledCommit() -> JournalCommit? {
        let start = committedPoint
        guard isOnDisk, let topicID, start.offset == durableOffset, durableOffset < logEndOffset,
            !needsFlush, fileSystem.descriptorPressure == .ample,
            segments[segmentIndex(for: start.segment)].baseOffset == start.segment
        else { return nil }
        var (batchBytes, entryCount, recordsEnd, hasMissingSegment) = (0, 0, start.offset, false)
        forEachSegment(from: start) { segment, from in
            hasMissingSegment = hasMissingSegment || segment.isMissing
            guard from.position < segment.size else { return }
            batchBytes += segment.size - from.position
            entryCount += 1
            recordsEnd = segment.recordsEnd
        }
        guard !hasMissingSegment, batchBytes < JournalState.commitBytesLimit,
            recordsEnd == logEndOffset
        else { return nil }
        flushState.journal.current.commits += 1
        return JournalCommit(
            encodedSize: entryCount * JournalEntry.headerSize(for: partition) + batchBytes,
            topicID: topicID, start: start, end: active.spans.end,
            generation: flushState.generation)
    }

    /// Encodes the batches of `commit` as journal entries, with one entry for each segment. The log must not have
    /// changed since `prepareJournaledCommit()` returned `commit`.
    public func encode(_ commit: JournalCommit, to writer: inout ByteWriter) throws(LogError) {
        let head = local.manifest.head
        let source = JournalEntry.Source(
            logID: head.logID.uuid, generation: head.generation, topicID: commit.topicID,
            partition: partition)
        try forEachSegment(from: commit.start) { segment, from throws(LogError) in
            guard from.position < segment.size else { return }
            // The batches are still in memory, or were just written to the page cache, so this read needs no disk
            // access.
            let batches = try segment.bytes(in: from.position..<segment.size)
            JournalEntry(
                source: source, segment: from.segment, position: from.position,
                offsets: from.offset..<segment.recordsEnd, batches: batches
            ).encode(to: &writer)
        }
    }

    /// Calls `body` for each segment from the position `start` to the end of the log. `body` receives the segment and
    /// the position at which to begin. That position is `start` in the first segment, and the first byte in every later
    /// segment.
    private func forEachSegment<Failure: Error>(
        from start: LogPoint, _ body: (Segment, LogPoint) throws(Failure) -> Void
    ) throws(Failure) {
        var index = segmentIndex(for: start.segment)
        try body(segments[index], start)
        while index + 1 < segments.count {
            index += 1
            try body(segments[index], LogPoint(startOf: segments[index].baseOffset))
        }
    }

    /// Records that the journal has made the batches of `commit` durable. Does nothing if the log was truncated since
    /// `commit` was prepared.
    public func journaledCommitCompleted(_ commit: JournalCommit) {
        guard commit.generation == flushState.generation else { return }
        flushState.journal.durablePoint = commit.end
        durableOffset = max(durableOffset, commit.end.offset)
    }

    // MARK: Releasing entries

    /// True if some batches of this log may be durable only in the journal, because the segment files have not been
    /// synced yet.
    public var hasUnsyncedCommits: Bool { flushState.journal.hasUnsyncedCommits }

    /// Returns the request for this log's write-back. The request works even if the log's directory was renamed.
    ///
    /// Returns nil if all batches in the journal are already synced in the segment files. Also returns nil if the log
    /// is closed and has not kept its unsynced files open.
    public func prepareWriteBack() -> FlushRequest? {
        guard hasUnsyncedCommits else { return nil }
        guard isClosed else {
            var request = prepareFlush()
            // Sync the index files as part of this rate-limited write-back. The kernel could otherwise write the index
            // files of all partitions in one burst, because partitions that grow at the same rate fill their index
            // buffers at the same time.
            request?.files += active.writeIndexes(forSync: true)
            return request
        }
        guard let files = flushState.journal.filesAtClose else { return nil }
        var request = addingTail(to: makeFlushRequest(isCheckpoint: false, files: files))
        // This log is closed, and another log may now use the same directory path. The flush must therefore use only
        // the files that are still open, and must not sync or write any file by its path.
        (request.paths, request.generation) = ([], -1)
        return request
    }

    /// Writes the tail to the segment file. Also flushes the log if the journal has the only durable copy of some
    /// batches. Call this method before a truncation, because a truncation invalidates all of the log's journal
    /// entries. Blocks on disk I/O.
    func syncJournaledBatches() throws(LogError) {
        try writeTail()
        if flushState.journal.hasUnsyncedCommits { try complete(prepareFlush()) }
        flushState.journal.durablePoint = nil
    }

    /// An object that writes the log's synced position to the log's manifest file. Any thread can use the object. The
    /// value is nil if the log is closed or has no directory yet.
    ///
    /// A flush with `defersManifestWrite` leaves that write to the caller. The caller must call `write` on this object,
    /// and then sync the manifest file. Otherwise, the unsynced manifest files of all logs would accumulate, and the
    /// kernel would write them in one burst of disk I/O.
    public var manifestUpdate: ManifestUpdate? {
        isOnDisk ? ManifestUpdate(manifest: local.manifest, directory: directory) : nil
    }
}

/// A pending write that records a completed flush in the log's manifest file. Any thread can perform the write.
public struct ManifestUpdate: Sendable {
    let manifest: ManifestFile
    let directory: String

    /// Records the result of the latest flush in the log's manifest file: the position up to which the log is synced.
    /// Blocks on disk I/O.
    ///
    /// The write is skipped if another write has updated the manifest file since that flush. It is also skipped if the
    /// log has been closed or renamed.
    ///
    /// - Returns: A request to sync the manifest file, which the caller must execute next. Nil if the manifest file is
    ///   already durable.
    public func write() throws(LogError) -> ManifestSync? {
        try manifest.writeDeferredHead()
        return prepareSync()
    }

    func prepareSync() -> ManifestSync? {
        let request = manifest.prepareSync(isCheckpoint: true)
        guard request.isNeeded else { return nil }
        let entry: [SyncPath] = request.includesDirectory ? [.directory(directory)] : []
        return ManifestSync(
            manifest: manifest, request: request, paths: [.file(manifest.path)] + entry)
    }
}

/// A sync of only a log's manifest file, without the log's segments.
public struct ManifestSync: Sendable {
    let manifest: ManifestFile
    let request: ManifestFile.SyncRequest

    public let paths: [SyncPath]

    /// Records that the manifest file is durable. Call this method after syncing `paths`.
    public func completed() { manifest.headSynced(request) }
}
