internal import Ports

/// A watch that wakes a parked fetch when one of its partitions on one event loop changes. It fires at most once.
final class FetchWatch {
    /// The fetch to wake, or nil once the watch has fired or been cancelled. Partitions remove dead watches lazily, and
    /// those must not retain a completed fetch.
    private var operation: LoopBound<any FetchWatchListener>?
    private let round: Int
    let isFollower: Bool
    /// True if the watch fires when the high watermark advances.
    var firesOnHighWatermark: Bool

    init(operation: LoopBound<any FetchWatchListener>, round: Int, isFollower: Bool) {
        self.operation = operation
        self.round = round
        self.isFollower = isFollower
        firesOnHighWatermark = !isFollower
    }

    var isDead: Bool { operation == nil }

    func fire() {
        guard let operation else { return }
        self.operation = nil
        let round = self.round
        // Post even on the same loop, so that one read picks up all appends of this loop iteration.
        operation.postCoalesced { $0.woken(round: round) }
    }

    /// Disables the watch because the fetch no longer waits on it.
    func cancel() { operation = nil }
}

/// The watches on one partition: those of parked fetches, and those of fetch sessions in which the partition is idle.
struct PartitionWatchers {
    private var fetches = WatchQueue<FetchWatch>()
    private var sessions = WatchQueue<IdlePartitionWatch>()
    /// A counter of the partition changes that can affect the result of a fetch.
    private(set) var changeCount = 0

    mutating func add(_ watch: FetchWatch) { fetches.add(watch) }

    mutating func add(_ watch: IdlePartitionWatch) { sessions.add(watch) }

    /// Fires the followers' watches after an append.
    mutating func fireFollowers() {
        changeCount += 1
        sessions.fire { $0.isFollower }
        fetches.fire { $0.isFollower }
    }

    /// Fires the watches that depend on the high watermark after it has advanced.
    mutating func fireForHighWatermark() {
        recordChange()
        fetches.fire { $0.firesOnHighWatermark }
    }

    /// Increments the change count without waking waiting fetches, so that only the next fetch sees the change.
    mutating func recordChange() {
        changeCount += 1
        sessions.fire { _ in true }
    }

    mutating func fireAll() {
        recordChange()
        fetches.fire { _ in true }
    }
}

/// A one-time notification of a partition change. A watch is dead once it has fired or been cancelled.
private protocol Watch: AnyObject {
    var isDead: Bool { get }
    func fire()
}

extension FetchWatch: Watch {}
extension IdlePartitionWatch: Watch {}

/// A list of watches in registration order.
private struct WatchQueue<Element: Watch> {
    private static var sweepMin: Int { 8 }

    private var list: [Element] = []
    /// The list size at which fired and cancelled watches are next removed.
    private var sweepAt = sweepMin

    mutating func add(_ watch: Element) {
        if list.count >= sweepAt {
            list.removeAll { $0.isDead }
            sweepAt = max(Self.sweepMin, list.count * 2)
        }
        list.append(watch)
    }

    mutating func fire(_ predicate: (Element) -> Bool) {
        guard !list.isEmpty else { return }
        for watch in list where predicate(watch) { watch.fire() }
        list.removeAll { $0.isDead }
    }
}

/// The waiting fetch that a `FetchWatch` notifies.
protocol FetchWatchListener: AnyObject, SendableMetatype {
    /// Called on the fetch's loop after a partition that it watched in `round` has changed.
    func woken(round: Int)
}
