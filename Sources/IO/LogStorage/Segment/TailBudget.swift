public import Ports
internal import Synchronization

/// The memory budget for the tails of the logs in one log directory (decision 0509).
///
/// The broker can acknowledge a batch in a tail, so the later write must not fail because the disk has filled up. To
/// guarantee space for the write, the budget reserves `limit` bytes on disk with a placeholder file. Without that
/// reservation, the budget accepts no batches.
///
/// All methods are thread-safe.
public final class TailBudget: Sendable {
    /// The maximum total size in bytes of the directory's tails.
    public let limit: Int
    private let path: String
    private let fileSystem: any FileSystem
    /// A callback that runs just before `TailBudget` frees the disk space that it has reserved. The logs need that
    /// space to write their tails to the segment files. The callback should therefore stop other writes, which could
    /// use up the space.
    private let releasing: @Sendable () -> Void
    private let used = Atomic(0)
    private let isAllocated = Atomic(false)
    /// The size in bytes of the placeholder file at `path`, which reserves the disk space for writing the tails. Hold
    /// this mutex while changing the file.
    private let heldBytes: Mutex<Int64>

    /// Creates a budget of `limit` bytes for the tails.
    ///
    /// The tails must later be written to disk, so the budget also reserves disk space for them, in the file at `path`.
    /// This initializer does not allocate that space yet. If a previous process has left the file behind, the budget
    /// reuses the file.
    public init(
        limit: Int, reservedIn path: String, on fileSystem: any FileSystem,
        releasing: @escaping @Sendable () -> Void
    ) throws(FileError) {
        self.limit = limit
        self.path = path
        self.fileSystem = fileSystem
        self.releasing = releasing
        heldBytes = Mutex(fileSystem.exists(path) ? try fileSystem.open(path, .read).size() : 0)
    }

    // MARK: Memory

    public var usedBytes: Int { used.load(ordering: .relaxed) }

    public var usedFraction: Double { Double(usedBytes) / Double(max(limit, 1)) }

    /// Reserves `bytes` of the memory budget for a tail. Returns false in two cases:
    ///
    /// - The total would exceed `limit`.
    /// - The disk space for writing the tails later is not currently reserved (see `allocateDiskSpace`).
    func reserve(_ bytes: Int) -> Bool {
        guard isAllocated.load(ordering: .relaxed) else { return false }
        var current = usedBytes
        while current + bytes <= limit {
            let (isExchanged, found) = used.compareExchange(
                expected: current, desired: current + bytes, ordering: .relaxed)
            if isExchanged { return true }
            current = found
        }
        return false
    }

    func release(_ bytes: Int) { used.subtract(bytes, ordering: .relaxed) }

    // MARK: Disk space

    /// The number of bytes of disk space that still have to be reserved for the tails. `allocateDiskSpace` reserves
    /// this space.
    public var missingDiskBytes: Int64 { max(0, Int64(limit) - heldBytes.withLock { $0 }) }

    /// Preallocates a placeholder file of `limit` bytes. The file reserves disk space for the tails. Blocks on disk
    /// I/O. Throws `noSpace` if the disk is full.
    public func allocateDiskSpace() throws(FileError) {
        try heldBytes.withLock { held throws(FileError) in
            guard limit > 0 || held > 0 else { return }
            let file = try fileSystem.open(path, .create)
            defer { file.close() }
            try file.preallocate(upTo: Int64(limit))
            // Extend the file to the preallocated size. The next startup reads the file's length to learn how much disk
            // space is reserved.
            try file.truncate(to: Int64(limit))
            held = Int64(limit)
            isAllocated.store(true, ordering: .relaxed)
        }
    }

    /// Frees the disk space that was reserved for writing the tails to their segment files. Call this method when such
    /// a write or the journal replay fails because the disk is full. Returns false if no space was reserved. Blocks on
    /// disk I/O.
    @discardableResult
    public func releaseDiskSpace() throws(FileError) -> Bool {
        try heldBytes.withLock { held throws(FileError) in
            guard held > 0 else { return false }
            isAllocated.store(false, ordering: .relaxed)
            releasing()
            // An operator may already have removed the file.
            if fileSystem.exists(path) { try fileSystem.open(path, .replace).close() }
            held = 0
            return true
        }
    }
}
