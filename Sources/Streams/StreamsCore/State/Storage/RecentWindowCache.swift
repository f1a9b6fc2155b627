/// The newest entries of a window store that retains duplicates, indexed by record key.
///
/// A stream-stream join runs a range query for every record. This cache serves the query with one hash lookup if the
/// queried times are after `horizon`. The store writes each entry to its keyspace too, so all entries are evictable.
///
/// The entries form a queue in the order of their arrival. Each entry refers to the previous entry with the same key.
final class RecentWindowCache: EvictableCache {
    struct Entry {
        let key: SegmentedKey
        let value: StoredValue
        /// The position of the previous entry with the same record key. That entry may have been evicted.
        fileprivate let previous: Int?

        /// The estimated memory: the bytes, a queue element, a hash table bucket and two array headers.
        fileprivate var byteCount: Int { key.key.count + value.byteCount + 208 }
    }

    /// The number of entries outside the queried times after which a query gives up. The ordered keyspace is faster
    /// for a key that has many other entries.
    private static var skippedEntriesMax: Int { 256 }

    private let budget: CacheBudget
    /// The cache contains every entry of the store whose window starts after this time.
    private var horizon: Int64
    /// The entries. An evicted entry is nil until `compact` removes it.
    private var queue: [Entry?] = []
    /// The position of `queue[0]`. Positions count all entries that were ever added, so they survive `compact`.
    private var firstPosition = 0
    /// The index in `queue` of the oldest entry.
    private var head = 0
    private var latestPositions: [CacheKey: Int] = [:]
    private(set) var evictableBytes = 0

    /// Creates an empty cache for a store whose newest window starts at `observedTime`.
    init(budget: CacheBudget, observedTime: Int64) {
        self.budget = budget
        horizon = observedTime
        budget.register(self)
    }

    deinit { budget.evictableBytes -= evictableBytes }

    /// Returns the entries of `key` whose windows start in `times`, ordered by time and sequence number. Returns nil if
    /// the caller must query the store instead.
    func entries(of key: [UInt8], in times: ClosedRange<Int64>) -> [Entry]? {
        guard times.lowerBound > horizon else { return nil }
        var found: [Entry] = []
        var skipped = 0
        var next = latestPositions[CacheKey(key)]
        while let position = next, position >= firstPosition,
            let entry = queue[position - firstPosition]
        {
            if times.contains(entry.key.time) { found.append(entry) } else { skipped += 1 }
            guard skipped <= Self.skippedEntriesMax else { return nil }
            next = entry.previous
        }
        if found.count > 1 {
            found.sort { ($0.key.time, $0.key.suffix) < ($1.key.time, $1.key.suffix) }
        }
        return found
    }

    /// Adds an entry that was written to the store, and evicts the oldest entries if they start before `firstLiveTime`.
    func add(_ value: StoredValue, for key: SegmentedKey, firstLiveTime: Int64) {
        guard key.time > horizon else { return }
        let previous = latestPositions.updateValue(
            firstPosition + queue.count, forKey: CacheKey(key.key))
        let entry = Entry(key: key, value: value, previous: previous)
        charge(entry.byteCount)
        queue.append(entry)
        while head < queue.count, queue[head]?.key.time ?? .max < firstLiveTime { evictOldest() }
        budget.evictIfNeeded()
    }

    func evict(bytes: Int) {
        let target = max(evictableBytes - bytes, 0)
        while evictableBytes > target { evictOldest() }
    }

    /// Removes all entries, after the store has changed in another way than through `add`.
    func removeAll(observedTime: Int64) {
        evict(bytes: evictableBytes)
        horizon = observedTime
    }

    private func evictOldest() {
        guard let entry = queue[head].take() else {
            preconditionFailure("only the entries before the head of the queue are evicted")
        }
        if let index = latestPositions.index(forKey: CacheKey(entry.key.key)),
            latestPositions.values[index] == firstPosition + head
        {
            latestPositions.remove(at: index)
        }
        horizon = max(horizon, entry.key.time)
        charge(-entry.byteCount)
        head += 1
        if head > queue.count / 2 { compact() }
    }

    /// Removes the evicted entries from the queue, so that the memory of the cache shrinks with its entries.
    private func compact() {
        queue = Array(queue[head...])
        firstPosition += exchange(&head, with: 0)
        if latestPositions.capacity > 4 * latestPositions.count + 64 {
            latestPositions = Dictionary(
                uniqueKeysWithValues: latestPositions.lazy.map { ($0, $1) })
        }
    }

    private func charge(_ bytes: Int) {
        evictableBytes += bytes
        budget.evictableBytes += bytes
    }
}
