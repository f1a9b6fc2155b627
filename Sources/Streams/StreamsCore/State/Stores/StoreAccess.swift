internal import Serialization

/// A reference to a store, with an access mode that controls whether the holder may write or read uncommitted data.
package struct StoreAccess {
    package enum Mode: Sendable {
        /// Allows reads and writes. The processors that own the store use this mode.
        case readWrite
        /// Allows reads, including uncommitted writes. Readers of global stores and some queries use this mode.
        case readOnly
        /// Allows reads of committed data only, so that interactive queries never see writes that may be aborted.
        case committed
    }

    let store: ByteStore
    private let mode: Mode

    package init(_ store: ByteStore, mode: Mode) {
        self.store = store
        self.mode = mode
    }

    var isCommittedOnly: Bool { mode == .committed }
    var observedTime: Int64 { store.observedTime(committedOnly: isCommittedOnly) }

    func value(for key: [UInt8]) throws(StateStoreError) -> StoredValue? {
        try store.value(for: key, time: nil, committedOnly: isCommittedOnly)
    }

    func requireWritableStore() throws(StateStoreError) -> ByteStore {
        try store.checkOpen()
        guard mode == .readWrite else {
            throw StateStoreError(
                .unsupported,
                "Store \(store.name) is read-only for this caller. "
                    + "Only the processors that own a store can write to it."
            )
        }
        return store
    }

    /// Returns a window or a session, unless it has expired. `localKey` is `key` in the backend's layout, if the caller
    /// has already encoded it.
    func value(for key: SegmentedKey, localKey: [UInt8]? = nil) throws(StateStoreError)
        -> StoredValue?
    {
        guard key.time >= store.firstReadableTime(committedOnly: isCommittedOnly) else {
            return nil
        }
        return try store.value(
            for: localKey ?? key.encoded(in: store.segments), time: key.time,
            committedOnly: isCommittedOnly)
    }

    /// Returns the unexpired windows of `key` that start from `earliest` through `latest`, in time order. Returns nil
    /// if the store's cache cannot serve the query.
    func cachedWindows(of key: [UInt8], from earliest: Int64, through latest: Int64)
        -> [RecentWindowCache.Match]?
    {
        let first = max(earliest, store.firstReadableTime(committedOnly: false))
        guard !isCommittedOnly, first <= latest else { return nil }
        return store.cachedWindows(of: key, in: first...latest)
    }

    /// Iterates over the windows or sessions in an inclusive range of keys and times, in the order of segment, key and
    /// time. A nil key bound is unlimited.
    func scan<Element>(
        keys: (lower: [UInt8]?, upper: [UInt8]?), times: (lower: Int64, upper: Int64),
        reversed: Bool,
        decode: @escaping (SegmentedKey, StoredValue) throws -> Element?
    ) -> StoreIterator<Element> {
        let first = max(times.lower, store.firstReadableTime(committedOnly: isCommittedOnly))
        let last = min(times.upper, observedTime)
        let ranges = first <= last ? segmentRanges(keys: keys, times: first...last) : []
        let cursor = ByteCursor(self, ranges: ranges, firstTime: first, reversed: reversed)
        return StoreIterator(cursor) { [store] bytes, value in
            let key = try store.keyspace.segmentedKey(bytes)
            return key.time >= first && key.time <= last ? try decode(key, value) : nil
        }
    }

    /// Returns the windows or sessions in a range of times, including expired entries, ordered by time, suffix and key.
    func retainedEntries(times: ClosedRange<Int64>) throws -> [(SegmentedKey, StoredValue)] {
        func segmentPrefix(_ time: Int64) -> [UInt8] {
            SegmentedKey.prefix(segment: store.segments.segment(of: time), key: nil)
        }
        let range = ByteRange(
            lower: segmentPrefix(times.lowerBound),
            upper: ByteRange(prefix: segmentPrefix(times.upperBound)).upper)
        var cursor = ByteCursor(self, ranges: [range], reversed: false)
        var entries: [(SegmentedKey, StoredValue)] = []
        while let entry = try cursor.next() {
            let key = try store.keyspace.segmentedKey(entry.key)
            if times.contains(key.time) { entries.append((key, entry.value)) }
        }
        // The sort is stable, and the cursor returns the entries of one segment in key order.
        return entries.sorted { ($0.0.time, $0.0.suffix) < ($1.0.time, $1.0.suffix) }
    }

    /// Returns one key range per segment. The result has at most five ranges, because a segment covers half the
    /// retention period.
    private func segmentRanges(keys: (lower: [UInt8]?, upper: [UInt8]?), times: ClosedRange<Int64>)
        -> [ByteRange]
    {
        let first = store.segments.segment(of: times.lowerBound)
        return (first...store.segments.segment(of: times.upperBound)).map { segment in
            var lower = SegmentedKey.prefix(segment: segment, key: keys.lower)
            if keys.lower != nil { lower.append(ordered: times.lowerBound) }
            var upper = SegmentedKey.prefix(segment: segment, key: keys.upper)
            guard keys.upper != nil, times.upperBound < .max else {
                return ByteRange(lower: lower, upper: ByteRange(prefix: upper).upper)
            }
            upper.append(ordered: times.upperBound + 1)
            return ByteRange(lower: lower, upper: upper)
        }
    }
}

