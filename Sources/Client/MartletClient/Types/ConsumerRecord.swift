internal import Bytes
internal import ClientRuntime
internal import Model
internal import Records
public import Serialization

/// A deserialized record and its position in the log.
public struct ConsumerRecord<Key: Sendable, Value: Sendable>: Sendable {
    /// The name of the topic.
    public var topic: String
    /// The number of the partition.
    public var partition: Int32
    /// The record's offset in its partition.
    public var offset: Int64
    /// The record's creation or append time, in milliseconds since the Unix epoch.
    public var timestamp: Int64
    /// The key, or nil for a null key.
    public var key: Key?
    /// The value, or nil for a tombstone.
    public var value: Value?
    /// The record's headers, in the order in which the producer set them.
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

    /// The record's topic and partition.
    public var topicPartition: TopicPartition { TopicPartition(topic: topic, partition: partition) }

    /// The offset to commit once this record has been processed.
    public var nextOffset: Int64 { offset < .max ? offset + 1 : offset }
}

extension ConsumerRecord: Equatable where Key: Equatable, Value: Equatable {}

/// A record that has not been deserialized.
typealias RawRecord = ConsumerRecord<[UInt8], [UInt8]>

extension RawRecord {
    init(_ record: ClientModel.ConsumerRecord) {
        self.init(
            topic: record.partition.topic.text, partition: record.partition.partition,
            offset: record.offset.rawValue, timestamp: record.timestamp.rawValue,
            key: record.key?.array, value: record.value?.array,
            headers: record.headers.map { Serialization.RecordHeader($0) })
    }
}

extension OpenBatch {
    /// Takes the next record. Returns nil if the batch has no more records or has been closed.
    func takeRecord() -> RawRecord? {
        guard let location = take() else { return nil }
        var record = RawRecord(
            topic: partition.topic.text, partition: partition.partition,
            offset: location.offset.rawValue, timestamp: location.timestamp.rawValue,
            key: location.key.map { bytes(in: $0) }, value: location.value.map { bytes(in: $0) })
        if location.hasHeaders {
            record.headers = headers(of: location).map { Serialization.RecordHeader($0) }
        }
        return record
    }
}

extension Serialization.RecordHeader {
    fileprivate init(_ header: Records.RecordHeader) {
        self.init(
            key: String(decoding: header.key.array, as: UTF8.self), value: header.value?.array)
    }
}

/// The interceptors and the serdes of a consumer.
final class RecordDeserializer<Key: Sendable, Value: Sendable>: Sendable {
    let interceptors: [any ConsumerInterceptor]
    /// True if there is no interceptor and no serde that may block.
    let isDirect: Bool
    private let key: Serde<Key>
    private let value: Serde<Value>
    private let workers = SerdeWorkers()

    init(key: Serde<Key>, value: Serde<Value>, interceptors: [any ConsumerInterceptor]) {
        (self.key, self.value, self.interceptors) = (key, value, interceptors)
        isDirect = interceptors.isEmpty && !key.mayBlock && !value.mayBlock
    }

    /// Passes a record through the interceptors.
    func intercept(_ record: inout RawRecord) throws(KafkaError) {
        do { for interceptor in interceptors { try interceptor.willDeliver(&record) } } catch {
            throw record.failure(
                .interceptor, of: "record", "was rejected by an interceptor", error)
        }
    }

    /// Deserializes a record on a worker thread, where the serdes may block.
    func deserializeOnWorker(_ record: RawRecord) async throws(CancellationError)
        -> Result<ConsumerRecord<Key, Value>, any Error>
    {
        try await workers.run { [self] in
            guard let result = try deserialize(record, mayBlock: true) else {
                preconditionFailure("A serde that is allowed to block always returns a result.")
            }
            return result
        }
    }

    /// Deserializes a record. Returns nil if a serde would have to block and `mayBlock` is false.
    func deserialize(_ record: RawRecord, mayBlock: Bool) throws -> ConsumerRecord<Key, Value>? {
        var context = SerializationContext(
            topic: record.topic, isKey: true, headers: record.headers)
        var result = ConsumerRecord<Key, Value>(
            topic: record.topic, partition: record.partition, offset: record.offset,
            timestamp: record.timestamp, key: nil, value: nil, headers: record.headers)
        result.deliveryCount = record.deliveryCount
        do {
            if let bytes = record.key {
                result.key = try key.deserialize(bytes, context: context, mayBlock: mayBlock)
                if result.key == nil { return nil }
            }
            context.isKey = false
            if let bytes = record.value {
                result.value = try value.deserialize(bytes, context: context, mayBlock: mayBlock)
                if result.value == nil { return nil }
            }
            return result
        } catch {
            let part = context.isKey ? "key" : "value"
            throw record.failure(.serialization, of: part, "cannot be deserialized", error)
        }
    }
}

extension RawRecord {
    /// Returns an error that identifies this record.
    fileprivate func failure(
        _ code: KafkaError.Code, of part: String, _ problem: String, _ error: any Error
    ) -> KafkaError {
        var failure = KafkaError(
            code, "The \(part) at offset \(offset) of \(topicPartition) \(problem): \(error)")
        (failure.partition, failure.offset) = (topicPartition, offset)
        failure.underlyingError = error
        return failure
    }
}
