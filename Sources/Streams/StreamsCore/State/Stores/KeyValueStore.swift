public import Serialization

/// A store that maps keys to timestamped values, ordered by the bytes of the serialized keys.
public final class KeyValueStore<Key, Value> {
    private let access: StoreAccess
    private let codec: StoreCodec<Key, Value>

    init(_ access: StoreAccess, _ codec: StoreCodec<Key, Value>) {
        self.access = access
        self.codec = codec
    }

    /// Returns the value of `key`.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    public func get(_ key: Key) throws -> Value? {
        guard let stored = try access.value(for: codec.encode(key: key)) else { return nil }
        return try codec.value(stored)
    }

    /// Returns the value of `key` with its timestamp and headers.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    public func getTimestamped(_ key: Key) throws -> Timestamped<Value>? {
        try codec.timestamped(access.value(for: codec.encode(key: key)))
    }

    /// Sets the value of `key`, or deletes it if `value` is nil. The timestamp and the headers are taken from the
    /// current record by default.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    public func put(
        _ key: Key, _ value: Value?, timestamp: Int64? = nil, headers: [RecordHeader]? = nil
    ) throws {
        try access.requireWritableStore().set(
            codec.encode(value, timestamp: timestamp, headers: headers), for: codec.encode(key: key)
        )
    }

    /// Sets the value of `key` if the key is absent. Returns the existing value if the key is present.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    @discardableResult
    public func putIfAbsent(_ key: Key, _ value: Value) throws -> Value? {
        if let existing = try get(key) { return existing }
        try put(key, value)
        return nil
    }

    /// Deletes `key` and returns its value.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    @discardableResult
    public func delete(_ key: Key) throws -> Value? {
        let existing = try get(key)
        try put(key, nil)
        return existing
    }

    /// Iterates over the keys from `lower` through `upper`. A nil bound leaves that end of the range open.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    public func range(from lower: Key? = nil, through upper: Key? = nil, reversed: Bool = false)
        throws
        -> StoreIterator<StoreEntry<Key, Value>>
    {
        let range = ByteRange(
            lower: try lower.map(codec.encode(key:)) ?? [],
            upper: try upper.map { try codec.encode(key: $0) + [0] })
        return scan(range, reversed: reversed)
    }

    /// Iterates over all entries.
    public func all(reversed: Bool = false) -> StoreIterator<StoreEntry<Key, Value>> {
        scan(ByteRange(), reversed: reversed)
    }

    /// Iterates over the entries whose serialized key starts with `prefix`.
    public func prefixScan(_ prefix: [UInt8]) -> StoreIterator<StoreEntry<Key, Value>> {
        scan(ByteRange(prefix: prefix), reversed: false)
    }

    /// Replaces the value of `key` with the result of `transform`, and serializes the key only once. If `transform`
    /// returns nil, the store does not change.
    @usableFromInline
    package func update(
        _ key: Key, _ transform: (Timestamped<Value>?) throws -> Timestamped<Value?>?
    ) throws {
        let bytes = try codec.encodeReusingBuffer(key: key)
        guard let new = try transform(codec.timestamped(access.value(for: bytes))) else { return }
        try access.requireWritableStore().set(
            codec.encode(new.value, timestamp: new.timestamp, headers: new.headers), for: bytes)
    }

    /// Sets the listener that receives each write when the record cache flushes it. Returns false if the store has no
    /// cache. In that case the listener is never called, and the caller forwards its updates itself.
    @usableFromInline
    package func setFlushListener(
        sendOldValues: Bool, _ listener: @escaping (StoreUpdate<Key, Value>) throws -> Void
    ) -> Bool {
        codec.setFlushListener(sendOldValues: sendOldValues, key: codec.decode(key:), listener)
    }

    private func scan(_ range: ByteRange, reversed: Bool) -> StoreIterator<StoreEntry<Key, Value>> {
        StoreIterator(ByteCursor(access, ranges: [range], reversed: reversed)) {
            [codec] key, value in
            try codec.entry(codec.decode(key: key), value)
        }
    }
}
