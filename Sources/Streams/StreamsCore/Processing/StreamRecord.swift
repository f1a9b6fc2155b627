public import Serialization

/// A record that flows between processors. A nil value is a tombstone.
public struct StreamRecord<Key, Value> {
    public var key: Key?
    public var value: Value?
    /// Milliseconds since the Unix epoch. A record with a negative timestamp cannot be forwarded.
    public var timestamp: Int64
    public var headers: [RecordHeader]

    @inlinable
    public init(key: Key?, value: Value?, timestamp: Int64, headers: [RecordHeader] = []) {
        self.key = key
        self.value = value
        self.timestamp = timestamp
        self.headers = headers
    }

    /// Returns a copy with another key.
    @inlinable
    public func withKey<NewKey>(_ key: NewKey?) -> StreamRecord<NewKey, Value> {
        StreamRecord<NewKey, Value>(key: key, value: value, timestamp: timestamp, headers: headers)
    }

    /// Returns a copy with another value.
    @inlinable
    public func withValue<NewValue>(_ value: NewValue?) -> StreamRecord<Key, NewValue> {
        StreamRecord<Key, NewValue>(key: key, value: value, timestamp: timestamp, headers: headers)
    }
}

extension StreamRecord: Equatable where Key: Equatable, Value: Equatable {}
extension StreamRecord: Sendable where Key: Sendable, Value: Sendable {}

/// A record whose key cannot change, so that its partitioning stays valid (KIP-820).
public struct FixedKeyRecord<Key, Value> {
    public let key: Key?
    public var value: Value?
    /// Milliseconds since the Unix epoch.
    public var timestamp: Int64
    public var headers: [RecordHeader]

    @inlinable
    package init(_ record: StreamRecord<Key, Value>) {
        key = record.key
        value = record.value
        timestamp = record.timestamp
        headers = record.headers
    }

    /// Returns a copy with another value.
    @inlinable
    public func withValue<NewValue>(_ value: NewValue?) -> FixedKeyRecord<Key, NewValue> {
        FixedKeyRecord<Key, NewValue>(
            StreamRecord(key: key, value: value, timestamp: timestamp, headers: headers))
    }
}

/// The position of an input record.
public struct InputPosition: Hashable, Sendable, CustomStringConvertible {
    public let topic: String
    public let partition: Int32
    public let offset: Int64

    public init(topic: String, partition: Int32, offset: Int64) {
        self.topic = topic
        self.partition = partition
        self.offset = offset
    }

    public var description: String { "topic \(topic), partition \(partition), offset \(offset)" }
}

/// The identifier of a task, which runs one sub-topology for one partition number. It prints as `0_3`.
public struct StreamTaskID: Hashable, Comparable, Sendable, CustomStringConvertible {
    public let subtopology: Int
    public let partition: Int32

    public init(subtopology: Int, partition: Int32) {
        self.subtopology = subtopology
        self.partition = partition
    }

    public var description: String { "\(subtopology)_\(partition)" }

    public static func < (a: Self, b: Self) -> Bool {
        (a.subtopology, a.partition) < (b.subtopology, b.partition)
    }
}
