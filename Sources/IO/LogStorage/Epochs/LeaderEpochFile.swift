internal import Bytes
internal import LogDirectories
internal import Model
internal import Ports

/// The `leader-epoch-checkpoint` file, which has one `epoch startOffset` line per leader epoch of a log (Kafka's
/// `LeaderEpochCheckpointFile`).
struct LeaderEpochFile {
    static let name = "leader-epoch-checkpoint"

    let file: AtomicFile
    private let fileSystem: any FileSystem

    init(in directory: String, on fileSystem: any FileSystem) {
        self.fileSystem = fileSystem
        file = AtomicFile(fileSystem: fileSystem, path: PathName.join(directory, Self.name))
    }

    /// Reads the leader epochs and their start offsets. Returns nil if the file does not exist. Throws if the epochs or
    /// the offsets do not ascend.
    func read() throws(LogError) -> [LeaderEpochCache.Entry]? {
        guard let bytes = try file.read() else { return nil }
        return try Self.parse(bytes, path: file.path)
    }

    /// Returns true if the file has entries but no checksum. Apache Kafka writes the file without a checksum, whereas
    /// Martlet adds a checksum.
    func lacksChecksum() throws(LogError) -> Bool {
        try file.read().map(CheckpointFileFormat.isWrittenByKafka) ?? false
    }

    /// Parses the contents of a checkpoint file. `path` appears in errors.
    static func parse(_ bytes: SharedBytes, path: String) throws(LogError)
        -> [LeaderEpochCache.Entry]
    {
        var entries: [LeaderEpochCache.Entry] = []
        for row in try CheckpointFileFormat.parse(bytes, fieldCount: 2, path: path) {
            guard let epoch = Int32(row[0]), epoch >= 0, let offset = Int64(row[1]), offset >= 0
            else { throw .corruptFile(path: path, reason: "a line has an invalid number") }
            let entry = LeaderEpochCache.Entry(
                epoch: LeaderEpoch(epoch), startOffset: Offset(offset))
            if let last = entries.last {
                guard last.epoch < entry.epoch, last.startOffset <= entry.startOffset else {
                    throw .corruptFile(path: path, reason: "epochs are not in ascending order")
                }
            }
            entries.append(entry)
        }
        return entries
    }

    /// Replaces the leader epoch checkpoint file. If `isDurable` is false, the caller must sync it later.
    func write(_ entries: [LeaderEpochCache.Entry], isDurable: Bool) throws(FileError) {
        try file.replace(with: Self.render(entries), isDurable: isDurable)
    }

    /// Writes the next version of the file under another name. The caller must sync the returned path before it calls
    /// `installStaged`.
    func stage(_ entries: [LeaderEpochCache.Entry]) throws(FileError) -> SyncPath {
        try fileSystem.open(stagedPath, .replace).write([Self.render(entries)], at: 0)
        return .file(stagedPath)
    }

    /// Replaces the file with its staged version. The caller must sync the directory later.
    func installStaged() throws(FileError) { try fileSystem.rename(stagedPath, to: file.path) }

    private var stagedPath: String { file.path + ".next" + AtomicFile.temporarySuffix }

    static func render(_ entries: [LeaderEpochCache.Entry]) -> SharedBytes {
        CheckpointFileFormat.render(
            entries.map { "\($0.epoch.rawValue) \($0.startOffset.rawValue)" })
    }
}
