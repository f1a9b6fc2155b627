public import LogStorage
internal import Model
public import Ports
internal import Synchronization

/// The `.martlet_reserve` file of a log directory, which reserves disk space for essential writes
/// (docs/design/storage.md). These writes let a node with a full disk stay in the cluster and keep its records
/// readable.
///
/// The reserve consists of `stepCount` equal *steps*. When an essential write runs out of space, the file shrinks by
/// one step. Each `Purpose` must leave a part of the reserve to the more important purposes. All other appends on that
/// disk are blocked until the reserve has been restored.
///
/// If the file system has a fixed number of inodes, each step also holds one inode in the form of an empty file.
public final class DiskReserve: Sendable {
    /// The kinds of writes that may use the reserve, from the least to the most important.
    public enum Purpose: Sendable {
        /// The state of the coordinators, such as offset commits. These writes may use half of the reserve.
        case coordinatorState
        /// The writes that make records readable or that free space. They may use three quarters of the reserve.
        case recovery
        /// The metadata log, the votes of the quorum and the startup, which may use the whole reserve.
        case metadata

        /// The number of steps that this purpose must leave in the reserve.
        fileprivate var keptSteps: Int64 {
            switch self {
            case .coordinatorState: DiskReserve.stepCount / 2
            case .recovery: DiskReserve.stepCount / 4
            case .metadata: 0
            }
        }
    }

    static let name = ".martlet_reserve"
    static let sizeMin: Int64 = 256 << 10
    static let sizeMax: Int64 = 64 << 20
    /// The divisor that limits the reserve to a fraction of a small disk.
    static let diskSizeDivisor: Int64 = 16
    static let stepCount: Int64 = 16

    /// The size in bytes of the complete reserve.
    public let size: Int64
    private let path: String
    private let reservesInodes: Bool
    private let fileSystem: any FileSystem
    /// The number of steps that the file holds. The lock also orders the changes of the file.
    private let heldSteps: Mutex<Int64>
    /// Called before space is released, to stop other writers from using it.
    private let releasing: @Sendable () -> Void

    /// Determines the size of the reserve, and adopts the file of the previous process. Allocates nothing.
    public init(
        in directory: String, on fileSystem: any FileSystem,
        releasing: @escaping @Sendable () -> Void
    ) throws(FileError) {
        path = Self.path(in: directory)
        self.fileSystem = fileSystem
        self.releasing = releasing
        reservesInodes = try fileSystem.inodeCounts(at: directory) != nil
        let known = try Self.size(in: directory, on: fileSystem) ?? 0
        let share = try fileSystem.totalBytes(at: directory) / Self.diskSizeDivisor
        let step = min(max(share, known, Self.sizeMin), Self.sizeMax) / Self.stepCount
        size = step * Self.stepCount
        heldSteps = Mutex(min(known / step, Self.stepCount))
    }

    private static func path(in directory: String) -> String { "\(directory)/\(name)" }

    /// Returns the size in bytes of the reserve that a previous process left in `directory`, or nil if there is none.
    public static func size(
        in directory: String, on fileSystem: any FileSystem
    ) throws(FileError) -> Int64? {
        guard fileSystem.exists(path(in: directory)) else { return nil }
        let file = try fileSystem.open(path(in: directory), .read)
        defer { file.close() }
        let size = try file.size()
        return size > 0 ? min(size, sizeMax) : nil
    }

    private var stepSize: Int64 { size / Self.stepCount }

    /// The free space that `allocate` needs.
    public var missingBytes: Int64 { size - heldSteps.withLock { $0 } * stepSize }

    /// The free inodes that `allocate` needs.
    public var missingInodes: Int64 {
        reservesInodes ? Self.stepCount - heldSteps.withLock { $0 } : 0
    }

    /// Returns the path of the empty file that holds the inode of a step. The steps are numbered from 0.
    private func inodePath(ofStep step: Int64) -> String { "\(path).\(step)" }

    /// Returns true if writes for `purpose` may proceed. Returns false if a more important purpose has begun to use its
    /// own part of the reserve, because the disk's free space is then kept for that more important purpose.
    public func admits(_ purpose: Purpose) -> Bool {
        heldSteps.withLock { $0 >= purpose.keptSteps }
    }

    /// Allocates the complete reserve. Blocks on disk I/O. Throws `noSpace` if the disk is full.
    public func allocate() throws(FileError) {
        try heldSteps.withLock { steps throws(FileError) in
            for step in 0..<Self.stepCount where reservesInodes {
                try fileSystem.open(inodePath(ofStep: step), .create).close()
            }
            let file = try fileSystem.open(path, .create)
            defer { file.close() }
            try file.preallocate(upTo: size)
            // Set the file length, from which the next startup determines how much space the reserve holds.
            try file.truncate(to: size)
            steps = Self.stepCount
        }
    }

    /// Releases one step of the reserve. Returns false if `purpose` has used its whole part. Blocks on disk I/O.
    @discardableResult
    public func release(for purpose: Purpose) throws(FileError) -> Bool {
        try heldSteps.withLock { steps throws(FileError) in
            guard steps > purpose.keptSteps else { return false }
            releasing()
            steps -= 1
            if reservesInodes { try fileSystem.removeTree(inodePath(ofStep: steps)) }
            // Remove the file at the last step to free its inode. An operator may already have removed the file.
            guard steps > 0, fileSystem.exists(path) else {
                try fileSystem.removeTree(path)
                return true
            }
            let file = try fileSystem.open(path, .readWrite)
            defer { file.close() }
            try file.truncate(to: min(steps * stepSize, try file.size()))
            return true
        }
    }

    /// Releases steps until a quarter of the reserve's bytes and inodes is free on the disk, because opening the logs
    /// writes files. Releases at most a quarter of the reserve. Blocks on disk I/O.
    public func releaseForOpeningLogs() throws(FileError) {
        let (steps, directory) = (Self.stepCount / 4, PathName.parent(of: path))
        for _ in 0..<steps {
            let freeInodes = try fileSystem.inodeCounts(at: directory)?.free ?? .max
            guard try fileSystem.freeBytes(at: directory) < size / 4 || freeInodes < steps else {
                return
            }
            try release(for: .metadata)
        }
    }

    /// Runs a write that the node cannot do without: a write of the metadata log, or the replay of the journal. While
    /// the write runs out of space, this method releases a step and retries.
    public func withFallback<Result>(_ write: () throws(LogError) -> Result) throws(LogError)
        -> Result
    {
        while true {
            do throws(LogError) {
                return try write()
            } catch {
                guard error.isNoSpace, try releaseForRetry() else { throw error }
            }
        }
    }

    private func releaseForRetry() throws(LogError) -> Bool {
        do throws(FileError) {
            return try release(for: .metadata)
        } catch {
            throw .file(error)
        }
    }
}
