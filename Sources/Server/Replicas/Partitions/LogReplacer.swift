internal import LogDirectories
internal import LogManager
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import Replication
internal import ServerCore
internal import Telemetry

/// The driver of the moves and the rebuilds of one shard (decision 0507). It performs the effects of each partition's
/// `LogReplacement`, and reports their results as events. Confined to the shard's event loop.
///
/// Each future log has at most one read, fetch, sync or timer in flight, whose completion begins the next step. The
/// driver ignores the completions of a future log that it no longer owns.
final class LogReplacer {
    unowned let replicaManager: ReplicaManager
    let context: ShardContext
    let connections: ReplicaConnectionPool
    /// The maximum number of attempts that run at the same time. Each attempt needs a response buffer and disk space.
    var concurrentAttemptsMax = 4
    /// The future logs, by the identity of their partition. A key would be ambiguous for duplicate logs.
    private(set) var futureLogs: [ObjectIdentifier: FutureLog] = [:]
    /// The timer of the next poll, for each partition that needs a rebuild.
    var pollTimers: [PartitionKey: TimerID] = [:]
    /// One entry for each finished move whose last rename is not durable yet. The next replacement may already run.
    var unsyncedMoves: [Partition] = []

    init(_ replicaManager: ReplicaManager) {
        self.replicaManager = replicaManager
        context = replicaManager.context
        connections = ReplicaConnectionPool(replicaManager.context)
    }

    func futureLog(of partition: Partition) -> FutureLog? {
        futureLogs[ObjectIdentifier(partition)]
    }

    /// Returns false once `future` has been given up or swapped in.
    func owns(_ future: FutureLog) -> Bool { futureLog(of: future.partition) === future }

    /// Performs the effects of one event in order.
    ///
    /// - Parameter copied: The future log of a previous process, which `createFutureLog` continues.
    func perform(
        _ effects: [LogReplacement.Effect], for partition: Partition,
        resuming copied: PartitionLog? = nil
    ) {
        var future: FutureLog {
            guard let future = futureLog(of: partition) else {
                preconditionFailure("the effect needs a future log")
            }
            return future
        }
        for effect in effects {
            switch effect {
            case .pollRebuild: schedulePoll(of: partition.key, after: .zero)
            case .reportObstacle(let obstacle): report(obstacle, of: partition)
            case .notifyFetcher: replicaManager.followerListener?.followerOffsetsChanged(partition)
            case .restartMove(let target): restartMove(of: partition, to: directory(target))
            case .createFutureLog(.currentDirectory):
                createFutureLog(of: partition, in: partition.directory)
            case .createFutureLog(.directory(let target)):
                createFutureLog(of: partition, in: directory(target), resuming: copied)
            case .scheduleStep(let delay): scheduleStep(of: future, after: delay)
            case .compareWithLeader: compareWithLeader(for: future)
            case .readLeaderSection(let offsets): readLeaderSection(offsets, into: future)
            case .releaseLeader(let end): releaseLeader(at: end, for: future)
            case .copyChunk: continueCopy(into: future)
            case .truncateFutureLog: truncate(future)
            case .completeFutureLog: complete(future)
            case .swap(let step): guard perform(step, on: future) else { return }
            case .removeOldLog(let setsAside, let awaitsSync):
                removeOldLog(replacedBy: future, setsAside: setsAside, awaitsSync: awaitsSync)
            case .installFutureLog: install(release(future))
            case .deleteFutureLog: delete(release(future))
            case .leaveFutureLog: release(future)
            }
        }
    }

    /// Returns the directory with this ID, even if it is offline.
    private func directory(_ id: DirectoryID) -> LogDirectoryHandle {
        guard let found = replicaManager.storage.directories.first(where: { $0.id == id }) else {
            preconditionFailure("a move has a log directory of this node as its target")
        }
        return found
    }

    // MARK: Creating and giving up a future log

    private func createFutureLog(
        of partition: Partition, in target: LogDirectoryHandle, resuming copied: PartitionLog? = nil
    ) {
        let isRebuild = !partition.replacement.isMoving
        if isRebuild {
            // The cleaner checkpoint of the current log must not be applied to the copy.
            partition.log.resetCleanerOffset()
            context.controlPlane?.run { $0.requestCheckpoints() }
        }
        var failingDirectory = partition.directory
        let future: FutureLog
        do throws(LogError) {
            try partition.log.endCleaning()
            failingDirectory = target
            future = try FutureLog(of: partition, in: target, resuming: copied)
        } catch {
            reportFailedMove(of: partition, to: target, error.description)
            blame(failingDirectory, for: error, of: partition, isRebuild: isRebuild)
            return partition.send { $0.creationFailed(.init(error), now: context.loop.now) }
        }
        futureLogs[ObjectIdentifier(partition)] = future
        replicaManager.storage.addReplica(target)
        if isRebuild {
            context.node.log.info("replicaRebuildStarted", ["partition": partition.name])
        } else {
            context.node.log.info(
                "replicaMoveStarted", ["partition": partition.name, "to": target.path])
        }
        step(future)
    }

    private func restartMove(of partition: Partition, to target: LogDirectoryHandle) {
        guard target.isOffline || target.isFull else { return partition.move(to: target) }
        reportFailedMove(of: partition, to: target, "the log directory is full or offline")
    }