/// The key and value serdes of a store, together with the `SerializationContext` for each serde.
final class StoreCodec<Key, Value> {
    private let keySerde: Serde<Key>
    private let valueSerde: Serde<Value>
    private let keyContext: SerializationContext
    private let valueContext: SerializationContext
    private let store: ByteStore
    /// The buffers that a store with a record cache reuses. The cache copies the bytes that it keeps.
    private var keyBuffer: [UInt8]?
    private var valueBuffer: [UInt8]?

    init(_ keySerde: Serde<Key>, _ valueSerde: Serde<Value>, store: ByteStore) {
        self.keySerde = keySerde
        self.valueSerde = valueSerde
        self.store = store
        keyContext = SerializationContext(topic: store.descriptor.serdeTopic, isKey: true)
        valueContext = SerializationContext(topic: store.descriptor.serdeTopic, isKey: false)
    }

    func encode(key: Key) throws -> [UInt8] { try keySerde.serialize(key, context: keyContext) }
    func decode(key: [UInt8]) throws -> Key { try keySerde.deserialize(key, context: keyContext) }

    /// Serializes the key of a single read or write. The key needs no allocation if the store has a record cache.
    func encodeReusingBuffer(key: Key) throws -> [UInt8] {
        guard store.cache != nil else { return try encode(key: key) }
        try keySerde.serialize(.some(key), into: &keyBuffer, context: keyContext)
        return keyBuffer ?? []
    }

    func encode(_ value: Value?, timestamp: Int64?, headers: [RecordHeader]?) throws -> StoredValue?
    {
        guard let value else { return nil }
        var stored = store.storedValue([], timestamp: timestamp, headers: headers)
        if store.cache == nil {
            stored.bytes = try valueSerde.serialize(
                value, context: serializationContext(for: stored))
        } else {
            try valueSerde.serialize(
                .some(value), into: &valueBuffer, context: serializationContext(for: stored))
            stored.bytes = valueBuffer ?? []
        }
        return stored
    }

    func value(_ stored: StoredValue) throws -> Value {
        try valueSerde.deserialize(stored.bytes, context: serializationContext(for: stored))
    }

    func timestamped(_ stored: StoredValue?) throws -> Timestamped<Value>? {
        guard let stored else { return nil }
        return Timestamped(try value(stored), timestamp: stored.timestamp, headers: stored.headers)
    }

    func entry<EntryKey>(_ key: EntryKey, _ stored: StoredValue) throws -> StoreEntry<
        EntryKey, Value
    > {
        StoreEntry(
            key: key, value: try value(stored), timestamp: stored.timestamp, headers: stored.headers
        )
    }

    /// Installs the store's flush listener. Returns false if the store has no cache.
    func setFlushListener<EntryKey>(
        sendOldValues: Bool, key: @escaping ([UInt8]) throws -> EntryKey,
        _ listener: @escaping (StoreUpdate<EntryKey, Value>) throws -> Void
    ) -> Bool {
        guard store.cache != nil else { return false }
        // The listener retains the store. `TaskState.deactivate` removes the listener and breaks the cycle.
        store.flushListener = (
            sendOldValues,
            { [self] update in
                try listener(
                    StoreUpdate(
                        key: key(update.key), new: timestamped(update.new),
                        old: timestamped(update.old),
                        recordTimestamp: store.context.record.timestamp,
                        recordHeaders: store.context.record.headers))
            }
        )
        return true
    }

    private func serializationContext(for stored: StoredValue) -> SerializationContext {
        if stored.headers.isEmpty { return valueContext }
        return SerializationContext(
            topic: valueContext.topic, isKey: false, headers: stored.headers)
    }
}
