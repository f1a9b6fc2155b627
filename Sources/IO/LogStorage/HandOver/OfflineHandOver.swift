public import LogDirectories
public import Model
internal import Ports
public import Replication

/// Prepares the log directories of a stopped node so that Apache Kafka can start on them (decision 0508). All methods
/// block on disk I/O.
///
/// The procedure has these steps:
///
/// - Create a guard in each log directory.
/// - Replay the journals.
/// - Finish the replica moves and log rebuilds that were interrupted during their swap.
/// - Recover and close the logs.
/// - Write the checkpoint files, empty the journals, and remove the guards.
///
/// A failure affects only the log directory in which it occurs. It is safe to repeat the procedure after a crash at any
/// step. A directory that is already ready stays unchanged.
///
/// The procedure never writes Kafka's clean shutdown marker. If the node was stopped by a crash, the marker would hide
/// that crash from the controller.
public struct OfflineHandOver {
    /// The result of preparing one log directory for use by Apache Kafka.
    public enum Outcome: Sendable {
        case alreadyReady
        /// Apache Kafka can now use the log directory. If the directory has lost records, `accepted` lists these
        /// losses, which the operator has accepted (see `acceptsLoss`).
        case ready(restoredLogCount: Int, accepted: [HandOverObstacle])
        /// The log directory is not ready for Apache Kafka, for the given reasons.
        ///
        /// With this outcome, the guard stays in place. The journal and the checkpoint files normally stay unchanged
        /// too, so that a Martlet broker can repair the logs.
        case guarded([HandOverObstacle])
        case failed(LogError)
    }

    /// True if the operator allows Apache Kafka to start even though a log directory has lost records.
    public var acceptsLoss = false
    /// True if the node uses tiered storage. Log recovery needs this value if a log's manifest file is missing. If the
    /// value is true, recovery assumes that the records before the first local segment may be in tiered storage.
    public var adoptsRemoteSegments = false
    /// A function that is called with each decision of the `RemovalPolicy`.
    public var reportRemoval: (DecidedRemoval) -> Void = { _ in }

    private let directories: [(directory: LogDirectory, id: DirectoryID)]
    private let hasAllDirectories: Bool
    let now: Timestamp
    let random: () -> UInt64
    private var outcomes: [String: Outcome] = [:]
    /// The contents of each log directory, keyed by the directory's path. A directory is omitted if its hand-over has
    /// failed.
    private(set) var contents: [String: LogDirectory.Contents] = [:]
    private(set) var journals: [String: JournalRecovery] = [:]
    /// The log directories whose journal was replayed completely, without any lost entry.
    private(set) var replayedJournals: Set<DirectoryID> = []

    /// - Parameters:
    ///   - directories: The node's readable log directories.
    ///   - hasAllDirectories: False if the node has further log directories, which cannot be read.
    public init(
        of directories: [(directory: LogDirectory, id: DirectoryID)], hasAllDirectories: Bool,
        now: Timestamp, random: @escaping () -> UInt64
    ) {
        self.directories = directories
        self.hasAllDirectories = hasAllDirectories
        self.now = now
        self.random = random
    }

    /// Prepares the log directories for a start of Apache Kafka. Returns the outcome for each directory, keyed by the
    /// directory's path.
    public mutating func run() -> [String: Outcome] {
        forEachPendingDirectory { run, directory, id throws(LogError) in
            try run.takeOver(directory, id)
        }
        forEachPendingDirectory { run, directory, id throws(LogError) in
            try run.replayJournal(of: directory, id)
        }
        // A crash may have interrupted a swap. Finish the swaps in all log directories before the later steps remove
        // any old log.
        //
        // The broker renames the old log's directory once the future log is complete. After a crash, that renamed
        // directory is the proof that the future log is complete, so the directory must still exist in this step.
        forEachPendingDirectory { run, directory, _ throws(LogError) in
            try run.completeSwaps(in: directory)
        }
        forEachPendingDirectory { run, directory, _ throws(LogError) in
            try run.setAsideRebuiltLogs(in: directory)
        }
        forEachPendingDirectory { run, directory, _ throws(LogError) in
            run.outcomes[directory.path] = try run.handOver(directory)
        }
        return outcomes
    }

