internal import Journaling
public import LogDirectories
internal import LogIntegrity
public import Model
public import Ports

/// Replays the journal of one log directory. This type also determines which logs might be missing acknowledged records
/// even after the replay (decision 0346).
///
/// The broker, `martlet storage replay-journal` and `martlet migrate check` all use this type. All methods block on
/// disk I/O.
public struct JournalRecovery: Sendable {
    private let replay: JournalReplay
    private let fileSystem: any FileSystem
    /// The logs for which some journal entries could not be replayed. Such *stranded* entries may be the only copy of
    /// acknowledged records.
    private var strandedLogs: [JournalReplay.UnmatchedLog] = []
    /// The logs to which the journal replay could not write all batches. The key is the path of the log, and the value
    /// is the end offset of the unwritten batches.
    private var strandedEnds: [String: Offset] = [:]
    /// The logs whose manifest file is missing, but into which recovery could still copy batches from the journal.
    private var continuedLogs: [(partition: TopicPartition, log: LastSegmentReplay)] = []

    /// Replays the journal of the log directory `directory`.
    ///
    /// - Parameters:
    ///   - directories: All usable log directories of the node.
    ///   - hadGuard: True if the directory already had a guard when this process started.
    ///   - isDryRun: If true, no file is changed.
    ///   - windowBytes: The total size in bytes of the journal entries that the replay may hold in memory.
    public init(
        of directory: String, among directories: [String], hadGuard: Bool = false,
        isDryRun: Bool = false, windowBytes: Int = JournalReplay.defaultWindowBytes,
        on fileSystem: any FileSystem
    ) throws(LogError) {
        self.fileSystem = fileSystem
        replay = try JournalReplay(
            of: directory, among: directories, isDryRun: isDryRun, windowBytes: windowBytes,
            on: fileSystem
        ) {
            path throws(LogError) in
            let head = try onDisk { () throws(FileError) in
                try ManifestHead.read(in: path, on: fileSystem)
            }
            if head == nil { try ManifestHead.rejectUnknownVersion(in: path, on: fileSystem) }
            return head.map(ReplayTarget.init)
        }
        guard !replay.unmatchedLogs.isEmpty else { return }
        if hadGuard, !isDryRun { try continueLogsWithoutManifest() }
        let recoveryPoints = try checkpoint(.recoveryPoint)
        let highWatermarks = try checkpoint(.highWatermark)
        for log in replay.unmatchedLogs {
            let (name, end) = (log.source.partition, log.offsets.upperBound)
            let paths = ([directory] + directories).map { PathName.join($0, name.description) }
            // Use the checkpoint files to distinguish a lost log from a deleted log. When the broker deletes a log, it
            // first removes the log from the checkpoint files. So if a log is missing but is still listed there, the
            // log was lost.
            let isCheckpointed =
                max(recoveryPoints[name] ?? .zero, highWatermarks[name] ?? .zero) > .zero
            guard let path = paths.first(where: fileSystem.exists) else {
                if isCheckpointed { strandedLogs.append(log) }
                continue
            }
            if log.cause == .noManifest {
                // Ignore the journal entries in these cases:
                // - The log already has the entries' records.
                // - The log and the entries have different topic IDs. The entries then belong to an earlier topic with
                //   the same name.
                // - The log has no topic ID on disk, and the checkpoint files show no records for the partition. A log
                //   syncs its topic ID before its first journal write, so this log has never written to the journal.
                //   These entries also belong to an earlier topic.
                guard recoveryPoints[name] ?? .zero < end,
                    try topicID(ofLogAt: path).map({ $0 == log.source.topicID }) ?? isCheckpointed,
                    try !ReadOnlyLog(in: path, on: fileSystem).reaches(end)
                else { continue }
            }
            strandedLogs.append(log)
            strandedEnds[path] = max(strandedEnds[path] ?? .zero, end)
        }
    }

