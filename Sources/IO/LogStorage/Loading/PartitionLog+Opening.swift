internal import Bytes
public import LogDirectories
public import LogIntegrity
public import Model
public import Ports

/// Opens a partition log from its directory. `LogLoader` performs the actual loading and recovery.
extension PartitionLog {
    /// Opens the log in `directory`. If the directory does not exist, the first append creates it.
    ///
    /// Blocks on disk I/O. After an unclean shutdown, this method reads all batches above the recovery point.
    /// - Parameters:
    ///   - topicID: the topic ID that the file `partition.metadata` must contain, or nil to accept the stored ID.
    ///   - salvage: how recovery preserves corrupt data. Pass nil if this log is only a copy, and the original log
    ///     still has the records.
    ///   - newID: the ID that the log gets if it has no valid manifest file. By default the ID is derived from
    ///     `directory` and `now`.
    ///   - progress: called with the number of segments that remain to be opened or recovered.
    /// - Throws: `topicIDMismatch`, `oldFormat`, `midLogCorruption`, `missingRecords` or `.file`. For other kinds of
    ///   corruption, the method truncates the log or reports the corruption in the log's `health` property.
    public static func open(
        _ partition: TopicPartition, topicID: TopicID?, in directory: String,
        configuration: LogConfiguration = LogConfiguration(),
        history: LogCheckpointState = LogCheckpointState(), salvage: SalvagePolicy? = nil,
        newID: LogIdentity? = nil,
        on fileSystem: any FileSystem, now: Timestamp, progress: ((Int) -> Void)? = nil
    ) throws(LogError) -> PartitionLog {
        let path = SharedBytes(utf8: directory)
        let id =
            newID
            ?? LogIdentity(
                UUID(
                    high: UInt64(path.crc32c(0..<path.count)), low: UInt64(bitPattern: now.rawValue)
                ))
        var report = LogRecoveryReport()
        while true {
            let local = LocalLog(in: directory, id: id, on: fileSystem, now: now)
            let log = PartitionLog(
                partition, topicID: topicID, local: local, configuration: configuration)
            log.recoveryPointWritten(history.recoveryPoint)
            (log.cleanedUpTo, log.recoveryReport) = (history.cleanedUpTo, report)
            guard let names = try log.listFiles() else { return log }
            try log.checkTopicID()
            try log.rejectLegacyFormat(names)
            let loader = LogLoader(
                log: log, history: history, salvage: salvage, now: now, progress: progress)
            guard try loader.load(names) else {
                report = log.recoveryReport
                continue
            }
            // Write the topic id now. Otherwise a recreated topic with the same name would adopt this directory.
            if topicID != nil { try log.ensureFilesExist() }
            // Startup opens thousands of logs, and after a crash each holds a file descriptor until it is synced.
            if fileSystem.descriptorPressure > .ample { try log.complete(log.prepareFlush()) }
            log.releaseFiles()
            return log
        }
    }

    /// Returns the names of the files in the log's directory, or nil if the directory does not exist.
    private func listFiles() throws(LogError) -> [String]? {
        do throws(FileError) {
            return try fileSystem.list(directory).filter { !$0.isDirectory }.map(\.name)
        } catch {
            if error.kind == .notFound { return nil }
            throw .file(error)
        }
    }

    /// Throws `oldFormat` if the log starts with message format v0 or v1. Such messages can only be at the start of a
    /// log. This check runs before recovery, which would treat them as corruption.
    private func rejectLegacyFormat(_ names: [String]) throws(LogError) {
        let logs = names.compactMap { SegmentFileName($0) }.filter { $0.kind == .log }
        for name in logs.sorted(by: { $0.offset < $1.offset }) {
            let path = PathName.join(directory, name.description)
            let file = try onDisk { () throws(FileError) in try fileSystem.open(path, .read) }
            file.trackUnverifiedReads()
            guard try file.sizeOnDisk() > 0 else { continue }
            return try LegacyMessageDetector.rejectIfPresent(in: file, at: 0)
        }
    }

    private func checkTopicID() throws(LogError) {
        state = .present(hasMetadata: false)
        let file = PartitionMetadataFile(in: directory, on: fileSystem)
        do throws(LogError) {
            guard let found = try file.read() else { return }
            if let topicID, topicID != .zero, topicID != found {
                throw .topicIDMismatch(path: file.file.path, found: found, expected: topicID)
            }
            topicID = found
            state = .present(hasMetadata: true)
        } catch .corruptFile(let path, _) {
            // The caller has the topic id from the cluster metadata, so the file is rewritten.
            recoveryReport.repairedFiles.append(path)
        } catch {
            throw error
        }
    }

}
