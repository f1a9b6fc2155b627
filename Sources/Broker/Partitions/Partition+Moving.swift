internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import Replication
internal import Telemetry

/// Moving a replica between the directories of the node.
extension Partition {
    /// Nothing is appended until `thaw`.
    func freeze() {
        isFrozen = true
        shard.fetchAgain(self)
    }

    func thaw() {
        guard isFrozen else { return }
        isFrozen = false
        shard.fetchAgain(self)
    }

    /// Begins to move into `target`, or goes on with what an earlier process has copied there; another move under way
    /// ends. Moving to where it is ends a move.
    func move(to target: LogDirectoryHandle, resuming copied: PartitionLog? = nil) {
        if let future, future.directory === target { return }
        let wasRenewed = future?.renewal != nil
        endMove()
        defer { if wasRenewed { lookAgainAtHoles() } }
        guard target !== directory else {
            // A copy that was to fill a hole: it begins anew if there still is one.
            if let copied { shard.remove(copied, of: self, in: target, after: .zero) }
            return
        }
        copy(into: target, resuming: copied)
    }

    /// Copies the log anew, from the leader as far as it may be compacted: its batches in the hole alone could bring
    /// back what is deleted, for each replica compacts for itself. A replica that is on its way into another directory
    /// has the copy there. False if that cannot be done now.
    func renew() -> Bool {
        if future?.renewal != nil { return true }
        let target = future?.directory ?? directory
        guard case .follower(let leader) = role, hasRoomForCopy(in: target) else { return false }
        endMove()
        // The checkpoint file must not say of the copy what was true of this log.
        log.forgetCompactions()
        shard.cluster?.run { $0.checkpointsWanted?() }
        copy(
            into: target,
            renewal: Renewal(
                leader: leader, epoch: assigned.leaderEpoch, end: highWatermark,
                reader: ReplicaReader(self, shard: shard)))
        return future != nil
    }

    /// The log cannot be copied anew: the replica goes on with what it has, also on its way.
    func endRenewal() {
        guard let target = future?.directory else { return }
        endMove()
        move(to: target)
    }

    /// Whether a copy of the log would leave as much room beside it as it takes.
    private func hasRoomForCopy(in target: LogDirectoryHandle) -> Bool {
        do throws(FileError) {
            let free = try shard.node.world.fileSystem.freeBytes(at: target.path)
            return !target.isFull && log.size <= free / 2
        } catch {
            shard.node.log.warn("diskNotMeasured", ["directory": target.path, "cause": error])
            return false
        }
    }

    private func copy(
        into target: LogDirectoryHandle, resuming copied: PartitionLog? = nil,
        renewal: Renewal? = nil
    ) {
        do throws(LogError) {
            try log.endCompaction()
            let copy =
                if let copied { try resumed(copied) } else { try emptyCopy(in: target) }
            let made = FutureReplica(copy, in: target, of: self, renewal)
            future = made
            shard.storage.took(target)
            shard.node.log.info("replicaMoves", ["partition": name, "to": target.path])
            made.start()
        } catch {
            shard.node.log.error(
                "replicaNotMoved", ["partition": name, "to": target.path, "cause": error])
            if error.isNoSpace { target.noteFull() } else { shard.failed(target, error, name) }
        }
    }

    /// The log is compacted, or was.
    var mayHaveGaps: Bool { settings.cleaning != nil || log.cleanedUpTo > log.logStartOffset }

    /// What an earlier process has copied, if it still fits.
    private func resumed(_ copy: PartitionLog) throws(LogError) -> PartitionLog {
        copy.configuration = settings.log
        try copy.unmarkCopy()
        // The log may have been compacted while nothing went into the copy.
        if mayHaveGaps || !begins(with: copy) {
            try copy.truncateFully(andStartAt: log.logStartOffset, now: shard.loop.wallTime)
        }
        return copy
    }

    /// Whether the log has all that the copy has, from its own start on. A power loss leaves of each what it pleases,
    /// and may undo a truncation; but logs that agree in the epoch of a record agree up to there (KIP-101).
    private func begins(with copy: PartitionLog) -> Bool {
        guard let epoch = copy.latestEpoch, copy.logStartOffset <= log.logStartOffset else {
            return false
        }
        let own = log.endOffset(of: epoch)
        return own.epoch == epoch && own.offset >= copy.logEndOffset
    }

    private func emptyCopy(in target: LogDirectoryHandle) throws(LogError) -> PartitionLog {
        let id = UUID.random { shard.node.world.entropy.next() }
        let copy = try PartitionLog.open(
            name, topicID: key.topicID, in: target.path(ofFuture: name, id),
            configuration: settings.log, on: shard.node.world.fileSystem, now: shard.loop.wallTime)
        try copy.truncateFully(andStartAt: log.logStartOffset, now: shard.loop.wallTime)
        // The directory is what tells a restart to go on.
        if log.isOnDisk { try copy.makeFiles() }
        return copy
    }

