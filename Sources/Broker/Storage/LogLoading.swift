internal import Configuration
internal import LogStorage
internal import Model
internal import Ports
internal import Synchronization
internal import Telemetry

/// Opens the logs of all directories at the start, in each directory several at a time
/// (`num.recovery.threads.per.data.dir`), and hands each to its loop. The loops run meanwhile, so probes are
/// answered and the quorum forms.
///
///     contents of all directories ─▶ logs of each, on its threads ─▶ directories done ─▶ `finished`
///
/// The contents of all directories come first: whether a log is there twice, no directory can tell alone. A directory
/// that fails on the way is taken offline, unless the node cannot be without it.
final class LogLoading: Sendable {
    /// What the broker needs to know before it may register.
    struct Outcome: Sendable {
        /// Whether the broker brings what it had.
        var previousRun = PreviousRun()
        /// Why the node cannot go on.
        var fault: String?
    }

    private struct State {
        var contents: [DirectoryID: LogDirectory.Contents] = [:]
        /// Names of logs that lie in several directories.
        var twins: Set<TopicPartition> = []
        var missing: Int
        var fault: String?
        /// A log has lost what was synced.
        var isDamaged = false
    }

    private let node: Node
    private let shards: [LoopBound<Shard>]
    private let directories: [OpenDirectory]
    private let log: Log
    private let loads: [DirectoryLoad]
    private let state: Mutex<State>
    private let now: Timestamp
    private let finished: @Sendable (Outcome) -> Void

    /// `finished` is called once, from some thread.
    init(
        node: Node, shards: [LoopBound<Shard>], directories: [OpenDirectory], now: Timestamp,
        finished: @escaping @Sendable (Outcome) -> Void
    ) {
        self.node = node
        self.shards = shards
        self.directories = directories
        self.now = now
        self.finished = finished
        log = node.logging.log("storage")
        let threads = node.configuration.settings.int("num.recovery.threads.per.data.dir")
        loads = directories.map { DirectoryLoad($0, threads: threads, node: node, now: now) }
        state = Mutex(State(missing: directories.count))
    }

    /// Directories, with what is left to do in them.
    var progress: [(path: String, left: DirectoryLoad.Left)] {
        zip(directories, loads).map { ($0.handle.path, $1.left) }
    }

    func start() {
        guard !directories.isEmpty else { return finished(Outcome()) }
        for open in directories {
            open.handle.background.perform { self.readContents(of: open) }
        }
    }

    // MARK: Contents

    private func readContents(of open: OpenDirectory) {
        do throws(LogError) {
            try keepMark(of: open)
            let contents = try open.directory.takeContents()
            for fault in contents.faults { log.warn("checkpointDamaged", ["cause": fault]) }
            for path in contents.ignored { log.warn("directoryIgnored", ["path": path]) }
            keepRowsOfTheGone(contents, open.handle)
            // Loops know of moves before they see the metadata.
            for mark in contents.files.compactMap({ MoveMark(fileName: $0, in: open.handle.path) })
            {
                shards[node.shardIndex(of: mark.key)].post { $0.moveMarks.append(mark) }
            }
            state.withLock { $0.contents[open.handle.id] = contents }
        } catch {
            failed(open, error)
        }
        let isLast = state.withLock { state in
            state.missing -= 1
            guard state.missing == 0 else { return false }
            state.missing = directories.count
            return true
        }
        if isLast { openLogs() }
    }

    /// The mark of an orderly stop goes; what it says stays in the note, should the process end before it has
    /// registered.
    private func keepMark(of open: OpenDirectory) throws(LogError) {
        guard node.configuration.isBroker, let mark = try open.directory.cleanShutdown() else {
            return
        }
        let file = RegistrationFile(in: open.handle.path, on: node.world.fileSystem)
        do throws(FileError) {
            try file.replace(
                with: RegistrationNote(mark.brokerEpoch), directories.map(\.handle))
        } catch {
            throw .file(error)
        }
    }