    private func truncate(_ future: FutureLog) {
        do throws(LogError) { try future.followTruncation() } catch { targetFailed(future, error) }
    }

    @discardableResult
    private func release(_ future: FutureLog) -> FutureLog {
        futureLogs[ObjectIdentifier(future.partition)] = nil
        return future
    }

    /// A future log has no readers, so its files are deleted without a delay.
    private func delete(_ future: FutureLog) {
        replicaManager.storage.removeReplica(future.directory)
        guard !future.directory.isOffline else { return }
        replicaManager.placement.remove(
            future.log, of: future.partition, in: future.directory, after: .zero)
    }

    /// Closes the future log of a move during a clean shutdown, so that the broker can resume the move after its
    /// restart. Blocks on disk I/O.
    ///
    /// - Returns: The log directory of the future log, or nil if no move was suspended.
    func suspendMove(of partition: Partition) -> LogDirectoryHandle? {
        // If the metadata already assigns the replica to the target directory, Apache Kafka would make the incomplete
        // future log the current log. Such a future log must not stay on disk.
        guard let future = futureLog(of: partition), !future.isRebuild, !future.directory.isOffline,
            context.image.partition(partition.key)?.directory(on: context.nodeID)
                != future.directory.id
        else { return nil }
        do throws(LogError) {
            try future.log.close()
        } catch {
            reportFailedMove(of: partition, to: future.directory, error.description)
            return nil
        }
        partition.send { $0.moveSuspended() }
        return future.directory
    }

    // MARK: Failures

    /// Runs `body`, which accesses the current log, and returns nil if it fails. The copy is then retried later.
    func withSourceLog<Read>(of future: FutureLog, _ body: () throws(LogError) -> Read) -> Read? {
        do throws(LogError) {
            return try body()
        } catch {
            sourceFailed(future, error)
            return nil
        }
    }

    func sourceFailed(_ future: FutureLog, _ error: LogError) {
        future.partition.send { $0.swapInterrupted() }
        if error.isCorruption { return waitForRepair(future) }
        future.partition.storageFailed(error)
        // A full disk or a missing segment does not take the directory offline.
        guard !future.sourceDirectory.isOffline else { return }
        scheduleStep(of: future, after: LogReplacement.retryBackoff)
    }

    /// Runs `body`, which accesses the future log, and treats a failure as one of the target directory.
    func withTargetLog(of future: FutureLog, _ body: () throws(LogError) -> Void) {
        do throws(LogError) { try body() } catch { writeFailed(future, error) }
    }

    /// A corrupt batch in a move came from the current log, so the move waits for the repair of that log.
    func writeFailed(_ future: FutureLog, _ error: LogError) {
        future.partition.send { $0.swapInterrupted() }
        guard error.isCorruption, !future.isRebuild else { return targetFailed(future, error) }
        waitForRepair(future)
    }

    /// Gives up the future log. If its directory is full, the deletion frees space for other writes.
    func targetFailed(_ future: FutureLog, _ error: LogError) {
        // The directory must go offline first, so that the future log is not deleted. If the error has interrupted the
        // swap, the future log may be the partition's only log at the next startup.
        blame(future.directory, for: error, of: future.partition, isRebuild: future.isRebuild)
        fail(future, .init(error))
    }

    func fail(_ future: FutureLog, _ obstacle: LogRebuild.Obstacle) {
        if !future.isRebuild {
            reportFailedMove(of: future.partition, to: future.directory, obstacle.description)
        }
        future.partition.send { $0.failed(obstacle, now: context.loop.now) }
    }

    /// Marks the directory of a failed future log as full or offline.
    private func blame(
        _ directory: LogDirectoryHandle, for error: LogError, of partition: Partition,
        isRebuild: Bool
    ) {
        // A rebuild usually shares its directory with the current log, so a resource shortage must not fail that
        // directory. A corrupt batch may have come from another log.
        if error.isNoSpace {
            directory.markFull()
        } else if !error.isCorruption, !isRebuild || !error.isResourceShortage {
            replicaManager.failDirectory(directory, error, partition.name)
        }
    }

    /// Logs the end of a move to `target`. Does nothing for a rebuild in the replica's current directory.
    private func reportFailedMove(
        of partition: Partition, to target: LogDirectoryHandle, _ cause: String
    ) {
        guard target !== partition.directory else { return }
        context.node.log.error(
            "replicaMoveFailed", ["partition": partition.name, "to": target.path, "cause": cause])
    }

    private func report(_ obstacle: LogRebuild.Obstacle, of partition: Partition) {
        context.node.log.write(
            .warn, "replicaRebuildPostponed", peer: partition.name.description,
            [
                "partition": partition.name, "cause": obstacle.description,
                "effect": "The replica keeps its log and retries.",
            ])
    }
}

extension LogRebuild.Obstacle {
    fileprivate init(_ error: LogError) {
        self = error.isNoSpace ? .noSpace : .failure(error.description)
    }

    var description: String {
        switch self {
        case .noSpace: "the log directory has no space for a second copy of the log"
        case .busy: "the copy waits for a move, for other copies or for file descriptors"
        case .noIntactCopy: "no in-sync replica has an intact copy of the damaged records"
        case .failure(let cause): cause
        }
    }
}
