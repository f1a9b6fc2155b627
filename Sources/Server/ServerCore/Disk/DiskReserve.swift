public import LogStorage
internal import Model
public import Ports
internal import Synchronization

/// The `.martlet_reserve` file, which reserves disk space for the metadata log.
///
/// A node that cannot write its metadata log can neither vote nor follow the quorum. A full disk would thus remove it
/// from the cluster although it could still serve reads. When a metadata write runs out of space, the reserve is
/// released and the write is retried once. All other appends on that disk are blocked until the reserve has been
/// restored.
public final class DiskReserve: Sendable {
    static let name = ".martlet_reserve"
    static let sizeMin: Int64 = 256 << 10
    static let sizeMax: Int64 = 16 << 20
    /// The divisor that limits the size of a new disk reserve to a fraction of the free space, so that the reserve
    /// stays small on a small disk.
    static let freeSpaceDivisor: Int64 = 16

    public let size: Int64
    private let path: String
    private let fileSystem: any FileSystem
    private let held = Atomic<Bool>(false)
    /// Called before the space is released, to stop other writers from using it.
    private let releasing: @Sendable () -> Void

    /// Determines the size of the reserve without allocating it.
    public init(
        in directory: String, on fileSystem: any FileSystem,
        releasing: @escaping @Sendable () -> Void
    ) throws(FileError) {
        path = Self.path(in: directory)
        self.fileSystem = fileSystem
        self.releasing = releasing
        if let known = try Self.size(in: directory, on: fileSystem) {
            size = known
        } else {
            let free = try fileSystem.freeBytes(at: directory)
            size = min(max(free / Self.freeSpaceDivisor, Self.sizeMin), Self.sizeMax)
        }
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

    public var isHeld: Bool { held.load(ordering: .acquiring) }

    /// Allocates the reserve file unless it is already allocated. Blocks on disk I/O. Throws `noSpace` if the disk is
    /// full.
    public func allocate() throws(FileError) {
        guard !isHeld else { return }
        let file = try fileSystem.open(path, .create)
        defer { file.close() }
        try file.preallocate(upTo: size)
        // The next startup reads the reserve's size from the file length.
        try file.truncate(to: size)
        held.store(true, ordering: .releasing)
    }

    /// Releases the reserved disk space. Returns false if no space was reserved.
    public func release() throws(FileError) -> Bool {
        guard held.exchange(false, ordering: .acquiringAndReleasing) else { return false }
        releasing()
        try fileSystem.remove(path)
        return true
    }

    /// Runs `write`. If it runs out of space, releases the reserve and retries once.
    public func withFallback<Result>(_ write: () throws(LogError) -> Result) throws(LogError)
        -> Result
    {
        do throws(LogError) {
            return try write()
        } catch {
            guard error.isNoSpace, try releaseForRetry() else { throw error }
        }
        return try write()
    }

    private func releaseForRetry() throws(LogError) -> Bool {
        do throws(FileError) {
            return try release()
        } catch {
            throw .file(error)
        }
    }
}
