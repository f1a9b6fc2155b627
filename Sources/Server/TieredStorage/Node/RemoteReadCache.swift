internal import Bytes
internal import Model
internal import RemoteStorage
internal import Replicas
internal import Synchronization
internal import Telemetry

/// A callback that retries the pending reads of one partition. The type is a class so that the cache can compare
/// waiters by identity, and wake each waiter only once per download.
final class ReadWaiter: Sendable {
    let wake: @Sendable () -> Void

    init(_ wake: @escaping @Sendable () -> Void) { self.wake = wake }
}

/// The cache of the parts of remote segments that a broker has downloaded or is downloading: segment manifests, indexes
/// and blocks of records (docs/design/tiered-storage.md).
///
/// A download reserves its memory before it starts, so the cache size also limits the memory of all remote reads.
///
/// The least recently used entries are evicted first, with two restrictions:
///
/// - A new entry cannot be evicted until it has been read or `protectionTime` has passed. Concurrent readers therefore
///   do not evict each other's blocks before using them.
/// - A block of records counts as *unread* until a reader has reached its end. The cache evicts an unread block only if
///   no other entry can be evicted. Read-ahead does not evict unread blocks to reserve its memory.
final class RemoteReadCache: Sendable {
    enum Part: Hashable, Sendable {
        case manifest
        case index(RemoteIndexKind)
        /// A byte range of the segment. The range is one of the segment's `DownloadRanges`, or a suffix of such a
        /// range.
        case records(Range<Int>)
    }

    struct Key: Hashable, Sendable {
        let segment: UUID
        let part: Part
    }

    enum Value: Sendable {
        case manifest(SegmentManifest)
        case index(SharedBytes)
        case records(DownloadedRecords)

        var size: Int {
            switch self {
            case .manifest(let manifest): manifest.memorySize
            case .index(let bytes): bytes.count
            case .records(let records): records.memorySize
            }
        }
    }

    enum Lookup {
        case finished(Result<Value, RemoteLogFailure>)
        /// Another reader has started the download.
        case loading
        /// The caller must download the entry and pass the result to `complete`.
        case reserved
        /// The cache has no free memory for the entry, or too many downloads are in progress.
        case full
    }

    private struct Entry {
        /// The outcome of the download, or nil while the download is in progress.
        var result: Result<Value, RemoteLogFailure>?
        var size: Int
        var waiters: [ReadWaiter] = []
        /// The time until which the entry cannot be evicted. If the download failed, readers receive the failure until
        /// this time, and the download is retried afterwards.
        var protectedUntil = Instant.distantFuture
        var lastUse = 0
        /// The time of the latest request for this cache entry, if the entry has unread records. The value is nil if
        /// the records have been read, or if the entry holds no records.
        var unreadSince: Instant?

        var hasFailed: Bool { if case .failure? = result { true } else { false } }
    }

    private struct State {
        /// The current value of `remote.log.reader.threads`, which is the number of concurrent object store reads.
        var readerCount: Int
        var entries: [Key: Entry] = [:]
        var bytes = 0
        var loadCount = 0
        var useCount = 0
        /// The total size in bytes of the cached blocks of records that no reader has read to the end yet.
        var unreadBytes = 0
        /// The time at which `releaseAbandonedRecords` next examines the entries.
        var nextSweep = Instant.zero

        /// Stores `entry`, or removes the entry for `key` if `entry` is nil. The caller must update `bytes`.
        mutating func store(_ entry: Entry?, for key: Key) {
            if let old = entries[key], old.unreadSince != nil { unreadBytes -= old.size }
            if let entry, entry.unreadSince != nil { unreadBytes += entry.size }
            entries[key] = entry
        }

        mutating func remove(_ key: Key) {
            bytes -= entries[key]?.size ?? 0
            store(nil, for: key)
        }

        mutating func markAsRead(_ key: Key) {
            guard var entry = entries[key], entry.result != nil else { return }
            entry.unreadSince = nil
            store(entry, for: key)
        }

        /// Marks abandoned cache entries as read, so that the cache evicts them before unread entries. An entry is
        /// abandoned if no reader has requested it for longer than `abandonmentTime`.
        mutating func releaseAbandonedRecords(now: Instant) {
            guard nextSweep <= now else { return }
            nextSweep = now + protectionTime
            for (key, entry) in entries where now - (entry.unreadSince ?? now) > abandonmentTime {
                markAsRead(key)
            }
        }

