internal import Configuration
package import LogDirectories
package import LogStorage
package import Model
package import Ports
package import ServerCore
internal import Synchronization
package import Telemetry

/// One of the node's log directories, with its ID, its I/O threads and its health state.
///
///     online ── a write runs out of space ─▶ full ── space is freed ─▶ online
///        └──────── a sync fails ──────────────┴──────▶ offline, until the process restarts
///
/// Independently of these states, a directory is stalled while a sync is overdue (`DiskStallMonitor`).
package final class LogDirectoryHandle: Sendable {
    package let id: DirectoryID
    package let path: String
    /// The thread for syncs and checkpoints. Acknowledgements wait for it, and it is monitored for stalls.
    package let flusher: any Flusher
    /// The thread on which write-backs write the logs' tails and manifest files.
    let writer: any Flusher
    /// The thread for slow background work, such as deleting and copying files.
    package let background: any Flusher
    /// The threads for compaction and scrubbing.
    package let cleanerThreads: CleanerThreadPool
    /// The directory's journal. If the value is nil, each log makes its appends durable by syncing its own segment
    /// file.
    package let journal: Journal?
    let writeBack: WriteBackScheduler
    /// The logs of deleted topics that this directory retains.
    package let deletedLogs = DeletedLogInventory()
    /// Bytes that must be free before a full directory is written to again.
    package static let freeBytesMin: Int64 = 1 << 20

    private let failed = Atomic<Bool>(false)
    private let full = Atomic<Bool>(false)
    private let low = Atomic<Bool>(false)
    private let stalled = Atomic<Bool>(false)
    /// The deleted logs that may still have entries in the checkpoint files, each with the checkpoint round in which it
    /// was deleted.
    private let stale = Mutex<(round: Int, written: Int, names: [TopicPartition: Int])>((0, 0, [:]))
    private let storedEmptyLogs = Mutex<Set<TopicPartition>>([])
    private let storedReserve = Mutex<DiskReserve?>(nil)
    private let isSyncDue = Atomic<Bool>(false)
    private let strayLogLock = Mutex(())

    /// Creates the handle of one log directory.
    ///
    /// - Parameter makeThread: Creates the `writer` thread or a cleaner thread. If this parameter is nil, the
    ///   `background` thread also does the work of the writer thread and of the cleaner threads.
    init(
        id: DirectoryID, path: String, flusher: any Flusher, background: any Flusher,
        journal: Journal? = nil, makeThread: (@Sendable () -> any Flusher)? = nil
    ) {
        writer = makeThread?() ?? background
        writeBack = WriteBackScheduler(journal: journal)
        cleanerThreads = CleanerThreadPool(
            after: background, makeThread: makeThread ?? { background })
        self.journal = journal
        self.id = id
        self.path = path
        self.flusher = flusher
        self.background = background
    }

    /// Moves the directory's stray logs into its set-aside store. Blocks on disk I/O. A periodic scan and the shutdown
    /// may call this method at the same time.
    func setAsideStrayLogs(_ node: Node, now: Timestamp) throws(FileError) {
        let store = SetAsideStore(in: path, on: node.world.fileSystem)
        let entries = try strayLogLock.withLock { _ throws(FileError) in
            try store.moveStrayLogsIn(now: now) { node.world.entropy.next() }
        }
        for entry in entries { node.log.recordsSetAside(entry) }
    }

    private static let syncRetryBackoff = Duration.seconds(1)

    /// Schedules an fsync of the log directory itself. All calls that are made before the fsync starts share that
    /// fsync. A failed fsync takes the directory offline. If no file descriptor is free, the fsync is scheduled again.
    package func scheduleDirectorySync(_ node: Node, notifying shard: LoopBound<any LogMaintainer>)
    {
        guard !isSyncDue.exchange(true, ordering: .acquiringAndReleasing) else { return }
        background.perform { [self] in
            _ = isSyncDue.exchange(false, ordering: .acquiringAndReleasing)
            do throws(FileError) {
                try node.world.fileSystem.syncDirectory(path)
            } catch {
                guard error.kind == .tooManyOpenFiles else {
                    return fail(.file(error), log: node.log, notifying: shard)
                }
                node.log.write(
                    .warn, "directorySyncDelayed", peer: path, ["directory": path, "cause": error])
                let loop = node.world.metadataLoop
                loop.post { [self] in
                    loop.scheduleTimer(at: loop.now + Self.syncRetryBackoff) { [self] in
                        scheduleDirectorySync(node, notifying: shard)
                    }
                }
            }
        }
    }

    /// Returns the path of a replica's log.
    package func path(of name: TopicPartition) -> String { "\(path)/\(name)" }

    /// Returns the path of a future replica that is being copied into this directory.
    package func path(ofFuture name: TopicPartition, _ id: UUID) -> String {
        "\(path)/\(LogDirectoryName.future(name, id))"
    }

    /// True after the directory has failed. It is not used again until the broker restarts.
    package var isOffline: Bool { failed.load(ordering: .acquiring) }

    /// True while a sync exceeds `log.flush.stall.ms`. The directory stays online.
    package var isStalled: Bool {
        get { stalled.load(ordering: .relaxed) }
        set { stalled.store(newValue, ordering: .relaxed) }
    }

    // MARK: Disk space

    /// True while the disk is full. Appends are rejected unless they may use the `DiskReserve`, and reads continue.
    package var isFull: Bool { full.load(ordering: .acquiring) }

    /// True while the disk has few free bytes or inodes. The node must then delete nonessential files immediately.
    package var isLowOnSpace: Bool { isFull || low.load(ordering: .relaxed) }

    /// The space reserved for the metadata log, for recovery and for internal topics. Nil until the node has started.
    package var reserve: DiskReserve? {
        get { storedReserve.withLock { $0 } }
        set { storedReserve.withLock { $0 = newValue } }
    }

    /// The memory budget for the logs' tails, or nil while disk space is scarce.
    package var tailBudget: TailBudget? {
        isLowOnSpace ? nil : storedReserve.withLock { $0?.tails }
    }

    /// Runs a write that the node needs in order to start or to remove a log. If the disk is full, the write uses the
    /// `DiskReserve`.
    package func withReserve(_ write: () throws(LogError) -> Void) throws(LogError) {
        guard let reserve else { return try write() }
        try reserve.withFallback(write)
    }

    /// Marks the directory as full. Returns true if it was not full before.
    @discardableResult
    package func markFull() -> Bool { !full.exchange(true, ordering: .acquiringAndReleasing) }

    /// Handles a write that has failed because the disk is full. Marks the directory as full, and frees some of the
    /// directory's emergency disk space so that the caller can retry the write later.
    ///
    /// - Parameter purpose: The kind of write, which determines how much of the emergency space the write may use.
    /// - Returns: True if the directory was not marked as full before.
    @discardableResult
    package func ranOutOfSpace(for purpose: DiskReserve.Purpose, log: Log) -> Bool {
        let isNew = markFull()
        do throws(FileError) {
            try reserve?.release(for: purpose)
        } catch {
            log.write(
                .warn, "diskReserveReleaseFailed", peer: path, ["directory": path, "cause": error])
        }
        return isNew
    }

    /// Returns true if the disk has enough free space to accept appends. The free space must cover `freeBytesMin`, plus
    /// the amount that is needed to refill the directory's emergency space (`reserve`).
    package func hasSpaceForAppends(_ usage: FileSystemUsage) -> Bool {
        usage.hasSpace(
            for: Self.freeBytesMin + (reserve?.missingBytes ?? 0),
            extraInodes: reserve?.missingInodes ?? 0)
    }

    /// Updates the directory's state from a new measurement of the disk's free space. If the directory was marked as
    /// full and has enough space again, this method removes that mark and returns true. Blocks on disk I/O.
    func applyMeasurement(_ usage: FileSystemUsage) throws(FileError) -> Bool {
        low.store(usage.pressure >= .low, ordering: .relaxed)
        if !isLowOnSpace { try reserve?.tails.growDiskSpace() }
        guard isFull, hasSpaceForAppends(usage) else { return false }
        // The directory stays marked as full until the logs have written their tails, because the tails need the free
        // space before any new append does.
        guard reserve?.tails.usedBytes ?? 0 == 0 else { return false }
        try reserve?.allocate()
        return full.exchange(false, ordering: .acquiringAndReleasing)
    }

    /// The error that appends return while the directory is full.
    package var noSpace: LogError {
        .file(
            FileError(
                .noSpace, operation: "append", path: path, reason: "No space left on device"))
    }

    // MARK: Checkpoints

    /// The value of `LogDirectory.Contents.emptyLogs` at startup.
    package var emptyLogs: Set<TopicPartition> {
        get { storedEmptyLogs.withLock { $0 } }
        set { storedEmptyLogs.withLock { $0 = newValue } }
    }

    /// Records that a log was deleted or has lost committed records, so that later records under the same name do not
    /// inherit its checkpoint entries.
    package func markCheckpointsStale(_ name: TopicPartition) {
        stale.withLock { $0.names[name] = $0.round }
    }

    /// Returns true if the checkpoint files may still have entries that `markCheckpointsStale` has invalidated.
    package func hasStaleCheckpoints(_ name: TopicPartition) -> Bool {
        stale.withLock { $0.names[name] != nil }
    }

    /// The number of the latest checkpoint round, in which all checkpoint files are rewritten. The files of that round
    /// may still list a log that has since been deleted.
    package var round: Int { stale.withLock { $0.round } }

    /// Returns true if the checkpoint files no longer list the logs that were deleted in `round`.
    package func areStaleEntriesRemoved(since round: Int) -> Bool {
        stale.withLock { $0.written > round }
    }

    /// Starts a round of writing all checkpoint files and returns its number.
    func beginCheckpointRound() -> Int {
        stale.withLock { stale in
            stale.round += 1
            return stale.round
        }
    }

    /// Records that all files of `round` were written, so they no longer list logs that were deleted before it.
    func checkpointsWritten(in round: Int) {
        stale.withLock { stale in
            stale.written = max(stale.written, round)
            stale.names = stale.names.filter { $0.value >= round }
        }
    }

    /// Takes the directory offline after an I/O error. While the broker runs, all components report their I/O errors
    /// through this method. The method can be called on any thread. Only the first call has an effect.
    ///
    /// - Parameter shard: The event loop that handles the failure. Any of the broker's shards can do this. The shard
    ///   reports the failure to the controller, and makes every shard take its replicas in this directory offline.
    package func fail(
        _ cause: LogError, in partition: TopicPartition? = nil, log: Log,
        notifying shard: LoopBound<any LogMaintainer>
    ) {
        guard fail() else { return }
        var fields: LogFields = ["directory": path]
        if let partition { fields.append("partition", partition) }
        fields.append("cause", cause)
        log.error("logDirectoryFailed", fields)
        shard.run { [id] in $0.directoryFailed(id) }
    }

    /// Marks the directory as failed, and notifies no other component. This suffices only at startup, before any
    /// replica uses the directory. Returns true if the directory had not failed before.
    package func fail() -> Bool {
        defer { journal?.close() }
        return !failed.exchange(true, ordering: .acquiringAndReleasing)
    }

    // MARK: Journal

    /// Limits the journal's size to a fraction of its file system. A value of 16 allows at most 1/16 of the file
    /// system.
    private static let diskToJournalRatio: Int64 = 16

    /// Opens the directory's journal for new entries. Blocks on disk I/O.
    ///
    /// Opening the journal discards its old entries. The caller must first replay these entries into the logs and sync
    /// the logs.
    ///
    /// If the disk is full, the journal stays closed and the directory is marked as full.
    package func openJournal(_ node: Node) throws(LogError) {
        guard let journal, !journal.isOpen, !isOffline else { return }
        let diskBytes: Int64
        do throws(FileError) { diskBytes = try node.world.fileSystem.totalBytes(at: path) } catch {
            throw .file(error)
        }
        do throws(LogError) {
            try journal.open(
                capacity: min(
                    node.configuration.settings.int("log.journal.bytes"),
                    Int(diskBytes / Self.diskToJournalRatio)),
                memoryBytes: node.journalMemoryBytes,
                salt: node.newJournalSalt())
        } catch {
            guard error.isNoSpace else { throw error }
            if markFull() { node.log.error("diskFull", ["directory": path, "cause": error]) }
            // Ensure that the journal's file exists, using reserved disk space because the disk is full. The logs in
            // this directory will refer to the journal in their manifest files. If the journal's file were missing at
            // the next startup, the broker would conclude that these logs have lost data.
            guard try !JournalFile.hasHeader(in: path, on: node.world.fileSystem) else { return }
            try withReserve { () throws(LogError) in try emptyClosedJournal(node) }
        }
    }

    /// Empties the file of the journal, or creates the file if it is missing. Does nothing while the journal is open.
    /// Blocks on disk I/O.
    func emptyClosedJournal(_ node: Node) throws(LogError) {
        guard journal?.isOpen == false else { return }
        try JournalFile.releaseAllGroups(
            in: path, salt: node.newJournalSalt(), on: node.world.fileSystem)
    }
}

extension Node {
    func newJournalSalt() -> UInt32 { UInt32(truncatingIfNeeded: world.entropy.next()) }
}
