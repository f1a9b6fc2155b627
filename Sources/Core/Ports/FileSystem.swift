public import Bytes
public import Model

/// An error from a file operation. The caller retries, rejects the request, or takes the log directory offline.
public struct FileError: Error, Hashable, Sendable, CustomStringConvertible {
    public enum Kind: Hashable, Sendable {
        case notFound
        case alreadyExists
        case noSpace
        case notPermitted
        case readOnly
        case tooManyOpenFiles
        case locked
        /// EIO, or any other error after which the directory must be treated as failed.
        case failed
    }

    public let kind: Kind
    /// The operation that failed, such as `write` or `fdatasync`.
    public let operation: String
    public let path: String
    /// The system's error message, such as `No space left on device`.
    public let reason: String

    public init(_ kind: Kind, operation: String, path: String, reason: String) {
        self.kind = kind
        self.operation = operation
        self.path = path
        self.reason = reason
    }

    public var description: String { "\(operation) \(path): \(reason)" }

    /// This error converted for a failed fsync, where `noSpace` becomes the permanent error `failed`. The kernel
    /// reports an fsync failure only once, so a retry would succeed even though the written data is lost.
    public var asSyncFailure: FileError {
        guard kind == .noSpace else { return self }
        return FileError(.failed, operation: operation, path: path, reason: reason)
    }
}

/// How a file is opened.
public enum OpenMode: Sendable {
    /// Opens an existing file for reading.
    case read
    /// Opens an existing file for reading and writing.
    case readWrite
    /// Creates the file if it is missing, and keeps its contents otherwise.
    case create
    /// Creates the file if it is missing, and truncates it otherwise.
    case replace
}

/// One entry of a directory.
public struct DirectoryEntry: Hashable, Sendable {
    public let name: String
    public let isDirectory: Bool

    public init(name: String, isDirectory: Bool) {
        self.name = name
        self.isDirectory = isDirectory
    }
}

/// The path of a file or directory to fsync. A queued path uses no file descriptor. Segment files are never synced by
/// path, because a newly opened descriptor reports an earlier write error only while the kernel still caches the file.
public enum SyncPath: Hashable, Sendable {
    /// A small file that is only ever replaced as a whole, and whose loss is detected at startup.
    case file(String)
    /// A directory, which is synced to make file creations, renames and removals in it durable.
    case directory(String)
}

/// The file system interface, which uses absolute paths. Every method is thread-safe and may block on disk I/O.
public protocol FileSystem: AnyObject, Sendable {
    func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File
    /// Returns the entries of a directory, sorted by name and excluding `.` and `..`.
    func list(_ directory: String) throws(FileError) -> [DirectoryEntry]
    func exists(_ path: String) -> Bool
    /// Creates the directory and, with `withParents`, its missing parents. Succeeds if the directory already exists.
    func createDirectory(_ path: String, withParents: Bool) throws(FileError)
    /// Removes a file. Throws `.notFound` if it does not exist.
    func remove(_ path: String) throws(FileError)
    /// Removes a file, or a directory recursively. Succeeds if the path does not exist. Large files are removed
    /// gradually if their removal would otherwise stall other syncs.
    func removeTree(_ path: String) throws(FileError)
    /// Renames atomically, replacing the target. Durable only after `syncDirectory` of the parent.
    func rename(_ from: String, to: String) throws(FileError)
    /// Makes creations, renames and removals in `path` durable.
    func syncDirectory(_ path: String) throws(FileError)
    /// Acquires an exclusive lock on a directory, using a `.lock` file in it. The process holds the lock until it
    /// releases it.
    func lock(_ directory: String) throws(FileError) -> any DirectoryLock
    /// Returns the wall-clock time at which a file was last modified.
    func modificationTime(_ path: String) throws(FileError) -> Timestamp
    /// Returns the number of bytes available to this process on the file system that contains `path`.
    func freeBytes(at path: String) throws(FileError) -> Int64
    /// Returns the total size in bytes of the file system that contains `path`.
    func totalBytes(at path: String) throws(FileError) -> Int64
    /// Returns the id of the file system that contains `path`. Paths with the same id share their free space.
    func volume(of path: String) throws(FileError) -> UInt64
    /// Creates a dedicated flusher for the files under `directory`.
    func makeFlusher(for directory: String) -> any Flusher
    /// The file descriptor pressure of the whole process. Does not block. Simulated file systems default to `ample`.
    var descriptorPressure: FileDescriptorPressure { get }
    /// Returns the free and total inode counts of the file system that contains `path`, or nil if that file system has
    /// no inode limit. Simulated file systems return nil by default.
    func inodeCounts(at path: String) throws(FileError) -> InodeCounts?
}