        /// Sets the time until which an entry cannot be evicted, if the entry has been downloaded successfully.
        mutating func protect(_ key: Key, until time: Instant) {
            if case .success? = entries[key]?.result { entries[key]?.protectedUntil = time }
        }

        /// Evicts cache entries until at most `target` bytes are in use, or until no evictable entry remains. An entry
        /// is not evictable before its `protectedUntil` time.
        ///
        /// The method first evicts the entries whose records have all been read, and then the entries with unread
        /// records. Both kinds of entry are evicted in least recently used order.
        mutating func evict(
            downTo target: Int, except kept: [Key] = [], keepsUnread: Bool = false, now: Instant
        ) {
            let candidates = entries.filter {
                $0.value.protectedUntil <= now && !kept.contains($0.key)
                    && !(keepsUnread && $0.value.unreadSince != nil)
            }
            func rank(_ entry: Entry) -> (Int, Int) {
                (entry.unreadSince == nil ? 0 : 1, entry.lastUse)
            }
            for (key, _) in candidates.sorted(by: { rank($0.value) < rank($1.value) })
            where bytes > target {
                remove(key)
            }
        }
    }

    private static let protectionTime = Duration.seconds(2)
    /// If downloaded records are still unread, and no consumer has requested them for this long, the cache assumes that
    /// their consumer is gone. The value is the default of a consumer's `max.poll.interval.ms`.
    private static let abandonmentTime = Duration.minutes(5)
    private static let failureTime = Duration.milliseconds(500)
    /// The minimum number of bytes that each entry is charged. This minimum limits the number of entries.
    static let entryBytesMin = 8 << 10
    /// While the cache has fewer entries than this, it admits an entry that a reader waits for even if the entry
    /// exceeds the memory limit. A single reader can therefore always make progress.
    private static let entriesMin = 8

    /// Limits how far the broker reads ahead of a consumer. The broker may prefetch one byte for every
    /// `deliveredBytesPerUnreadByte` bytes that the consumer has already received.
    static let deliveredBytesPerUnreadByte = 5

    let bytesMax: Int
    /// The preferred size in bytes of the blocks in which remote segments are downloaded. A cache miss downloads at
    /// most one block.
    let blockBytes: Int
    /// The pool of the buffers that hold downloaded records. Its limits are chosen for a cache of the default size:
    ///
    /// - `buffersMax` allows enough buffers to fill the whole cache.
    /// - `freeBuffersMax` lets the pool keep and reuse all buffers that one round of cache eviction frees.
    let piecePool = BufferPool(buffersMax: 640, freeBuffersMax: 64)
    private let queuedLoadsMax: Int
    private let gauge: Gauge
    private let state: Mutex<State>

    init(bytesMax: Int, blockBytesMax: Int, readerCount: Int, queuedLoadsMax: Int, gauge: Gauge) {
        blockBytes = min(bytesMax / 128, blockBytesMax)
        self.bytesMax = bytesMax
        (self.queuedLoadsMax, self.gauge) = (queuedLoadsMax, gauge)
        state = Mutex(State(readerCount: readerCount))
    }

    /// Stores a new value of `remote.log.reader.threads`. The cache derives its limit of pending downloads from
    /// this value.
    func setReaderCount(_ count: Int) { state.withLock { $0.readerCount = count } }

    /// The preferred minimum size of a download from remote storage, in bytes.
    var downloadBytesMin: Int { min(blockBytes, max(blockBytes / 32, Self.entryBytesMin)) }

    /// Returns the preferred size in bytes of a download after a cache miss.
    ///
    /// The size depends on how much of the cache holds records that were downloaded but not read yet. The size halves
    /// when that share reaches 25 %, and halves again at 50 % and at 75 %. Smaller downloads let several hundred
    /// readers share the cache.
    func downloadBytes(now: Instant) -> Int {
        blockBytes >> (unreadBytes(now: now) / (bytesMax / 4))
    }

    /// The number of bytes that a fetch may download before it has delivered any records.
    var initialDownloadBytes: Int { max(blockBytes / 8, downloadBytesMin) }

