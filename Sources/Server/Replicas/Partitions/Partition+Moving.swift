internal import LogDirectories
internal import LogIntegrity
package import LogManager
package import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import Replication
internal import ServerCore
internal import Telemetry

/// The methods that start and cancel the creation of a future log. A replica uses a future log to move to another log
/// directory, or for a rebuild.
extension Partition {
    /// Blocks appends while the future log replaces the current log, until that swap ends or `unblockAppends` is
    /// called. Returns false if the swap cannot begin yet.
    func blockAppends() -> Bool {
        guard lifecycle.beginSwap() else { return false }
        replicaManager.followerListener?.followerOffsetsChanged(self)
        return true
    }

    func unblockAppends() {
        guard lifecycle.isSwapping else { return }
        lifecycle.swapInterrupted()
        replicaManager.followerListener?.followerOffsetsChanged(self)
    }

    /// Starts moving the replica to `target`, or resumes from the log that was `copied` before a restart. Cancels a
    /// move to any other directory. If `target` is the current directory, the call only cancels.
    package func move(to target: LogDirectoryHandle, resuming copied: PartitionLog? = nil) {
        if let copied, target === directory {
            // `copied` is a future log in the same directory as the current log, so there is no move to resume. The
            // replica was rebuilding its log in `copied` when the broker crashed. Remove this partial copy. If the
            // replica still needs a rebuild, the rebuild starts again from the beginning.
            return replicaManager.placement.remove(copied, of: self, in: target, after: .zero)
        }
        if let future, future.directory === target { return }
        discardReplacement()
        guard target !== directory,
            let future = createFutureLog(in: target, from: .ownLog, resuming: copied)
        else { return }
        replicaManager.moveStarted(into: future, of: self)
    }

    /// The number of offsets by which the future log lags behind the current log, or zero without a future log.
    package var futureLogLag: Int64 { max(0, log.logEndOffset - (future?.log ?? log).logEndOffset) }

    /// The log directory in which a rebuild creates this replica's future log.
    ///
    /// Normally this is the replica's current directory. If the replica is being moved to another directory, this is
    /// the target directory, so that the rebuild also completes the move.
    var rebuildDirectory: LogDirectoryHandle { future?.directory ?? directory }

    /// Starts to rebuild this replica, by creating a future log. The future log gets its older records from the leader,
    /// and its remaining records from the current log.
    ///
    /// - Returns: The empty future log, which the caller must fill, or nil if the attempt has failed.
    func beginCopyFromLeader() -> FutureLog? {
        let target = rebuildDirectory
        discardReplacement()
        let keepsIntactRecords =
            settings.cleaning == nil && !log.isCompacted(from: log.logStartOffset)
            && log.loss?.unreliableOffset == nil
        lifecycle.rebuild?.attemptStarted(
            keepsIntactRecords: keepsIntactRecords, now: context.loop.now)
        // The cleaner checkpoint of this log must not be applied to the copy.
        log.resetCleanerOffset()
        context.controlPlane?.run { $0.requestCheckpoints() }
        return createFutureLog(in: target, from: .leader)
    }

    /// Discards the future log of a rebuild. If the replica was also moving to another log directory, this method
    /// restarts the move, unless that directory is offline or full.
    func abandonCopyFromLeader() {
        guard lifecycle.source == .leader, let target = future?.directory else { return }
        discardReplacement()
        guard target.isOffline || target.isFull else { return move(to: target) }
        reportFailedMove(to: target, "the log directory is full or offline")
    }

    /// Adjusts the future log after a truncation of the current log, or after its restart at another offset.
    func truncateFutureLog() {
        // The local records that were to follow the leader section may have been truncated.
        guard lifecycle.source == .ownLog, let future else { return abandonCopyFromLeader() }
        future.generation += 1
        guard !lifecycle.isSwapping, future.log.logEndOffset > log.logEndOffset else { return }
        do throws(LogError) {
            _ = try future.log.truncate(to: log.logEndOffset, now: context.loop.wallTime)
        } catch {
            futureLogFailed(in: future.directory, error, isRebuild: false)
        }
    }

    /// Returns true if `target` is not full and has at least `bytes` of free space.
    func hasFreeBytes(_ bytes: Int64, in target: LogDirectoryHandle) -> Bool {
        do throws(FileError) {
            let free = try context.node.world.fileSystem.freeBytes(at: target.path)
            return !target.isFull && bytes <= free
        } catch {
            context.node.log.warn(
                "freeSpaceCheckFailed", ["directory": target.path, "cause": error])
            return false
        }
    }

    private func createFutureLog(
        in target: LogDirectoryHandle, from source: ReplicaLifecycle.Source,
        resuming copied: PartitionLog? = nil
    ) -> FutureLog? {
        let isRebuild = source == .leader
        var failingDirectory = directory
        do throws(LogError) {
            try log.endCleaning()
            failingDirectory = target
            let copy =
                if let copied { try prepareFutureLogForReuse(copied) } else {
                    try emptyCopy(in: target)
                }
            future = FutureLog(copy, in: target)
            lifecycle.buildStarted(from: source)
            replicaManager.storage.addReplica(target)
            if isRebuild {
                context.node.log.info("replicaRebuildStarted", ["partition": name])
            } else {
                context.node.log.info("replicaMoveStarted", ["partition": name, "to": target.path])
            }
            return future
        } catch {
            reportFailedMove(to: target, error.description)
            futureLogFailed(in: failingDirectory, error, isRebuild: isRebuild)
            return nil
        }
    }

