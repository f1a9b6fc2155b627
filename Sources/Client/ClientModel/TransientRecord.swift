internal import Bytes
public import Model
public import Records

/// A record whose key and value the producer copies into its batch at once, so that the sender can reuse both arrays
/// for its next record. A ``ProducerRecord`` needs a new buffer for each record.
public struct TransientRecord: Sendable {
    /// The topic, as the producer that receives the record has identified it.
    public var topic: ProducerTopicHandle
    /// The target partition. If nil, the producer hashes the key, or uses the sticky partitioner if there is no key.
    public var partition: Int32?
    /// The key, or nil for a null key.
    public var key: [UInt8]?
    /// The value, or nil for a tombstone.
    public var value: [UInt8]?
    /// The record's headers.
    public var headers: [RecordHeader]
    /// The record's timestamp.
    public var timestamp: Timestamp

    /// Creates a record.
    public init(
        topic: ProducerTopicHandle, partition: Int32? = nil, key: [UInt8]?, value: [UInt8]?,
        headers: [RecordHeader] = [], timestamp: Timestamp
    ) {
        self.topic = topic
        self.partition = partition
        self.key = key
        self.value = value
        self.headers = headers
        self.timestamp = timestamp
    }

    /// An upper bound on the number of bytes that the record adds to a batch.
    public var sizeMax: Int {
        RecordBatchBuilder.sizeMax(keySize: key?.count, valueSize: value?.count, headers: headers)
    }

    /// Returns a copy that owns its bytes. `name` is the name of the record's topic.
    package func detached(topic name: Identifier) -> ProducerRecord {
        ProducerRecord(
            topic: name, partition: partition, key: key.map { SharedBytes($0) },
            value: value.map { SharedBytes($0) }, headers: headers, timestamp: timestamp)
    }
}

/// The identifier of a topic within one producer, which saves the lookup of the topic's name for each record.
public struct ProducerTopicHandle: Hashable, Sendable {
    /// The index of the topic in the producer's table. The producer never removes a topic from that table.
    public let index: Int

    /// Creates a handle from the `index` of another handle of the same producer.
    public init(index: Int) { self.index = index }
}
