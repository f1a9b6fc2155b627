internal import Bytes
public import Journaling
public import Model
public import Ports

/// Replays the journal of one log directory. A power loss can remove unsynced batches from the segment files, and the
/// replay restores these batches from the journal. The replay runs before any log is opened, and can be repeated after
/// a crash. All methods block on disk I/O.
///
/// Before the caller clears the journal, it must sync the paths in `unsyncedPaths`. It must also handle the problems
/// that `unmatchedLogs` and `isDamaged` report.
public struct JournalReplay: Sendable {
    /// A function that reads the manifest file of the log at `logPath`. It returns the log's identity and the position
    /// up to which the log is synced, or nil if the log has no valid manifest file.
    public typealias TargetReader = (_ logPath: String) throws(LogError) -> ReplayTarget?

    /// The journal entries of one log that the journal replay could not write to that log's segments.
    public struct UnmatchedLog: Sendable {
        public enum Cause: Sendable {
            /// The replay cannot find the partition log to which the journal entries belong. Each log stores a unique
            /// ID in its manifest file, and no log has the ID that the entries refer to. This is normal after Apache
            /// Kafka has used the directory, or after the log was deleted.
            case noManifest
            /// The partition log conflicts with its entries in the journal, in one of two ways:
            ///
            /// - The log's generation is lower than the generation saved in the journal entries. The log may therefore
            ///   be an outdated copy.
            /// - The log and the journal entries have different record batches at the same file position.
            case conflict
        }

        /// The identity of the partition log, as stored in the journal entries.
        ///
        /// If the entries have different generations, this property holds the highest generation.
        public internal(set) var source: JournalEntry.Source
        public internal(set) var offsets: Range<Offset>
        public let cause: Cause
    }

    /// The default size in bytes of the journal entries that the replay buffers before it writes them to the segments.
    /// Buffering lets the replay write to each segment only a few times.
    public static let defaultWindowBytes = 16 << 20

    public let directory: String
    private let fileSystem: any FileSystem
    /// True if the journal has lost entries. Any log of the directory may then lack acknowledged records.
    public private(set) var isDamaged = false
    /// True if the journal's file or its header is missing.
    public private(set) var isMissing = false
    /// For each partition log, the offset after the last record batch that was replayed from the journal. The key is
    /// the path of the log.
    public private(set) var durableEnds: [String: Offset] = [:]
    /// The partitions for which the replay has found record batches that were in the journal but missing from the
    /// segment files.
    public private(set) var restoredLogs: [TopicPartition] = []
    public private(set) var unmatchedLogs: [UnmatchedLog] = []
    /// The segment files that the journal replay has written, and their directories. The caller must sync these paths
    /// before it resets the journal.
    public private(set) var unsyncedPaths: [SyncPath] = []

    /// Replays the journal of `directory`.
    ///
    /// - Parameters:
    ///   - directories: All log directories of the node, because an operator may have moved a log.
    ///   - isDryRun: If true, no file is changed.
    ///   - windowBytes: The number of bytes of entries that replay may hold in memory.
    public init(
        of directory: String, among directories: [String], isDryRun: Bool, windowBytes: Int,
        on fileSystem: any FileSystem, readTarget: TargetReader
    ) throws(LogError) {
        self.directory = directory
        self.fileSystem = fileSystem
        let journal = try JournalFile(in: directory, isDryRun ? .read : .readWrite, on: fileSystem)
        guard let journal, journal.header != nil else {
            isMissing = true
            isDamaged = try JournalFile.wasUsed(in: directory, on: fileSystem) == true
            return
        }
        // After a kill -9, the newest entries may be only in the page cache. Sync the journal, so that a second replay
        // after a power loss finds the same entries as this replay.
        if !isDryRun { try syncing { () throws(FileError) in try journal.file.sync() } }
        var locator = LogLocator(in: directory, among: directories, on: fileSystem)
        var (logs, indexes) = ([LogReplay](), [UUID: Int]())
        var collectedBytes = 0
        isDamaged = try journal.forEachGroup { entries throws(LogError) in
            for entry in entries {
                if indexes[entry.source.logID] == nil {
                    indexes[entry.source.logID] = logs.count
                    logs.append(LogReplay(try locator.locate(entry.source, readTarget)))
                }
                logs[indexes[entry.source.logID, default: 0]].add(entry)
            }
            collectedBytes += entries.reduce(JournalHeader.blockSize) { $0 + $1.encodedSize }
            guard collectedBytes >= windowBytes else { return }
            collectedBytes = 0
            for index in logs.indices { try logs[index].write(isDryRun: isDryRun, on: fileSystem) }
        }
        for index in logs.indices {
            try logs[index].write(isDryRun: isDryRun, on: fileSystem)
            record(logs[index])
        }
    }

    private mutating func record(_ log: LogReplay) {
        if let unmatched = log.unmatched { unmatchedLogs.append(unmatched) }
        if let partition = log.restoredPartition { restoredLogs.append(partition) }
        guard case .found(let path, _) = log.location, let end = log.end else { return }
        durableEnds[path] = end
        unsyncedPaths += log.writtenSegments.map { .file($0) } + [.directory(path)]
    }

    /// Reads the journal again, and calls `body` with each live entry, oldest first.
    package func forEachEntry(_ body: (JournalEntry) throws(LogError) -> Void) throws(LogError) {
        _ = try JournalFile(in: directory, .read, on: fileSystem)?.forEachGroup {
            group throws(LogError) in
            for entry in group { try body(entry) }
        }
    }

    /// Saves the journal entries that the replay could not write to their partition logs. The entries are copied to the
    /// log directory's set-aside store. Returns one `SetAsideEntry` for each element of `logs`.
    public func setAside(
        _ logs: [UnmatchedLog], now: Timestamp, random: () -> UInt64
    ) throws(LogError) -> [SetAsideEntry] {
        guard !logs.isEmpty, let journal = try JournalFile(in: directory, .read, on: fileSystem)
        else { return [] }
        let store = SetAsideStore(in: directory, on: fileSystem)
        var (entries, copies) = (
            [SetAsideEntry](), [JournalEntry.Source: (path: String, size: Int, start: Offset)]()
        )
        for log in logs {
            var entry = SetAsideEntry(
                .missingFiles, of: log.source.partition, topicID: log.source.topicID,
                offsets: log.offsets,
                at: now, uniqueID: random())
            entry.impact = .possiblyCommitted
            try onDisk { () throws(FileError) in try store.addWithoutRecords(entry) }
            let start = log.offsets.lowerBound
            copies[log.source] = (
                LogReplay.segmentPath(start, in: store.logPath(of: entry)), 0, start
            )
            entries.append(entry)
        }
        _ = try journal.forEachGroup { group throws(LogError) in
            for entry in group {
                guard let copy = copies[entry.source], entry.offsets.lowerBound >= copy.start else {
                    continue
                }
                try onDisk { () throws(FileError) in
                    try fileSystem.open(copy.path, .create).write(
                        [entry.batches], at: Int64(copy.size))
                }
                copies[entry.source]?.size += entry.batches.count
            }
        }
        for path in logs.compactMap({ copies[$0.source]?.path }) {
            try syncing { () throws(FileError) in
                try fileSystem.sync(.file(path))
                try fileSystem.syncDirectory(PathName.parent(of: path))
            }
        }
        return entries
    }
}