/// The numbers of free and total inodes of a file system. Each file and each directory uses one inode.
public struct InodeCounts: Hashable, Sendable {
    /// The number of inodes that are available to this process.
    public let free: Int64
    public let total: Int64

    public init(free: Int64, total: Int64) {
        self.free = free
        self.total = total
    }
}

/// An exclusive lock on a log directory, which prevents another process from using the directory.
public protocol DirectoryLock: AnyObject, Sendable {
    func release()
}

/// An open file. Reads and writes carry their own offset, so several loops may read while one writes.
public protocol File: AnyObject, Sendable {
    var path: String { get }
    /// Returns the current size of the file in bytes.
    func size() throws(FileError) -> Int64
    /// Reads `count` bytes at `offset`. Returns fewer bytes only at the end of the file.
    func read(at offset: Int64, count: Int) throws(FileError) -> SharedBytes
    /// Writes the given buffers consecutively at `offset`, in as few system calls as possible. After a failure, an
    /// unknown portion of them may have been written.
    func write(_ parts: [SharedBytes], at offset: Int64) throws(FileError)
    /// Truncates or extends the file to `size` bytes.
    func truncate(to size: Int64) throws(FileError)
    /// Reserves disk blocks up to `size` without changing the file's length.
    func preallocate(upTo size: Int64) throws(FileError)
    /// Blocks until the written data and the file length are durable.
    func sync() throws(FileError)
    /// Returns true if the byte range is in the page cache, so that sending it will not wait for the disk.
    func isResident(at offset: Int64, count: Int) -> Bool
    /// Starts tracking the file ranges that were read from disk but not verified, and disables read-ahead. `isResident`
    /// returns false for such a range until `markVerified` is called. Simulated files may ignore this call.
    func trackUnverifiedReads()
    /// Marks the file's bytes in `range` as read and verified, so that `isResident` may return true for them.
    func markVerified(_ range: Range<Int64>)
    /// Closes the file once all operations in progress finish. Later calls fail with `.failed`. Idempotent.
    func close()
}

extension FileSystem {
    public var descriptorPressure: FileDescriptorPressure { .ample }

    public func inodeCounts(at path: String) throws(FileError) -> InodeCounts? { nil }

    /// Syncs a file or directory by path, and blocks until it is durable.
    public func sync(_ path: SyncPath) throws(FileError) {
        switch path {
        case .file(let path): try open(path, .readWrite).sync()
        case .directory(let path): try syncDirectory(path)
        }
    }

    /// Durably creates an empty marker file. Blocks on disk I/O. If this throws `noSpace`, nothing has changed.
    public func createMarkerFile(_ name: String, in directory: String) throws(FileError) {
        try open("\(directory)/\(name)", .create).close()
        do throws(FileError) {
            try syncDirectory(directory)
        } catch {
            throw error.asSyncFailure
        }
    }
}

extension File {
    public func trackUnverifiedReads() {}
    public func markVerified(_ range: Range<Int64>) {}
}

/// A worker that syncs the files of one log directory outside the event loops (group commit). Each directory has its
/// own, so that a stalled disk delays only its own partitions.
public protocol Flusher: AnyObject, Sendable {
    /// Syncs the data already written to `files`, then syncs `paths`, which must be in the flusher's directory.
    /// Afterwards `completion` runs on `loop` with the first error, or nil. Queued requests are batched. Requests for
    /// the same file complete in order; others may complete in any order.
    func sync(
        _ files: [any File], paths: [SyncPath], on loop: any EventLoop,
        completion: @escaping @Sendable (FileError?) -> Void)

    /// Runs blocking work, such as a checkpoint, snapshot or deletion, on the flusher. Work items run one at a time and
    /// in order, after all previously requested syncs.
    func perform(_ work: @escaping @Sendable () -> Void)

    /// The time at which the flusher last made progress, or nil if no requested fsync is running or waiting.
    /// Thread-safe.
    ///
    /// - Normally, the value is the start time of the oldest running fsync.
    /// - If the requested fsyncs are waiting for another blocking task (see `perform`), the value is the start time of
    ///   that task. The value advances each time the task itself completes an fsync.
    var busySince: Instant? { get }

    /// Adds `count`, which may be negative, to the number of files whose sync has been postponed. The broker can
    /// postpone a file's sync because its journal has a durable copy of the data. Thread-safe.
    ///
    /// While this number is high, the flusher avoids syncing the whole file system, because that sync would also have
    /// to write all these files.
    func addDeferredFiles(_ count: Int)
}

extension Flusher {
    public func addDeferredFiles(_ count: Int) {}

    /// Syncs the data of `files` without syncing their directories, whose entries must already be durable.
    public func sync(
        _ files: [any File], on loop: any EventLoop,
        completion: @escaping @Sendable (FileError?) -> Void
    ) {
        sync(files, paths: [], on: loop, completion: completion)
    }
}
