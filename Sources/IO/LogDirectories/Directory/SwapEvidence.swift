public import Model
public import Ports

/// Finds out how far an interrupted swap has progressed, from the subdirectory names in the node's readable log
/// directories. In a *swap*, a future log replaces a partition's current log (docs/design/storage.md). This type is
/// used when a broker starts, and when a stopped node's files are prepared for Apache Kafka.
///
/// A swap begins only when the future log is complete, and has two steps:
///
/// 1. Rename the current log's directory. The new name contains the future log's unique ID and ends in `-delete`.
/// 2. Rename the future log's directory, so that it becomes the current log.
///
/// If a `-delete` directory has the unique ID of a future log, step 1 has happened, so that future log is complete.
public struct SwapEvidence {
    private let deletedLogs: Set<Substring>
    private let deletedPartitions: Set<Substring>
    /// The partitions' current logs (as opposed to future or deleted logs), keyed by `<topic>-<partition>`.
    ///
    /// The keys are matched against the directory names of deleted logs. Those names shorten a long topic name, so the
    /// keys shorten it in the same way.
    private let currentLogs: [Substring: [(partition: TopicPartition, path: String)]]

    public init(in contents: some Collection<LogDirectory.Contents>) {
        deletedLogs = Set(contents.flatMap(\.deleted).map(Self.nameWithoutSuffix))
        deletedPartitions = Set(deletedLogs.map(Self.partitionName))
        currentLogs = Dictionary(grouping: contents.flatMap(\.logs)) {
            Self.partitionName(
                Self.nameWithoutSuffix(LogDirectoryName.deleted($0.partition, .zero)))
        }
    }

    /// Returns the current logs that belong to the same partition as the deleted log at `path`. Any of these logs may
    /// have replaced the deleted log. The result covers all log directories, and is sorted by path.
    ///
    /// - Parameter path: The directory of a deleted log. The directory's name ends in `-delete`.
    public func possibleReplacements(ofLogAt path: String)
        -> [(partition: TopicPartition, path: String)]
    {
        currentLogs[Self.partitionName(Self.nameWithoutSuffix(path)), default: []]
            .sorted { $0.path < $1.path }
    }

    /// Returns true if the future log at `path` is known to be complete.
    ///
    /// When a future log is complete, the broker renames the directory of the partition's current log. The new name
    /// contains the future log's unique ID and ends in `-delete`. This method checks whether such a directory exists.
    public func isComplete(futureLogAt path: String) -> Bool {
        deletedLogs.contains(Self.nameWithoutSuffix(path))
    }

    /// Returns true if a log with the `-delete` suffix exists for the same partition as the future log at `path`.
    public func hasDeletedLog(forLogAt path: String) -> Bool {
        deletedPartitions.contains(Self.partitionName(Self.nameWithoutSuffix(path)))
    }

    /// Returns the logs in `deleted` that are safe to remove from disk. Each element is the path of a log with the
    /// `-delete` suffix.
    ///
    /// If all log directories are readable, all these logs are safe to remove. Otherwise, a `-delete` log may be the
    /// only readable copy of its partition, because its replacement may be in an unreadable directory. The method then
    /// returns a `-delete` log only if the partition's current log is in a readable directory.
    public func removable(
        _ deleted: [String], areAllDirectoriesReadable: Bool, on fileSystem: any FileSystem
    ) -> [String] {
        guard !areAllDirectoriesReadable else { return deleted }
        return deleted.filter { path in
            possibleReplacements(ofLogAt: path).contains { current in
                guard LogDirectoryName.isShortened(current.partition) else { return true }
                // Several topics can share a shortened name.
                let id = LogDirectory.topicID(ofLogAt: path, on: fileSystem)
                return id != nil
                    && id == LogDirectory.topicID(ofLogAt: current.path, on: fileSystem)
            }
        }
    }

    /// Returns the directory name of a future log or a deleted log without its `-future` or `-delete` suffix. The
    /// result has the form `<topic>-<partition>.<unique ID>`.
    private static func nameWithoutSuffix(_ path: String) -> Substring {
        let name = path.split(separator: "/").last ?? ""
        return name[..<(name.lastIndex(of: "-") ?? name.endIndex)]
    }

    /// Removes the unique ID from a directory name of the form `<topic>-<partition>.<unique ID>`.
    private static func partitionName(_ name: Substring) -> Substring {
        name[..<(name.lastIndex(of: ".") ?? name.endIndex)]
    }
}

extension LogDirectory.Contents {
    /// Records that the future log at `path` has been renamed to `target`, and is now the partition's current log.
    ///
    /// - Parameter all: The contents of all readable log directories.
    public mutating func recordPromotion(
        of name: TopicPartition, from path: String, to target: String, among all: [Self]
    ) {
        logs.append((name, target))
        // The renamed log inherits the checkpointed offsets of the log that it replaces. The replaced log may have been
        // in another log directory, so search the checkpoint files of all log directories.
        func row(_ rows: KeyPath<Self, [TopicPartition: Offset]>) -> Offset? {
            all.compactMap { $0[keyPath: rows][name] }.max()
        }
        recoveryPoints[name] = row(\.recoveryPoints)
        logStarts[name] = row(\.logStarts)
        highWatermarks[name] = row(\.highWatermarks)
        // Clear the log cleaner's checkpoint offset, because that offset belongs to the old log. The future log may be
        // a copy of the leader's log, which may be less compacted than the old log was.
        cleanerOffsets[name] = nil
        futures.removeAll { $0.path == path }
    }
}
