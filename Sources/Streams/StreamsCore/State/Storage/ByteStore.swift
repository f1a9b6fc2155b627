internal import Serialization

/// The byte-level storage of one store in one task. A write first enters the record cache. When the cache flushes the
/// write, the store adds it to the uncommitted writes and sends it to the changelog.
@usableFromInline
package final class ByteStore {
    /// A write that the record cache has flushed. `key` is encoded in the backend's format, not the changelog's format.
    struct Update {
        let key: [UInt8]
        let new: StoredValue?
        let old: StoredValue?
    }

    package let descriptor: StoreDescriptor
    let context: StoreContext
    let keyspace: Keyspace
    let segments: SegmentLayout
    var metadata: StoreMetadata
    private(set) var committedMetadata: StoreMetadata
    private(set) var cache: RecordCache?
    private(set) var recentWindows: RecentWindowCache?
    /// The operation counts of the store. `metrics` adds the sizes.
    var counters: StoreMetrics
    var flushListener: (needsOldValues: Bool, receive: (Update) throws -> Void)?
    var isClosed = false
    /// The timestamp from which windows and sessions are kept even after they expire, until they have been emitted.
    var retainedFrom = Int64.max
    /// True if the processors can read expired entries for one more retention period while the store has a cache.
    /// Kafka's cache returns expired entries until it evicts them, which affects the results for late records.
    var extendsRetentionWhenCached = false
    /// The largest end timestamp of any session that the record cache has flushed.
    private var flushedTime: Int64 = -1
    /// The oldest segment that has not been deleted since the store was opened.
    private var firstSegment: Int32 = 0
    private let kind: StoreConfiguration.Kind
    private let storesHeaders: Bool
    /// The topic to which the store writes its changes.
    private let loggedTopic: String?

    init(
        _ descriptor: StoreDescriptor, keyspace: Keyspace, metadata: StoreMetadata,
        context: StoreContext
    ) {
        self.descriptor = descriptor
        self.keyspace = keyspace
        self.metadata = metadata
        self.context = context
        committedMetadata = metadata
        counters = StoreMetrics(name: descriptor.configuration.name)
        kind = descriptor.configuration.kind
        storesHeaders = descriptor.configuration.storesHeaders
        segments = SegmentLayout(retention: kind.retention ?? .max)
        loggedTopic = descriptor.usesSourceTopic ? nil : descriptor.changelogTopic
    }

    package var name: String { descriptor.configuration.name }

    /// Returns the offset at which restoration continues, or nil if it starts at the beginning of the changelog.
    package func changelogOffset(partition: Int32) -> Int64? { metadata.offsets[partition] }

    /// Records that the store contains all changelog records below `offset`. The next commit makes this durable.
    package func setChangelogOffset(_ offset: Int64, partition: Int32) {
        metadata.offsets[partition] = offset
    }

    // MARK: Reading

    /// Reads one entry. `time` is the window start or the session end, and is nil in other kinds of stores.
    func value(for key: [UInt8], time: Int64?, committedOnly: Bool) throws(StateStoreError)
        -> StoredValue?
    {
        try checkOpen()
        counters.gets += 1
        let layers = visibleLayers(from: time, committedOnly: committedOnly)
        guard !committedOnly, let cache else { return try keyspace.value(for: key, in: layers) }
        if let cached = cache.value(for: key) {
            counters.cacheHits += 1
            return cached
        }
        counters.cacheMisses += 1
        let value = try keyspace.value(for: key, in: layers)
        if let value { cache.insertClean(value, for: key) }
        return value
    }

    /// Returns the windows of a record key that start in `times`, or nil if the caller must scan the store for them.
    func cachedWindows(of key: [UInt8], in times: ClosedRange<Int64>) -> [RecentWindowCache.Match]?
    {
        guard let recentWindows else { return nil }
        guard let entries = recentWindows.entries(of: key, in: times) else {
            counters.cacheMisses += 1
            return nil
        }
        counters.cacheHits += 1
        counters.rangeQueries += 1
        return entries
    }

    /// Reads one page of a key range. The page may omit windows and sessions before `firstTime`.
    func scanPage(
        of range: ByteRange, firstTime: Int64?, reversed: Bool, limit: Int, committedOnly: Bool
    )
        throws(StateStoreError) -> ScanPage
    {
        try checkOpen()
        var page = try keyspace.scanPage(
            of: range, reversed: reversed, limit: limit,
            in: visibleLayers(from: firstTime, committedOnly: committedOnly))
        if !committedOnly, let cache {
            let writes = cache.dirtyEntries(in: range, reversed: reversed, limit: limit)
            page.overlay(writes, reversed: reversed, limit: limit)
        }
        return page
    }

    /// Returns the layers to read. The backend is skipped if all its windows or sessions are older than `time`.
    private func visibleLayers(from time: Int64?, committedOnly: Bool) -> Keyspace.Layers {
        if committedOnly { return .committed }
        if let time, time > committedMetadata.observedTime { return .uncommitted }
        return .all
    }

    func observedTime(committedOnly: Bool) -> Int64 {
        committedOnly ? committedMetadata.observedTime : metadata.observedTime
    }

    /// Returns the earliest window start or session end that is still within the retention period.
    func firstReadableTime(committedOnly: Bool) -> Int64 {
        let live = segments.firstLiveTime(observedTime: observedTime(committedOnly: committedOnly))
        guard extendsRetentionWhenCached, cache != nil, !committedOnly else { return live }
        return max(live.saturatingSubtract(segments.retention), 0)
    }

    func checkOpen() throws(StateStoreError) {
        guard isClosed else { return }
        throw StateStoreError(
            .closed,
            "Store \(name) is closed, because its task stopped or moved to another instance. Look up the store again."
        )
    }

    // MARK: Writing

    /// Wraps `bytes` in a `StoredValue`. If `timestamp` or `headers` is nil, the current record supplies it.
    func storedValue(_ bytes: [UInt8], timestamp: Int64?, headers: [RecordHeader]?) -> StoredValue {
        StoredValue(
            bytes: bytes, timestamp: timestamp ?? context.record.timestamp,
            headers: storesHeaders ? headers ?? context.record.headers : [])
    }

    /// Writes a value under a key in the backend's layout. A nil value deletes the key.
    func set(_ value: StoredValue?, for key: [UInt8]) throws {
        countWrite(isDeletion: value.isDeletion)
        guard let cache else { return try writeThrough(value, for: key) }
        cache.set(value, for: key, context: context)
        if cache.needsFlush { try flushCache() }
    }

    /// Writes a window or a session. As in Kafka, an expired entry goes to the changelog but can never be read.
    /// `localKey` is `key` in the backend's layout, if the caller has already encoded it.
    func set(_ value: StoredValue?, for key: SegmentedKey, localKey: [UInt8]? = nil) throws {
        metadata.observedTime = max(metadata.observedTime, key.time)
        let firstLiveTime = segments.firstLiveTime(observedTime: metadata.observedTime)
        if key.time < firstLiveTime { context.expiredWrites += 1 }
        let localKey = localKey ?? key.encoded(in: segments)
        if cache != nil { return try set(value, for: localKey) }
        countWrite(isDeletion: value.isDeletion)
        keyspace.set(value, for: localKey)
        if let value { recentWindows?.add(value, for: key, firstLiveTime: firstLiveTime) }
        if loggedTopic != nil {
            try writeToChangelog(key.changelogKey(isSession: isSession), value)
        }
    }

    /// Writes a tombstone for a window to the changelog, and leaves the store's entries unchanged. As in Kafka, the
    /// tombstone advances the observed time only in an in-memory store.
    func logDeletion(of key: SegmentedKey) throws {
        if !descriptor.configuration.isPersistent {
            metadata.observedTime = max(metadata.observedTime, key.time)
        }
        if loggedTopic != nil { try writeToChangelog(key.changelogKey(isSession: isSession), nil) }
    }

    /// Writes a version to the store and its changelog. Returns false if the version is too old to be stored.
    func setVersion(_ value: StoredValue, for key: [UInt8]) throws -> Bool {
        countWrite(isDeletion: value.isTombstone)
        let isStored = storeVersion(value, for: key)
        if !isStored { context.expiredWrites += 1 }
        try writeToChangelog(key, value)
        return isStored
    }

    func enableCache(budget: CacheBudget?) {
        cache = descriptor.configuration.usesCache ? budget.map(RecordCache.init) : nil
        recentWindows =
            descriptor.configuration.cachesRecentWindows
            ? budget.map { RecentWindowCache(budget: $0, observedTime: metadata.observedTime) }
            : nil
    }

    private func countWrite(isDeletion: Bool) {
        if isDeletion { counters.deletes += 1 } else { counters.puts += 1 }
    }

    private func clearCaches() {
        cache?.removeAll()
        recentWindows?.removeAll(observedTime: metadata.observedTime)
    }

    /// Writes the dirty entries of the cache to the store and the changelog, and passes them to the flush listener.
    func flushCache() throws {
        guard let cache else { return }
        let current = context.record
        defer { context.record = current }
        try cache.flush { key, value, recordContext in
            context.record = recordContext
            counters.flushedWrites += 1
            guard let flushListener else { return try writeThrough(value, for: key) }
            // As in Kafka, the deletion of an expired session is neither written to the changelog nor forwarded.
            if value == nil, isExpiredSession(key) { return keyspace.set(nil, for: key) }
            let needsOld = value == nil || flushListener.needsOldValues
            let old = needsOld ? try keyspace.value(for: key) : nil
            // An entry that was created and deleted within the cache never existed for downstream processors.
            if value == nil, old == nil { return }
            try writeThrough(value, for: key)
            try flushListener.receive(
                Update(key: key, new: value, old: flushListener.needsOldValues ? old : nil))
        }
    }

    private var isSession: Bool {
        if case .session = kind { true } else { false }
    }

    private func isExpiredSession(_ key: [UInt8]) -> Bool {
        guard isSession, let end = SegmentedKey.decode(key)?.time else { return false }
        return end < segments.firstLiveTime(observedTime: flushedTime)
    }

    private func writeThrough(_ value: StoredValue?, for key: [UInt8]) throws {
        keyspace.set(value, for: key)
        if isSession { flushedTime = max(flushedTime, SegmentedKey.decode(key)?.time ?? -1) }
        guard loggedTopic != nil else { return }
        if case .keyValue = kind { return try writeToChangelog(key, value) }
        try writeToChangelog(keyspace.segmentedKey(key).changelogKey(isSession: isSession), value)
    }

    private func writeToChangelog(_ key: [UInt8], _ value: StoredValue?) throws {
        guard let loggedTopic, let changelog = context.changelog else { return }
        let record = ChangelogRecord(
            key: key, value: value?.isTombstone == true ? nil : value?.bytes,
            timestamp: value?.timestamp ?? context.record.timestamp,
            headers: value?.headers ?? (storesHeaders ? context.record.headers : []))
        try changelog.write(record, to: loggedTopic)
    }

    private func storeVersion(_ value: StoredValue, for key: [UInt8]) -> Bool {
        guard value.timestamp >= metadata.observedTime.saturatingSubtract(segments.retention) else {
            return false
        }
        metadata.observedTime = max(metadata.observedTime, value.timestamp)
        keyspace.set(value, for: VersionKey.version(key, at: value.timestamp))
        keyspace.set(
            StoredValue(bytes: [], timestamp: value.timestamp, isTombstone: value.isTombstone),
            for: VersionKey.index(key, at: value.timestamp))
        return true
    }

    // MARK: Restoring

    /// Applies a changelog record without writing it back to the changelog. The next commit persists the change.
    package func restore(_ record: ChangelogRecord) throws(StateStoreError) {
        try checkOpen()
        // Restoration bypasses the caches, so their entries would be outdated.
        defer { clearCaches() }
        let value = StoredValue(
            bytes: record.value ?? [], timestamp: record.timestamp,
            headers: storesHeaders ? record.headers : [], isTombstone: record.value == nil)
        switch kind {
        case .keyValue:
            keyspace.set(value.isTombstone ? nil : value, for: record.key)
        case .versioned:
            _ = storeVersion(value, for: record.key)
        case .window, .session:
            guard var key = SegmentedKey.decode(changelogKey: record.key, isSession: isSession)
            else {
                throw StateStoreError(
                    .unsupported,
                    "A key in \(descriptor.serdeTopic) is too short for the \(kind.name) store \(name). The topic "
                        + "belongs to another kind of store. Rename the store or reset the application."
                )
            }
            if case .window(_, _, let retainsDuplicates) = kind {
                if !retainsDuplicates { key.suffix = 0 }
                metadata.sequence = Int32(truncatingIfNeeded: key.suffix)
            }
            metadata.observedTime = max(metadata.observedTime, key.time)
            guard key.time >= segments.firstLiveTime(observedTime: metadata.observedTime) else {
                return
            }
            keyspace.set(value.isTombstone ? nil : value, for: key.encoded(in: segments))
        }
    }

    // MARK: Committing

    /// Adds the uncommitted writes, and the deletion of expired entries, to the batch of a commit.
    func appendCommitMutations(to batch: inout [StateMutation]) throws(StateStoreError) {
        if case .versioned = kind { try removeExpiredVersions() }
        switch kind {
        case .keyValue, .versioned: keyspace.appendUncommittedWrites(to: &batch)
        case .window, .session:
            let live = firstReadableTime(committedOnly: false)
            let first = segments.segment(of: min(live, retainedFrom))
            let firstKey = SegmentedKey.prefix(segment: first, key: nil)
            // A task that catches up can fill a segment and let it expire within one commit interval.
            keyspace.appendUncommittedWrites(in: ByteRange(lower: firstKey), to: &batch)
            guard first > firstSegment else { return }
            firstSegment = first
            let expired = ByteRange(upper: firstKey)
            batch.append(.deleteRange(keyspace: keyspace.identifier, range: expired))
        }
    }

    /// Removes every version that was replaced before the history retention period, and every tombstone that is older
    /// than the period.
    private func removeExpiredVersions() throws(StateStoreError) {
        guard metadata.observedTime > committedMetadata.observedTime else { return }
        let cutoff = metadata.observedTime.saturatingSubtract(segments.retention)
        let previous = committedMetadata.observedTime.saturatingSubtract(segments.retention)
        let due = ByteRange(
            lower: VersionKey.index([], at: previous), upper: VersionKey.index([], at: cutoff))
        try keyspace.forEach(in: due) { (indexKey, entry) throws(StateStoreError) in
            let key = Array(indexKey.dropFirst(VersionKey.indexPrefixLength))
            let version = VersionKey.version(key, at: entry.timestamp)
            let older = ByteRange(lower: VersionKey.prefix(key), upper: version)
            // The index is scanned in time order, so the key has at most one older version left to delete.
            try keyspace.forEach(in: older) { (key, _) throws(StateStoreError) in
                keyspace.set(nil, for: key)
            }
            if entry.isTombstone { keyspace.set(nil, for: version) }
            keyspace.set(nil, for: indexKey)
        }
    }

    func didCommit() {
        keyspace.discardUncommittedWrites()
        committedMetadata = metadata
    }

    func abort() {
        keyspace.discardUncommittedWrites()
        metadata = committedMetadata
        clearCaches()
        firstSegment = 0
    }
}
