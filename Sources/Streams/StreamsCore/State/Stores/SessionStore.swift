public import Serialization

/// A store that maps a key and a session to a value.
///
/// A session expires once a session that ends at least one retention period later has been written. Range queries
/// return the sessions of one key in the order of their end times. Times are in milliseconds since the Unix epoch.
public final class SessionStore<Key, Value> {
    private let access: StoreAccess
    private let codec: StoreCodec<Key, Value>

    init(_ access: StoreAccess, _ codec: StoreCodec<Key, Value>) {
        self.access = access
        self.codec = codec
    }

    /// Returns the value of the session with exactly these bounds.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    public func get(_ session: Windowed<Key>) throws -> Value? {
        try codec.timestamped(access.value(for: segmentedKey(session)))?.value
    }

    /// Sets the value of a session, or deletes it if `value` is nil. The headers are taken from the current record by
    /// default.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    public func put(_ session: Windowed<Key>, _ value: Value?, headers: [RecordHeader]? = nil)
        throws
    {
        try access.requireWritableStore().set(
            codec.encode(value, timestamp: nil, headers: headers), for: segmentedKey(session))
    }

    /// Deletes a session.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    public func remove(_ session: Windowed<Key>) throws { try put(session, nil) }

    /// Iterates over the sessions of `key` that end at or after `earliestEnd` and start at or before `latestStart`.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    public func findSessions(
        _ key: Key, earliestEnd: Int64 = 0, latestStart: Int64 = .max, reversed: Bool = false
    ) throws -> StoreIterator<StoreEntry<Windowed<Key>, Value>> {
        let bytes = try codec.encode(key: key)
        return access.scan(keys: (bytes, bytes), times: (earliestEnd, .max), reversed: reversed) {
            [codec] found, value in
            guard found.suffix <= latestStart else { return nil }
            return try codec.entry(
                Windowed(key, window: Window(start: found.suffix, end: found.time)), value)
        }
    }

    /// Iterates over the sessions of a range of keys that end within `ends` and start at or before `latestStart`. A nil
    /// key bound is unlimited. The sessions of different keys are not in time order.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    public func findAllSessions(
        fromKey lower: Key? = nil, throughKey upper: Key? = nil,
        ends: ClosedRange<Int64> = 0...Int64.max,
        latestStart: Int64 = .max, reversed: Bool = false
    ) throws -> StoreIterator<StoreEntry<Windowed<Key>, Value>> {
        let keys = (try lower.map(codec.encode(key:)), try upper.map(codec.encode(key:)))
        return access.scan(
            keys: keys, times: (ends.lowerBound, ends.upperBound), reversed: reversed
        ) {
            [self] found, value in
            found.suffix <= latestStart ? try codec.entry(windowedKey(found), value) : nil
        }
    }

    /// Keeps the sessions that end at or after `time` available to `retainedSessions`, even after they expire.
    package func retain(from time: Int64) { access.store.retainedFrom = time }

    /// Returns the sessions with an end in `ends`, including expired sessions, ordered by end, start and key.
    package func retainedSessions(ends: ClosedRange<Int64>) throws
        -> [StoreEntry<Windowed<Key>, Value>]
    {
        try access.retainedEntries(times: ends).map { try codec.entry(windowedKey($0), $1) }
    }

    /// Keeps expired entries readable for one more retention period if the store has a cache, as Kafka's cache does.
    package func extendRetentionWhenCached() { access.store.extendsRetentionWhenCached = true }

    /// Sets the listener that receives each write that the record cache flushes. Returns false if there is no cache.
    @usableFromInline
    package func setFlushListener(
        sendOldValues: Bool,
        _ listener: @escaping (StoreUpdate<Windowed<Key>, Value>) throws -> Void
    ) -> Bool {
        func decodeSessionKey(_ bytes: [UInt8]) throws -> Windowed<Key> {
            try windowedKey(access.store.keyspace.segmentedKey(bytes))
        }
        return codec.setFlushListener(sendOldValues: sendOldValues, key: decodeSessionKey, listener)
    }

    private func segmentedKey(_ session: Windowed<Key>) throws -> SegmentedKey {
        SegmentedKey(
            key: try codec.encode(key: session.key), time: session.window.end,
            suffix: session.window.start)
    }

    private func windowedKey(_ key: SegmentedKey) throws -> Windowed<Key> {
        Windowed(try codec.decode(key: key.key), window: Window(start: key.suffix, end: key.time))
    }
}
