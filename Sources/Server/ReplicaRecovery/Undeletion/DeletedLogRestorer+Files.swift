internal import LogDirectories
internal import LogIntegrity
internal import LogManager
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import ProducerState
internal import Replicas
internal import ServerCore
internal import Telemetry

/// The steps that move a retained log out of the store and open it.
extension DeletedLogRestorer {
    /// Starts to recover the retained log on the background thread, or leaves the restore waiting.
    func begin(_ restore: Restore) {
        guard let (deleted, directory) = replicaManager.storage.deletedLog(restore.source),
            deleted.hasFiles
        else {
            restore.step = .finished(.noFiles)
            return
        }
        restore.highWatermark = deleted.highWatermark
        guard !directory.isFull else {
            restore.step = .finished(.unavailable)
            return
        }
        // The checkpoint files may still have entries for a removed log with the same topic name and partition number.
        // Postpone the restore until these files have been rewritten. Otherwise, a restart after a crash would apply
        // the stale entries to the restored log.
        guard !directory.hasStaleCheckpoints(restore.name),
            let entry = directory.deletedLogs.claim(restore.source)
        else {
            context.controlPlane?.run { $0.requestCheckpoints() }
            return
        }
        restore.step = .working
        let store = SetAsideStore(in: directory.path, on: context.node.world.fileSystem)
        let (name, id, now) = (restore.name, restore.target.topicID, context.loop.wallTime)
        let bound = LoopBound((self, restore), on: context.loop)
        directory.background.perform { [log = context.node.log] in
            let result = Result { () throws(LogError) in
                try PartitionLog.verifyForRestore(
                    at: store.logPath(of: entry), as: name, topicID: id, state: deleted.state,
                    on: store.fileSystem, now: now, reportRemoval: log.removalDecided)
            }
            bound.post { restorer, restore in
                restorer.verified(restore, result, entry, in: directory)
            }
        }
    }

    private func verified(
        _ restore: Restore, _ result: Result<DeletedLogState, LogError>, _ entry: SetAsideEntry,
        in directory: LogDirectoryHandle
    ) {
        do throws(LogError) {
            let state = try result.get()
            guard restores[restore.target] === restore, !context.isClosed,
                !directory.hasStaleCheckpoints(restore.name)
            else {
                restore.step = .waiting
                return directory.deletedLogs.endClaim(restore.source, verified: state)
            }
            try moveInPlace(restore, state, entry, in: directory)
        } catch {
            let store = SetAsideStore(in: directory.path, on: context.node.world.fileSystem)
            directory.deletedLogs.restoreFailed(
                restore.source,
                hasFiles: !error.isNotFound || store.fileSystem.exists(store.logPath(of: entry)))
            restore.step = .finished(error.isNoSpace ? .unavailable : .unreadable)
            context.node.log.error(
                "replicaRestoreFailed", ["partition": restore.name, "cause": error])
        }
    }

    /// Renames the verified log and opens it. The rename happens on the event loop, so that it cannot interleave with
    /// the cancellation of the restore.
    private func moveInPlace(
        _ restore: Restore, _ state: DeletedLogState, _ entry: SetAsideEntry,
        in directory: LogDirectoryHandle
    ) throws(LogError) {
        let fileSystem = context.node.world.fileSystem
        let store = SetAsideStore(in: directory.path, on: fileSystem)
        let path = directory.path(of: restore.name)
        guard !fileSystem.exists(path) else {
            throw .file(
                FileError(.alreadyExists, operation: "rename", path: path, reason: "File exists"))
        }
        try rename(store.logPath(of: entry), to: path)
        let log: PartitionLog
        do throws(LogError) {
            log = try PartitionLog.open(
                restore.name, topicID: restore.target.topicID, in: path,
                history: state.checkpointState, on: fileSystem, now: context.loop.wallTime)
        } catch {
            try rename(path, to: store.logPath(of: entry))
            throw error
        }
        directory.deletedLogs.remove(restore.source)
        replicaManager.placement.adopt(
            LoadedLog(
                key: restore.target, log: log, directory: directory,
                highWatermark: state.highWatermark))
        context.node.log.info(
            "replicaRestored", ["partition": restore.name, "logEnd": log.logEndOffset.rawValue])
        if let assignment = context.image.partition(restore.target) {
            replicaManager.placement.apply(assignment, to: restore.target, of: restore.name.topic)
        }
        syncMove(of: restore, outOf: entry, in: directory)
    }

    private func rename(_ source: String, to target: String) throws(LogError) {
        try onDisk { () throws(FileError) in
            try context.node.world.fileSystem.rename(source, to: target)
        }
    }

    /// Makes the rename durable and removes the empty entry, and then requests checkpoint files that list the log.
    private func syncMove(
        of restore: Restore, outOf entry: SetAsideEntry, in directory: LogDirectoryHandle
    ) {
        let store = SetAsideStore(in: directory.path, on: context.node.world.fileSystem)
        let bound = LoopBound((self, restore), on: context.loop)
        directory.background.perform {
            let result = Result { () throws(FileError) in
                try store.fileSystem.syncDirectory(directory.path)
                try store.fileSystem.syncDirectory(store.path(of: entry))
                try store.remove(entry)
            }
            bound.post { restorer, restore in
                if case .failure(let error) = result {
                    restorer.replicaManager.failDirectory(directory, .file(error), restore.name)
                }
                restore.step = .checkpointing(round: directory.round)
                restorer.context.controlPlane?.run { $0.requestCheckpoints() }
            }
        }
    }

    /// Finishes restoring the log of a deleted topic. Afterwards, a restarted broker can open the restored log like any
    /// other log.
    ///
    /// The log directory's checkpoint files must first be rewritten with the restored log's offsets. If that has not
    /// happened yet, the method returns without finishing the restore.
    func finishIfCheckpointed(_ restore: Restore, since round: Int) {
        guard let partition = replicaManager.partitions[restore.target],
            !partition.directory.isOffline
        else {
            restore.step = .finished(.unavailable)
            return
        }
        guard partition.directory.areStaleEntriesRemoved(since: round) else { return }
        let log = partition.log
        do throws(LogError) {
            try log.endRetention()
        } catch {
            partition.storageFailed(error)
        }
        let end = log.logEndOffset
        restore.step = .finished(
            .inPlace(
                start: log.earliestOffset, end: end,
                lastEpoch: end > .zero
                    ? log.epoch(at: Offset(end.rawValue - 1)) ?? log.latestEpoch : nil,
                hasOpenTransactions: log.producers?.open.isEmpty == false))
    }
}
