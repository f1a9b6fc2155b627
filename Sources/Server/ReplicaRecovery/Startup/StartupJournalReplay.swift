internal import Health
internal import LogDirectories
internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import ServerCore
internal import Synchronization
internal import Telemetry

/// The startup step that replays the journal of each log directory. The replay runs on the directory's background
/// thread. It copies the journal's batches to their segment files and syncs these files, so that a later step can
/// safely empty the journal.
final class StartupJournalReplay: Sendable {
    typealias Results = [(directory: LockedLogDirectory, result: Result<JournalRecovery, LogError>)]

    private let node: Node
    private let log: Log
    private let directories: [LockedLogDirectory]
    /// The log directories that already had a guard when this process started.
    private let guarded: Set<DirectoryID>
    private let now: Timestamp
    private let results: Mutex<[Result<JournalRecovery, LogError>?]>
    private let finished: @Sendable (Results) -> Void

    /// Creates the startup step that replays the journals of `directories`. The step calls `finished` once, on a
    /// background thread.
    init(
        of directories: [LockedLogDirectory], guarded: Set<DirectoryID>, node: Node, now: Timestamp,
        finished: @escaping @Sendable (Results) -> Void
    ) {
        self.node = node
        self.directories = directories
        self.guarded = guarded
        self.now = now
        self.finished = finished
        log = node.logging.log("storage")
        results = Mutex(Array(repeating: nil, count: directories.count))
    }

    func start() {
        guard !directories.isEmpty else { return finished([]) }
        for (index, open) in directories.enumerated() {
            open.handle.background.perform { [self] in
                do throws(LogError) {
                    sync(try replay(open.handle), index)
                } catch {
                    record(.failure(error), index)
                }
            }
        }
    }

    /// Returns the directory IDs by which manifests may name the journals of the `replayed` directories.
    ///
    /// A directory that was formatted again has a new ID, but its registration file still lists the former IDs of all
    /// directories. These IDs count only if every listed directory has that same list and a replayed journal, because
    /// the disks may have exchanged their paths.
    static func journalIDs(of replayed: [LogDirectoryHandle], on node: Node) -> Set<DirectoryID> {
        var lists: [String: [String: DirectoryID]] = [:]
        for directory in replayed {
            lists[directory.path] =
                RegistrationFile(in: directory.path, on: node.world.fileSystem).directories()
        }
        let complete = lists.values.filter { list in list.keys.allSatisfy { lists[$0] == list } }
        return Set(replayed.map(\.id)).union(complete.flatMap(\.values))
    }

    /// Writes the batches in the journal to their segment files. If the disk is full, this method releases reserved
    /// disk space (`DiskReserve`) and tries again.
    private func restoreSegments(in directory: LogDirectoryHandle) throws(LogError)
        -> JournalRecovery
    {
        func attempt() throws(LogError) -> JournalRecovery {
            try JournalRecovery(
                of: directory.path, among: directories.map(\.handle.path),
                hadGuard: guarded.contains(directory.id), windowBytes: node.journalMemoryBytes,
                on: node.world.fileSystem)
        }
        guard let reserve = directory.reserve else { return try attempt() }
        let recovery = try reserve.withFallback { () throws(LogError) in
            do throws(LogError) {
                return try attempt()
            } catch {
                // If the disk is full, release reserved disk space and retry the journal replay.
                //
                // The broker reserves this space for writing the tails. The replay may use the space, because the
                // replayed batches are the tails from before the restart.
                guard error.isNoSpace,
                    try onDisk({ () throws(FileError) in try reserve.tails.releaseDiskSpace() })
                else { throw error }
                return try attempt()
            }
        }
        // Release more of the broker's reserved disk space, because the next step, opening the logs, writes files. The
        // broker already released some space when it found the disk full at startup, but the journal replay may have
        // used up that space.
        if directory.isFull, !recovery.restoredLogs.isEmpty {
            do throws(FileError) { try reserve.releaseForOpeningLogs() } catch {
                throw .file(error)
            }
        }
        return recovery
    }

    private func replay(_ directory: LogDirectoryHandle) throws(LogError) -> JournalRecovery {
        let recovery = try restoreSegments(in: directory)
        if !recovery.unsyncedPaths.isEmpty {
            log.info(
                "journalReplayed",
                ["directory": directory.path, "restoredLogs": recovery.restoredLogs.count])
        }
        if let problem = recovery.problem {
            log.error(
                "journalIncomplete",
                [
                    "directory": directory.path, "cause": problem,
                    "effect": "The affected replicas catch up from other replicas.",
                    "remedy": Remedy.verifyReplicas,
                ])
        }
        for entry in try recovery.setAsideStrandedEntries(now: now, random: node.world.entropy.next)
        {
            log.recordsSetAside(entry)
        }
        return recovery
    }

    private func sync(_ recovery: JournalRecovery, _ index: Int) {
        guard !recovery.unsyncedPaths.isEmpty else { return record(.success(recovery), index) }
        let handle = directories[index].handle
        handle.flusher.sync([], paths: recovery.unsyncedPaths, on: node.world.metadataLoop) {
            [self] failure in
            handle.background.perform { [self] in
                record(
                    failure.map { .failure(.file($0.asSyncFailure)) } ?? .success(recovery), index)
            }
        }
    }

    private func record(_ result: Result<JournalRecovery, LogError>, _ index: Int) {
        let known = results.withLock { results in
            results[index] = result
            return results.compactMap { $0 }
        }
        if known.count == directories.count { finished(zip(directories, known).map { ($0, $1) }) }
    }
}
