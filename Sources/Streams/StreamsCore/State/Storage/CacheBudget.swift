/// A cache with entries that its store also contains, so that it can drop these entries at any time.
protocol EvictableCache: AnyObject {
    /// The estimated memory of the entries that the cache can drop, in bytes.
    var evictableBytes: Int { get }

    /// Drops the oldest evictable entries until the cache has freed `bytes` or has no evictable entries.
    func evict(bytes: Int)
}

/// The memory limit that all caches of one thread share (`statestore.cache.max.bytes`).
///
/// Dirty entries have priority. Evictable entries use only the memory that the dirty entries leave.
package final class CacheBudget {
    /// The object that a cache retains for as long as it uses the budget. The budget refers weakly to this object,
    /// because a weak reference to the cache itself would slow down every retain and release of the cache.
    final class Registration {
        fileprivate unowned let cache: any EvictableCache

        fileprivate init(_ cache: any EvictableCache) { self.cache = cache }
    }

    private struct Member {
        weak var registration: Registration?
    }

    /// The limit in bytes. At zero, every write is flushed immediately.
    package var limit: Int
    /// The estimated memory of the writes that the record caches have not flushed, in bytes.
    package internal(set) var dirtyBytes = 0
    /// The sum of the `evictableBytes` of all caches.
    var evictableBytes = 0
    private var members: [Member] = []

    package init(limit: Int) { self.limit = limit }

    package var usedBytes: Int { dirtyBytes + evictableBytes }

    /// Adds a cache. Only the cache may retain the result.
    func register(_ cache: any EvictableCache) -> Registration {
        let registration = Registration(cache)
        members.removeAll { $0.registration == nil }
        members.append(Member(registration: registration))
        return registration
    }

    /// Evicts entries from the largest caches if the caches together exceed the limit.
    func evictIfNeeded() {
        guard usedBytes > limit, evictableBytes > 0 else { return }
        // Freeing more memory than necessary spreads the search for the largest cache over many writes.
        let target = limit - limit / 64
        while usedBytes > target,
            let largest = members.compactMap({ $0.registration?.cache }).max(by: {
                $0.evictableBytes < $1.evictableBytes
            }), largest.evictableBytes > 0
        {
            largest.evict(bytes: usedBytes - target)
        }
    }
}
