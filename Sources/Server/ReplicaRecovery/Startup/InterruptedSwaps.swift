internal import LogDirectories
internal import LogIntegrity
internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import ServerCore
internal import Telemetry

/// The startup step that handles a partition that has a future log (KIP-113) but no current log. This can happen if the
/// broker crashes while it replaces the current log with the future log (docs/design/storage.md).
struct InterruptedSwaps {
    typealias Contents = [DirectoryID: LogDirectory.Contents]

    let node: Node
    let directories: [LogDirectoryHandle]
    let areAllDirectoriesOnline: Bool
    let now: Timestamp

    /// Makes each future log the current log of its partition, if the partition has no current log. While a log
    /// directory is offline, the missing current log may be in that directory. In that case, this method promotes only
    /// the future logs that are known to be complete.
    func promoteFutureLogs(_ contents: inout Contents) throws(FileError) {
        let evidence = SwapEvidence(in: contents.values)
        var futures = directories.flatMap { directory in
            (contents[directory.id]?.futures ?? []).map { (directory, name: $0.0, path: $0.1) }
        }
        let isComplete = evidence.isComplete(futureLogAt:)
        // A partition can have two future logs: a complete log, and an incomplete log from a cancelled move. The loop
        // below makes the partition's first future log the current log, so put the complete logs first.
        futures =
            futures.filter { isComplete($0.path) }
            + futures.filter { areAllDirectoriesOnline && !isComplete($0.path) }
        var present = Set(contents.values.flatMap { $0.logs.map(\.partition) })
        for (directory, name, path) in futures where present.insert(name).inserted {
            // The partition has no current log. There are two possible causes:
            // - The broker renamed the current log to `*-delete` in order to replace it with the future log. In this
            //   case, the future log is complete.
            // - The current log was lost, and no `*-delete` log exists. The future log may lack the latest records, so
            //   mark it as incomplete.
            if !evidence.hasDeletedLog(forLogAt: path) {
                try markAsIncomplete(name, at: path)
            }
            try promote(name, at: path, in: directory, &contents)
        }
    }

    /// Sets aside the old logs that were replaced just before the previous process stopped. Call this method after
    /// `promoteFutureLogs`.
    ///
    /// After a rebuild, the old log must move to the set-aside store. This method performs the moves that are still
    /// outstanding.
    ///
    /// - Returns: The paths of the old logs. The caller must not remove these paths, although they are named like
    ///   deleted logs.
    func setAsideRebuiltLogs(_ contents: Contents) -> Set<String> {
        let (evidence, log) = (SwapEvidence(in: contents.values), node.logging.log("storage"))
        var kept: Set<String> = []
        for directory in directories {
            let store = SetAsideStore(in: directory.path, on: node.world.fileSystem)
            for path in contents[directory.id]?.deleted ?? [] {
                do throws(FileError) {
                    let entry = try store.moveInIfRebuilt(
                        logAt: path, evidence, now: now, uniqueID: { node.world.entropy.next() },
                        reportRemoval: log.removalDecided)
                    guard let entry else { continue }
                    log.recordsSetAside(entry)
                } catch {
                    // The old log at `path` could not be moved to the set-aside store, for example because the disk is
                    // full. This error must not prevent the broker from starting, so only log a warning. The next
                    // startup retries the move.
                    log.warn("setAsideFailed", ["path": path, "cause": error])
                }
                kept.insert(path)
            }
        }
        return kept
    }

    /// Returns the paths in `deleted` that can be removed from the disk now. Each path is a log that is marked for
    /// deletion.
    ///
    /// A marked log is kept if a log directory is offline and the broker has found no current log for the same
    /// partition. In that case, the replica may have been moved to the offline directory. The marked log may then be
    /// the only readable copy on this broker.
    func removable(_ deleted: [String], _ contents: Contents) -> [String] {
        SwapEvidence(in: contents.values)
            .removable(
                deleted, areAllDirectoriesReadable: areAllDirectoriesOnline,
                on: node.world.fileSystem)
    }

    /// Durably marks a future log as incomplete. The partition's current log was lost while it was being copied to the
    /// future log, so the future log may lack acknowledged records. The mark makes the controller prefer other replicas
    /// in a leader election.
    private func markAsIncomplete(_ name: TopicPartition, at path: String) throws(FileError) {
        do throws(LogError) {
            let future = try PartitionLog.open(
                name, topicID: nil, in: path,
                newID: LogIdentity(UUID.random { node.world.entropy.next() }),
                on: node.world.fileSystem, now: now)
            defer { future.closeWithoutSync() }
            // A future log that was never synced has no topic ID. Skip such a log, because a later step of the startup
            // treats it as a stray log and does not use it.
            guard future.topicID != nil else { return }
            try future.markIncomplete()
        } catch .file(let error) {
            throw error
        } catch {
            // The future log is corrupt. Only warn here. Log recovery reports the corruption later, when it opens this
            // log as the partition's current log.
            node.logging.log("storage").warn("futureLogOpenFailed", ["path": path, "cause": error])
        }
    }

    private func promote(
        _ name: TopicPartition, at path: String, in directory: LogDirectoryHandle,
        _ contents: inout Contents
    ) throws(FileError) {
        let (id, target) = (directory.id, directory.path(of: name))
        try node.world.fileSystem.rename(path, to: target)
        try node.world.fileSystem.syncDirectory(directory.path)
        node.logging.log("storage").info("futureLogPromoted", ["partition": name, "path": target])
        let all = Array(contents.values)
        contents[id]?.recordPromotion(of: name, from: path, to: target, among: all)
    }
}
