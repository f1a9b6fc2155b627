public import Bytes
public import Model
public import Ports

/// The store for the metadata quorum's snapshots and `quorum-state` file in `__cluster_metadata-0`.
///
/// A snapshot is named `<end offset, 20 digits>-<epoch, 10 digits>.checkpoint`. It is written with a `.part` suffix and
/// renamed once it is durable, so every visible snapshot is complete. All methods may block on disk I/O.
public struct SnapshotStore: Sendable {
    public static let directoryName = TopicPartition.metadata.description
    static let suffix = ".checkpoint"
    static let partSuffix = ".checkpoint.part"
    /// The name of the file in which a node stores its current epoch, leader and vote.
    public static let quorumStateName = "quorum-state"
    /// The file with the bootstrap records for the first controller, which formatting writes to the metadata log
    /// directory.
    public static let bootstrapName = "bootstrap.checkpoint"

    /// The path of the `__cluster_metadata-0` directory, which contains the snapshots.
    public let directory: String
    let fileSystem: any FileSystem

    /// Creates the store in `metadataLogDirectory`, which is `metadata.log.dir` or the first of `log.dirs`.
    public init(in metadataLogDirectory: String, on fileSystem: any FileSystem) {
        directory = PathName.join(metadataLogDirectory, Self.directoryName)
        self.fileSystem = fileSystem
    }

    /// Lists the complete snapshots, oldest first.
    public func list() throws(LogError) -> [OffsetAndEpoch] {
        let entries: [DirectoryEntry]
        do throws(FileError) {
            entries = try fileSystem.list(directory)
        } catch {
            if error.kind == .notFound { return [] }
            throw .file(error)
        }
        var found: [OffsetAndEpoch] = []
        for entry in entries where !entry.isDirectory {
            if let id = Self.id(entry.name) { found.append(id) }
        }
        return found.sorted { $0.offset < $1.offset }
    }

    /// Removes incomplete (`.part`) and `.deleted` snapshots. Call this at startup, before any snapshot is written.
    public func removeLeftoverFiles() throws(LogError) {
        guard fileSystem.exists(directory) else { return }
        let directory = directory
        for entry in try onDisk({ () throws(FileError) in try fileSystem.list(directory) }) {
            let isLeftover =
                entry.name.hasSuffix(Self.partSuffix) || entry.name.hasSuffix(Self.deletedSuffix)
            guard isLeftover, !entry.isDirectory else { continue }
            let path = PathName.join(directory, entry.name)
            try onDisk { () throws(FileError) in try fileSystem.remove(path) }
        }
    }

    static let deletedSuffix = suffix + ".deleted"

    static func name(_ id: OffsetAndEpoch) -> String {
        PathName.padded(id.offset.rawValue, width: 20) + "-"
            + PathName.padded(Int64(id.epoch.rawValue), width: 10) + suffix
    }

    /// Parses a snapshot file name. Returns nil for any other name.
    static func id(_ name: String) -> OffsetAndEpoch? {
        guard name.hasSuffix(suffix) else { return nil }
        let parts = name.dropLast(suffix.count).split(
            separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, let offset = PathName.number(parts[0], width: 20),
            let number = PathName.number(parts[1], width: 10), let epoch = Int32(exactly: number)
        else { return nil }
        return OffsetAndEpoch(offset: Offset(offset), epoch: LeaderEpoch(epoch))
    }

    /// Returns the path of a snapshot, for use in messages to the operator.
    public func path(_ id: OffsetAndEpoch) -> String { PathName.join(directory, Self.name(id)) }

    /// Opens a snapshot for reading. Returns nil if it does not exist.
    public func open(_ id: OffsetAndEpoch) throws(LogError) -> SnapshotReader? {
        do throws(FileError) {
            let file = try fileSystem.open(path(id), .read)
            return SnapshotReader(id: id, file: file, size: try file.size())
        } catch {
            if error.kind == .notFound { return nil }
            throw .file(error)
        }
    }

    /// Starts a new snapshot, creating the directory if needed. An incomplete snapshot with the same id is overwritten.
    public func create(_ id: OffsetAndEpoch) throws(LogError) -> SnapshotWriter {
        let path = path(id)
        let directory = directory
        return try onDisk { () throws(FileError) in
            try fileSystem.createDirectory(directory, withParents: false)
            let file = try fileSystem.open(path + ".part", .replace)
            return SnapshotWriter(id: id, file: file, path: path, fileSystem: fileSystem)
        }
    }

    /// Removes the snapshots older than `id` and returns their ids. Open readers remain usable.
    @discardableResult
    public func removeAll(before id: OffsetAndEpoch) throws(LogError) -> [OffsetAndEpoch] {
        let removed = try list().filter { $0.offset < id.offset }
        for old in removed {
            let path = path(old)
            try onDisk { () throws(FileError) in try fileSystem.remove(path) }
        }
        return removed
    }

    // MARK: Vote and epoch

    /// Returns the contents of `quorum-state`, or nil if it does not exist. A leftover `.tmp` file is ignored.
    public func readQuorumState() throws(LogError) -> SharedBytes? {
        try AtomicFile(
            fileSystem: fileSystem, path: PathName.join(directory, Self.quorumStateName)
        ).read(limit: 1 << 20)
    }

    /// Replaces `quorum-state` durably. A vote must be persisted before it is sent (Raft §5).
    public func writeQuorumState(_ text: SharedBytes) throws(LogError) {
        let file = AtomicFile(
            fileSystem: fileSystem, path: PathName.join(directory, Self.quorumStateName))
        let directory = directory
        _ = try onDisk { () throws(FileError) in
            if !fileSystem.exists(directory) {
                try fileSystem.createDirectory(directory, withParents: false)
                try fileSystem.syncDirectory(PathName.parent(of: directory))
            }
            return try file.replace(with: text)
        }
    }

    // MARK: Bootstrap

    /// Reads `bootstrap.checkpoint` in a metadata log directory. Returns nil if the file does not exist.
    public static func readBootstrap(
        in metadataLogDirectory: String, on fileSystem: any FileSystem
    ) throws(LogError) -> SharedBytes? {
        try AtomicFile(
            fileSystem: fileSystem, path: PathName.join(metadataLogDirectory, bootstrapName)
        ).read()
    }

    /// Writes `bootstrap.checkpoint` durably.
    public static func writeBootstrap(
        _ bytes: SharedBytes, in metadataLogDirectory: String, on fileSystem: any FileSystem
    ) throws(FileError) {
        try AtomicFile(
            fileSystem: fileSystem, path: PathName.join(metadataLogDirectory, bootstrapName)
        ).replace(with: bytes)
    }
}
