public import Model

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
    private let currentPartitions: Set<Substring>
    /// The current logs, keyed by `<topic>-<partition>`. A long topic name is shortened in the key, exactly as in the
    /// directory name of a deleted log.
    private let currentLogs: [Substring: [(partition: TopicPartition, path: String)]]

    public init(in contents: some Collection<LogDirectory.Contents>) {
        deletedLogs = Set(contents.flatMap(\.deleted).map(Self.nameWithoutSuffix))
        deletedPartitions = Set(deletedLogs.map(Self.partitionName))
        currentPartitions = Set(contents.flatMap { $0.logs.map { $0.partition.description[...] } })
        currentLogs = Dictionary(grouping: contents.flatMap(\.logs)) {
            Self.partitionName(
                Self.nameWithoutSuffix(LogDirectoryName.deleted($0.partition, .zero)))
        }
    }

    /// Returns the partition's current logs in all log directories, sorted by path. The caller can check whether one of
    /// these logs has replaced the deleted log at `path`.
    ///
    /// - Parameter path: The directory of a deleted log of the partition. The directory's name ends in `-delete`.
    public func possibleReplacements(ofLogAt path: String)
        -> [(partition: TopicPartition, path: String)]
    {
        currentLogs[Self.partitionName(Self.nameWithoutSuffix(path)), default: []]
            .sorted { $0.path < $1.path }
    }

    /// Returns true if the future log at `path` is complete. A future log is known to be complete if the log that it
    /// replaces has already been renamed to a `-delete` name with the future log's unique ID.
    public func isComplete(futureLogAt path: String) -> Bool {
        deletedLogs.contains(Self.nameWithoutSuffix(path))
    }

    /// Returns true if a log with the `-delete` suffix exists for the same partition as the future log at `path`.
    public func hasDeletedLog(forLogAt path: String) -> Bool {
        deletedPartitions.contains(Self.partitionName(Self.nameWithoutSuffix(path)))
    }

    /// Returns the paths in `deleted` whose files can be removed. Each path is a log with the `-delete` suffix.
    ///
    /// While a log directory is unreadable, a `-delete` log may be the only readable copy of its partition, because the
    /// future log that replaced it may be in the unreadable directory. A `-delete` log is then removable only if a
    /// readable directory has a current log for the same partition.
    public func removable(_ deleted: [String], areAllDirectoriesReadable: Bool) -> [String] {
        guard !areAllDirectoriesReadable else { return deleted }
        return deleted.filter {
            currentPartitions.contains(Self.partitionName(Self.nameWithoutSuffix($0)))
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
        // The future log is now the current log, so it needs the partition's entries in the checkpoint files. These
        // entries are in the log directory of the replaced log, so search all log directories.
        func row(_ rows: KeyPath<Self, [TopicPartition: Offset]>) -> Offset? {
            all.compactMap { $0[keyPath: rows][name] }.max()
        }
        recoveryPoints[name] = row(\.recoveryPoints)
        logStarts[name] = row(\.logStarts)
        highWatermarks[name] = row(\.highWatermarks)
        // Clear the cleaner offset, because it shows how far the replaced log was compacted. The future log that
        // replaces it may have been copied from the leader, and the leader may not have compacted that far.
        cleanerOffsets[name] = nil
        futures.removeAll { $0.path == path }
    }
}
