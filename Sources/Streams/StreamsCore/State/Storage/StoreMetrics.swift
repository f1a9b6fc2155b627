/// The metrics of one store in one task. The counts start when the task opens the store.
public struct StoreMetrics: Hashable, Sendable {
    /// The name of the store.
    public let name: String
    /// The number of reads of a single key, window or session.
    public internal(set) var gets = 0
    /// The number of writes of a value.
    public internal(set) var puts = 0
    /// The number of deletions.
    public internal(set) var deletes = 0
    /// The number of range queries. The reads of a versioned store are range queries.
    public internal(set) var rangeQueries = 0
    /// The number of reads that the store's cache served. The cache of a join store serves range queries.
    public internal(set) var cacheHits = 0
    /// The number of reads that the store's cache could not serve. The count is zero if the store has no cache.
    public internal(set) var cacheMisses = 0
    /// The number of writes that the record cache has flushed, after it combined the writes to each key.
    public internal(set) var flushedWrites = 0
    /// The number of reads and scans that reached the backend, such as RocksDB.
    public internal(set) var backendReads = 0
    /// The number of writes and deletions that commits have passed to the backend.
    public internal(set) var backendWrites = 0
    /// The estimated memory of the store's cache, in bytes.
    public internal(set) var cacheBytes = 0
    /// The estimated memory of the store's uncommitted writes, in bytes.
    public internal(set) var uncommittedBytes = 0
    /// RocksDB's estimate of the size of the store in its files and write buffers, in bytes. The value is nil if the
    /// store has another backend.
    public internal(set) var backendBytes: Int?
    /// The recent number of gets and range queries per second, over the last 30 to 60 seconds.
    public package(set) var readRate = 0.0
    /// The recent number of puts and deletions per second, over the last 30 to 60 seconds.
    public package(set) var writeRate = 0.0
}

/// A backend that can estimate the size of its keyspaces.
package protocol SizeEstimatingBackend: StateBackend {
    /// Returns the estimated size of a keyspace in bytes, or nil if the size is not available.
    func estimatedSize(of keyspace: Int) -> Int?
}

extension ByteStore {
    /// The current metrics of the store, without the rates.
    package var metrics: StoreMetrics {
        var metrics = counters
        metrics.backendReads = keyspace.backendReads
        metrics.backendWrites = keyspace.backendWrites
        metrics.cacheBytes =
            cache.map { $0.dirtyBytes + $0.evictableBytes } ?? recentWindows?.evictableBytes ?? 0
        metrics.uncommittedBytes = keyspace.uncommittedBytes
        metrics.backendBytes = keyspace.estimatedBackendSize()
        return metrics
    }
}