    /// Rows of logs that are gone must not be taken for those of a later topic of that name.
    private func keepRowsOfTheGone(
        _ contents: LogDirectory.Contents, _ handle: LogDirectoryHandle
    ) {
        let present = Set(contents.logs.map(\.partition))
        for rows in [
            contents.recoveryPoints, contents.logStarts, contents.highWatermarks,
            contents.cleanerPoints,
        ] {
            for name in rows.keys where !present.contains(name) { handle.checkpointsOutlive(name) }
        }
    }

    /// An empty log must not lead in the place of one that is gone.
    private func noteMissing(_ all: [DirectoryID: LogDirectory.Contents]) {
        let present = Set(all.values.flatMap { $0.logs.map(\.partition) })
        for contents in directories.compactMap({ all[$0.handle.id] }) {
            for name in contents.missing(from: present) {
                state.withLock { $0.isDamaged = true }
                log.error(
                    "logMissing",
                    [
                        "partition": name, "synced": contents.recoveryPoints[name]?.rawValue ?? 0,
                        "highWatermark": contents.highWatermarks[name]?.rawValue ?? 0,
                    ])
            }
        }
    }

    /// Who moves a log by hand does not move its rows.
    private func noteMoved(_ all: inout [DirectoryID: LogDirectory.Contents]) {
        var left: Set<TopicPartition> = []
        for contents in all.values {
            left.formUnion(
                Set(contents.recoveryPoints.keys).subtracting(contents.logs.map(\.partition)))
        }
        for (id, contents) in all {
            all[id]?.movedHere = left.subtracting(contents.recoveryPoints.keys)
        }
    }

    /// Of logs that lie in two directories, those make way that were never synced. The power failed before that, their
    /// directory was offline at the next start, and another log of the name was made elsewhere. A power loss could have
    /// taken all that they hold; it is kept all the same.
    private func setAsideUnsynced(_ all: inout [DirectoryID: LogDirectory.Contents]) {
        var counts: [TopicPartition: Int] = [:]
        for contents in all.values {
            for (name, _) in contents.logs { counts[name, default: 0] += 1 }
        }
        for open in directories {
            let id = open.handle.id
            guard let contents = all[id] else { continue }
            for (name, path) in contents.logs
            where counts[name, default: 0] > 1 && isUnsynced(name, contents)
                && open.directory.lacksTopicID(logAt: path)
            {
                do throws(LogError) {
                    try setAside(
                        name, in: open.handle, because: "another directory has that log too")
                    all[id]?.logs.removeAll { $0.partition == name }
                } catch {
                    failed(open, error)
                    all[id] = nil
                    break
                }
            }
        }
    }

    /// A log that was never synced gets a name that says so. Should the old name come back with a loss of power, the
    /// next start does this again.
    private func setAside(
        _ name: TopicPartition, in directory: LogDirectoryHandle, because cause: String
    ) throws(LogError) {
        let unique = UUID.random { node.world.entropy.next() }
        let path = try PartitionLog.rename(
            directory.path(of: name), to: LogDirectoryName.stray(name, unique),
            on: node.world.fileSystem)
        directory.checkpointsOutlive(name)
        log.warn(
            "strayLogKept",
            [
                "partition": name, "path": path,
                "cause": "it was never synced, and \(cause)",
            ])
    }

    /// The first sync of a log makes durable which topic it is of. Where a recovery point says that there was one, the
    /// file that tells the topic was damaged later, and the log may be the good one.
    private func isUnsynced(_ name: TopicPartition, _ contents: LogDirectory.Contents) -> Bool {
        !contents.areRecoveryPointsLost && contents.recoveryPoints[name, default: .zero] == .zero
    }

    /// Among logs of one name the metadata chooses (`Shard.chooseAmongTwins`), if each says which topic it is of. Else
    /// nobody here can.
    private func noteTwins(_ contents: [DirectoryID: LogDirectory.Contents]) {
        var places: [TopicPartition: [String]] = [:]
        for open in directories {
            for (name, path) in contents[open.handle.id]?.logs ?? [] {
                let paths = places[name, default: []] + [path]
                places[name] = paths
                guard paths.count > 1 else { continue }
                let isNameless = paths.contains { open.directory.topicID(ofLogAt: $0) == nil }
                state.withLock { state in
                    state.twins.insert(name)
                    if isNameless { state.fault = Self.fault(ofTwins: name, at: paths) }
                }
            }
        }
    }

