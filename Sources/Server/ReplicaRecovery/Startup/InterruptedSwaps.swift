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
        // Put the complete future logs first, because only the first future log of a partition is promoted. A partition
        // can have a second, incomplete future log that a cancelled move has left behind.
        futures =
            futures.filter { isComplete($0.path) }
            + futures.filter { areAllDirectoriesOnline && !isComplete($0.path) }
        var present = Set(contents.values.flatMap { $0.logs.map(\.partition) })
        for (directory, name, path) in futures where present.insert(name).inserted {
            // The partition has no current log. Normally, the broker has renamed that log to `*-delete` because the
            // future log was complete and was about to replace it. If no `*-delete` log exists, the current log was
            // lost instead. The future log may not have caught up by then, so mark it as incomplete.
            if !evidence.hasDeletedLog(forLogAt: path) {
                try markAsIncomplete(name, at: path)
            }
            try promote(name, at: path, in: directory, &contents)
        }
    }

    /// Cleans up after the log replacements that were in progress when the process stopped. A follower replaces its log
    /// after it has fetched a new copy from the leader (a rebuild). This method moves each replaced log into the
    /// set-aside store, which keeps removed records for an operator. Call this method after `promoteFutureLogs`.
    ///
    /// Returns the paths of the replaced logs. The caller must not remove these paths, although they are named like
    /// deleted logs.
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
                    // Only log the error, because a full disk must not prevent the broker from starting. The replaced
                    // log stays where it is, and the next startup tries to move it again.
                    log.warn("setAsideFailed", ["path": path, "cause": error])
                }
                kept.insert(path)
            }
        }
        return kept
    }

    /// Returns the paths in `deleted` whose logs can be removed from the disk now.
    ///
    /// While any log directory is offline, a deleted log is kept if the broker has found no current log for its
    /// partition. The replica may have been moved to the offline directory, and the deleted log may then be the only
    /// readable copy on this broker.
    func removable(_ deleted: [String], _ contents: Contents) -> [String] {
        SwapEvidence(in: contents.values)
            .removable(deleted, areAllDirectoriesReadable: areAllDirectoriesOnline)
    }

    /// Durably records that a future log may lack acknowledged records, because the log from which it was copied
    /// disappeared before the swap. The controller then prefers the other replicas.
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
