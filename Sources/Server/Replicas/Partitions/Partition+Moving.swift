package import LogManager
package import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import Replication
internal import ServerCore
internal import Telemetry

/// Moves a replica between the log directories of this broker.
extension Partition {
    /// Blocks appends until `unblockAppends` is called.
    func blockAppends() {
        isSwappingLog = true
        replicaManager.followerListener?.followerOffsetsChanged(self)
    }

    func unblockAppends() {
        guard isSwappingLog else { return }
        isSwappingLog = false
        replicaManager.followerListener?.followerOffsetsChanged(self)
    }

    /// Starts moving the replica to `target`, or resumes from the log that was `copied` before a restart. Cancels a
    /// move to any other directory. If `target` is the current directory, the call only cancels.
    package func move(to target: LogDirectoryHandle, resuming copied: PartitionLog? = nil) {
        if let future, future.directory === target { return }
        let wasResyncing = future?.resync != nil
        endMove()
        defer { if wasResyncing { retryUnrepairedRanges() } }
        guard target !== directory else {
            // This copy belonged to a resync from the leader. A new resync starts if the log is still corrupt.
            if let copied {
                replicaManager.placement.remove(copied, of: self, in: target, after: .zero)
            }
            return
        }
        copy(into: target, resuming: copied)
    }

    /// Rebuilds the log, fetching the section that may have been compacted from the leader. Fetching only the corrupt
    /// range could resurrect deleted keys, because each replica compacts independently. If the replica is being moved,
    /// the new log is built in the target directory. Returns false if the resync cannot start now.
    ///
    /// If a damaged range ends above the high watermark, this method instead truncates the log before that range, so
    /// that the follower fetches the records again.
    package func beginResync() -> Bool {
        if future?.resync != nil { return true }
        let target = future?.directory ?? directory
        guard case .follower(let leader) = role else { return false }
        // A resync copies the records above the high watermark from the local log, so they must be intact.
        if let damaged = log.health.damagedRanges.first(where: {
            $0.offsets.upperBound > highWatermark
        }) {
            return refetch(from: damaged.offsets.lowerBound)
        }
        guard hasSpaceForCopy(in: target) else { return false }
        endMove()
        // The cleaner checkpoint of this log must not be applied to the copy.
        log.resetCleanerOffset()
        context.controlPlane?.run { $0.requestCheckpoints() }
        copy(
            into: target,
            resync: ReplicaResync(
                leader: leader, epoch: assigned.leaderEpoch, end: highWatermark,
                reader: ReplicaReader(self, replicaManager: replicaManager)))
        return future != nil
    }

    /// Sets the records from `offset` on aside, and fetches them again. Returns false if this replica may be elected,
    /// because a replica in the ISR or the ELR must keep all of its records.
    private func refetch(from offset: Offset) -> Bool {
        guard !isElectable else { return false }
        do throws(LogError) {
            try log.markUnreliable(from: offset)
        } catch {
            storageFailed(error)
            return false
        }
        // The truncation does not remove the damaged ranges below `offset`, so their repair must start again.
        markAllUnrepaired()
        refetchFromGap()
        return true
    }

    /// Abandons a resync. The replica keeps its current log, and a move to another directory starts again from that
    /// log.
    func endResync() {
        guard let target = future?.directory else { return }
        endMove()
        move(to: target)
    }

    /// Returns true if `target` has at least twice the log's size in free space.
    private func hasSpaceForCopy(in target: LogDirectoryHandle) -> Bool {
        do throws(FileError) {
            let free = try context.node.world.fileSystem.freeBytes(at: target.path)
            return !target.isFull && log.size <= free / 2
        } catch {
            context.node.log.warn(
                "freeSpaceCheckFailed", ["directory": target.path, "cause": error])
            return false
        }
    }

    private func copy(
        into target: LogDirectoryHandle, resuming copied: PartitionLog? = nil,
        resync: ReplicaResync? = nil
    ) {
        do throws(LogError) {
            try log.endCompaction()
            let copy =
                if let copied { try prepareFutureLogForReuse(copied) } else {
                    try emptyCopy(in: target)
                }
            let futureReplica = FutureReplica(copy, in: target, of: self, resync)
            future = futureReplica
            replicaManager.storage.addReplica(target)
            context.node.log.info("replicaMoveStarted", ["partition": name, "to": target.path])
            futureReplica.start()
        } catch {
            context.node.log.error(
                "replicaMoveFailed", ["partition": name, "to": target.path, "cause": error])
            if error.isNoSpace {
                target.markFull()
            } else {
                replicaManager.failDirectory(target, error, name)
            }
        }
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
        let copy = try PartitionLog.open(
            name, topicID: key.topicID, in: target.path(ofFuture: name, id),
            configuration: settings.log, newID: LogIdentity(id), on: context.node.world.fileSystem,
            now: context.loop.wallTime)
        try copy.truncateFully(andStartAt: log.logStartOffset, now: context.loop.wallTime)
        // Create the directory now, because a restart resumes the move only if it finds that directory.
        if log.isOnDisk { try copy.createFiles() }
        return copy
    }

    /// Cancels a move between log directories. The partial future log has no readers, so it is deleted immediately
    /// unless its directory is offline.
    func endMove() {
        guard let ended = future else { return }
        future = nil
        ended.stop()
        if ended.resync != nil { markAllUnrepaired() }
        unblockAppends()
        replicaManager.storage.removeReplica(ended.directory)
        guard !ended.directory.isOffline else { return }
        replicaManager.placement.remove(ended.log, of: self, in: ended.directory, after: .zero)
    }