    /// Runs `step` for each log directory that has no outcome yet. If `step` throws for a directory, the outcome of
    /// that directory is `failed`, and later steps skip the directory.
    private mutating func forEachPendingDirectory(
        _ step: (inout OfflineHandOver, LogDirectory, DirectoryID) throws(LogError) -> Void
    ) {
        for (directory, id) in directories where outcomes[directory.path] == nil {
            do throws(LogError) {
                try step(&self, directory, id)
            } catch {
                (outcomes[directory.path], contents[directory.path]) = (.failed(error), nil)
            }
        }
    }

    private mutating func takeOver(_ directory: LogDirectory, _ id: DirectoryID) throws(LogError) {
        let found = try directory.readContents()
        contents[directory.path] = found
        guard try directory.isReadyForKafka(), !isIncompleteCopy(found, of: directory) else {
            return try directory.createGuard(salt: UInt32(truncatingIfNeeded: random()))
        }
        outcomes[directory.path] = .alreadyReady
        replayedJournals.insert(id)
    }

    /// Returns true if the log directory looks like an incomplete copy, in which only the partition directories were
    /// copied. Such a copy may lack the records that were in the journal. All of these conditions must hold:
    ///
    /// - The directory has logs that Martlet has written.
    /// - The journal is missing, and so is the guard.
    /// - There is no sign of a clean shutdown.
    /// - There is no sign that Apache Kafka has used the logs after Martlet.
    private func isIncompleteCopy(_ found: LogDirectory.Contents, of directory: LogDirectory)
        -> Bool
    {
        let wasUsedByKafka = found.wasWrittenByKafka && !found.recoveryPoints.isEmpty
        return !found.wasUsedByMartlet && found.cleanShutdown == nil && !wasUsedByKafka
            && found.logs.contains {
                directory.fileSystem.exists(PathName.join($0.path, ManifestFile.name))
            }
    }

    private mutating func replayJournal(of directory: LogDirectory, _ id: DirectoryID)
        throws(LogError)
    {
        let guarded = directories.map(\.directory.path).filter { outcomes[$0] == nil }
        let journal = try JournalRecovery(
            of: directory.path, among: guarded,
            hadGuard: contents[directory.path]?.hasGuard == true, on: directory.fileSystem)
        try journal.syncRestoredFiles()
        journals[directory.path] = journal
        if journal.isReplayed { replayedJournals.insert(id) }
    }

    /// Promotes future logs to current logs, in cases where the broker stopped in the middle of such a promotion.
    ///
    /// A promotion first renames the partition's old log to a `-delete` name that contains the future log's unique ID.
    /// That name proves that the future log is complete. This method promotes a future log only if it is complete and
    /// the partition has no current log.
    private mutating func completeSwaps(in directory: LogDirectory) throws(LogError) {
        let evidence = SwapEvidence(in: contents.values)
        let complete = (contents[directory.path]?.futures ?? []).filter {
            evidence.isComplete(futureLogAt: $0.path)
        }
        for (name, path) in complete
        where !directory.hasCurrentLog(of: name, among: Array(contents.keys)) {
            let fileSystem = directory.fileSystem
            let target = try PartitionLog.rename(path, to: name.description, on: fileSystem)
            try syncing { () throws(FileError) in try fileSystem.syncDirectory(directory.path) }
            let all = Array(contents.values)
            contents[directory.path]?.recordPromotion(of: name, from: path, to: target, among: all)
        }
    }

    /// Preserves a follower's old log after an interrupted rebuild.
    ///
    /// If the process stops during the swap of a rebuild, the old log remains in a directory with the `-delete` suffix.
    /// This method moves each such log to the set-aside store.
    private func setAsideRebuiltLogs(in directory: LogDirectory) throws(LogError) {
        let evidence = SwapEvidence(in: contents.values)
        let store = SetAsideStore(in: directory.path, on: directory.fileSystem)
        for path in contents[directory.path]?.deleted ?? [] {
            _ = try onDisk { () throws(FileError) in
                try store.moveInIfRebuilt(
                    logAt: path, evidence, now: now, uniqueID: random, reportRemoval: reportRemoval)
            }
        }
    }

