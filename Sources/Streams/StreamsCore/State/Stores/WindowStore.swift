public import Serialization

/// A store that maps a key and a window start to a timestamped value.
///
/// A window expires once a window that starts at least one retention period later has been written. Range queries have
/// inclusive bounds and return the windows of one key in time order. Times are in milliseconds since the Unix epoch.
public final class WindowStore<Key, Value> {
    private let access: StoreAccess
    private let codec: StoreCodec<Key, Value>
    private let size: Int64
    private let retainsDuplicates: Bool

    init(
        _ access: StoreAccess, _ codec: StoreCodec<Key, Value>, size: Int64, retainsDuplicates: Bool
    ) {
        self.access = access
        self.codec = codec
        self.size = size
        self.retainsDuplicates = retainsDuplicates
    }

    /// Returns the value of one window. In a store that retains duplicates, use `fetch(_:from:through:)` instead.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    public func get(_ key: Key, windowStart: Int64) throws -> Value? {
        try getTimestamped(key, windowStart: windowStart)?.value
    }

    /// Returns the value of one window with its timestamp and headers.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    public func getTimestamped(_ key: Key, windowStart: Int64) throws -> Timestamped<Value>? {
        let key = SegmentedKey(key: try codec.encode(key: key), time: windowStart, suffix: 0)
        return try codec.timestamped(access.value(for: key))
    }

    /// Sets the value of a window, or deletes it if `value` is nil. A store that retains duplicates adds the value and
    /// ignores nil. The timestamp and the headers are taken from the current record by default.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    public func put(
        _ key: Key, _ value: Value?, windowStart: Int64, timestamp: Int64? = nil,
        headers: [RecordHeader]? = nil
    ) throws {
        let store = try access.requireWritableStore()
        var key = SegmentedKey(key: try codec.encode(key: key), time: windowStart, suffix: 0)
        if retainsDuplicates {
            store.metadata.sequence = (store.metadata.sequence &+ 1) & .max
            key.suffix = Int64(store.metadata.sequence)
            guard value != nil else { return try store.logDeletion(of: key) }
        }
        try store.set(codec.encode(value, timestamp: timestamp, headers: headers), for: key)
    }

    /// Iterates over the windows of `key` that start from `earliest` through `latest`.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    public func fetch(
        _ key: Key, from earliest: Int64, through latest: Int64, reversed: Bool = false
    ) throws
        -> StoreIterator<StoreEntry<Windowed<Key>, Value>>
    {
        let bytes = try codec.encode(key: key)
        if let cached = access.cachedWindows(of: bytes, from: earliest, through: latest) {
            return StoreIterator(cached: reversed ? cached.reversed() : cached) { [self] entry in
                try codec.entry(windowedKey(key, start: entry.time), entry.value)
            }
        }
        return access.scan(keys: (bytes, bytes), times: (earliest, latest), reversed: reversed) {
            [self] found, value in
            try codec.entry(windowedKey(key, start: found.time), value)
        }
    }

    /// Iterates over the windows of a range of keys that start from `earliest` through `latest`. A nil key bound is
    /// unlimited. As in Kafka, the windows of different keys are not in time order.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    public func fetchAll(
        fromKey lower: Key? = nil, throughKey upper: Key? = nil, from earliest: Int64 = 0,
        through latest: Int64 = .max, reversed: Bool = false
    ) throws -> StoreIterator<StoreEntry<Windowed<Key>, Value>> {
        let keys = (try lower.map(codec.encode(key:)), try upper.map(codec.encode(key:)))
        return access.scan(keys: keys, times: (earliest, latest), reversed: reversed) {
            [self] found, value in
            try codec.entry(windowedKey(found), value)
        }
    }

    /// Replaces the value of a window with the result of `transform`, and serializes the key only once.
    @usableFromInline
    package func update(
        _ key: Key, windowStart: Int64,
        _ transform: (Timestamped<Value>?) throws -> Timestamped<Value?>
    ) throws {
        let key = SegmentedKey(
            key: try codec.encodeReusingBuffer(key: key), time: windowStart, suffix: 0)
        let localKey = key.encoded(in: access.store.segments)
        let new = try transform(codec.timestamped(access.value(for: key, localKey: localKey)))
        try access.requireWritableStore().set(
            codec.encode(new.value, timestamp: new.timestamp, headers: new.headers), for: key,
            localKey: localKey)
    }

    /// Keeps the windows that start at or after `time` available to `retainedWindows`, even after they expire.
    package func retain(from time: Int64) { access.store.retainedFrom = time }

    /// Returns the windows with a start in `starts`, including expired windows, ordered by start and then by key.
    package func retainedWindows(starts: ClosedRange<Int64>) throws
        -> [StoreEntry<Windowed<Key>, Value>]
    {
        try access.retainedEntries(times: starts).map { try codec.entry(windowedKey($0), $1) }
    }

    /// Keeps expired entries readable for one more retention period if the store has a cache, as Kafka's cache does.
    package func extendRetentionWhenCached() { access.store.extendsRetentionWhenCached = true }

    /// Sets the listener that receives each write that the record cache flushes. Returns false if there is no cache.
    @usableFromInline
    package func setFlushListener(
        sendOldValues: Bool,
        _ listener: @escaping (StoreUpdate<Windowed<Key>, Value>) throws -> Void
    ) -> Bool {
        func decodeWindowKey(_ bytes: [UInt8]) throws -> Windowed<Key> {
            try windowedKey(access.store.keyspace.segmentedKey(bytes))
        }
        return codec.setFlushListener(sendOldValues: sendOldValues, key: decodeWindowKey, listener)
    }

    private func windowedKey(_ key: SegmentedKey) throws -> Windowed<Key> {
        windowedKey(try codec.decode(key: key.key), start: key.time)
    }

    private func windowedKey(_ key: Key, start: Int64) -> Windowed<Key> {
        Windowed(key, window: Window(start: start, end: start.saturatingAdd(size)))
    }
}