    /// What an operator is told who has to choose.
    static func fault(ofTwins name: TopicPartition, at paths: [String]) -> String {
        "\(name) is in \(paths.joined(separator: " and in ")): keep the one that is complete, most "
            + "likely that of the directory which did not fail, and move the other away"
    }

    /// A copy without the log that it was made of is complete: the process ended between the two renames of an
    /// exchange. Unless that log is in a directory that is offline, it is the log.
    private func promote(
        _ contents: inout [DirectoryID: LogDirectory.Contents]
    ) throws(FileError) {
        guard isWhole else { return }
        let present = Set(contents.values.flatMap { $0.logs.map(\.partition) })
        for open in directories {
            let id = open.handle.id
            for (name, path) in contents[id]?.futures ?? [] where !present.contains(name) {
                let target = open.handle.path(of: name)
                try node.world.fileSystem.rename(path, to: target)
                try node.world.fileSystem.syncDirectory(open.handle.path)
                log.info("copyTakenForLog", ["partition": name, "path": target])
                contents[id]?.logs.append((name, target))
                // What the old directory's files say of the log holds for its copy.
                let all = Array(contents.values)
                func row(_ rows: KeyPath<LogDirectory.Contents, [TopicPartition: Offset]>)
                    -> Offset?
                {
                    all.compactMap { $0[keyPath: rows][name] }.max()
                }
                contents[id]?.recoveryPoints[name] = row(\.recoveryPoints)
                contents[id]?.logStarts[name] = row(\.logStarts)
                contents[id]?.highWatermarks[name] = row(\.highWatermarks)
                contents[id]?.cleanerPoints[name] = row(\.cleanerPoints)
                contents[id]?.futures.removeAll { $0.partition == name }
            }
        }
    }

    /// No directory of the node is offline.
    private var isWhole: Bool {
        directories.count == node.configuration.logDirectories.count
            && directories.allSatisfy { !$0.handle.isOffline }
    }

    // MARK: Logs

    private func openLogs() {
        var contents = state.withLock { $0.contents }
        do throws(FileError) {
            try promote(&contents)
        } catch {
            let fault = "\(error)"
            state.withLock { $0.fault = fault }
        }
        setAsideUnsynced(&contents)
        noteMissing(contents)
        noteMoved(&contents)
        let all = contents
        state.withLock { $0.contents = all }
        noteTwins(contents)
        let isFaulty = state.withLock { $0.fault != nil }
        for (open, load) in zip(directories, loads) {
            guard let found = contents[open.handle.id], !isFaulty else {
                directoryDone(open)
                continue
            }
            load.run(found) { name, opened in
                if let opened {
                    self.handOver(name, opened, found, open)
                } else if let id = open.directory.topicID(ofLogAt: open.handle.path(of: name)) {
                    let key = PartitionKey(id, name.partition)
                    self.shards[self.node.shardIndex(of: key)].post {
                        $0.unplaceable.insert(key)
                        $0.unreadable[key] = (name, open.handle)
                    }
                }
            } finished: { failure in
                if let failure { self.failed(open, failure) }
                self.directoryDone(open)
            }
        }
    }

    private func handOver(
        _ name: TopicPartition, _ opened: PartitionLog, _ contents: LogDirectory.Contents,
        _ open: OpenDirectory
    ) {
        let handle = open.handle
        if opened.opening.hasLostSynced {
            state.withLock { $0.isDamaged = true }
            log.error(
                "logDamaged",
                [
                    "partition": name, "logEnd": opened.logEndOffset.rawValue,
                    "synced": contents.recoveryPoints[name]?.rawValue ?? 0,
                    "fault": opened.opening.fault ?? "none",
                ])
        }
        guard let id = opened.topicID else { return withoutOwner(name, opened, contents, open) }
        let key = PartitionKey(id, name.partition)
        handOver(
            FoundLog(
                key: key, log: opened, directory: handle,
                highWatermark: contents.highWatermarks[name] ?? .zero,
                isTwin: state.withLock { $0.twins.contains(name) }))
    }