    private func handOver(_ directory: LogDirectory) throws(LogError) -> Outcome {
        guard let own = contents[directory.path], let journal = journals[directory.path] else {
            preconditionFailure("a directory without a result must have replayed its journal")
        }
        let readable = contents.keys.sorted()
        let present = Set(contents.values.flatMap { $0.logs.map(\.partition) })
        let orphans = own.futures.filter { !present.contains($0.partition) }
        let promoted =
            acceptsLoss && areAllDirectoriesReadable ? try promote(orphans, in: directory) : []
        var closing = ClosedLogs(in: directory, with: own, for: self)
        for (name, path) in own.logs + promoted { try closing.recoverAndClose(name, at: path) }
        let obstacles: [HandOverObstacle] =
            (journal.problem.map { [.journal(problem: $0)] } ?? []) + closing.obstacles
            + own.missing(from: present).map { .missingLog($0) }
            + orphans.map { .orphanedFutureLog($0.partition) }
        if !obstacles.isEmpty {
            guard acceptsLoss else { return .guarded(obstacles) }
            try directory.forgetRegistration()
            _ = try journal.setAsideStrandedEntries(now: now, random: random)
        }
        let unpromoted = orphans.filter { directory.fileSystem.exists($0.path) }
        try renameAsStray(closing.unusableLogs, in: directory, .missingTopicID)
        try renameAsStray(unpromoted, in: directory, .acceptedLoss)
        // Kafka opens stray logs at startup, and takes the directory offline if one has a partly written file.
        let store = SetAsideStore(in: directory.path, on: directory.fileSystem)
        _ = try onDisk { () throws(FileError) in
            try store.moveStrayLogsIn(now: now, uniqueID: random)
        }
        try closing.writeCheckpoints()
        let removable = SwapEvidence(in: contents.values)
            .removable(
                own.deleted, areAllDirectoriesReadable: areAllDirectoriesReadable,
                on: directory.fileSystem)
        try removeDeletedLogs(removable, on: directory.fileSystem)
        try JournalFile.releaseAllGroups(
            in: directory.path, salt: UInt32(truncatingIfNeeded: random()), on: directory.fileSystem
        )
        let remaining = try directory.removeGuard(
            afterClosing: closing.names, unless: [], among: readable)
        guard remaining.isEmpty else { return .guarded(remaining) }
        return .ready(restoredLogCount: journal.restoredLogs.count, accepted: obstacles)
    }

    private var areAllDirectoriesReadable: Bool {
        hasAllDirectories && contents.count == directories.count
    }

    /// Makes each future log the current log of its partition, unless the partition already has a current log. Returns
    /// the new paths of the promoted logs.
    ///
    /// A promoted log may be incomplete. But without the promotion, Apache Kafka would create an empty log for the
    /// partition.
    private func promote(
        _ futures: [(partition: TopicPartition, path: String)], in directory: LogDirectory
    ) throws(LogError) -> [(partition: TopicPartition, path: String)] {
        var promoted: [(partition: TopicPartition, path: String)] = []
        for (name, path) in futures
        where !directory.hasCurrentLog(of: name, among: Array(contents.keys)) {
            try directory.forgetRegistration()
            promoted.append(
                (
                    name,
                    try PartitionLog.rename(path, to: name.description, on: directory.fileSystem)
                ))
        }
        return promoted
    }

    private func renameAsStray(
        _ logs: [(partition: TopicPartition, path: String)], in directory: LogDirectory,
        _ reason: RemovalReason
    ) throws(LogError) {
        for (name, path) in logs {
            RemovalPolicy.decideInRecovery(on: nil, in: name, reason, report: reportRemoval)
            let stray = LogDirectoryName.stray(name, UUID.random(random))
            _ = try PartitionLog.rename(path, to: stray, on: directory.fileSystem)
        }
    }

    /// Removes the partition directories whose names end in `-delete`, so that Apache Kafka does not open them at
    /// startup. Some of these directories are retained so that a deleted topic can be undeleted. This method keeps the
    /// retained directories, as a Martlet broker does at startup.
    private func removeDeletedLogs(_ paths: [String], on fileSystem: any FileSystem)
        throws(LogError)
    {
        for path in paths where fileSystem.exists(path) {
            guard try PartitionLog.retainedLog(at: path, on: fileSystem) == nil else { continue }
            try onDisk { () throws(FileError) in try fileSystem.removeTree(path) }
        }
    }
}
