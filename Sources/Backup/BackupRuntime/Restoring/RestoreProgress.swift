internal import BackupCore
internal import Bytes
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports

/// The durable progress of a node's restore. The progress file lets an interrupted restore resume, or continue to a
/// later restore point.
///
/// The file has Kafka's checkpoint format. Its entries are `layout pointSequence nextSequence`, then `logs count
/// nextLogID`, and then `directory logID end` for each log.
struct RestoreProgress {
    /// The progress of one log: the batches from the backup that have been written and synced.
    struct Log: Equatable {
        let id: LogID
        /// The end offset of the batches from the backup. The markers that the restore appends start at this offset.
        let end: Offset
    }

    static let fileName = ".martlet_restore"

    /// A checksum of all inputs that determine which logs the node stores, and in which directories. If the checksum
    /// differs from the stored checksum, the restore starts from the beginning.
    let layout: String
    /// The sequence number of the backup object that holds the restore point.
    var pointSequence: Int64
    /// The sequence number of the backup object at which a resumed restore continues. All earlier objects have been
    /// restored completely.
    var nextSequence: Int64 = 0
    /// The backup's next log ID at the restore point. Logs with this ID or a higher ID were first copied after the
    /// restore point.
    var nextLogID = LogID(0)
    /// The restore progress of each partition's log, keyed by the name of the log's directory.
    var logs: [String: Log] = [:]

    /// Reads the progress file in `directory`. Returns nil if there is no progress file.
    static func read(in directory: String, on fileSystem: any FileSystem) throws(LogError) -> Self?
    {
        let file = AtomicFile(fileSystem: fileSystem, path: PathName.join(directory, fileName))
        guard let bytes = try file.read() else { return nil }
        var progress: Self?
        let entries = try CheckpointFileFormat.parse(bytes, fieldCount: 3, path: file.path)
        for (index, fields) in entries.enumerated() {
            guard let first = Int64(fields[1]), let second = Int64(fields[2]), second >= 0 else {
                throw .corruptFile(path: file.path, reason: "an entry is not a number")
            }
            if index == 0 {
                progress = Self(
                    layout: String(fields[0]), pointSequence: first, nextSequence: second)
            } else if index == 1 {
                progress?.nextLogID = LogID(second)
            } else {
                progress?.logs[String(fields[0])] = Log(id: LogID(first), end: Offset(second))
            }
        }
        return progress
    }

    func write(in directory: String, on fileSystem: any FileSystem) throws(FileError) {
        let header = [
            "\(layout) \(pointSequence) \(nextSequence)",
            "logs \(logs.count) \(nextLogID.rawValue)",
        ]
        let lines = logs.sorted { $0.key < $1.key }.map {
            "\($0.key) \($0.value.id.rawValue) \($0.value.end.rawValue)"
        }
        try AtomicFile(fileSystem: fileSystem, path: PathName.join(directory, Self.fileName))
            .replace(
                with: CheckpointFileFormat.render(header + lines))
    }
}
