public import Serialization

/// A record that flows between processors. A nil value is a tombstone.
public struct StreamRecord<Key, Value> {
    /// The record's key, or nil for a null key.
    public var key: Key?
    /// The record's value, or nil for a tombstone.
    public var value: Value?
    /// The timestamp in milliseconds since the Unix epoch. A record with a negative timestamp cannot be forwarded.
    public var timestamp: Int64
    /// The record's headers.
    public var headers: [RecordHeader]

    /// Creates a record. `timestamp` is in milliseconds since the Unix epoch.
    @inlinable
    public init(key: Key?, value: Value?, timestamp: Int64, headers: [RecordHeader] = []) {
        self.key = key
        self.value = value
        self.timestamp = timestamp
        self.headers = headers
    }

    /// Returns a copy of the record with a different key.
    @inlinable
    public func withKey<NewKey>(_ key: NewKey?) -> StreamRecord<NewKey, Value> {
        StreamRecord<NewKey, Value>(key: key, value: value, timestamp: timestamp, headers: headers)
    }

    /// Returns a copy of the record with a different value.
    @inlinable
    public func withValue<NewValue>(_ value: NewValue?) -> StreamRecord<Key, NewValue> {
        StreamRecord<Key, NewValue>(key: key, value: value, timestamp: timestamp, headers: headers)
    }
}

extension StreamRecord {
    /// Returns the record with its key and value serialized for `topic`.
    package func serialized(for topic: String, keySerde: Serde<Key>, valueSerde: Serde<Value>)
        throws
        -> StreamRecord<[UInt8], [UInt8]>
    {
        try convertingKeyAndValue(topic: topic, keySerde.serialize, valueSerde.serialize)
    }

    /// Returns the record with its key and value deserialized from the bytes of `topic`.
    package func deserialized<NewKey, NewValue>(
        from topic: String, keySerde: Serde<NewKey>, valueSerde: Serde<NewValue>
    ) throws -> StreamRecord<NewKey, NewValue> where Key == [UInt8], Value == [UInt8] {
        try convertingKeyAndValue(topic: topic, keySerde.deserialize, valueSerde.deserialize)
    }

    private func convertingKeyAndValue<NewKey, NewValue>(
        topic: String, _ convertKey: (Key, SerializationContext) throws -> NewKey,
        _ convertValue: (Value, SerializationContext) throws -> NewValue
    ) throws -> StreamRecord<NewKey, NewValue> {
        let keyContext = SerializationContext(topic: topic, isKey: true, headers: headers)
        let valueContext = SerializationContext(topic: topic, isKey: false, headers: headers)
        return try withKey(key.map { try convertKey($0, keyContext) })
            .withValue(value.map { try convertValue($0, valueContext) })
    }
}

extension StreamRecord: Equatable where Key: Equatable, Value: Equatable {}
extension StreamRecord: Sendable where Key: Sendable, Value: Sendable {}

/// A record whose key cannot change, so that its partitioning stays valid (KIP-820).
public struct FixedKeyRecord<Key, Value> {
    /// The record's key, or nil for a null key.
    public let key: Key?
    /// The record's value, or nil for a tombstone.
    public var value: Value?
    /// The record's timestamp in milliseconds since the Unix epoch.
    public var timestamp: Int64
    /// The record's headers.
    public var headers: [RecordHeader]

    @inlinable
    package init(_ record: StreamRecord<Key, Value>) {
        key = record.key
        value = record.value
        timestamp = record.timestamp
        headers = record.headers
    }

    /// Returns a copy of the record with a different value.
    @inlinable
    public func withValue<NewValue>(_ value: NewValue?) -> FixedKeyRecord<Key, NewValue> {
        FixedKeyRecord<Key, NewValue>(
            StreamRecord(key: key, value: value, timestamp: timestamp, headers: headers))
    }
}

/// The topic, partition and offset of an input record.
public struct InputPosition: Hashable, Sendable, CustomStringConvertible {
    /// The topic from which the record was read.
    public let topic: String
    /// The partition from which the record was read.
    public let partition: Int32
    /// The offset of the record in its partition.
    public let offset: Int64

    /// Creates the position of an input record.
    public init(topic: String, partition: Int32, offset: Int64) {
        self.topic = topic
        self.partition = partition
        self.offset = offset
    }

    /// The topic, partition and offset, as they appear in error messages.
    public var description: String { "topic \(topic), partition \(partition), offset \(offset)" }
}

/// The identifier of a task, which runs one sub-topology for one partition number. The identifier prints as `0_3`.
public struct StreamTaskID: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The ID of the sub-topology that the task runs.
    public let subtopology: Int
    /// The partition number that the task reads from each of its input topics.
    public let partition: Int32

    /// Creates a task ID.
    public init(subtopology: Int, partition: Int32) {
        self.subtopology = subtopology
        self.partition = partition
    }

    /// The task ID in Kafka's format, such as `0_3`.
    public var description: String { "\(subtopology)_\(partition)" }

    /// Orders task IDs by sub-topology and then by partition.
    public static func < (a: Self, b: Self) -> Bool {
        (a.subtopology, a.partition) < (b.subtopology, b.partition)
    }
}
