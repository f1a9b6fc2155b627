internal import Model
internal import Ports
internal import Synchronization

/// A fetch session's interest in a partition that rests: one of which its client knows all there is to know.
///
/// The session's fetches leave that partition out until its watch fires, which it does once, at any change. So a fetch
/// costs what has happened, however many partitions its session follows (decision 0061).
final class SessionWatch: Sendable {
    let key: FetchKey
    let isFollower: Bool
    /// Not the session itself: partitions keep dead watches for a while.
    private let sessionID: Int32
    private let home: LoopBound<Shard>
    private let dead = Atomic(false)

    init(_ key: FetchKey, in sessionID: Int32, isFollower: Bool, on home: LoopBound<Shard>) {
        self.key = key
        self.home = home
        self.isFollower = isFollower
        self.sessionID = sessionID
    }

    var isDead: Bool { dead.load(ordering: .relaxed) }

    /// On the partition's loop.
    func fire() {
        guard !dead.exchange(true, ordering: .relaxed) else { return }
        home.runGathered { $0.sessions[self.sessionID]?.fired(self) }
    }

    /// On the session's loop, which need not wake the partition's for it.
    func cancel() { dead.store(true, ordering: .relaxed) }
}

/// A partition was read, and has nothing for its reader before something changes.
struct Settled: Sendable {
    let partition: PartitionKey
    /// `WatchList.changeCount` at that time.
    let changeCount: Int
}
