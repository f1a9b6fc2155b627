public import Serialization

/// A stored value with its timestamp, in milliseconds since the Unix epoch (Kafka's `ValueTimestampHeaders`).
public struct Timestamped<Value> {
    public var value: Value
    public var timestamp: Int64
    /// Empty unless the store keeps headers (KIP-1271).
    public var headers: [RecordHeader]

    @inlinable
    public init(_ value: Value, timestamp: Int64, headers: [RecordHeader] = []) {
        self.value = value
        self.timestamp = timestamp
        self.headers = headers
    }
}

extension Timestamped: Equatable where Value: Equatable {}
extension Timestamped: Sendable where Value: Sendable {}

/// An interval in milliseconds since the Unix epoch. Tumbling and hopping windows exclude `end`, whereas sliding
/// windows and sessions include it.
public struct Window: Hashable, Sendable {
    public var start: Int64
    public var end: Int64

    @inlinable
    public init(start: Int64, end: Int64) {
        self.start = start
        self.end = end
    }
}

/// A key together with a window or a session.
public struct Windowed<Key> {
    public var key: Key
    public var window: Window

    @inlinable
    public init(_ key: Key, window: Window) {
        self.key = key
        self.window = window
    }
}

extension Windowed: Equatable where Key: Equatable {}
extension Windowed: Hashable where Key: Hashable {}
extension Windowed: Sendable where Key: Sendable {}

/// An entry that a range query returns.
public struct StoreEntry<Key, Value> {
    public var key: Key
    public var value: Value
    /// The timestamp with which the value was stored, in milliseconds since the Unix epoch.
    public var timestamp: Int64
    /// Empty unless the store keeps headers.
    public var headers: [RecordHeader]
}

extension StoreEntry: Equatable where Key: Equatable, Value: Equatable {}
extension StoreEntry: Sendable where Key: Sendable, Value: Sendable {}

/// A write that has left the record cache.
@usableFromInline
package struct StoreUpdate<Key, Value> {
    package let key: Key
    /// Nil for a deletion.
    package let new: Timestamped<Value>?
    /// The value of the previous flush. Nil if there was none, or if the listener did not request old values.
    package let old: Timestamped<Value>?
    /// The timestamp of the record that caused the write.
    package let recordTimestamp: Int64
    /// The headers of the record that caused the write.
    package let recordHeaders: [RecordHeader]
}
