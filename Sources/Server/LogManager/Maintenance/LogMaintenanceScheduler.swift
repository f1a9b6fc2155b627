internal import Configuration
internal import Health
internal import LogDirectories
internal import LogStorage
package import Model
package import Ports
package import ServerCore
internal import Synchronization
internal import Telemetry

/// The scheduler of periodic log maintenance: checkpoints, ISR shrinking, retention and producer expiration. It also
/// closes the logs at shutdown. Runs on the metadata loop, with disk I/O on each directory's flusher.
package final class LogMaintenanceScheduler {
    static let descriptorCheckInterval = Duration.seconds(1)
    private static let activeSegmentCheckInterval = Duration.seconds(10)
    /// How long the scheduler waits between starting the periodic sync of all logs and writing the recovery point
    /// checkpoint files. The delay gives the syncs time to finish.
    package static let recoveryPointDelay = Duration.seconds(2)

    private let node: Node
    private let loop: any EventLoop
    private let shards: [LoopBound<any LogMaintainer>]
    private let directories: [LockedLogDirectory]
    private var isStarted = false
    private var isStopped = false
    /// The directories that are in a checkpoint round, and the directories that need another round. Each directory has
    /// its own rounds, so a hung disk does not delay the other directories.
    private var runningRounds: Set<DirectoryID> = []
    private var wantedRounds: Set<DirectoryID> = []
    /// The number of times that the scheduler has collected checkpoint offsets from the logs. It serves as the sequence
    /// number of each collection.
    private var collectionCount = 0
    /// For each checkpoint file, the sequence number of the newest completed offset collection.
    private var newestCollection: [DirectoryID: [OffsetCheckpoint.Kind: Int]] = [:]
    /// The earliest time for the next periodic high watermark checkpoint of each directory.
    private var nextHighWatermarkCheckpoint: [DirectoryID: Instant] = [:]
    private var deferred = DeferredCheckpoints()

    /// Returns the offset below which the metadata log is both committed and synced. The scheduler writes this offset
    /// to the high watermark checkpoint files, unless the offset is zero.
    package var metadataEnd: () -> Offset = { .zero }

    package init(
        node: Node, shards: [LoopBound<any LogMaintainer>], directories: [LockedLogDirectory]
    ) {
        self.node = node
        self.shards = shards
        self.directories = directories
        loop = node.world.metadataLoop
    }

    /// Starts the periodic tasks. Called once all logs are open.
    package func start() {
        guard !isStopped else { return }
        isStarted = true
        scheduleRounds()
        for open in directories {
            open.handle.journal?.start { [log = node.log, shards] error in
                open.handle.fail(.file(error), log: log, notifying: shards[0])
            }
        }
        let configuration = node.configuration
        repeatEvery(configuration.highWatermarkCheckpointInterval) { $0.checkpointHighWatermarks() }
        repeatEvery(configuration.recoveryPointInterval) { $0.checkpointRecovery() }
        repeatEvery(configuration.logStartCheckpointInterval) { $0.checkpoint(.logStart) }
        repeatEvery(Self.descriptorCheckInterval) { $0.checkDescriptors() }
        repeatEvery(Self.activeSegmentCheckInterval) { scheduler in
            for shard in scheduler.shards { shard.post { $0.begin(.activeSegments) } }
        }
        let lag = configuration.replicaLagTimeMax
        repeatEvery(lag / 2) { scheduler in
            for shard in scheduler.shards { shard.post { $0.shrinkLaggingISRs(maxLag: lag) } }
        }
        let settings = configuration.settings
        repeatEvery(settings.duration("log.retention.check.interval.ms")) { scheduler in
            for shard in scheduler.shards { shard.post { $0.begin(.retention) } }
        }
        repeatEvery(settings.duration("producer.id.expiration.check.interval.ms")) { scheduler in
            for shard in scheduler.shards { shard.post { $0.removeExpiredProducers() } }
        }
    }

    private func repeatEvery(
        _ interval: Duration, _ body: @escaping (LogMaintenanceScheduler) -> Void
    ) {
        guard interval > .zero else { return }
        loop.scheduleTimer(at: loop.now + interval) { [weak self] in
            guard let self, !self.isStopped else { return }
            body(self)
            self.repeatEvery(interval, body)
        }
    }

    // MARK: Journals

    /// Empties the journal of each log directory during shutdown, by running all pending write-backs. Syncing only the
    /// open logs would not be enough, because a journal can also hold batches of a deleted log.
    ///
    /// - Parameter done: Receives the directories whose journal could not be emptied. The next startup must replay
    ///   these journals.
    private func drainJournals(_ done: @escaping (Set<DirectoryID>) -> Void) {
        let ids = directories.map(\.handle.id)
        let collector = ResultCollector<Bool>(count: ids.count) { areEmpty in
            done(Set(zip(ids, areEmpty).filter { !$1 }.map(\.0)))
        }
        let results = LoopBound(collector, on: loop)
        for (index, open) in directories.enumerated() {
            guard let journal = open.handle.journal else {
                collector.record(index, true)
                continue
            }
            journal.drain(on: loop) { results.take().record(index, $0) }
            open.handle.writeBack.flushAll()
        }
    }

    /// Closes the journal and the write-back scheduler of each log directory. Closing these objects releases their
    /// references to the broker's shards.
    package func closeJournals() {
        for open in directories {
            open.handle.journal?.close()
            open.handle.writeBack.close()
        }
    }

    // MARK: Checkpoints

    /// Writes one kind of offset of all logs to the directories' checkpoint files.
    private func checkpoint(_ kind: OffsetCheckpoint.Kind) {
        collectOffsets([kind], for: directories) { scheduler, gathered in
            for open in scheduler.directories where !open.handle.isOffline {
                scheduler.write([kind], gathered, to: open) { _, _ in }
            }
        }
    }

    /// The maximum delay between a slow high watermark checkpoint and the next one.
    private static let checkpointDelayMax = Duration.seconds(60)

    /// Writes the high watermark checkpoint of each log directory whose previous checkpoint has finished. Checkpoints
    /// delay the syncs of produced records, so they may use at most a fifth of a slow disk's time.
    private func checkpointHighWatermarks() {
        let listsNewLogs = deferred.highWatermarkCheckpointBegan()
        collectOffsets([.highWatermark], for: directories) { scheduler, gathered in
            let began = scheduler.loop.now
            for open in scheduler.directories where !open.handle.isOffline {
                let id = open.handle.id
                if let next = scheduler.nextHighWatermarkCheckpoint[id], began < next {
                    if listsNewLogs { scheduler.requestCheckpoints(for: .newLog) }
                    continue
                }
                scheduler.nextHighWatermarkCheckpoint[id] = Instant.distantFuture
                scheduler.write([.highWatermark], gathered, to: open) { scheduler, isWritten in
                    if listsNewLogs, !isWritten { scheduler.requestCheckpoints(for: .newLog) }
                    let now = scheduler.loop.now
                    let delay = min((now - began) * 4, Self.checkpointDelayMax)
                    scheduler.nextHighWatermarkCheckpoint[id] = now + delay
                }
            }
        }
    }

    /// Schedules a rewrite of all checkpoint files. The rewrite waits until all logs are open, because the files would
    /// otherwise be incomplete.
    package func requestCheckpoints(for reason: CheckpointReason = .changedOffsets) {
        guard reason != .changedOffsets else {
            wantedRounds = Set(directories.map(\.handle.id))
            return scheduleRounds()
        }
        guard let delay = deferred.add(reason) else { return }
        loop.scheduleTimer(at: loop.now + delay) { [weak self] in
            if self?.deferred.delayElapsed() == true { self?.requestCheckpoints() }
        }
    }

    private func scheduleRounds() {
        let ids = wantedRounds.subtracting(runningRounds)
        guard isStarted, !isStopped, !ids.isEmpty else { return }
        runningRounds.formUnion(ids)
        loop.atEndOfIteration { [weak self] in self?.beginRounds(in: ids) }
    }

    private func beginRounds(in ids: Set<DirectoryID>) {
        wantedRounds.subtract(ids)
        let due = directories.filter { ids.contains($0.handle.id) }
        let rounds = due.map { $0.handle.beginCheckpointRound() }
        collectOffsets(Self.kinds, for: due) { scheduler, gathered in
            for (open, round) in zip(due, rounds) {
                scheduler.write(Self.kinds, gathered, to: open, round: round) {
                    $0.roundEnded(in: open.handle.id, isWritten: $1)
                }
            }
        }
    }

    /// Ends a round of writing all checkpoint files of a directory. If a write was skipped or the disk was full, the
    /// round is retried after a delay, and the logs that wait for it stay blocked.
    private func roundEnded(in id: DirectoryID, isWritten: Bool) {
        runningRounds.remove(id)
        guard !isWritten else { return scheduleRounds() }
        wantedRounds.remove(id)
        loop.scheduleTimer(at: loop.now + Self.roundRetryBackoff) { [weak self] in
            self?.wantedRounds.insert(id)
            self?.scheduleRounds()
        }
    }

    private static let roundRetryBackoff = Duration.seconds(1)

    private static let kinds = [
        OffsetCheckpoint.Kind.recoveryPoint, .logStart, .highWatermark, .cleaner,
    ]

    /// The offsets collected from all logs for a checkpoint, with the sequence number of that collection.
    private struct CollectedOffsets {
        let number: Int
        let offsets: CheckpointOffsetCollector.Offsets
    }

    /// Collects the offsets for the checkpoint files of `targets`, and supersedes the earlier collections for these
    /// files.
    private func collectOffsets(
        _ kinds: [OffsetCheckpoint.Kind], for targets: [LockedLogDirectory],
        _ body: @escaping (LogMaintenanceScheduler, CollectedOffsets) -> Void
    ) {
        collectionCount += 1
        let (number, ids) = (collectionCount, targets.map(\.handle.id))
        let collector = CheckpointOffsetCollector(missing: shards.count) {
            [weak self] result in
            guard let self, !self.isStopped else { return }
            for id in ids {
                newestCollection[id, default: [:]].merge(kinds.map { ($0, number) }) { max($0, $1) }
            }
            if let entries = result.offsets[.highWatermark] {
                deferred.entryCount = entries.values.reduce(0) { $0 + $1.sorted.count }
            }
            body(self, CollectedOffsets(number: number, offsets: result.offsets))
        }
        let bound = LoopBound(collector, on: loop)
        for shard in shards {
            shard.post { shard in
                var offsets: CheckpointOffsetCollector.Offsets = [:]
                for id in ids where kinds.contains(.recoveryPoint) {
                    shard.recoveryRounds[id] = number
                }
                for kind in kinds { offsets[kind] = shard.offsets(kind) }
                let all = offsets
                bound.run { $0.add(all, []) }
            }
        }
    }

    /// Returns the entries of one checkpoint file.
    private func rows(
        _ kind: OffsetCheckpoint.Kind, of directory: DirectoryID,
        in offsets: CheckpointOffsetCollector.Offsets
    ) -> CheckpointEntries {
        var rows = offsets[kind]?[directory] ?? [:]
        if kind == .highWatermark, metadataEnd() > .zero { rows.set(metadataEnd(), of: .metadata) }
        return rows
    }

    /// Writes one directory's checkpoint files on its flusher, then notifies the logs that are waiting for them.
    private func write(
        _ kinds: [OffsetCheckpoint.Kind], _ gathered: CollectedOffsets, to open: LockedLogDirectory,
        round: Int? = nil, then done: @escaping (LogMaintenanceScheduler, _ isWritten: Bool) -> Void
    ) {
        let me = LoopBound((self, done), on: loop)
        let id = open.handle.id
        let number = gathered.number
        // Offset collections can complete out of order. An older one must not overwrite a newer one, because it could
        // raise a recovery point that a truncation has lowered since.
        let own = kinds.filter { newestCollection[id]?[$0] == number }
            .map { (kind: $0, rows: rows($0, of: id, in: gathered.offsets)) }
        // A round that skips a file does not count, because the newer collection may not be written to this directory.
        let isComplete = own.count == kinds.count
        // Write each checkpoint file in a separate task, so that the flusher thread can sync logs between two files. If
        // a log sync had to wait for all files on a slow disk, the delay would be reported as a disk stall.
        let writer = CheckpointFileWriter(open.directory)
        for file in own.dropLast() { open.handle.flusher.perform { writer.write(file) } }
        open.handle.flusher.perform { [shards] in
            writer.write(own.last)
            if let failure = writer.failure {
                me.post { scheduler, done in
                    scheduler.handleWriteFailure(open, failure)
                    done(scheduler, open.handle.isOffline)
                }
                return
            }
            if let round, isComplete { open.handle.checkpointsWritten(in: round) }
            for (kind, rows) in own where kind == .recoveryPoint {
                for shard in shards {
                    shard.post { $0.recoveryPointsWritten(rows, in: id, of: number) }
                }
            }
            me.post { scheduler, done in done(scheduler, isComplete) }
        }
    }

    private func handleWriteFailure(_ open: LockedLogDirectory, _ error: FileError) {
        guard error.kind == .noSpace else {
            return open.handle.fail(.file(error), log: node.log, notifying: shards[0])
        }
        guard open.handle.ranOutOfSpace(for: .recovery, log: node.log) else { return }
        node.log.error("diskFull", ["directory": open.handle.path, "cause": error])
    }

    /// Syncs the unsynced files of all logs, so that recovery does not have to validate them, and then checkpoints the
    /// recovery points.
    private func checkpointRecovery() {
        let me = LoopBound(self, on: loop)
        for shard in shards { shard.post { $0.begin(.checkpoints) } }
        // Delay the write of the checkpoint files, so that the log syncs have time to finish. If a shard's syncs take
        // longer than this delay, the shard requests another write of these files after its syncs have finished.
        loop.scheduleTimer(at: loop.now + Self.recoveryPointDelay) {
            me.take().checkpoint(.recoveryPoint)
        }
    }

    /// Checks periodically whether file descriptors are scarce, because not all code calls `mayOpenFiles` before
    /// opening a file.
    private func checkDescriptors() {
        guard node.world.fileSystem.descriptorPressure > .ample else { return }
        shards[0].post { $0.releaseDescriptorsIfDue() }
    }

    // MARK: Shutdown

    /// Closes all logs, empties the journals, and writes the checkpoint files and the clean shutdown marker.
    ///
    /// After writing the marker, this method removes the guard (decision 0508) from each log directory that Kafka can
    /// safely use. The other log directories keep their guards.
    package func closeLogs(epoch: BrokerEpoch, _ done: @escaping @Sendable () -> Void) {
        isStopped = true
        // If the logs are still loading, leave them as after a crash, without checkpoints or a clean shutdown marker.
        guard isStarted else { return release(done) }
        let closing = CheckpointOffsetCollector(missing: shards.count) {
            [weak self] result in
            self?.drainJournals { undrained in
                var result = result
                result.failed.formUnion(undrained)
                self?.finish(epoch, result, done)
            }
        }
        let bound = LoopBound(closing, on: loop)
        for shard in shards {
            shard.post { shard in
                shard.closeLogs { offsets, failedDirectories in
                    let obstacles = shard.handOverObstacles
                    bound.run { $0.add(offsets, failedDirectories, obstacles: obstacles) }
                }
            }
        }
    }

    private func finish(
        _ epoch: BrokerEpoch, _ result: CheckpointOffsetCollector.Result,
        _ done: @escaping @Sendable () -> Void
    ) {
        let (node, handles, now) = (node, directories.map(\.handle), loop.wallTime)
        let me = LoopBound(self, on: loop)
        var missing = directories.count
        let last = LoopBound(
            {
                missing -= 1; if missing == 0 { me.take().release(done) }
            }, on: loop)
        for open in directories {
            let id = open.handle.id
            let files = Self.kinds.map { ($0, rows($0, of: id, in: result.offsets)) }
            let closedLogs = Set(
                rows(.recoveryPoint, of: id, in: result.offsets).sorted.map(\.name))
            // Queue behind the flusher's pending work, so that an older checkpoint cannot overwrite this one.
            open.handle.flusher.perform {
                defer { last.post { $0() } }
                guard !open.handle.isOffline else { return }
                do throws(LogError) {
                    try onDisk { () throws(FileError) in
                        for (kind, rows) in files {
                            try OffsetCheckpoint(
                                kind, in: open.directory.path, on: open.directory.fileSystem
                            )
                            .write(entries: rows)
                        }
                    }
                    guard !result.failed.contains(id) else { return }
                    // If a full disk has prevented opening the journal, the journal still contains the entries of the
                    // previous broker process. Remove these entries before marking the shutdown as clean.
                    try open.handle.emptyClosedJournal(node)
                    try onDisk { () throws(FileError) in
                        try open.directory.markCleanShutdown(brokerEpoch: epoch)
                        // Kafka before 3.6.1 exits if it finds a stray log.
                        try open.handle.setAsideStrayLogs(node, now: now)
                    }
                    let obstacles = try open.directory.removeGuard(
                        afterClosing: closedLogs, unless: result.obstacles[id] ?? [],
                        among: handles.filter { !$0.isOffline }.map(\.path))
                    if !obstacles.isEmpty { node.log.guardKept(in: open.handle.path, obstacles) }
                } catch {
                    node.log.error(
                        "cleanShutdownFailed", ["directory": open.handle.path, "cause": error])
                }
            }
        }
        if directories.isEmpty { release(done) }
    }

    private func release(_ done: @escaping @Sendable () -> Void) {
        closeJournals()
        for open in directories { open.directory.release() }
        node.log.writeSummaries()
        node.log.info("stopped", ["node": node.configuration.nodeID.rawValue])
        done()
    }
}