    /// Nothing tells which topic a log is of. One that was never synced may be of a topic that is gone, while another
    /// has its name, and even its leader epoch: its records must not count as that one's. A synced log has only lost
    /// the file that told, and waits for a topic of its name.
    private func withoutOwner(
        _ name: TopicPartition, _ opened: PartitionLog, _ contents: LogDirectory.Contents,
        _ open: OpenDirectory
    ) {
        guard isUnsynced(name, contents) else {
            return log.warn(
                "replicaWithoutTopicID",
                [
                    "path": open.handle.path(of: name),
                    "remedy": "it has no partition.metadata and is left alone",
                ])
        }
        do throws(LogError) {
            opened.letGo()
            try setAside(name, in: open.handle, because: "nothing tells which topic it is of")
        } catch {
            failed(open, error)
        }
    }

    private func directoryDone(_ open: OpenDirectory) {
        let done = state.withLock { state -> State? in
            state.missing -= 1
            return state.missing == 0 ? state : nil
        }
        guard let done else { return }
        var outcome = Outcome(fault: done.fault)
        let notes = directories.filter { !$0.handle.isOffline }.map { open in
            done.contents[open.handle.id]?.cleanShutdown.map { RegistrationNote($0.brokerEpoch) }
                ?? RegistrationFile(in: open.handle.path, on: node.world.fileSystem).read()
        }
        outcome.previousRun = PreviousRun(notes)
        if done.isDamaged { outcome.previousRun.damaged() }
        for open in directories where !open.handle.isOffline {
            let (deleted, handle) = (done.contents[open.handle.id]?.deleted ?? [], open.handle)
            shards[0].post { $0.removeDeleted(deleted, in: handle, since: handle.round) }
            openFutures(done.contents[open.handle.id], open.handle)
        }
        finished(outcome)
    }

    // MARK: Moves

    /// Moves between directories go on: the copies follow the logs, which are with their loops by now. Nobody waits for
    /// them.
    private func openFutures(_ contents: LogDirectory.Contents?, _ handle: LogDirectoryHandle) {
        for (name, path) in contents?.futures ?? [] {
            handle.background.perform { [self] in
                do throws(LogError) {
                    // It ends at its first gap, which a power loss may have made. That of a compacted log begins anew.
                    let opened = try PartitionLog.open(
                        name, topicID: nil, in: path, on: node.world.fileSystem, now: now)
                    guard let id = opened.topicID else {
                        log.warn("directoryIgnored", ["path": path])
                        return
                    }
                    handOver(
                        FoundLog(
                            key: PartitionKey(id, name.partition), log: opened, directory: handle,
                            highWatermark: .zero, isFuture: true))
                } catch {
                    log.warn("copyNotOpened", ["path": path, "cause": error])
                }
            }
        }
    }

    private func handOver(_ found: FoundLog) {
        let shard = shards[node.shardIndex(of: found.key)]
        let bound = LoopBound(found, on: shard.loop)
        shard.post { $0.adopt(bound.take()) }
    }

    // MARK: Failures

    private func failed(_ open: OpenDirectory, _ error: LogError) {
        let path = open.handle.path
        let isHome = path == node.configuration.metadataDirectory
        let others = directories.filter { $0.handle !== open.handle && !$0.handle.isOffline }
        guard !isHome, !others.isEmpty, !error.isNoSpace else {
            let remedy = LogDirectory.remedy(for: error, at: path)
            state.withLock { $0.fault = $0.fault ?? remedy }
            return
        }
        if open.handle.fail() {
            log.error("logDirectoryFailed", ["directory": path, "cause": error])
        }
    }
}