    /// Replays journal entries into the logs that have lost their manifest file. An entry is replayed only if it has
    /// the log's topic ID and was written after the log's last truncation.
    ///
    /// The replay would be unsafe if Apache Kafka had changed the logs in the meantime. So call this method only if the
    /// log directory had a guard.
    private mutating func continueLogsWithoutManifest() throws(LogError) {
        var logs: [JournalEntry.Source: LastSegmentReplay] = [:]
        for log in replay.unmatchedLogs where log.cause == .noManifest {
            let path = PathName.join(replay.directory, log.source.partition.description)
            guard fileSystem.exists(path), try topicID(ofLogAt: path) == log.source.topicID else {
                continue
            }
            logs[log.source] = try LastSegmentReplay(in: path, on: fileSystem)
        }
        guard !logs.isEmpty else { return }
        try replay.forEachEntry { entry throws(LogError) in try logs[entry.source]?.add(entry) }
        for source in replay.unmatchedLogs.map(\.source) {
            if let log = logs[source], !log.writtenSegments.isEmpty {
                continuedLogs.append((source.partition, log))
            }
        }
    }

    /// Returns the entries of a checkpoint file, or no entries if the file is corrupt. The corruption is reported
    /// later, when the logs are loaded.
    private func checkpoint(_ kind: OffsetCheckpoint.Kind) throws(LogError) -> [TopicPartition:
        Offset]
    {
        do throws(LogError) {
            return try OffsetCheckpoint(kind, in: replay.directory, on: fileSystem).read()
        } catch .corruptFile {
            return [:]
        } catch {
            throw error
        }
    }

    /// Returns the topic ID of the log at `path`, or nil if its `partition.metadata` file is missing or corrupt.
    private func topicID(ofLogAt path: String) throws(LogError) -> TopicID? {
        do throws(LogError) {
            return try PartitionMetadataFile(in: path, on: fileSystem).read()
        } catch .corruptFile {
            return nil
        } catch {
            throw error
        }
    }

    /// True if the log directory's journal was replayed completely. False if the journal is missing or damaged. In that
    /// case, the logs that wrote to this journal might have lost acknowledged records.
    public var isReplayed: Bool { !replay.isMissing && !replay.isDamaged }

    /// The partitions for which the journal replay has restored missing batches to the segment files.
    public var restoredLogs: [TopicPartition] {
        replay.restoredLogs + continuedLogs.filter { $0.log.end != nil }.map(\.partition)
    }

    /// The files and directories that must be synced before the journal is emptied.
    public var unsyncedPaths: [SyncPath] {
        replay.unsyncedPaths
            + continuedLogs.flatMap { _, log -> [SyncPath] in
                log.writtenSegments.map(SyncPath.file) + [.directory(log.directory)]
            }
    }

    /// The reason why the replay could not restore all acknowledged records, or nil if it has restored them.
    public var problem: String? {
        if replay.isDamaged { return "the journal is missing or corrupt" }
        guard let first = strandedLogs.first else { return nil }
        return
            "the journal has records of \(strandedLogs.count) partitions, such as \(first.source.partition), "
            + "that their logs lack and that do not fit those logs"
    }

    /// Adds the journal replay's findings about the log at `path` to `state`, which the caller then uses to open the
    /// log. The findings are the offset up to which the log was durable, and whether the log may have lost acknowledged
    /// records.
    public func addEvidence(aboutLogAt path: String, to state: inout LogCheckpointState) {
        state.durableEnd = max(state.durableEnd, replay.durableEnds[path] ?? .zero)
        if let end = strandedEnds[path] { state.lostEnd = max(state.lostEnd ?? .zero, end) }
        if replay.isDamaged, PathName.parent(of: path) == replay.directory {
            state.lostEnd = state.lostEnd ?? .zero
        }
    }

    /// Syncs `unsyncedPaths` on the calling thread.
    public func syncRestoredFiles() throws(LogError) {
        try syncing { () throws(FileError) in
            for path in unsyncedPaths { try fileSystem.sync(path) }
        }
    }

    /// Sets aside the journal entries that could not be replayed into a partition log.
    ///
    /// - Returns: The items that were added to the set-aside store.
    public func setAsideStrandedEntries(now: Timestamp, random: () -> UInt64) throws(LogError)
        -> [SetAsideEntry]
    {
        try replay.setAside(strandedLogs, now: now, random: random)
    }
}

extension ReplayTarget {
    fileprivate init(_ head: ManifestHead) {
        self.init(
            logID: head.logID.uuid, generation: head.generation,
            syncedSegment: head.replayStart.segment,
            syncedPosition: head.replayStart.position)
    }
}
