package import Model

/// The part of a source or sink record that transforms read and change.
public struct ConnectRecord: Hashable, Sendable {
    /// The name of the record's topic.
    public var topic: String
    /// The Kafka partition. If a source record has no partition, the producer selects the partition.
    public var partition: Int32?
    /// The record's key and the key's schema.
    public var key: SchemaAndValue
    /// The record's value and the value's schema.
    public var value: SchemaAndValue
    /// The record's timestamp in milliseconds since the Unix epoch. If a source record has no timestamp, the producer
    /// uses the current time.
    public var timestamp: Int64?
    /// The headers in order. Keys may repeat.
    public var headers: [Header]
    /// The Kafka offset of a sink record. It is nil in a source record.
    public var offset: Int64?

    /// Creates a record. The timestamp is in milliseconds since the Unix epoch.
    public init(
        topic: String, partition: Int32? = nil, key: SchemaAndValue = .null, value: SchemaAndValue,
        timestamp: Int64? = nil, headers: [Header] = [], offset: Int64? = nil
    ) {
        self.topic = topic
        self.partition = partition
        self.key = key
        self.value = value
        self.timestamp = timestamp
        self.headers = headers
        self.offset = offset
    }
}

/// A record header with a typed value (KIP-145).
public struct Header: Hashable, Sendable {
    /// The name of the header.
    public var key: String
    /// The header's value and the value's schema.
    public var value: SchemaAndValue

    /// Creates a header.
    public init(_ key: String, _ value: SchemaAndValue) {
        self.key = key
        self.value = value
    }
}

/// A record that a source task produces, with its position in the source system.
public struct SourceRecord: Hashable, Sendable {
    /// The part of the source system that the record comes from, such as a file or a table.
    public var sourcePartition: SourcePartition
    /// The position from which a restarted task continues once Kafka has this record and all earlier records.
    ///
    /// Nil leaves the position unchanged. The worker commits transactions only between polls, unless the connector
    /// defines the transaction boundaries. A task can therefore save allocations by setting the offset only on the last
    /// record of a poll.
    public var sourceOffset: SourceOffset?
    /// The record to write. If it is nil, the worker only stores the offset, as it does for a filtered record.
    public var record: ConnectRecord?

    /// Creates a source record. Pass nil for `record` to store only the offset.
    public init(
        sourcePartition: SourcePartition, sourceOffset: SourceOffset?, record: ConnectRecord?
    ) {
        self.sourcePartition = sourcePartition
        self.sourceOffset = sourceOffset
        self.record = record
    }
}

/// A record that a sink task receives.
public struct SinkRecord: Hashable, Sendable {
    /// The record after the transforms, which may have changed its topic.
    public var record: ConnectRecord
    /// The partition from which the record was consumed. Offsets are committed under this partition (KIP-793).
    public let origin: SinkPartition
    /// The record's offset in `origin`.
    public let offset: Int64
    /// A checksum of the timestamp, the key and the value of the Kafka record. Every process computes the same checksum
    /// for the same record.
    package var fingerprint: UInt64 = 0
    /// The ID of the topic from which the record was fetched, or `.zero` if the cluster reports no topic IDs.
    package var topicID = TopicID.zero

    /// Creates a sink record from a record and the position at which the worker consumed the record.
    public init(_ record: ConnectRecord, origin: SinkPartition, offset: Int64) {
        self.record = record
        self.origin = origin
        self.offset = offset
    }
}

/// A Kafka topic partition that a sink consumes.
public struct SinkPartition: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The name of the topic.
    public var topic: String
    /// The number of the partition, starting at 0.
    public var partition: Int32

    /// Creates the identifier of a partition.
    public init(topic: String, partition: Int32) {
        self.topic = topic
        self.partition = partition
    }

    public var description: String { "\(topic)-\(partition)" }

    public static func < (a: Self, b: Self) -> Bool {
        (a.topic, a.partition) < (b.topic, b.partition)
    }
}

/// The topic, partition and offset at which Kafka stored a source record.
public struct RecordPosition: Hashable, Sendable {
    /// The name of the topic.
    public var topic: String
    /// The number of the partition, starting at 0.
    public var partition: Int32
    /// The record's offset in the partition.
    public var offset: Int64

    /// Creates the position of a record.
    public init(topic: String, partition: Int32, offset: Int64) {
        self.topic = topic
        self.partition = partition
        self.offset = offset
    }
}