    /// Returns the number of bytes to prefetch for a consumer that has read `sequentialBytes` bytes without a seek.
    ///
    /// The result is at most a fifth of `sequentialBytes`, so that little is wasted if the consumer stops. Prefetching
    /// also stops when half of the cache holds data that no consumer has read yet. Over time, concurrent consumers get
    /// equal shares of that half.
    func readAheadBytes(after sequentialBytes: Int, now: Instant) -> Int {
        min(
            sequentialBytes / Self.deliveredBytesPerUnreadByte,
            bytesMax / 2 - unreadBytes(now: now), bytesMax / 4, 64 << 20)
    }

    /// Returns true if a fetch may start to download `size` bytes of a compressed or encrypted segment
    /// (docs/design/tiered-storage.md).
    ///
    /// Such a segment is stored in chunks, and each chunk must be downloaded as a whole. If a consumer reads many
    /// partitions, new chunks could evict chunks that the consumer has not read yet. The result is therefore normally
    /// false while the cache is nearly full of unread records.
    ///
    /// - Parameter hasWaited: True if the fetch has already waited and still has no records. Such a fetch may download
    ///   into a nearly full cache, unless too many downloads are running.
    func admitsChunks(size: Int, hasWaited: Bool, now: Instant) -> Bool {
        let unread = unreadBytes(now: now)
        if unread == 0 || unread + size <= bytesMax / 4 * 3 { return true }
        return hasWaited && state.withLock { $0.loadCount < max(bytesMax / 8 / size, 1) }
    }

    /// Discards the bytes before `position` from a cache entry, because the entry's reader no longer needs them.
    func keepEnd(of records: DownloadedRecords, in segment: UUID, from position: Int, now: Instant)
    {
        let end = DownloadedRecords(endOf: records, from: position)
        let old = Key(segment: segment, part: .records(records.positions))
        let new = Key(segment: segment, part: .records(end.positions))
        state.withLock { state in
            guard var entry = state.entries[old], case .success? = entry.result,
                state.entries[new] == nil
            else { return }
            state.remove(old)
            entry.result = .success(.records(end))
            (entry.size, entry.unreadSince) = (max(end.memorySize, Self.entryBytesMin), now)
            state.store(entry, for: new)
            state.bytes += entry.size
            gauge.set(Int64(state.bytes))
        }
    }

    private func unreadBytes(now: Instant) -> Int {
        state.withLock { state in
            state.releaseAbandonedRecords(now: now)
            return state.unreadBytes
        }
    }

    /// The maximum size in bytes of one buffer of downloaded records.
    var pieceBytes: Int { blockBytes / 4 }

    /// Returns true if the entry has been downloaded successfully, or if its download is in progress.
    func contains(_ key: Key) -> Bool {
        state.withLock { $0.entries[key]?.hasFailed == false }
    }

    /// Searches the cache for the given byte ranges of a segment. Returns the first range that is cached or being
    /// downloaded. If there is no such range, returns the first range whose download has recently failed. Otherwise
    /// returns nil.
    func firstEntry(among ranges: [Range<Int>], of segment: UUID, now: Instant) -> Range<Int>? {
        state.withLock { state in
            var failed: Range<Int>?
            for range in ranges {
                guard let entry = state.entries[Key(segment: segment, part: .records(range))] else {
                    continue
                }
                guard entry.hasFailed else { return range }
                if entry.protectedUntil > now { failed = failed ?? range }
            }
            return failed
        }
    }

    /// Looks up an entry. If the entry is missing, this method tries to reserve `size` bytes for its download.
    ///
    /// - Parameter waiter: The reader to wake after the download, or nil if the lookup is for read-ahead.
    func lookUp(_ key: Key, size: Int, waiter: ReadWaiter?, now: Instant) -> Lookup {
        state.withLock { state in
            defer { gauge.set(Int64(state.bytes)) }
            state.useCount += 1
            if let known = state.entries[key], case .failure? = known.result,
                known.protectedUntil <= now
            {
                state.remove(key)
            }
            let known = state.entries[key]
            var entry = known ?? Entry(size: max(size, Self.entryBytesMin))
            if known == nil, !reserve(entry.size, isReadAhead: waiter == nil, in: &state, now: now)
            {
                return .full
            }
            entry.lastUse = state.useCount
            if case .records = key.part, !entry.hasFailed { entry.unreadSince = now }
            if let waiter, entry.result == nil, !entry.waiters.contains(where: { $0 === waiter }) {
                entry.waiters.append(waiter)
            }
            state.store(entry, for: key)
            return entry.result.map { .finished($0) } ?? (known == nil ? .reserved : .loading)
        }
    }