extension Log {
    /// Logs a warning that a clean shutdown has left the guard in `directory`.
    ///
    /// - Parameter obstacles: The reasons why the shutdown could not remove the guard.
    fileprivate func guardKept(in directory: String, _ obstacles: [HandOverObstacle]) {
        warn(
            "guardKept",
            [
                "directory": directory, "cause": HandOverObstacle.summary(of: obstacles),
                "effect":
                    "Apache Kafka cannot start on this directory. Martlet is not affected.",
                "remedy": Remedy.restartBeforeRollback,
            ])
    }
}

/// Writes the checkpoint files of one log directory. Each update of these files uses a new instance. If a write fails,
/// the instance skips the remaining files.
private final class CheckpointFileWriter: Sendable {
    private let directory: LogDirectory
    private let firstFailure = Mutex<FileError?>(nil)

    init(_ directory: LogDirectory) { self.directory = directory }

    var failure: FileError? { firstFailure.withLock { $0 } }

    /// Checks that the log directory still exists. Then writes the checkpoint file that `file` describes, unless `file`
    /// is nil or the file's contents are unchanged. Blocks on disk I/O.
    func write(_ file: (kind: OffsetCheckpoint.Kind, rows: CheckpointEntries)?) {
        guard failure == nil else { return }
        do throws(FileError) {
            try directory.checkPresent()
            guard let file else { return }
            try OffsetCheckpoint(file.kind, in: directory.path, on: directory.fileSystem)
                .update(file.rows)
        } catch {
            firstFailure.withLock { $0 = error }
        }
    }
}
