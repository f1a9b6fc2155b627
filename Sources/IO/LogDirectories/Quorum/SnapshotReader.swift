public import Bytes
public import Model
public import Ports

/// A reader for a complete metadata snapshot, either in chunks (FetchSnapshot) or as a whole.
public struct SnapshotReader: Sendable {
    public let id: OffsetAndEpoch
    public let file: any File
    /// The size of the snapshot in bytes.
    public let size: Int64

    /// Reads up to `count` bytes at `position`, which must be inside the file. Returns fewer at the end of the file.
    public func read(at position: Int64, count: Int) throws(LogError) -> SharedBytes {
        precondition(position >= 0 && position <= size, "the position must lie within the snapshot")
        return try file.readExactly(
            at: position, count: Int(min(Int64(max(count, 0)), size - position)))
    }
}

/// A writer for a metadata snapshot that is being generated or downloaded. The snapshot is invisible until `freeze`.
public struct SnapshotWriter: Sendable {
    public let id: OffsetAndEpoch
    /// The number of bytes written so far, which is also the position of the next chunk.
    public private(set) var size: Int64 = 0

    private let file: any File
    private let path: String
    private let fileSystem: any FileSystem

    init(id: OffsetAndEpoch, file: any File, path: String, fileSystem: any FileSystem) {
        self.id = id
        self.file = file
        self.path = path
        self.fileSystem = fileSystem
    }

    /// Appends `bytes` to the snapshot file.
    public mutating func append(_ bytes: SharedBytes) throws(LogError) {
        guard !bytes.isEmpty else { return }
        let end = size
        try onDisk { () throws(FileError) in try file.write([bytes], at: end) }
        size += Int64(bytes.count)
    }

    /// Reads back the bytes written so far, for validation before `freeze`. Blocks on disk I/O.
    public func contents() throws(LogError) -> SharedBytes {
        try file.readExactly(at: 0, count: Int(size))
    }

    /// Syncs the snapshot and renames it to its final name. Blocks on disk I/O.
    public func freeze() throws(LogError) {
        let directory = PathName.parent(of: path)
        try onDisk { () throws(FileError) in
            try file.sync()
            try fileSystem.rename(path + ".part", to: path)
            try fileSystem.syncDirectory(directory)
            // The directory itself may have just been created, so sync its parent too.
            try fileSystem.syncDirectory(PathName.parent(of: directory))
        }
        file.close()
    }

    /// Abandons the snapshot and removes its `.part` file. A snapshot that has its final name is kept.
    public func discard() throws(LogError) {
        file.close()
        do throws(FileError) {
            try fileSystem.remove(path + ".part")
        } catch {
            if error.kind != .notFound { throw .file(error) }
        }
    }
}