    /// Ends a move without its result; what was copied, which nobody reads, is removed at once, where its directory
    /// works.
    func endMove() {
        guard let ended = future else { return }
        future = nil
        ended.stop()
        if ended.renewal != nil { holesAreLeft() }
        thaw()
        shard.storage.released(ended.directory)
        guard !ended.directory.isOffline else { return }
        shard.remove(ended.log, of: self, in: ended.directory, after: .zero)
    }

    /// Notes on the disk that the log goes into `target`, until the controller knows. Blocks on the disk.
    func noteMove(to target: LogDirectoryHandle) throws(LogError) {
        guard target !== directory, log.isOnDisk, shard.image.metadataVersion.hasDirectories else {
            return
        }
        let mark = MoveMark(key, to: target.id, from: directory.path)
        do throws(FileError) {
            try mark.write(on: shard.node.world.fileSystem)
            shard.moveMarks.append(mark)
        } catch {
            guard error.kind == .noSpace else { throw .file(error) }
            // Who moves away from a full disk must not be held there.
            shard.node.log.warn("moveNotNoted", ["partition": name, "cause": error])
        }
    }

    /// The copy, complete and durable, takes the place of the log, which has made way for it. Blocks on the disks for a
    /// moment. If the new directory does not let it, the log comes back.
    ///
    /// The old log goes first: should the process end between the two renames, the copy without a log beside it is
    /// taken for the log at the next start.
    ///
    /// - Parameter path: where the old log's files lie now, if it has any.
    func exchange(for moved: FutureReplica, leaving path: String?) throws(LogError) {
        let (old, oldDirectory, new) = (log, directory, moved.directory)
        precondition(
            moved.log.logEndOffset == old.logEndOffset, "nothing was appended since the last piece")
        let opened: PartitionLog
        do throws(LogError) {
            opened = try openInPlace(moved)
        } catch {
            comeBack(from: path, instead: moved)
            throw error
        }
        old.letGo()
        if let path {
            oldDirectory.checkpointsOutlive(name)
            shard.remove(path, of: self, in: oldDirectory)
        }
        future = nil
        shard.storage.released(oldDirectory)
        install(opened, in: new)
        holes.removeAll()
        shard.logReplaced(key)
        if new.mayInherit(name) { log.recoveryPointUnknown() }
        shard.cluster?.run { $0.checkpointsWanted?() }
        shard.node.log.info(
            "replicaMoved", ["partition": name, "from": oldDirectory.path, "to": new.path])
    }

    /// Gives the copy the log's name, and opens it under that.
    private func openInPlace(_ moved: FutureReplica) throws(LogError) -> PartitionLog {
        let (fileSystem, new) = (shard.node.world.fileSystem, moved.directory)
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
                throw .file(error.ofSync)
            }
        }
        let end = log.logEndOffset
        let opened = try PartitionLog.open(
            name, topicID: key.topicID, in: target, configuration: settings.log,
            history: LogHistory(
                recoveryPoint: end, logStartOffset: log.logStartOffset,
                cleanedUpTo: log.cleanedUpTo),
            on: fileSystem, now: shard.loop.wallTime)
        precondition(opened.logEndOffset == end, "a durable log is found again as it was")
        return opened
    }

    /// The log goes on where it was. The copy must not keep its name: a start would find two logs.
    private func comeBack(from path: String?, instead moved: FutureReplica) {
        let (fileSystem, target) = (shard.node.world.fileSystem, moved.directory.path(of: name))
        do throws(FileError) {
            if moved.log.isOnDisk, !fileSystem.exists(moved.log.directory) {
                try fileSystem.rename(target, to: moved.log.directory)
            }
        } catch {
            shard.node.log.error("copyNotRenamed", ["path": target, "cause": error])
        }
        guard let path else { return }
        do throws(LogError) {
            try log.comeBack(from: path)
        } catch {
            shard.failed(directory, error, name)
        }
    }

    /// Goes on with `opened`, which holds what the log held.
    private func install(_ opened: PartitionLog, in new: LogDirectoryHandle) {
        let isFollowing = follower != nil
        if isFollowing { shard.followingEnded(self) }
        if new !== directory { commitStage = .idle }
        replaceLog(opened, in: new)
        isFrozen = false
        do throws(LogError) {
            if let leader { try log.beginEpoch(leader.leaderEpoch) }
        } catch {
            storageFailed(error)
        }
        log.highWatermarkAdvanced(to: highWatermark)
        if isFollowing { shard.followingBegan(self) }
        syncIfNeeded()
        shard.tellDirectory(of: self)
    }
}
