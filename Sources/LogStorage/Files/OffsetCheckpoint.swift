internal import Bytes
public import Model
public import Ports

/// A file of one offset per partition in a log directory: `recovery-point-offset-checkpoint`,
/// `replication-offset-checkpoint` (high watermarks), `log-start-offset-checkpoint` and
/// `cleaner-offset-checkpoint`. Lines are `topic partition offset`.
public struct OffsetCheckpoint: Sendable {
    /// Which of the four.
    public enum Kind: String, Sendable, CaseIterable {
        case recoveryPoint = "recovery-point-offset-checkpoint"
        case highWatermark = "replication-offset-checkpoint"
        case logStart = "log-start-offset-checkpoint"
        case cleaner = "cleaner-offset-checkpoint"
    }

    private let file: AtomicFile

    public init(_ kind: Kind, in directory: String, on fileSystem: any FileSystem) {
        file = AtomicFile(
            fileSystem: fileSystem, path: PathName.join(directory, kind.rawValue))
    }

    /// What the file holds; nothing if there is none. A damaged file is `corruptFile`: the caller
    /// goes on as if it were missing, which costs a longer recovery but never data, and says so in
    /// the log.
    public func read() throws(LogError) -> [TopicPartition: Offset] { try contents().offsets }

    /// The same, and whether Kafka was the last to write it.
    func contents() throws(LogError) -> (offsets: [TopicPartition: Offset], areKafkas: Bool) {
        guard let bytes = try file.read() else { return ([:], false) }
        var offsets: [TopicPartition: Offset] = [:]
        for row in try CheckpointText.parse(bytes, fieldCount: 3, path: file.path) {
            guard let partition = Int32(row[1]), partition >= 0,
                let offset = Int64(row[2]), offset >= 0
            else { throw .corruptFile(path: file.path, reason: "a line whose numbers are none") }
            offsets[TopicPartition(Identifier(String(row[0])), partition)] = Offset(offset)
        }
        return (offsets, CheckpointText.isKafkas(bytes))
    }

    /// Replaces the file durably. Blocks on the disk: call it from the directory's own thread.
    public func write(_ offsets: [TopicPartition: Offset]) throws(FileError) {
        let lines = offsets.sorted { $0.key < $1.key }.map {
            "\($0.key.topic) \($0.key.partition) \($0.value.rawValue)"
        }
        try file.replace(with: CheckpointText.render(lines))
    }
}
