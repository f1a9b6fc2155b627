internal import Synchronization

/// The memory budget that a node's compactions share for their offset maps (`log.cleaner.dedupe.buffer.size`). Each
/// compaction reserves a share when it starts and returns it when it ends.
public final class CleanerMemoryPool: Sendable {
    /// The minimum offset map size in bytes that a compaction receives, unless it requests less. A smaller map would
    /// require too many passes over the log.
    static let shareMin = 1 << 20

    private let reserved = Mutex(0)

    /// Reserves up to `wanted` bytes, leaving half of the free memory for later compactions. Returns nil if too little
    /// is free, unless no other compaction is running.
    public func reserve(_ wanted: Int, of total: Int) -> Int? {
        reserved.withLock { reserved in
            let left = total > reserved ? total - reserved : 0
            let share = min(wanted, max(left / 2, min(left, Self.shareMin)))
            guard share >= min(wanted, Self.shareMin) || reserved == 0 else { return nil }
            reserved += share
            return share
        }
    }

    public func release(_ share: Int) {
        reserved.withLock { reserved in
            reserved -= share
            precondition(reserved >= 0, "cleaner memory was released twice")
        }
    }
}
