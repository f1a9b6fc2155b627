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
    private struct Member {
        weak var cache: (any EvictableCache)?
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

    func register(_ cache: any EvictableCache) {
        members.removeAll { $0.cache == nil }
        members.append(Member(cache: cache))
    }

    /// Evicts entries from the largest caches if the caches together exceed the limit.
    func evictIfNeeded() {
        guard usedBytes > limit, evictableBytes > 0 else { return }
        // Freeing more memory than necessary spreads the search for the largest cache over many writes.
        let target = limit - limit / 64
        while usedBytes > target,
            let largest = members.compactMap(\.cache).max(by: {
                $0.evictableBytes < $1.evictableBytes
            }), largest.evictableBytes > 0
        {
            largest.evict(bytes: usedBytes - target)
        }
    }
}

/// A serialized key in the hash table of a cache. The key hashes eight bytes at a time, whereas an array would pass
/// each byte to the hasher separately.
struct CacheKey: Hashable {
    let bytes: [UInt8]

    init(_ bytes: [UInt8]) { self.bytes = bytes }

    func hash(into hasher: inout Hasher) {
        var word: UInt64 = 0
        for index in bytes.indices {
            word = word << 8 | UInt64(bytes[index])
            if index & 7 == 7 { hasher.combine(exchange(&word, with: 0)) }
        }
        hasher.combine(word << 8 | UInt64(bytes.count & 7))
    }
}
