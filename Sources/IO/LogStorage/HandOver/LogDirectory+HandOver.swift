public import LogDirectories
public import Model
internal import Ports

/// The last step of a log directory's hand-over. Both a clean shutdown and the offline commands perform this step.
extension LogDirectory {
    /// Removes the guard. If the log directory is not ready for Kafka, this method keeps the guard and returns the
    /// reasons. Blocks on disk I/O.
    ///
    /// The caller must have closed the logs, written the checkpoint files and emptied the journal.
    ///
    /// - Parameter closedLogs: The logs that the caller has closed. If a replica's move between log directories is
    ///   suspended, the set also includes that replica's future log.
    /// - Parameter known: The problems that the caller has already found in the closed logs. Any such problem means
    ///   that the log directory is not ready for Kafka.
    /// - Parameter directories: The paths of the node's readable log directories.
    public func removeGuard(
        afterClosing closedLogs: Set<TopicPartition>, unless known: [HandOverObstacle],
        among directories: [String]
    ) throws(LogError) -> [HandOverObstacle] {
        var obstacles = known
        for (name, logPath) in try Self.logs(in: path, on: fileSystem) {
            if logPath == path(of: name) {
                // A log is ready for Apache Kafka if the caller has closed it. A log in a legacy message format is also
                // ready, because Martlet never changes such a log. Report every other log as unfinished.
                guard !closedLogs.contains(name),
                    try !ReadOnlyLog(in: logPath, on: fileSystem).usesLegacyFormat()
                else { continue }
                obstacles.append(.unfinishedLog(name))
            } else if hasCurrentLog(of: name, among: directories) {
                if closedLogs.contains(name), !hasCurrentLog(of: name, among: [path]) { continue }
                // Remove the future log. It may be incomplete, and Kafka could replace the current log with it.
                try onDisk { () throws(FileError) in try fileSystem.removeTree(logPath) }
            } else {
                obstacles.append(.orphanedFutureLog(name))
            }
        }
        guard obstacles.isEmpty else { return obstacles }
        // Sync the directory before removing the guard. The sync makes the above deletions of future logs durable.
        // Without the sync, a deleted future log could reappear after a power loss, and Kafka could use that log.
        try syncing { () throws(FileError) in try fileSystem.syncDirectory(path) }
        try kafkaGuard.remove()
        return []
    }

    func hasCurrentLog(of partition: TopicPartition, among directories: [String]) -> Bool {
        directories.contains { fileSystem.exists(PathName.join($0, partition.description)) }
    }
}
