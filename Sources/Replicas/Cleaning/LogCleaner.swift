internal import Configuration
internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import ServerCore
internal import Telemetry

/// The log compactor of one event loop, like Kafka's `LogCleaner`. It selects the log that most needs compaction,
/// compacts it on the directory's background thread in 1 MiB steps, and swaps in the new segments. Confined to the
/// loop.
///
/// Each loop compacts one log per directory at a time and selects the next as soon as that one is done. If no log needs
/// compaction, it checks again after `log.cleaner.backoff.ms`.
final class LogCleaner {
    /// One compaction in progress.
    private final class Run {
        let partition: Partition
        /// The directory of the log being compacted. The partition may move to another one in the meantime.
        let directory: LogDirectoryHandle
        private let log: PartitionLog
        let job: CleaningJob
        let need: Dirtiness
        /// Bytes of the node's `CleaningMemory`.
        let memory: Int
        let began: Instant

        init(
            _ partition: Partition, _ job: CleaningJob, _ need: Dirtiness, memory: Int, now: Instant
        ) {
            self.partition = partition
            directory = partition.directory
            log = partition.log
            self.job = job
            self.need = need
            self.memory = memory
            began = now
        }

        /// True if the partition still uses this log. Otherwise the job's files were removed, and its errors do not
        /// indicate a disk failure.
        var isCurrent: Bool { !partition.isOffline && partition.log === log }
    }

    private static let backoffMin = Duration.milliseconds(10)

    private unowned let replicaManager: ReplicaManager
    private var context: ShardContext { replicaManager.context }
    private var metrics: CleanerMetrics
    private var runs: [DirectoryID: Run] = [:]
    /// The logs that contain a corrupt batch, with their directories. They are skipped until they are repaired.
    private var uncleanable: [PartitionKey: DirectoryID] = [:]

    init(replicaManager: ReplicaManager) {
        self.replicaManager = replicaManager
        metrics = CleanerMetrics(
            registry: replicaManager.context.node.metrics, directories: replicaManager.storage.directories)
    }

    func start() {
        guard context.node.configuration.settings.flag("log.cleaner.enable") else { return }
        let pause = max(
            context.brokerSettings.duration("log.cleaner.backoff.ms"), Self.backoffMin)
        context.loop.arm(at: context.loop.now + pause) { [weak self] in
            guard let self, !self.context.isClosed else { return }
            for directory in self.replicaManager.storage.directories { self.look(in: directory) }
            self.start()
        }
    }

    // MARK: Selecting a log

    private func look(in directory: LogDirectoryHandle) {
        guard runs[directory.id] == nil, !context.isClosed else { return }
        guard !directory.isOffline, !directory.isFull else { return }
        // Drop the entries of replicas that were deleted or moved.
        uncleanable = uncleanable.filter { replicaManager.partitions[$0]?.directory.id == $1 }
        var best: (partition: Partition, need: Dirtiness)?
        var (dirtiest, longest) = (0.0, Duration.zero)
        for partition in replicaManager.partitionsInOrder where partition.directory === directory {
            guard let need = need(of: partition) else { continue }
            dirtiest = max(dirtiest, need.ratio)
            longest = max(longest, need.overdue)
            guard let rules = partition.settings.cleaning, need.isDue(rules) else { continue }
            if let known = best?.need, !Self.isMoreUrgent(need, than: known) { continue }
            best = (partition, need)
        }
        metrics.looked(
            in: directory.id, dirtiest: dirtiest, longest: longest,
            uncleanable: uncleanable.values.count { $0 == directory.id })
        if let best { begin(best.partition, best.need) }
    }

    /// Orders logs by how overdue their compaction is, then by dirty ratio.
    private static func isMoreUrgent(_ a: Dirtiness, than b: Dirtiness) -> Bool {
        (a.overdue, a.ratio) > (b.overdue, b.ratio)
    }

    private func need(of partition: Partition) -> Dirtiness? {
        guard let rules = partition.settings.cleaning, partition.role != .idle else { return nil }
        guard !partition.log.isCleaning, uncleanable[partition.key] == nil else { return nil }
        // Do not compact during a move. The copy could already contain a value whose tombstone would be dropped now.
        guard partition.future == nil else { return nil }
        do throws(LogError) {
            let log = partition.log
            return try log.dirtiness(
                rules,
                lastStableOffset: log.lastStableOffset(highWatermark: partition.highWatermark),
                now: context.loop.wallTime)
        } catch {
            failed(partition, error)
            return nil
        }
    }

    private func begin(_ partition: Partition, _ need: Dirtiness) {
        guard let rules = partition.settings.cleaning else { return }
        let settings = context.brokerSettings
        let entropy = context.node.world.entropy
        let loadFactor = settings.number("log.cleaner.io.buffer.load.factor")
        let share = context.node.cleaningMemory.take(
            need.mapBytes(loadFactor: loadFactor),
            of: settings.int("log.cleaner.dedupe.buffer.size"))
        // No memory is available. A later check selects the log again.
        guard let share else { return }
        let means = CleaningMeans(
            mapBytes: share, loadFactor: loadFactor,
            secret: (entropy.next(), entropy.next()))
        do throws(LogError) {
            let job = try partition.log.beginCleaning(
                need, rules, means, now: context.loop.wallTime)
            let run = Run(partition, job, need, memory: share, now: context.loop.now)
            runs[partition.directory.id] = run
            step(run)
        } catch {
            context.node.cleaningMemory.giveBack(share)
            failed(partition, error)
        }
    }

