/// One version of a key's value. Times are in milliseconds since the Unix epoch.
public struct VersionedRecord<Value> {
    /// The value of this version.
    public var value: Value
    /// The time from which the version is valid.
    public var timestamp: Int64
    /// The time at which the next version or a deletion replaces this version, or nil for the latest version.
    public var validTo: Int64?
}

extension VersionedRecord: Equatable where Value: Equatable {}
extension VersionedRecord: Sendable where Value: Sendable {}

/// The result of a write to a versioned store.
public enum VersionedPutResult: Hashable, Sendable {
    /// The write is the latest version of its key.
    case latest
    /// The write was out of order. The store already has a newer version of the key, with the timestamp `validTo`.
    case superseded(validTo: Int64)
    /// The write was older than the history retention period and was not stored.
    case expired
}

/// A store that keeps the earlier values of each key for a history retention period (KIP-889).
///
/// Times are in milliseconds since the Unix epoch.
public final class VersionedStore<Key, Value> {
    private let access: StoreAccess
    private let codec: StoreCodec<Key, Value>

    init(_ access: StoreAccess, _ codec: StoreCodec<Key, Value>) {
        self.access = access
        self.codec = codec
    }

    /// Returns the latest version of `key`, or nil if it was deleted.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    public func get(_ key: Key) throws -> VersionedRecord<Value>? { try get(key, asOf: .max) }

    /// Returns the version of `key` that was valid at `timestamp`. If `timestamp` is older than the history retention
    /// period, this method can return only the latest version.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    public func get(_ key: Key, asOf timestamp: Int64) throws -> VersionedRecord<Value>? {
        let key = try codec.encode(key: key)
        guard let version = try version(of: key, atOrBefore: timestamp), !version.isTombstone else {
            return nil
        }
        let validTo = try nextTimestamp(of: key, after: timestamp)
        if validTo != nil, timestamp < historyStart { return nil }
        return VersionedRecord(
            value: try codec.value(version), timestamp: version.timestamp, validTo: validTo)
    }

    /// Returns the oldest `limit` versions of `key` that were valid at any time in `times`, in time order (KIP-968).
    /// - Throws: ``StateStoreError``, or the error of a serde.
    public func versions(
        of key: Key, during times: ClosedRange<Int64> = 0...Int64.max, limit: Int = 10_000
    )
        throws -> [VersionedRecord<Value>]
    {
        let key = try codec.encode(key: key)
        let start = max(times.lowerBound, historyStart)
        var range = ByteRange(prefix: VersionKey.prefix(key))
        range.lower = VersionKey.version(
            key, at: try version(of: key, atOrBefore: start)?.timestamp ?? start)
        var cursor = ByteCursor(access, ranges: [range], reversed: false)
        var records: [VersionedRecord<Value>] = []
        var current = try cursor.next()?.value
        while let version = current, version.timestamp <= times.upperBound, records.count < limit {
            current = try cursor.next()?.value
            if version.isTombstone { continue }
            records.append(
                VersionedRecord(
                    value: try codec.value(version), timestamp: version.timestamp,
                    validTo: current?.timestamp))
        }
        return records
    }

    /// Adds a version that is valid from `timestamp`, or a deletion if `value` is nil.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    @discardableResult
    public func put(_ key: Key, _ value: Value?, timestamp: Int64) throws -> VersionedPutResult {
        let key = try codec.encode(key: key)
        let version =
            try codec.encode(value, timestamp: timestamp, headers: nil)
            ?? StoredValue(bytes: [], timestamp: timestamp, isTombstone: true)
        guard try access.requireWritableStore().setVersion(version, for: key) else {
            return .expired
        }
        return try nextTimestamp(of: key, after: timestamp).map { .superseded(validTo: $0) }
            ?? .latest
    }

    /// Deletes `key` from `timestamp` on. Returns the version that was valid at that time, or nil if the deletion is
    /// older than the history retention period.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    @discardableResult
    public func delete(_ key: Key, timestamp: Int64) throws -> VersionedRecord<Value>? {
        let existing = try get(key, asOf: timestamp)
        return try put(key, nil, timestamp: timestamp) == .expired ? nil : existing
    }

    private var historyStart: Int64 {
        access.observedTime.saturatingSubtract(access.store.segments.retention)
    }

    private func version(of key: [UInt8], atOrBefore timestamp: Int64) throws -> StoredValue? {
        let range = ByteRange(
            lower: VersionKey.prefix(key), upper: VersionKey.version(key, at: timestamp) + [0])
        var cursor = ByteCursor(access, ranges: [range], reversed: true, pageSize: 1)
        return try cursor.next()?.value
    }

    private func nextTimestamp(of key: [UInt8], after timestamp: Int64) throws -> Int64? {
        guard timestamp < access.observedTime else { return nil }
        var range = ByteRange(prefix: VersionKey.prefix(key))
        range.lower = VersionKey.version(key, at: timestamp + 1)
        var cursor = ByteCursor(access, ranges: [range], reversed: false, pageSize: 1)
        return try cursor.next()?.value.timestamp
    }
}
