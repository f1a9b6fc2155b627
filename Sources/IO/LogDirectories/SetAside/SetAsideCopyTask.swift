internal import Bytes
public import Model
public import Ports

/// The part of a log that a truncation removes, described as the files that hold it.
public struct LogTail: Hashable, Sendable {
    /// A range of a file that must be copied, because the file stays in the log's directory.
    package struct FilePart: Hashable, Sendable {
        let path: String
        let bytes: Range<Int>
        /// The file name of the copy.
        let name: String

        package init(path: String, bytes: Range<Int>, name: String) {
            self.path = path
            self.bytes = bytes
            self.name = name
        }
    }

    public let offsets: Range<Offset>
    var parts: [FilePart]
    /// The paths of the segment files that are removed completely. They are renamed instead of copied.
    var wholeSegments: [String]

    package init(offsets: Range<Offset>, parts: [FilePart], wholeSegments: [String]) {
        self.offsets = offsets
        self.parts = parts
        self.wholeSegments = wholeSegments
    }

    /// Adds a copy of a whole file, such as a metadata snapshot.
    public mutating func addFile(at path: String, size: Int) {
        parts.append(FilePart(path: path, bytes: 0..<size, name: PathName.name(of: path)))
    }
}

/// The task that creates the set-aside entry for a `LogTail`. It must complete before the log is truncated.
///
/// The task copies the partial segment in steps. It does not copy whole segments: the truncation renames them into the
/// entry. The work and the extra disk space are therefore limited to one segment, however long the tail is. The task is
/// a value, so any thread can run the next step.
public struct SetAsideCopyTask: Sendable {
    private static let stepBytes = 8 << 20

    public let entry: SetAsideEntry
    public let store: SetAsideStore
    private let tail: LogTail
    private let minFreeBytes: Int64
    private var isPrepared = false
    private var partIndex = 0
    private var copiedBytes = 0

    /// - Parameter minFreeBytes: the disk space that must remain free after the copy.
    public init(
        _ tail: LogTail, as entry: SetAsideEntry, in store: SetAsideStore, minFreeBytes: Int64 = 0
    ) {
        self.tail = tail
        self.entry = entry
        self.store = store
        self.minFreeBytes = minFreeBytes
    }

    /// The directory into which the truncation moves the whole segments.
    public var destination: String { store.logPath(of: entry) }

    private var fileSystem: any FileSystem { store.fileSystem }

    /// Copies up to eight megabytes. Returns true once the entry is durable. Blocks on disk I/O. After an error, the
    /// log is unchanged and the incomplete entry has been removed.
    public mutating func step() throws(FileError) -> Bool {
        do throws(FileError) {
            if !isPrepared { try prepare() }
            if partIndex < tail.parts.count { try copyNextChunk() }
            guard partIndex == tail.parts.count else { return false }
            try publish()
            return true
        } catch {
            try fileSystem.removeTree(store.path(of: entry))
            throw error
        }
    }

    /// Runs all steps on the calling thread.
    public func run() throws(FileError) {
        var task = self
        while try !task.step() {}
    }

    private mutating func prepare() throws(FileError) {
        let needed = tail.parts.reduce(minFreeBytes) { $0 + Int64($1.bytes.count) }
        let free = try fileSystem.freeBytes(at: store.logDirectory)
        guard free >= needed else {
            throw FileError(
                .noSpace, operation: "write", path: store.path,
                reason: "\(free) bytes are free, but \(needed) are needed")
        }
        try store.prepare(entry)
        isPrepared = true
    }

    /// Returns the path of a copy while it is incomplete. The entry is not listed during that time.
    private func stagingPath(of part: LogTail.FilePart) -> String {
        PathName.join(store.path(of: entry), part.name + AtomicFile.temporarySuffix)
    }

    private mutating func copyNextChunk() throws(FileError) {
        let part = tail.parts[partIndex]
        let source = try fileSystem.open(part.path, .read)
        defer { source.close() }
        let target = try fileSystem.open(stagingPath(of: part), .create)
        defer { target.close() }
        let count = min(Self.stepBytes, part.bytes.count - copiedBytes)
        let bytes = try source.read(at: Int64(part.bytes.lowerBound + copiedBytes), count: count)
        guard bytes.count == count else {
            // The segment was replaced by a shorter file. The caller starts again from the current files.
            throw FileError(
                .notFound, operation: "read", path: part.path, reason: "the file has shrunk")
        }
        try target.write([bytes], at: Int64(copiedBytes))
        try target.sync()
        copiedBytes += count
        if copiedBytes == part.bytes.count { (partIndex, copiedBytes) = (partIndex + 1, 0) }
    }

    private func publish() throws(FileError) {
        for path in tail.wholeSegments {
            let segment = try fileSystem.open(path, .readWrite)
            defer { segment.close() }
            do throws(FileError) { try segment.sync() } catch { throw error.asSyncFailure }
        }
        try fileSystem.createDirectory(destination, withParents: false)
        for part in tail.parts {
            try fileSystem.rename(stagingPath(of: part), to: PathName.join(destination, part.name))
        }
        // The truncation replaces these empty files, so its renames need no disk space.
        for path in tail.wholeSegments {
            try fileSystem.open(PathName.join(destination, PathName.name(of: path)), .create)
                .close()
        }
        try store.syncDirectories([destination, store.path(of: entry)])
    }
}