    /// Writes a marker file recording that the log is moving to `target`. The marker stays until the controller has
    /// recorded the new directory. Blocks on disk I/O.
    func writeMoveMarker(to target: LogDirectoryHandle) throws(LogError) {
        guard target !== directory, log.isOnDisk, context.image.metadataVersion.hasDirectories
        else {
            return
        }
        let mark = ReplicaMoveMarker(key, to: target.id, from: directory.path)
        do throws(FileError) {
            try mark.write(on: context.node.world.fileSystem)
            replicaManager.placement.moveMarkers.append(mark)
        } catch {
            guard error.kind == .noSpace else { throw .file(error) }
            // A full disk must not prevent a replica from moving off it.
            context.node.log.warn("moveMarkerWriteFailed", ["partition": name, "cause": error])
        }
    }

    /// Replaces the current log, which has already been renamed, with the complete and durable future log. Blocks
    /// briefly on disk I/O. Restores the old log if the future log cannot be renamed or opened.
    ///
    /// The old log is renamed first. If the process crashes between the two renames, the next startup finds a future
    /// log without a current log and promotes it.
    ///
    /// - Parameter path: The path of the renamed old log, or nil if it has no files.
    func swapLog(for moved: FutureReplica, leaving path: String?) throws(LogError) {
        let (old, oldDirectory, new) = (log, directory, moved.directory)
        precondition(
            moved.log.logEndOffset == old.logEndOffset, "the future log must have caught up")
        let opened: PartitionLog
        do throws(LogError) {
            opened = try openInPlace(moved)
        } catch {
            rollBackSwap(from: path, instead: moved)
            throw error
        }
        old.closeWithoutSync()
        if let path {
            oldDirectory.markCheckpointsStale(name)
            replicaManager.placement.remove(path, of: self, in: oldDirectory)
        }
        future = nil
        replicaManager.storage.removeReplica(oldDirectory)
        install(opened, in: new)
        replicaManager.corruptionListener?.logReplaced(key)
        if new.hasStaleCheckpoints(name) { log.markRecoveryPointUnknown() }
        context.controlPlane?.run { $0.requestCheckpoints() }
        context.node.log.info(
            "replicaMoved", ["partition": name, "from": oldDirectory.path, "to": new.path])
    }

    /// Renames the future log to the partition's directory name and reopens it there.
    private func openInPlace(_ moved: FutureReplica) throws(LogError) -> PartitionLog {
        let (fileSystem, new) = (context.node.world.fileSystem, moved.directory)
        let target = new.path(of: name)
        if moved.log.isOnDisk {
            do throws(FileError) {
                try fileSystem.rename(moved.log.directory, to: target)
            } catch {
                throw .file(error)
            }
            do throws(FileError) {
                try fileSystem.syncDirectory(new.path)
            } catch {
                throw .file(error.asSyncFailure)
            }
        }
        let end = log.logEndOffset
        let opened = try PartitionLog.open(
            name, topicID: key.topicID, in: target, configuration: settings.log,
            history: LogCheckpointState(
                recoveryPoint: end, logStartOffset: log.earliestOffset,
                cleanedUpTo: log.cleanedUpTo),
            on: fileSystem, now: context.loop.wallTime)
        precondition(
            opened.logEndOffset == end, "a synced log must reopen with the same end offset")
        return opened
    }

    /// Rolls back a failed log swap. The future log is renamed back, because otherwise the next startup would find two
    /// current logs.
    private func rollBackSwap(from path: String?, instead moved: FutureReplica) {
        let (fileSystem, target) = (context.node.world.fileSystem, moved.directory.path(of: name))
        do throws(FileError) {
            if moved.log.isOnDisk, !fileSystem.exists(moved.log.directory) {
                try fileSystem.rename(target, to: moved.log.directory)
            }
        } catch {
            context.node.log.error("futureLogRenameFailed", ["path": target, "cause": error])
        }
        guard let path else { return }
        do throws(LogError) {
            try log.undoRename(from: path)
        } catch {
            replicaManager.failDirectory(directory, error, name)
        }
    }

    /// Switches the partition to `opened`, which contains the same records as the previous log.
    private func install(_ opened: PartitionLog, in new: LogDirectoryHandle) {
        let isFollowing = follower != nil
        if isFollowing { replicaManager.followerListener?.followingEnded(self) }
        if new !== directory { syncState = .idle }
        replaceLog(opened, in: new)
        isSwappingLog = false
        do throws(LogError) {
            if let leader { try log.beginEpoch(leader.leaderEpoch) }
            try log.setHasOtherReplicas(assigned.replicas != [context.nodeID])
            if new.journal != nil { try log.setJournalDirectory(new.id) }
            // The checkpoint files of the new directory do not have the log start offset yet.
            try log.persistLogStart(after: log.earliestOffset)
            if log.logStartOffset > .zero { replicaManager.groupCommit.add(self) }
        } catch {
            storageFailed(error)
        }
        log.highWatermarkAdvanced(to: highWatermark)
        if isFollowing { replicaManager.followerListener?.followingBegan(self) }
        syncIfNeeded()
        // A deletion may have been waiting for a sync of the previous log.
        logStartBecameDurable()
        replicaManager.placement.reportDirectory(of: self)
    }
}
