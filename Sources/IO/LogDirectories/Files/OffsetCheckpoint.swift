internal import Bytes
public import Model
public import Ports

/// A checkpoint file with one offset per partition (Kafka's `OffsetCheckpointFile`):
/// `recovery-point-offset-checkpoint`,
/// `replication-offset-checkpoint` (high watermarks), `log-start-offset-checkpoint` and
/// `cleaner-offset-checkpoint`. Lines are `topic partition offset`.
public struct OffsetCheckpoint: Sendable {
    /// The four checkpoint files of a log directory. The raw value is the file name.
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

    /// Reads the checkpointed offset of each partition. The result is empty if the file does not exist. Throws
    /// `corruptFile` for a corrupt file. The caller should log that and treat the file as missing, which lengthens
    /// recovery but loses no data.
    public func read() throws(LogError) -> [TopicPartition: Offset] { try contents().offsets }

    /// Like `read`, but also returns whether Kafka last wrote the file.
    func contents() throws(LogError) -> (offsets: [TopicPartition: Offset], writtenByKafka: Bool) {
        var contents = try allEntries()
        contents.offsets[.metadata] = nil
        return contents
    }

    /// Returns the offset that this checkpoint file stores for the metadata log. The method `read` omits this entry. A
    /// controller adds the entry to the high watermark checkpoint of each log directory (docs/design/quorum.md). Apache
    /// Kafka ignores the entry.
    public func metadataOffset() throws(LogError) -> Offset? { try allEntries().offsets[.metadata] }

    private func allEntries() throws(LogError) -> (
        offsets: [TopicPartition: Offset], writtenByKafka: Bool
    ) {
        guard let bytes = try file.read() else { return ([:], false) }
        // Kafka creates its checkpoint files empty, and fills them at the first checkpoint.
        guard !bytes.isEmpty else { return ([:], true) }
        var offsets: [TopicPartition: Offset] = [:]
        for row in try CheckpointFileFormat.parse(bytes, fieldCount: 3, path: file.path) {
            guard let partition = Int32(row[1]), partition >= 0,
                let offset = Int64(row[2]), offset >= 0
            else { throw .corruptFile(path: file.path, reason: "a line has an invalid number") }
            offsets[TopicPartition(Identifier(String(row[0])), partition)] = Offset(offset)
        }
        return (offsets, CheckpointFileFormat.isWrittenByKafka(bytes))
    }

    /// Durably replaces the checkpoint file with `offsets`. Blocks on disk I/O, so call it on the log directory's
    /// thread.
    public func write(_ offsets: [TopicPartition: Offset]) throws(FileError) {
        try write(entries: CheckpointEntries(offsets))
    }

    public func write(entries: CheckpointEntries) throws(FileError) {
        try file.replace(with: Self.render(entries))
    }

    /// Stores the offsets like `write`. If the file already has these offsets, this method only syncs the file. The
    /// sync lets an idle node detect a failed or stalled disk.
    public func update(_ entries: CheckpointEntries) throws(FileError) {
        let (bytes, fileSystem) = (Self.render(entries), file.fileSystem)
        if fileSystem.exists(file.path) {
            let stored = try fileSystem.open(file.path, .readWrite)
            defer { stored.close() }
            if try stored.read(at: 0, count: bytes.count + 1) == bytes {
                do throws(FileError) {
                    try stored.sync()
                    // Sync the directory too. An earlier process may have been killed after it renamed the file into
                    // place, but before it synced the directory.
                    return try fileSystem.syncDirectory(file.directory)
                } catch {
                    throw error.asSyncFailure
                }
            }
        }
        try file.replace(with: bytes)
    }

    private static func render(_ entries: CheckpointEntries) -> SharedBytes {
        let rows = entries.sorted
        return CheckpointFileFormat.render(count: rows.count) { index, writer in
            writer.utf8(rows[index].name.topic.text)
            writer.int8(Int8(UInt8(ascii: " ")))
            writer.utf8(String(rows[index].name.partition))
            writer.int8(Int8(UInt8(ascii: " ")))
            writer.utf8(String(rows[index].offset.rawValue))
        }
    }
}
