internal import Synchronization

/// The memory that the compactions of a node share for their keys (`log.cleaner.dedupe.buffer.size`). Each takes its
/// part when it begins, and gives it back at its end.
final class CleaningMemory: Sendable {
    /// With less a compaction that could use more does not begin: it would have to read the log too often.
    static let shareMin = 1 << 20

    private let taken = Mutex(0)

    /// Takes what a compaction could use, but leaves half of what is there to those that begin later. Nil if there is
    /// next to nothing; the first always gets something.
    func take(_ wanted: Int, of total: Int) -> Int? {
        taken.withLock { taken in
            let left = total > taken ? total - taken : 0
            let share = min(wanted, max(left / 2, min(left, Self.shareMin)))
            guard share >= min(wanted, Self.shareMin) || taken == 0 else { return nil }
            taken += share
            return share
        }
    }

    func giveBack(_ share: Int) {
        taken.withLock { taken in
            taken -= share
            precondition(taken >= 0, "a share is given back once")
        }
    }
}
