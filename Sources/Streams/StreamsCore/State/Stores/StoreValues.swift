public import Serialization

/// A stored value with its timestamp, in milliseconds since the Unix epoch (Kafka's `ValueTimestampHeaders`).
public struct Timestamped<Value> {
    /// The deserialized value.
    public var value: Value
    /// The timestamp with which the value was stored.
    public var timestamp: Int64
    /// The stored headers, which are empty unless the store keeps headers (KIP-1271).
    public var headers: [RecordHeader]

    /// Creates a value with a timestamp and optional headers.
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
    /// The first timestamp of the window.
    public var start: Int64
    /// The end of the window. Only sliding windows and sessions include this timestamp.
    public var end: Int64

    /// Creates a window with the given bounds.
    @inlinable
    public init(start: Int64, end: Int64) {
        self.start = start
        self.end = end
    }
}

/// A key together with a window or a session.
public struct Windowed<Key> {
    /// The key of the records in the window.
    public var key: Key
    /// The bounds of the window or session.
    public var window: Window

    /// Creates a windowed key.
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
    /// The deserialized key.
    public var key: Key
    /// The deserialized value.
    public var value: Value
    /// The timestamp with which the value was stored, in milliseconds since the Unix epoch.
    public var timestamp: Int64
    /// The stored headers, which are empty unless the store keeps headers.
    public var headers: [RecordHeader]
}

extension StoreEntry: Equatable where Key: Equatable, Value: Equatable {}
extension StoreEntry: Sendable where Key: Sendable, Value: Sendable {}

/// A write that the record cache has flushed, with the value that it replaced.
@usableFromInline
package struct StoreUpdate<Key, Value> {
    package let key: Key
    /// The new value, or nil if the key was deleted.
    package let new: Timestamped<Value>?
    /// The previously flushed value, or nil if the key was absent or the listener did not request old values.
    package let old: Timestamped<Value>?
    /// The timestamp of the record that caused the write.
    package let recordTimestamp: Int64
    /// The headers of the record that caused the write.
    package let recordHeaders: [RecordHeader]
}
