/// The newest entries of a window store that retains duplicates, indexed by record key.
///
/// A stream-stream join runs a range query for every record. This cache serves the query with one hash lookup if the
/// queried times are after `horizon`. The store writes each entry to its keyspace too, so all entries are evictable.
///
/// The entries form a queue in the order of their arrival. Each entry refers to the previous entry whose key has the
/// same hash. The keys and values are stored back to back in chunks, so that an entry needs no allocation.
final class RecentWindowCache: EvictableCache {
    /// A window that a query has found.
    struct Match {
        let time: Int64
        let value: StoredValue
    }

    private struct Entry {
        let time: Int64
        let sequence: Int64
        let hash: Int
        /// The position of the previous entry with the same hash, or -1. That entry may have been evicted.
        let previous: Int
        /// The number of the chunk that contains the record key and the encoded value.
        let chunk: Int
        let key: Range<Int>
        let valueEnd: Int

        /// The estimated memory: the bytes, and a share of the queue and the hash table with their unused capacity.
        var byteCount: Int { valueEnd - key.lowerBound + 200 }
    }

    /// The size in bytes at which a chunk is closed.
    private static var chunkSize: Int { 8 << 10 }

    /// The number of entries outside the queried times after which a query gives up. The ordered keyspace is faster
    /// for a key that has many other entries.
    private static var skippedEntriesMax: Int { 256 }

    private let budget: CacheBudget
    private var registration: CacheBudget.Registration?
    /// The cache contains every entry of the store whose window starts after this time.
    private var horizon: Int64
    /// The entries. An evicted entry stays in the array until `compact` removes it.
    private var queue: [Entry] = []
    /// The position of `queue[0]`. Positions count all entries that were ever added, so they survive `compact`.
    private var firstPosition = 0
    /// The index in `queue` of the oldest entry.
    private var head = 0
    private var latestPositions = HashIndex()
    /// The closed chunks. A chunk is emptied when its last entry is evicted.
    private var chunks: [[UInt8]] = []
    /// The number of `chunks[0]`.
    private var firstChunk = 0
    /// The chunk that receives new entries. Its number follows the number of the last closed chunk.
    private var openChunk: [UInt8] = []
    private(set) var evictableBytes = 0

    /// Creates an empty cache for a store whose newest window starts at `observedTime`.
    init(budget: CacheBudget, observedTime: Int64) {
        self.budget = budget
        horizon = observedTime
        registration = budget.register(self)
    }

    deinit { budget.evictableBytes -= evictableBytes }

    /// Returns the entries of `key` whose windows start in `times`, ordered by time and sequence number. Returns nil if
    /// the caller must query the store instead.
    func entries(of key: [UInt8], in times: ClosedRange<Int64>) -> [Match]? {
        guard times.lowerBound > horizon else { return nil }
        var found: [Entry] = []
        var skipped = 0
        var position = latestPositions.position(for: HashIndex.hash(of: key)) ?? -1
        while position >= firstPosition + head {
            let entry = queue[position - firstPosition]
            if times.contains(entry.time), chunk(of: entry)[entry.key].elementsEqual(key) {
                found.append(entry)
            } else {
                skipped += 1
            }
            guard skipped <= Self.skippedEntriesMax else { return nil }
            position = entry.previous
        }
        if found.count > 1 { found.sort { ($0.time, $0.sequence) < ($1.time, $1.sequence) } }
        return found.map { Match(time: $0.time, value: value(of: $0)) }
    }

    /// Adds an entry that was written to the store, and evicts the oldest entries if they start before `firstLiveTime`.
    func add(_ value: StoredValue, for key: SegmentedKey, firstLiveTime: Int64) {
        guard key.time > horizon else { return }
        let start = openChunk.count
        openChunk.append(contentsOf: key.key)
        value.appendEncoded(to: &openChunk)
        let hash = HashIndex.hash(of: key.key)
        let entry = Entry(
            time: key.time, sequence: key.suffix, hash: hash,
            previous: latestPositions.update(firstPosition + queue.count, for: hash) ?? -1,
            chunk: firstChunk + chunks.count, key: start..<start + key.key.count,
            valueEnd: openChunk.count)
        charge(entry.byteCount)
        queue.append(entry)
        if openChunk.count >= Self.chunkSize {
            chunks.append(openChunk.compactCopy())
            openChunk.removeAll(keepingCapacity: openChunk.capacity <= 4 * Self.chunkSize)
        }
        while head < queue.count, queue[head].time < firstLiveTime { evictOldest() }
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

    private func chunk(of entry: Entry) -> [UInt8] {
        entry.chunk - firstChunk < chunks.count ? chunks[entry.chunk - firstChunk] : openChunk
    }

    private func value(of entry: Entry) -> StoredValue {
        let encoded = Array(chunk(of: entry)[entry.key.upperBound..<entry.valueEnd])
        guard let value = StoredValue.decode(encoded) else {
            preconditionFailure("a chunk contains only values that the cache has encoded")
        }
        return value
    }

    private func evictOldest() {
        let entry = queue[head]
        latestPositions.remove(firstPosition + head, for: entry.hash)
        // The entry that reached the chunk size is the last entry of a closed chunk.
        if entry.valueEnd >= Self.chunkSize { chunks[entry.chunk - firstChunk] = [] }
        horizon = max(horizon, entry.time)
        charge(-entry.byteCount)
        head += 1
        if head > queue.count / 2 { compact() }
    }

    /// Removes the evicted entries and their chunks, so that the memory of the cache shrinks with its entries.
    private func compact() {
        queue = Array(queue[head...])
        firstPosition += exchange(&head, with: 0)
        let firstUsedChunk = queue.first?.chunk ?? firstChunk + chunks.count
        chunks = Array(chunks[(firstUsedChunk - firstChunk)...])
        firstChunk = firstUsedChunk
        if queue.isEmpty { openChunk = [] }
    }

    private func charge(_ bytes: Int) {
        evictableBytes += bytes
        budget.evictableBytes += bytes
    }
}
