private import Synchronization

/// The node-wide count of fetch sessions and their partitions (decision 0081). Thread-safe.
///
/// Followers and consumers are counted separately, so they cannot take each other's sessions. A client counts as a
/// follower only if it sends a current broker epoch.
///
/// Each event loop reports its own usage. If several loops open sessions at the same time, each loop can exceed a limit
/// by one request.
package final class FetchSessionBudget: Sendable {
    /// The number of fetch sessions, and the number of partitions that these sessions cache. Followers and consumers
    /// each have a separate `Usage`.
    struct Usage: Equatable, Sendable {
        var sessions = 0
        var partitions = 0
    }

    private let usageByShard: Mutex<[(consumers: Usage, followers: Usage)]>

    package init(shardCount: Int) {
        usageByShard = Mutex(Array(repeating: (Usage(), Usage()), count: shardCount))
    }

    /// Stores the current numbers of fetch sessions and cached partitions of one shard.
    func report(consumers: Usage, followers: Usage, ofShard index: Int) {
        usageByShard.withLock { $0[index] = (consumers, followers) }
    }

    /// Returns the node-wide usage of the followers if `ofFollowers` is true, and of all other clients otherwise.
    func total(ofFollowers: Bool) -> Usage {
        usageByShard.withLock { all in
            all.reduce(into: Usage()) { total, shard in
                let usage = ofFollowers ? shard.followers : shard.consumers
                total.sessions += usage.sessions
                total.partitions += usage.partitions
            }
        }
    }
}
