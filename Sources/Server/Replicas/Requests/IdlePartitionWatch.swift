internal import Model
internal import Ports
internal import Synchronization

/// A watch that notifies a fetch session when an idle partition changes. A partition is idle when the client has
/// fetched all of its records. The watch fires only once, at the first change of any kind.
///
/// Until the watch fires, the session's fetches skip the partition. The cost of a fetch therefore depends on the number
/// of changed partitions and not on the size of the session (docs/design/replication.md).
final class IdlePartitionWatch: Sendable {
    let key: FetchKey
    let isFollower: Bool
    /// The ID of the fetch session. It is not a reference, because partitions remove dead watches lazily and would
    /// retain the session.
    private let sessionID: Int32
    private let home: LoopBound<any SessionWatchListener>
    private let dead = Atomic(false)

    init(
        _ key: FetchKey, in sessionID: Int32, isFollower: Bool,
        on home: LoopBound<any SessionWatchListener>
    ) {
        self.key = key
        self.home = home
        self.isFollower = isFollower
        self.sessionID = sessionID
    }

    var isDead: Bool { dead.load(ordering: .relaxed) }

    /// Marks the idle partition as active in its fetch session, so that fetches read it again. Called on the
    /// partition's event loop.
    func fire() {
        guard !dead.exchange(true, ordering: .relaxed) else { return }
        home.runCoalesced { $0.watchFired(self, in: self.sessionID) }
    }

    /// Cancels the watch from the session's loop without waking the partition's loop.
    func cancel() { dead.store(true, ordering: .relaxed) }
}

/// The state of a partition at the time when a reader had fetched everything. It stays valid until the partition
/// changes.
struct CaughtUpState: Sendable {
    let partition: PartitionKey
    /// The partition's `PartitionWatchers.changeCount` when the reader caught up.
    let changeCount: Int
}

/// The owner of fetch sessions, which an `IdlePartitionWatch` notifies when an idle partition changes.
protocol SessionWatchListener: AnyObject, SendableMetatype {
    /// Called on the session's loop after the watched partition has changed.
    func watchFired(_ watch: IdlePartitionWatch, in sessionID: Int32)
}