    /// Handles a failure of the future log in the directory `target`. The replica keeps its current log. A move ends
    /// with an error, and a rebuild is retried later.
    func futureLogFailed(in target: LogDirectoryHandle, _ error: LogError, isRebuild: Bool) {
        // A rebuild usually shares its directory with the current log, so a resource shortage must not fail that
        // directory. A corrupt batch may have come from another log.
        if error.isNoSpace {
            target.markFull()
        } else if !error.isCorruption, !isRebuild || !error.isResourceShortage {
            // The directory must go offline first, so that the future log is not deleted. If the error has interrupted
            // the swap, the future log may be the partition's only log at the next startup.
            replicaManager.failDirectory(target, error, name)
        }
        guard !isRebuild else {
            return rebuildFailed(error.isNoSpace ? .noSpace : .failure(error.description))
        }
        if future != nil { reportFailedMove(to: target, error.description) }
        discardReplacement()
    }

    /// Logs the end of a move to `target`. Does nothing for a rebuild in the replica's current directory.
    private func reportFailedMove(to target: LogDirectoryHandle, _ cause: String) {
        guard target !== directory else { return }
        context.node.log.error(
            "replicaMoveFailed", ["partition": name, "to": target.path, "cause": cause])
    }

    /// Prepares a future log left by a previous broker process for reuse. Empties it if it may no longer match the
    /// current log.
    private func prepareFutureLogForReuse(_ copy: PartitionLog) throws(LogError) -> PartitionLog {
        copy.configuration = settings.log
        // The log may have been compacted while the copy was not being updated.
        let isCompacted =
            settings.cleaning != nil
            || log.isCompacted(from: log.logStartOffset) || copy.mayHaveOffsetGaps
        if isCompacted || !copy.health.isWhole || !sharesPrefix(with: copy) {
            try copy.truncateFully(andStartAt: log.logStartOffset, now: context.loop.wallTime)
        }
        return copy
    }

    /// Returns true if the future log `copy` is a prefix of the current log from the log start offset on. A power loss
    /// can drop different data from each and can undo a truncation. Two logs that have the same leader epoch at an
    /// offset are identical up to that offset (KIP-101).
    private func sharesPrefix(with copy: PartitionLog) -> Bool {
        guard let epoch = copy.latestEpoch, copy.logStartOffset <= log.logStartOffset else {
            return false
        }
        let own = log.endOffset(of: epoch)
        return own.epoch == epoch && own.offset >= copy.logEndOffset
    }

    private func emptyCopy(in target: LogDirectoryHandle) throws(LogError) -> PartitionLog {
        let id = UUID.random { context.node.world.entropy.next() }
        // A future log's name normally ends in `-future`. That name is unsafe if the future log and the current log are
        // in the same log directory. If Apache Kafka were started on that directory, it would replace the current log
        // with the incomplete future log. In that case, use the suffix `-delete` until the future log is complete.
        let path =
            target === directory
            ? "\(target.path)/\(LogDirectoryName.deleted(name, id))"
            : target.path(ofFuture: name, id)
        let copy = try PartitionLog.open(
            name, topicID: key.topicID, in: path, configuration: settings.log,
            newID: LogIdentity(id), on: context.node.world.fileSystem, now: context.loop.wallTime)
        try copy.truncateFully(andStartAt: log.logStartOffset, now: context.loop.wallTime)
        // Create the directory now, because a restart resumes the move only if it finds that directory.
        if log.isOnDisk { try copy.createFiles() }
        return copy
    }

    /// Suspends the replica's move to another log directory during a clean shutdown. Closes the future log, so that the
    /// broker can resume the move after its restart. Blocks on disk I/O.
    ///
    /// - Returns: The log directory of the future log, or nil if no move was suspended.
    func suspendMove() -> LogDirectoryHandle? {
        // Do not suspend the move if the metadata already assigns the replica to the move's destination directory.
        // Suspending a move leaves the incomplete future log on disk. If Apache Kafka were then started on these
        // directories, Kafka would make that incomplete log the current log.
        guard lifecycle.source == .ownLog, let moved = future, !moved.directory.isOffline,
            context.image.partition(key)?.directory(on: context.nodeID) != moved.directory.id
        else { return nil }
        do throws(LogError) {
            try moved.log.close()
        } catch {
            reportFailedMove(to: moved.directory, error.description)
            return nil
        }
        future = nil
        lifecycle.replacementEnded()
        return moved.directory
    }

    /// Discards the replica's incomplete future log. This cancels the operation that was filling the future log: either
    /// a move between log directories, or a rebuild.
    ///
    /// The future log has no readers, so its files are deleted immediately, unless its directory is offline.
    func discardReplacement() {
        guard let ended = future else { return }
        future = nil
        unblockAppends()
        lifecycle.replacementEnded()
        replicaManager.storage.removeReplica(ended.directory)
        guard !ended.directory.isOffline else { return }
        replicaManager.placement.remove(ended.log, of: self, in: ended.directory, after: .zero)
    }
}
