internal import LogManager
package import Model

/// The replica fetchers of one shard. It assigns each follower replica to the fetcher for its leader and directory.
package final class ReplicaFetcherManager: FollowerListener {
    private let replicaManager: ReplicaManager
    var fetchers: [FetcherKey: ReplicaFetcher] = [:]

    package init(_ replicaManager: ReplicaManager) { self.replicaManager = replicaManager }

    /// Adds a partition that has become a follower to the fetcher for its leader.
    package func followingBegan(_ partition: Partition) {
        guard case .follower(let leader) = partition.role else { return }
        fetcher(for: leader, partition.directory).add(partition)
    }

    package func followingEnded(_ partition: Partition) {
        for fetcher in fetchersInOrder { fetcher.remove(partition.key) }
    }

    /// Notifies the fetcher that the follower can acknowledge a higher offset to the leader.
    package func followerAdvanced(_ partition: Partition) {
        guard case .follower(let leader) = partition.role else { return }
        fetchers[FetcherKey(leader: leader, directory: partition.directory.id)]?.resumeAfterSync(
            partition)
    }

    /// Notifies the fetcher that the follower's log start or end offset differs from what it last sent to the leader.
    package func followerOffsetsChanged(_ partition: Partition) {
        guard case .follower(let leader) = partition.role else { return }
        fetchers[FetcherKey(leader: leader, directory: partition.directory.id)]?.offsetsChanged(
            partition)
    }

    private func fetcher(for leader: BrokerID, _ directory: LogDirectoryHandle) -> ReplicaFetcher {
        let key = FetcherKey(leader: leader, directory: directory.id)
        if let fetcher = fetchers[key] { return fetcher }
        let fetcher = ReplicaFetcher(leader: leader, replicaManager: replicaManager)
        fetchers[key] = fetcher
        return fetcher
    }

    /// All fetchers sorted by leader and directory, for code that must not depend on hash order.
    var fetchersInOrder: [ReplicaFetcher] {
        fetchers.sorted { $0.key < $1.key }.map(\.value)
    }

    /// Makes the fetchers of a stalled directory report the stall to their leaders.
    package func directoryStalled(_ directory: DirectoryID) {
        for (key, fetcher) in fetchers.sorted(by: { $0.key < $1.key })
        where key.directory == directory {
            fetcher.reportStall()
        }
    }

    /// Makes the fetchers of a leader reconnect after its registration has changed.
    package func brokerChanged(_ id: BrokerID) {
        for fetcher in fetchersInOrder where fetcher.leader == id { fetcher.leaderChanged() }
    }

    /// Makes all fetchers send a request soon, after this broker has registered.
    package func brokerRegistered() {
        for fetcher in fetchersInOrder { fetcher.scheduleFetch() }
    }

    /// Breaks the reference cycles of the fetchers when a simulated process ends.
    package func processEnded() {
        for fetcher in fetchers.values { fetcher.connection = nil }
        fetchers = [:]
    }
}

/// The key of a replica fetcher. There is one per leader and local directory, so a slow disk delays only its own
/// partitions.
struct FetcherKey: Hashable, Comparable {
    let leader: BrokerID
    let directory: DirectoryID

    static func < (a: Self, b: Self) -> Bool {
        let (left, right) = (a.directory.uuid, b.directory.uuid)
        return (a.leader, left.high, left.low) < (b.leader, right.high, right.low)
    }
}
