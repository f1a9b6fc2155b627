internal import Configuration
internal import LogDirectories
internal import LogIntegrity
package import LogManager
internal import LogStorage
package import Model
package import Ports
internal import Replicas
internal import Replication
package import ServerCore
internal import Synchronization
internal import Telemetry

/// The startup step that opens the logs of all directories and passes each log to its event loop, like Kafka's
/// `LogManager.loadLogs`. Each directory uses `num.recovery.threads.per.data.dir` threads. The event loops keep
/// running, so health probes are served and the quorum can form. The steps are:
///
/// 1. List the logs of all directories, in order to detect logs that exist in more than one directory. Also create the
/// guard in each directory.
/// 2. Replay the journals, and then list the retained logs of deleted topics.
/// 3. Open the logs.
/// 4. Empty the journals, and call `finished`.
///
/// A directory that fails during loading goes offline. If the node cannot run without that directory, the startup fails
/// instead.
package final class StartupLogLoader: Sendable {
    /// The results of log loading that the broker needs before it can register.
    package struct Outcome: Sendable {
        /// The registration of the previous broker process. Empty if the broker may have lost data since then.
        package var previousRun = PreviousBrokerRun()
        /// A fatal error that prevents the node from starting.
        package var errorMessage: String?
    }

    private struct State {
        var contents: [DirectoryID: LogDirectory.Contents] = [:]
        /// The names of logs that exist in more than one directory.
        var duplicateLogs: Set<TopicPartition> = []
        /// The logs of each directory that have the `-delete` suffix and are not retained for an undeletion.
        var discarded: [DirectoryID: [String]] = [:]
        /// The number of log directories that have not finished the current step.
        var pendingDirectoryCount: Int
        var errorMessage: String?
        /// True if synced data is missing from a log.
        var hasLostData = false
        /// The directories that have a clean shutdown marker and no registration file of a running broker.
        var cleanDirectories: Set<DirectoryID> = []
    }

    private let node: Node
    private let shards: [LoopBound<any LoadedLogListener>]
    private let directories: [LockedLogDirectory]
    private let log: Log
    private let loads: [LogDirectoryLoader]
    private let state: Mutex<State>
    private let now: Timestamp
    private let finished: @Sendable (Outcome) -> Void

    /// Creates a loader that calls `finished` once, on an unspecified thread, when loading ends.
    package init(
        node: Node, shards: [LoopBound<any LoadedLogListener>], directories: [LockedLogDirectory],
        now: Timestamp,
        finished: @escaping @Sendable (Outcome) -> Void
    ) {
        self.node = node
        self.shards = shards
        self.directories = directories
        self.now = now
        self.finished = finished
        log = node.logging.log("storage")
        let threads = node.configuration.settings.int("num.recovery.threads.per.data.dir")
        loads = directories.map { LogDirectoryLoader($0, threads: threads, node: node, now: now) }
        state = Mutex(State(pendingDirectoryCount: directories.count))
    }

    /// The logs and segments that remain to be loaded in each directory.
    var progress: [(path: String, remaining: LogDirectoryLoader.RemainingWork)] {
        zip(directories, loads).map { ($0.handle.path, $1.remaining) }
    }

    package func start() {
        guard !directories.isEmpty else { return finished(Outcome()) }
        for open in directories {
            open.handle.background.perform { self.readContents(of: open) }
        }
    }

    // MARK: Contents

    private func readContents(of open: LockedLogDirectory) {
        do throws(LogError) {
            let contents = try open.directory.takeContents { () throws(LogError) in
                try open.createGuard(node)
                try preserveBrokerEpoch(of: open)
            }
            for errorMessage in contents.checkpointErrors {
                log.warn("checkpointCorrupt", ["cause": errorMessage])
            }
            for path in contents.ignored { log.warn("directoryIgnored", ["path": path]) }
            markOrphanedCheckpoints(contents, open.handle)
            open.handle.emptyLogs = contents.emptyLogs
            // Post the move markers now, so that the shards have them before they apply metadata.
            for mark in contents.files.compactMap({
                ReplicaMoveMarker(fileName: $0, in: open.handle.path)
            }) {
                shards[node.shardIndex(of: mark.key)].post { $0.adopt(mark) }
            }
            state.withLock { $0.contents[open.handle.id] = contents }
        } catch {
            handleDirectoryFailure(open, error)
        }
        let isLast = state.withLock { state in
            state.pendingDirectoryCount -= 1
            guard state.pendingDirectoryCount == 0 else { return false }
            state.pendingDirectoryCount = directories.count
            return true
        }
        if isLast { replayJournals() }
    }

    private func replayJournals() {
        let listed = state.withLock { state in
            directories.filter { state.contents[$0.handle.id] != nil }
        }
        let guarded = state.withLock { Set($0.contents.filter(\.value.hasGuard).keys) }
        StartupJournalReplay(of: listed, guarded: guarded, node: node, now: now) { [self] results in
            var (journals, replayed) = ([JournalRecovery](), [LogDirectoryHandle]())
            for (open, result) in results {
                do throws(LogError) {
                    let journal = try result.get()
                    journals.append(journal)
                    if journal.isReplayed { replayed.append(open.handle) }
                    try loadDeletedLogs(in: open.handle)
                } catch {
                    handleDirectoryFailure(open, error)
                    state.withLock { $0.contents[open.handle.id] = nil }
                }
            }
            openLogs(after: journals, of: StartupJournalReplay.journalIDs(of: replayed, on: node))
        }.start()
    }

    private func loadDeletedLogs(in directory: LogDirectoryHandle) throws(LogError) {
        let deleted = state.withLock { $0.contents[directory.id]?.deleted } ?? []
        let discarded = try directory.deletedLogs.load(
            deleted, in: directory, on: node.world.fileSystem, now: now)
        state.withLock { $0.discarded[directory.id] = discarded }
    }

    /// Copies the broker epoch from the clean shutdown marker to the registration file. The marker is about to be
    /// removed, and the epoch must survive a crash before the broker has registered.
    private func preserveBrokerEpoch(of open: LockedLogDirectory) throws(LogError) {
        guard node.configuration.isBroker, let mark = try open.directory.cleanShutdown() else {
            return
        }
        let file = RegistrationFile(in: open.handle.path, on: node.world.fileSystem)
        // Trust the clean shutdown marker only if the registration file contains no broker epoch. A running broker
        // keeps its epoch in that file, and a clean shutdown removes the epoch. If the epoch is still there, someone
        // may have copied a running broker's files into this directory after the shutdown. The marker guarantees
        // nothing about the state of such files.
        if file.read() == nil { state.withLock { _ = $0.cleanDirectories.insert(open.handle.id) } }
        try onDisk { () throws(FileError) in
            try file.replace(
                with: StoredRegistration(mark.brokerEpoch), directories.map(\.handle))
        }
    }

    /// Marks checkpoint entries without a log as stale, so that a later topic of the same name does not inherit them.
    private func markOrphanedCheckpoints(
        _ contents: LogDirectory.Contents, _ handle: LogDirectoryHandle
    ) {
        let present = Set(contents.logs.map(\.partition))
        for rows in [
            contents.recoveryPoints, contents.logStarts, contents.highWatermarks,
            contents.cleanerOffsets,
        ] {
            for name in rows.keys where !present.contains(name) {
                handle.markCheckpointsStale(name)
            }
        }
    }

    /// Reports data loss for logs that the checkpoints list but no directory has. An empty replacement must not become
    /// leader.
    private func reportMissingLogs(_ all: [DirectoryID: LogDirectory.Contents]) {
        let present = Set(all.values.flatMap { $0.logs.map(\.partition) })
        for contents in directories.compactMap({ all[$0.handle.id] }) {
            for name in contents.missing(from: present) {
                state.withLock { $0.hasLostData = true }
                recordMissingOffsets(of: name, from: contents.logStarts[name] ?? .zero, contents)
                log.error(
                    "logMissing",
                    [
                        "partition": name, "synced": contents.recoveryPoints[name]?.rawValue ?? 0,
                        "highWatermark": contents.highWatermarks[name]?.rawValue ?? 0,
                    ])
            }
        }
    }

    /// Records that the log has lost its records from the offset `start` onward. The broker reports the loss later, if
    /// this replica becomes the leader (docs/design/storage.md).
    ///
    /// The lost range extends to the highest offset that the log is known to have reached. That offset is the maximum
    /// of the checkpointed recovery point, the checkpointed high watermark and `synced`.
    ///
    /// - Parameter synced: An end offset that the log is known to have had before the loss, or nil if unknown.
    private func recordMissingOffsets(
        of name: TopicPartition, from start: Offset, upTo synced: Offset? = nil,
        _ contents: LogDirectory.Contents
    ) {
        let end = max(
            contents.recoveryPoints[name] ?? .zero, contents.highWatermarks[name] ?? .zero,
            synced ?? .zero)
        if start < end { node.setAside.recordMissing(start..<end, of: name) }
    }

    /// Renames duplicate logs that were never synced as stray logs. Such a duplicate arises when power fails before the
    /// first sync, the directory is offline at the next startup, and the log is recreated elsewhere. None of its data
    /// was durable, but the files are kept anyway.
    private func renameUnsyncedDuplicates(_ all: inout [DirectoryID: LogDirectory.Contents]) {
        var counts: [TopicPartition: Int] = [:]
        for contents in all.values {
            for (name, _) in contents.logs { counts[name, default: 0] += 1 }
        }
        for open in directories {
            let id = open.handle.id
            guard let contents = all[id] else { continue }
            for (name, path) in contents.logs
            where counts[name, default: 0] > 1 && contents.wasNeverSynced(name)
                && open.directory.lacksTopicID(logAt: path)
            {
                do throws(LogError) {
                    try renameAsStray(
                        name, in: open.handle,
                        because: "another directory has a log of the same name")
                    all[id]?.logs.removeAll { $0.partition == name }
                } catch {
                    handleDirectoryFailure(open, error)
                    all[id] = nil
                    break
                }
            }
        }
    }

    /// Renames a log that was never synced as a stray log. If a power loss undoes the rename, the next startup repeats
    /// it.
    private func renameAsStray(
        _ name: TopicPartition, in directory: LogDirectoryHandle, because cause: String
    ) throws(LogError) {
        RemovalPolicy.decideInRecovery(
            on: nil, in: name, .missingTopicID, report: log.removalDecided)
        let unique = UUID.random { node.world.entropy.next() }
        let path = try PartitionLog.rename(
            directory.path(of: name), to: LogDirectoryName.stray(name, unique),
            on: node.world.fileSystem)
        directory.markCheckpointsStale(name)
        log.warn(
            "strayLogKept",
            [
                "partition": name, "path": path,
                "cause": "the log was never synced, and \(cause)",
            ])
    }

    /// Finds the partitions that have a log in more than one log directory. The `LoadedLogListener` later resolves
    /// these duplicates from the metadata. Startup fails if a duplicate log has no topic ID.
    private func detectDuplicateLogs(_ contents: [DirectoryID: LogDirectory.Contents]) {
        var places: [TopicPartition: [String]] = [:]
        for open in directories {
            for (name, path) in contents[open.handle.id]?.logs ?? [] {
                let paths = places[name, default: []] + [path]
                places[name] = paths
                guard paths.count > 1 else { continue }
                let lacksTopicID = paths.contains { open.directory.topicID(ofLogAt: $0) == nil }
                state.withLock { state in
                    state.duplicateLogs.insert(name)
                    if lacksTopicID {
                        state.errorMessage = LoadedLog.errorMessage(ofDuplicates: name, at: paths)
                    }
                }
            }
        }
    }

    private var interruptedSwaps: InterruptedSwaps {
        InterruptedSwaps(
            node: node, directories: directories.map(\.handle),
            areAllDirectoriesOnline: areAllDirectoriesOnline, now: now)
    }

    /// True if none of the node's log directories is offline.
    private var areAllDirectoriesOnline: Bool {
        directories.count == node.configuration.logDirectories.count
            && directories.allSatisfy { !$0.handle.isOffline }
    }

    // MARK: Logs

    private func openLogs(after journals: [JournalRecovery], of replayed: Set<DirectoryID>) {
        var contents = state.withLock { $0.contents }
        do throws(FileError) {
            try interruptedSwaps.promoteFutureLogs(&contents)
        } catch {
            let errorMessage = "\(error)"
            state.withLock { $0.errorMessage = errorMessage }
        }
        let kept = interruptedSwaps.setAsideRebuiltLogs(contents)
        state.withLock { state in
            state.discarded = state.discarded.mapValues { $0.filter { !kept.contains($0) } }
        }
        renameUnsyncedDuplicates(&contents)
        reportMissingLogs(contents)

        let all = contents
        state.withLock { $0.contents = all }
        detectDuplicateLogs(contents)
        let isFaulty = state.withLock { $0.errorMessage != nil }
        for (open, load) in zip(directories, loads) {
            guard let found = contents[open.handle.id], !isFaulty else {
                directoryDone(open)
                continue
            }
            load.run(found, after: journals, of: replayed) { name, opened in
                if let opened {
                    self.passToShard(name, opened, found, open)
                } else if let id = open.directory.topicID(ofLogAt: open.handle.path(of: name)) {
                    let key = PartitionKey(id, name.partition)
                    self.shards[self.node.shardIndex(of: key)].post {
                        $0.markUnreadable(key, name: name, in: open.handle)
                    }
                }
            } finished: { failure in
                if let failure { self.handleDirectoryFailure(open, failure) }
                self.directoryDone(open)
            }
        }
    }

    private func passToShard(
        _ name: TopicPartition, _ opened: PartitionLog, _ contents: LogDirectory.Contents,
        _ open: LockedLogDirectory
    ) {
        let handle = open.handle
        let (report, loss) = (opened.recoveryReport, opened.health.loss)
        // If records may have been lost at the end of the log, report their offsets as missing. Skip this step if log
        // recovery has removed committed records (see `report.setAside`), because recovery has already reported that
        // loss.
        if report.setAside.allSatisfy({ $0.impact != .committed }),
            loss != nil || opened.logEndOffset < contents.highWatermarks[name] ?? .zero
        {
            recordMissingOffsets(
                of: name, from: opened.logEndOffset, upTo: loss?.provenEnd, contents)
        }
        if let loss {
            state.withLock { $0.hasLostData = true }
            log.incompleteLogFound(opened, loss)
        }
        guard let id = opened.topicID else {
            return handleMissingTopicID(name, opened, contents, open)
        }
        let key = PartitionKey(id, name.partition)
        passToShard(
            LoadedLog(
                key: key, log: opened, directory: handle,
                highWatermark: contents.highWatermarks[name] ?? .zero,
                isDuplicate: state.withLock { $0.duplicateLogs.contains(name) }))
    }

    /// Handles a log without a topic ID.
    ///
    /// - If the log was never synced, it is renamed as a stray log. The log may belong to a deleted topic, so a new
    ///   topic with the same name must not use it.
    /// - If the log has been synced, it had a topic ID and has only lost its `partition.metadata` file. The log stays
    ///   in place, so that the topic with the same name can use it.
    private func handleMissingTopicID(
        _ name: TopicPartition, _ opened: PartitionLog, _ contents: LogDirectory.Contents,
        _ open: LockedLogDirectory
    ) {
        guard contents.wasNeverSynced(name) else {
            return log.warn(
                "replicaWithoutTopicID",
                [
                    "path": open.handle.path(of: name),
                    "effect": "The log has no partition.metadata file and is left in place.",
                ])
        }
        do throws(LogError) {
            opened.closeWithoutSync()
            try renameAsStray(name, in: open.handle, because: "it has no topic ID")
        } catch {
            handleDirectoryFailure(open, error)
        }
    }

    private func directoryDone(_ open: LockedLogDirectory) {
        let done = state.withLock { state -> State? in
            state.pendingDirectoryCount -= 1
            return state.pendingDirectoryCount == 0 ? state : nil
        }
        guard let done else { return }
        // Open the journals only now that all logs are loaded. Opening a journal discards its old entries, and these
        // entries can reveal that a log has lost records. By now, each log has recorded any such loss in its manifest
        // file.
        for open in directories where done.errorMessage == nil {
            do throws(LogError) { try open.handle.openJournal(node) } catch {
                handleDirectoryFailure(open, error)
            }
        }
        var outcome = Outcome(errorMessage: state.withLock { $0.errorMessage })
        let registrations = directories.filter { !$0.handle.isOffline }.map { open in
            done.contents[open.handle.id]?.cleanShutdown.map { StoredRegistration($0.brokerEpoch) }
                ?? RegistrationFile(in: open.handle.path, on: node.world.fileSystem).read()
        }
        outcome.previousRun = PreviousBrokerRun(registrations)
        outcome.previousRun.isCleanShutdown = directories.allSatisfy {
            $0.handle.isOffline || done.cleanDirectories.contains($0.handle.id)
        }
        outcome.previousRun.isRelocated = directories.contains { open in
            LocationMarker(of: open.handle.path, node).differs(
                from: done.contents[open.handle.id]?.files ?? [])
        }
        if done.hasLostData { outcome.previousRun.markDataLost() }
        for open in directories where !open.handle.isOffline {
            let handle = open.handle
            let deleted = interruptedSwaps.removable(done.discarded[handle.id] ?? [], done.contents)
            shards[0].post { $0.removeDeleted(deleted, in: handle, since: handle.round) }
            openFutures(done.contents[open.handle.id], open.handle)
        }
        finished(outcome)
    }

    // MARK: Moves

    /// Opens the future logs in the background to resume their moves between log directories. The event loops already
    /// own the current logs, and startup does not wait for the future logs.
    private func openFutures(_ contents: LogDirectory.Contents?, _ handle: LogDirectoryHandle) {
        for (name, path) in contents?.futures ?? [] {
            handle.background.perform { [self] in
                do throws(LogError) {
                    // Nothing is set aside, because the broker copies the current log again if this log is corrupt.
                    let opened = try PartitionLog.open(
                        name, topicID: nil, in: path,
                        newID: LogIdentity(UUID.random { node.world.entropy.next() }),
                        on: node.world.fileSystem, now: now)
                    guard let id = opened.topicID else {
                        opened.closeWithoutSync()
                        return removeUnusableFuture(of: name, at: path)
                    }
                    passToShard(
                        LoadedLog(
                            key: PartitionKey(id, name.partition), log: opened, directory: handle,
                            highWatermark: .zero, isFuture: true))
                } catch {
                    log.warn("futureLogOpenFailed", ["path": path, "cause": error])
                }
            }
        }
    }

    /// Removes a future log that has no topic ID after a power loss before its first sync. The future log stays if the
    /// partition has no current log, because it may then be the only copy of the records.
    private func removeUnusableFuture(of name: TopicPartition, at path: String) {
        let logs = state.withLock { $0.contents }.values.lazy.flatMap(\.logs)
        guard logs.contains(where: { $0.partition == name }) else {
            return log.warn("directoryIgnored", ["path": path])
        }
        do throws(FileError) {
            try node.world.fileSystem.removeTree(path)
        } catch {
            log.warn("replicaDeleteFailed", ["path": path, "cause": error])
        }
    }

    private func passToShard(_ found: LoadedLog) {
        let shard = shards[node.shardIndex(of: found.key)]
        let bound = LoopBound(found, on: shard.loop)
        shard.post { $0.adopt(bound.take()) }
    }

    // MARK: Failures

    private func handleDirectoryFailure(_ open: LockedLogDirectory, _ error: LogError) {
        let path = open.handle.path
        let isMetadataDirectory = path == node.configuration.metadataDirectory
        let others = directories.filter { $0.handle !== open.handle && !$0.handle.isOffline }
        guard !isMetadataDirectory, !others.isEmpty, !error.isNoSpace else {
            let remedy = LogDirectory.errorMessage(for: error, at: path)
            state.withLock { $0.errorMessage = $0.errorMessage ?? remedy }
            return
        }
        if open.handle.fail() {
            log.error("logDirectoryFailed", ["directory": path, "cause": error])
        }
    }
}
