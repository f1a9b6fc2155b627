internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import ServerCore
internal import Telemetry

/// The startup step for the future logs that have no current log (decision 0024).
///
/// A swap gives the old log the `-delete` suffix and the unique ID of the future log, and then renames the future log.
/// Such an old log therefore proves that the future log is complete.
struct InterruptedSwaps {
    typealias Contents = [DirectoryID: LogDirectory.Contents]

    let node: Node
    let directories: [LogDirectoryHandle]
    let areAllDirectoriesOnline: Bool
    let now: Timestamp

    /// Makes each future log that has no current log the partition's current log. A future log that is not known to be
    /// complete is not promoted while a log directory is offline, because the current log may be in that directory.
    func promoteFutureLogs(_ contents: inout Contents) throws(FileError) {
        let deleted = Set(contents.values.flatMap(\.deleted).map(Self.nameWithoutSuffix))
        let deletedPartitions = Set(deleted.map(Self.partitionName))
        var futures = directories.flatMap { directory in
            (contents[directory.id]?.futures ?? []).map { (directory, name: $0.0, path: $0.1) }
        }
        let isComplete = { (path: String) in deleted.contains(Self.nameWithoutSuffix(path)) }
        // A cancelled move can have left a second future log, which must not be preferred to a complete future log.
        futures =
            futures.filter { isComplete($0.path) }
            + futures.filter { areAllDirectoriesOnline && !isComplete($0.path) }
        var present = Set(contents.values.flatMap { $0.logs.map(\.partition) })
        for (directory, name, path) in futures where present.insert(name).inserted {
            // The current log counts as lost only if the broker itself has not deleted that log.
            if !deletedPartitions.contains(Self.partitionName(Self.nameWithoutSuffix(path))) {
                try markAsIncomplete(name, at: path)
            }
            try promote(name, at: path, in: directory, &contents)
        }
    }

    /// Returns the paths in `deleted` whose files can be removed. While a log directory is offline, an old log stays
    /// unless its partition has a current log, because the replacement may be on the failed disk.
    func removable(_ deleted: [String], _ contents: Contents) -> [String] {
        guard !areAllDirectoriesOnline else { return deleted }
        let present = Set(contents.values.flatMap { $0.logs.map { $0.partition.description[...] } })
        return deleted.filter { present.contains(Self.partitionName(Self.nameWithoutSuffix($0))) }
    }

    /// Returns `<topic>-<n>.<unique ID>` for the path of a future log or a deleted log.
    private static func nameWithoutSuffix(_ path: String) -> Substring {
        let name = path.split(separator: "/").last ?? ""
        return name[..<(name.lastIndex(of: "-") ?? name.endIndex)]
    }

    /// Returns `<topic>-<n>` for a result of `nameWithoutSuffix`.
    private static func partitionName(_ name: Substring) -> Substring {
        name[..<(name.lastIndex(of: ".") ?? name.endIndex)]
    }

    /// Durably records that a future log may lack acknowledged records, because its source log has disappeared before
    /// the swap. The controller then prefers the other replicas.
    private func markAsIncomplete(_ name: TopicPartition, at path: String) throws(FileError) {
        do throws(LogError) {
            let future = try PartitionLog.open(
                name, topicID: nil, in: path,
                newID: LogIdentity(UUID.random { node.world.entropy.next() }),
                on: node.world.fileSystem, now: now)
            defer { future.closeWithoutSync() }
            // A future log that was never synced has no topic ID, and becomes a stray log.
            guard future.topicID != nil else { return }
            try future.markUnreliable(from: future.logEndOffset)
        } catch .file(let error) {
            throw error
        } catch {
            // The log is damaged. Its recovery as the current log finds and reports that damage.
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
        contents[id]?.logs.append((name, target))
        // The old directory's checkpoint entries also apply to the copy.
        let all = Array(contents.values)
        func row(_ rows: KeyPath<LogDirectory.Contents, [TopicPartition: Offset]>) -> Offset? {
            all.compactMap { $0[keyPath: rows][name] }.max()
        }
        contents[id]?.recoveryPoints[name] = row(\.recoveryPoints)
        contents[id]?.logStarts[name] = row(\.logStarts)
        contents[id]?.highWatermarks[name] = row(\.highWatermarks)
        // The cleaner offset is omitted, because a copy of the leader's log can have records to compact below it.
        contents[id]?.cleanerOffsets[name] = nil
        contents[id]?.futures.removeAll { $0.path == path }
    }
}
