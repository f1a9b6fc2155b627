private import Synchronization

/// The node-wide count of fetch sessions and their partitions (decision 0081). Thread-safe.
///
/// Followers with a current broker epoch have their own account, so followers and consumers cannot take each other's
/// sessions. Each event loop reports its own usage. Loops that open sessions at the same time can exceed a limit by one
/// request each.
package final class FetchSessionBudget: Sendable {
    /// The sessions of one kind of client.
    struct Usage: Equatable, Sendable {
        var sessions = 0
        var partitions = 0
    }

    private let usageByShard: Mutex<[(consumers: Usage, followers: Usage)]>

    package init(shardCount: Int) {
        usageByShard = Mutex(Array(repeating: (Usage(), Usage()), count: shardCount))
    }

    /// Replaces the usage of one shard.
    func report(consumers: Usage, followers: Usage, ofShard index: Int) {
        usageByShard.withLock { $0[index] = (consumers, followers) }
    }

    /// Returns the usage of all shards by followers, or by all other clients.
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
