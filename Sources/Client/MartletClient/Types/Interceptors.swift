public import Serialization

/// A record that has been serialized, and that a producer has not yet added to its buffer.
public struct OutgoingRecord: Hashable, Sendable {
    /// The name of the destination topic.
    public var topic: String
    /// The partition, or nil to select it by the key.
    public var partition: Int32?
    /// Milliseconds since the Unix epoch, or nil for the current time.
    public var timestamp: Int64?
    /// The serialized key, or nil for a null key.
    public var key: [UInt8]?
    /// The serialized value, or nil for a tombstone.
    public var value: [UInt8]?
    /// The record's headers.
    public var headers: [RecordHeader]

    /// Creates a record, for example to test an interceptor.
    public init(
        topic: String, partition: Int32? = nil, timestamp: Int64? = nil, key: [UInt8]?,
        value: [UInt8]?, headers: [RecordHeader] = []
    ) {
        self.topic = topic
        self.partition = partition
        self.timestamp = timestamp
        self.key = key
        self.value = value
        self.headers = headers
    }
}

/// A hook that observes or changes every record that a producer sends, for example to add a tracing header (KIP-42).
///
/// Unlike Kafka's `ProducerInterceptor`, an interceptor receives serialized records, so it applies to topics of all
/// types. Any number of tasks may call an interceptor concurrently.
public protocol ProducerInterceptor: Sendable {
    /// Changes a record before the producer selects its partition. This method runs in the task that sends the record,
    /// so it can read task-local values. By default, it does nothing.
    ///
    /// - Throws: Any error, to reject the record. The sender receives ``KafkaError/Code/interceptor``.
    func willSend(_ record: inout OutgoingRecord) throws

    /// Receives the outcome of a record for which `willSend` of the first interceptor was called, exactly once. This
    /// method usually runs on the producer's thread and must not block. By default, it does nothing.
    ///
    /// - Parameters:
    ///   - record: The record with the changes of all interceptors.
    ///   - result: The record's position, or a ``KafkaError`` or `CancellationError`.
    func didComplete(_ record: OutgoingRecord, result: Result<RecordMetadata, any Error>)
}

extension ProducerInterceptor {
    /// Leaves the record unchanged.
    public func willSend(_ record: inout OutgoingRecord) {}

    /// Ignores the outcome.
    public func didComplete(_ record: OutgoingRecord, result: Result<RecordMetadata, any Error>) {}
}

/// A hook that observes or changes every record that a consumer or a share consumer reads (KIP-42).
///
/// Unlike Kafka's `ConsumerInterceptor`, an interceptor receives each record before it is deserialized, so it applies
/// to topics of all types. Several consumers may call an interceptor concurrently.
public protocol ConsumerInterceptor: Sendable {
    /// Changes a record before it is deserialized. This method runs in the task that iterates over the records. A
    /// change to the record's position does not affect automatic commits. By default, this method does nothing.
    ///
    /// - Throws: Any error, to reject the record. The iteration then throws ``KafkaError/Code/interceptor``, and
    ///   treats the record like a record that cannot be deserialized.
    func willDeliver(_ record: inout ConsumerRecord<[UInt8], [UInt8]>) throws

    /// Receives the offsets of each successful commit of a consumer, whether automatic or explicit. Offsets that a
    /// transaction commits are not included. This method runs on the consumer's thread and must not block. By default,
    /// it does nothing.
    func didCommit(_ offsets: [TopicPartition: Int64])
}

extension ConsumerInterceptor {
    /// Leaves the record unchanged.
    public func willDeliver(_ record: inout ConsumerRecord<[UInt8], [UInt8]>) {}

    /// Ignores the commit.
    public func didCommit(_ offsets: [TopicPartition: Int64]) {}
}
