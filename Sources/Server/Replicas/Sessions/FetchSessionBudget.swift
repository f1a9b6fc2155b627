private import Synchronization

/// Counts the fetch sessions of the whole node, and the partitions in these sessions (decision 0081). Thread-safe.
///
/// Followers and consumers are counted separately, so that neither group can use up the other group's sessions. A
/// client counts as a follower only if it sends a current broker epoch.
///
/// The limits are not strict. Each event loop first checks the totals, and reports its new usage afterwards. Several
/// loops can pass the check at the same time, and each of them then accepts one request too many.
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

    /// Returns the total numbers of fetch sessions and cached partitions on this node.
    ///
    /// - Parameter ofFollowers: True to count the sessions of followers, or false to count the sessions of all other
    ///   clients.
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