    /// Evicts other entries until the missing entries among `needed` fit into the cache, and protects the entries that
    /// are present. Returns false if the missing entries do not fit together.
    ///
    /// A reader calls this method before it downloads a batch that spans several entries. Many readers could otherwise
    /// each fill the cache with a part of a batch, so that no reader could complete its batch.
    func makeSpace(for needed: [(key: Key, size: Int)], now: Instant) -> Bool {
        state.withLock { state in
            defer { gauge.set(Int64(state.bytes)) }
            let missingBytes = needed.filter { state.entries[$0.key] == nil }
                .reduce(0) { $0 + max($1.size, Self.entryBytesMin) }
            guard missingBytes > 0 else { return true }
            if state.bytes + missingBytes > bytesMax {
                state.evict(downTo: bytesMax - missingBytes, except: needed.map(\.key), now: now)
            }
            guard state.bytes + missingBytes <= bytesMax || state.entries.count < Self.entriesMin
            else { return false }
            for (key, _) in needed { state.protect(key, until: now + Self.protectionTime) }
            return true
        }
    }

    private func reserve(_ size: Int, isReadAhead: Bool, in state: inout State, now: Instant)
        -> Bool
    {
        // Read-ahead may use only three quarters of the memory and a small part of the download queue. The rest is
        // reserved for readers that are waiting.
        let limit = isReadAhead ? bytesMax / 4 * 3 : bytesMax
        let loadsMax = state.readerCount + (isReadAhead ? state.readerCount : queuedLoadsMax)
        guard state.loadCount < loadsMax else { return false }
        if state.bytes + size > limit {
            state.evict(downTo: limit - limit / 8 - size, keepsUnread: true, now: now)
        }
        if state.bytes + size > limit, !isReadAhead { state.evict(downTo: limit - size, now: now) }
        guard state.bytes + size <= limit || !isReadAhead && state.entries.count < Self.entriesMin
        else { return false }
        state.bytes += size
        state.loadCount += 1
        return true
    }

    /// Stores the outcome of a download for which `lookUp` returned `reserved`, and wakes the waiting readers.
    func complete(_ key: Key, with result: Result<Value, RemoteLogFailure>, now: Instant) {
        let waiters = state.withLock { state in
            guard let loading = state.entries[key], loading.result == nil else {
                preconditionFailure("only a download in progress can complete")
            }
            var entry = Entry(result: result, size: Self.entryBytesMin, lastUse: loading.lastUse)
            entry.protectedUntil = now + Self.failureTime
            if case .success(let value) = result {
                entry.size = max(value.size, entry.size)
                entry.protectedUntil = now + Self.protectionTime
                entry.unreadSince = loading.unreadSince
            }
            state.store(entry, for: key)
            state.bytes += entry.size - loading.size
            state.loadCount -= 1
            if state.bytes > bytesMax { state.evict(downTo: bytesMax, now: now) }
            gauge.set(Int64(state.bytes))
            return loading.waiters
        }
        for waiter in waiters { waiter.wake() }
    }

    /// Allows the eviction of an entry that its reader no longer needs.
    func release(_ key: Key) {
        state.withLock { state in
            state.protect(key, until: .zero)
            state.markAsRead(key)
        }
    }

    /// Replaces the cached entries of a corrupt segment with `failure`. Readers receive the failure for `failureTime`,
    /// and the entries are then downloaded again.
    func invalidate(_ keys: [Key], because failure: RemoteLogFailure, now: Instant) {
        state.withLock { state in
            for key in keys {
                guard case .success? = state.entries[key]?.result else { continue }
                state.markAsRead(key)
                state.entries[key]?.result = .failure(failure)
                state.entries[key]?.protectedUntil = now + Self.failureTime
            }
        }
    }
}
