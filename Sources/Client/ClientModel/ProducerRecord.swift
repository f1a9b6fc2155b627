public import Bytes
public import Model
public import Records

/// A record that a producer sends to a topic.
public struct ProducerRecord: Hashable, Sendable {
    public var topic: Identifier
    /// The target partition. If nil, the producer hashes the key, or uses the sticky partitioner if there is no key.
    public var partition: Int32?
    public var key: SharedBytes?
    public var value: SharedBytes?
    public var headers: [RecordHeader]
    /// The record's timestamp. If nil, the producer uses the time at which it receives the record.
    public var timestamp: Timestamp?

    public init(
        topic: Identifier, partition: Int32? = nil, key: SharedBytes? = nil, value: SharedBytes?,
        headers: [RecordHeader] = [], timestamp: Timestamp? = nil
    ) {
        self.topic = topic
        self.partition = partition
        self.key = key
        self.value = value
        self.headers = headers
        self.timestamp = timestamp
    }
}

/// The partition, offset and append time of an acknowledged record.
public struct RecordMetadata: Hashable, Sendable {
    public let partition: TopicPartition
    /// The record's offset, or `.none` with `acks=0` or if the broker returned no offset.
    public let offset: Offset
    /// The broker's append time if the topic uses `LogAppendTime`, otherwise `.none`.
    public let appendTime: Timestamp

    public init(partition: TopicPartition, offset: Offset, appendTime: Timestamp) {
        self.partition = partition
        self.offset = offset
        self.appendTime = appendTime
    }
}