    /// Allows a log to be compacted again after its corrupt segments were repaired.
    func repaired(_ key: PartitionKey) { uncleanable[key] = nil }

    // MARK: Compacting

    private func step(_ run: Run) {
        let job = run.job
        let bound = LoopBound((self, run), on: context.loop)
        run.directory.background.perform {
            let outcome: Result<CleaningJob.Progress, LogError>
            do throws(LogError) {
                outcome = .success(try job.step())
            } catch {
                outcome = .failure(error)
            }
            let result = outcome
            bound.post { cleaner, run in cleaner.stepped(run, result) }
        }
    }

    private func stepped(_ run: Run, _ outcome: Result<CleaningJob.Progress, LogError>) {
        guard !context.isClosed else { return }
        switch outcome {
        case .success(.more(let bytes)): goOn(run, after: bytes)
        case .success(.ready(let group, let bytes)):
            guard adopt(group, run) else { return }
            goOn(run, after: bytes)
        case .success(.done(let outcome)): finish(run, outcome)
        case .success(.wants): preconditionFailure("compaction never fetches from replicas")
        case .success(.closed): end(run)
        case .failure(let error):
            let isCurrent = run.isCurrent
            end(run)
            if isCurrent { failed(run.partition, error, at: run.job.reached) }
        }
    }

    private func goOn(_ run: Run, after bytes: Int) {
        guard !run.partition.isOffline, !run.directory.isOffline else {
            end(run)
            return
        }
        let rate = context.brokerSettings.number("log.cleaner.io.max.bytes.per.second")
        let next = context.node.cleaningRate.spend(bytes, at: context.loop.now, rate: rate)
        guard next > context.loop.now else {
            step(run)
            return
        }
        context.loop.arm(at: next) { [weak self] in
            guard let self, !self.context.isClosed else { return }
            self.step(run)
        }
    }

    private func adopt(_ group: CleanedGroup, _ run: Run) -> Bool {
        let partition = run.partition
        guard !partition.isOffline else {
            end(run)
            return false
        }
        do throws(LogError) {
            let removal = try partition.log.adopt(group, of: run.job, now: context.loop.wallTime)
            guard let removal else {
                end(run)
                return false
            }
            replicaManager.maintenance.remove(removal, of: partition)
            return true
        } catch {
            end(run)
            partition.storageFailed(error)
            return false
        }
    }

    private func finish(_ run: Run, _ outcome: CleaningOutcome) {
        let partition = run.partition
        partition.log.cleaningEnded(run.job, outcome)
        runs[run.directory.id] = nil
        context.node.cleaningMemory.giveBack(run.memory)
        let took = context.loop.now - run.began
        metrics.cleaned(outcome, took: took, at: context.loop.now)
        context.node.log.info(
            "logCompacted",
            [
                "partition": partition.name, "from": run.need.firstDirty.rawValue,
                "upTo": outcome.cleanedUpTo.rawValue, "keys": outcome.keys,
                "bytesRead": outcome.bytesRead, "bytesWritten": outcome.bytesWritten,
                "milliseconds": took.inMilliseconds,
            ])
        context.controlPlane?.run { $0.requestCheckpoints() }
        // Retention skips a log during compaction, so apply it now, before the next compaction can start.
        replicaManager.maintenance.removeOldSegments(of: partition)
        look(in: run.directory)
    }

    /// Aborts a compaction and deletes its output files.
    private func end(_ run: Run) {
        do throws(LogError) {
            try run.partition.log.cleaningFailed(run.job)
        } catch {
            run.partition.storageFailed(error)
        }
        runs[run.directory.id] = nil
        context.node.cleaningMemory.giveBack(run.memory)
        let (job, log) = (run.job, context.node.log)
        let path = run.directory.path
        run.directory.background.perform {
            do throws(LogError) {
                try job.discard()
            } catch {
                // The next startup deletes the leftover files.
                log.warn("compactionCleanupFailed", ["directory": path, "cause": error])
            }
        }
    }

    /// - Parameter place: The offset up to which the log was read without error.
    private func failed(_ partition: Partition, _ error: LogError, at place: Offset? = nil) {
        switch error {
        case .closed: break
        case .file where error.isNoSpace:
            // The partial output is deleted. The compaction is retried when there is free space.
            context.node.log.write(
                .warn, "logCompactionFailed", peer: partition.name.description, ["cause": error])
        case .file: partition.storageFailed(error)
        default:
            uncleanable[partition.key] = partition.directory.id
            context.node.log.error(
                "logCompactionFailed", ["partition": partition.name, "cause": error])
            if let place, error.isDamage {
                replicaManager.corruptionListener?.damageRead(in: partition.key, place..<place.next)
            }
        }
    }
}
