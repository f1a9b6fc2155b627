public import Ports
internal import Synchronization

/// The budget for the tails of the logs in one log directory (decision 0509).
///
/// The budget grows with the number of tails. With a fixed budget, each of many logs could collect only a few appends,
/// and the write-back would have to flush the logs more often.
///
/// The broker can acknowledge a batch in a tail, so the later write must not fail because the disk has filled up. The
/// budget therefore reserves disk space with a placeholder file, and never exceeds the size of that file.
///
/// All methods are thread-safe.
public final class TailBudget: Sendable {
    /// The bounds of a budget, in bytes.
    public struct Limits: Equatable, Sendable {
        /// The amount by which each tail raises the budget.
        static let growthPerTail = 16 << 10

        /// The budget of a directory without tails.
        public var initial: Int
        /// The maximum memory of the tails.
        public var memory: Int
        /// The maximum size of the placeholder file.
        public var disk: Int

        /// The limits of a directory whose logs never have a tail.
        public static let none = Limits(initial: 0, memory: 0, disk: 0)

        public init(initial: Int, memory: Int, disk: Int = .max) {
            (self.initial, self.memory, self.disk) = (initial, memory, disk)
        }

        /// Returns the budget for `count` tails. The disk block in the cost of a tail uses no memory.
        func budget(forTails count: Int) -> Int {
            min(initial + count * Self.growthPerTail, memory + count * SegmentTail.blockSize, disk)
        }
    }

    private let limits: Limits
    private let path: String
    private let fileSystem: any FileSystem
    /// A callback that runs just before `TailBudget` frees the disk space that it has reserved. The logs need that
    /// space to write their tails to the segment files. The callback should therefore stop other writes, which could
    /// use up the space.
    private let releasing: @Sendable () -> Void
    private let used = Atomic(0)
    private let tailCount = Atomic(0)
    /// The bytes that this process has allocated for the placeholder file.
    private let allocated = Atomic(0)
    /// The size in bytes of the placeholder file at `path`. Hold this mutex while changing the file.
    private let heldBytes: Mutex<Int64>

    /// Creates a budget whose placeholder file is at `path`. This initializer does not allocate that file yet. If a
    /// previous process has left the file behind, the budget reuses the file.
    public init(
        _ limits: Limits, reservedIn path: String, on fileSystem: any FileSystem,
        releasing: @escaping @Sendable () -> Void
    ) throws(FileError) {
        self.limits = limits
        self.path = path
        self.fileSystem = fileSystem
        self.releasing = releasing
        heldBytes = Mutex(fileSystem.exists(path) ? try fileSystem.open(path, .read).size() : 0)
    }

    // MARK: Memory

    /// The total cost of the tails.
    public var usedBytes: Int { used.load(ordering: .relaxed) }

    /// The fraction of the current budget that the tails use. It can exceed 1 after the budget has shrunk.
    public var usedFraction: Double { Double(usedBytes) / Double(max(limit, 1)) }

    private var wantedBytes: Int { limits.budget(forTails: tailCount.load(ordering: .relaxed)) }

    private var limit: Int { min(wantedBytes, allocated.load(ordering: .relaxed)) }

    func addTail() { tailCount.add(1, ordering: .relaxed) }

    func removeTail() { tailCount.subtract(1, ordering: .relaxed) }

    /// Reserves `bytes` of the budget for a tail. Returns false if the total would exceed the current budget.
    func reserve(_ bytes: Int) -> Bool {
        let limit = limit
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

    /// The number of free bytes that `allocateDiskSpace` needs.
    public var missingDiskBytes: Int64 {
        max(0, Int64(limits.budget(forTails: 0)) - heldBytes.withLock { $0 })
    }

    /// Extends the placeholder file to the initial budget. A larger file keeps its size, because the journal replay may
    /// need that space. Blocks on disk I/O. Throws `noSpace` if the disk is full.
    public func allocateDiskSpace() throws(FileError) {
        try heldBytes.withLock { held throws(FileError) in
            let size = max(limits.budget(forTails: 0), min(Int(held), limits.disk))
            guard size > 0 || held > 0 else { return }
            try resizeFile(to: size, held: &held)
        }
    }

    /// Extends the placeholder file to the budget for the current number of tails, once the tails use a quarter of the
    /// file. Does nothing unless `allocateDiskSpace` has succeeded. Blocks on disk I/O.
    public func growDiskSpace() throws(FileError) {
        try heldBytes.withLock { held throws(FileError) in
            let (current, wanted) = (allocated.load(ordering: .relaxed), wantedBytes)
            guard current > 0, wanted > current, usedBytes > current / 4 else { return }
            try resizeFile(to: wanted, held: &held)
        }
    }

    private func resizeFile(to size: Int, held: inout Int64) throws(FileError) {
        let file = try fileSystem.open(path, .create)
        defer { file.close() }
        try file.preallocate(upTo: Int64(size))
        // The next startup reads the file's length to learn how much disk space is reserved.
        try file.truncate(to: Int64(size))
        held = Int64(size)
        allocated.store(size, ordering: .relaxed)
    }

    /// Frees the disk space that was reserved for writing the tails to their segment files. Call this method when such
    /// a write or the journal replay fails because the disk is full. Returns false if no space was reserved. Blocks on
    /// disk I/O.
    @discardableResult
    public func releaseDiskSpace() throws(FileError) -> Bool {
        try heldBytes.withLock { held throws(FileError) in
            guard held > 0 else { return false }
            allocated.store(0, ordering: .relaxed)
            releasing()
            // An operator may already have removed the file.
            if fileSystem.exists(path) { try fileSystem.open(path, .replace).close() }
            held = 0
            return true
        }
    }
}
