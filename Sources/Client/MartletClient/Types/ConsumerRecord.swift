internal import Bytes
internal import ClientRuntime
internal import Model
internal import Records
public import Serialization

/// A deserialized record and its position in the log.
public struct ConsumerRecord<Key: Sendable, Value: Sendable>: Sendable {
    public var topic: String
    public var partition: Int32
    public var offset: Int64
    /// The record's creation or append time, in milliseconds since the Unix epoch.
    public var timestamp: Int64
    /// The key, or nil for a null key.
    public var key: Key?
    /// The value, or nil for a tombstone.
    public var value: Value?
    public var headers: [Serialization.RecordHeader]
    /// The number of times that a share group has delivered the record, including this delivery. The count is nil
    /// unless a share consumer read the record.
    public var deliveryCount: Int?

    /// Creates a record, for example to test the code that processes records.
    public init(
        topic: String, partition: Int32 = 0, offset: Int64 = 0, timestamp: Int64 = 0, key: Key?,
        value: Value?, headers: [Serialization.RecordHeader] = []
    ) {
        self.topic = topic
        self.partition = partition
        self.offset = offset
        self.timestamp = timestamp
        self.key = key
        self.value = value
        self.headers = headers
    }

    public var topicPartition: TopicPartition { TopicPartition(topic: topic, partition: partition) }

    /// The offset to commit once this record has been processed.
    public var nextOffset: Int64 { offset < .max ? offset + 1 : offset }
}

/// The serdes of a consumer.
struct RecordDeserializer<Key: Sendable, Value: Sendable>: Sendable {
    let key: Serde<Key>
    let value: Serde<Value>
    private let workers = SerdeWorkers()

    init(key: Serde<Key>, value: Serde<Value>) { (self.key, self.value) = (key, value) }

    /// Deserializes a record on a worker thread, where the serdes may block.
    func deserializeOnWorker(_ record: ClientModel.ConsumerRecord) async throws(CancellationError)
        -> Result<ConsumerRecord<Key, Value>, any Error>
    {
        try await workers.run {
            guard let result = try deserialize(record, mayBlock: true) else {
                preconditionFailure("A serde that is allowed to block always returns a result.")
            }
            return result
        }
    }

    /// Deserializes a record. Returns nil if a serde would have to block and `mayBlock` is false.
    func deserialize(_ record: ClientModel.ConsumerRecord, mayBlock: Bool) throws
        -> ConsumerRecord<Key, Value>?
    {
        var context = SerializationContext(topic: record.partition.topic.text, isKey: true)
        for header in record.headers {
            let key = String(decoding: header.key.array, as: UTF8.self)
            context.headers.append(Serialization.RecordHeader(key: key, value: header.value?.array))
        }
        var result = ConsumerRecord<Key, Value>(
            topic: context.topic, partition: record.partition.partition,
            offset: record.offset.rawValue, timestamp: record.timestamp.rawValue, key: nil,
            value: nil, headers: context.headers)
        do {
            if let bytes = record.key {
                result.key = try key.deserialize(bytes.array, context: context, mayBlock: mayBlock)
                if result.key == nil { return nil }
            }
            context.isKey = false
            if let bytes = record.value {
                result.value = try value.deserialize(
                    bytes.array, context: context, mayBlock: mayBlock)
                if result.value == nil { return nil }
            }
            return result
        } catch {
            var failure = KafkaError(
                .serialization,
                "The \(context.isKey ? "key" : "value") at offset \(result.offset) of "
                    + "\(record.partition) cannot be deserialized: \(error)")
            (failure.partition, failure.offset) = (result.topicPartition, result.offset)
            failure.underlyingError = error
            throw failure
        }
    }
}
