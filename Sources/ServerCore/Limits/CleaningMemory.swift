internal import Synchronization

/// The memory budget that a node's compactions share for their offset maps (`log.cleaner.dedupe.buffer.size`). Each
/// compaction reserves a share when it starts and returns it when it ends.
package final class CleaningMemory: Sendable {
    /// The smallest share, in bytes, for a compaction that needs more. A smaller map would require too many passes over
    /// the log.
    static let shareMin = 1 << 20

    private let taken = Mutex(0)

    /// Reserves up to `wanted` bytes, leaving half of the free memory for later compactions. Returns nil if too little
    /// is free, unless no other compaction is running.
    package func take(_ wanted: Int, of total: Int) -> Int? {
        taken.withLock { taken in
            let left = total > taken ? total - taken : 0
            let share = min(wanted, max(left / 2, min(left, Self.shareMin)))
            guard share >= min(wanted, Self.shareMin) || taken == 0 else { return nil }
            taken += share
            return share
        }
    }

    package func giveBack(_ share: Int) {
        taken.withLock { taken in
            taken -= share
            precondition(taken >= 0, "cleaner memory was released twice")
        }
    }
}
