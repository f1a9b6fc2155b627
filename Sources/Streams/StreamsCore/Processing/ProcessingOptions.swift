/// The settings that determine how tasks process records. The defaults are the same as in Kafka Streams.
public struct ProcessingOptions: Sendable {
    /// The prefix of all internal topics, and the group ID (`application.id`).
    public var applicationID: String

    /// The time that a task waits for new records in an empty input, so that it can process records in timestamp order
    /// (`max.task.idle.ms`, KIP-695). At zero, the task waits only for inputs with lag. At nil, it never waits.
    public var maxTaskIdle: Duration? = .zero

    /// The number of records of a partition at which a task stops decoding batches (`buffered.records.per.partition`).
    public var bufferedRecordsPerPartition = 1000

    /// The number of decoded bytes of a partition at which a task stops decoding batches.
    public var bufferedBytesPerPartition = 16 << 20

    /// The timestamp policy of sources without their own extractor (`default.timestamp.extractor`).
    public var timestampPolicy = TimestampPolicy.failOnInvalid

    /// The time without input after which stream time follows the wall clock, so that windows close. The timeout
    /// applies only while the brokers confirm that the task has read all its inputs, and ignores the lag of upstream
    /// tasks. Records that arrive afterwards can be late, so results then depend on timing. If the value is nil, only
    /// records advance stream time, as in Kafka.
    public var quietInputTimeout: Duration?

    /// The minimum wall-clock time between two searches for closed windows by joins and emit-on-close aggregations.
    public var windowEmitInterval = Duration.seconds(1)

    /// The handler of records that a source cannot deserialize.
    public var deserializationErrorHandler = ErrorHandler.fail

    /// The handler of errors that processors and punctuators throw.
    public var processingErrorHandler = ErrorHandler.fail

    /// The handler of records that a sink cannot serialize or that the broker rejects.
    public var productionErrorHandler = ErrorHandler.fail

    /// The topic that receives failed records (`errors.dead.letter.queue.topic.name`).
    public var deadLetterTopic: String?

    /// Creates the default processing settings for an application.
    public init(applicationID: String) { self.applicationID = applicationID }
}

/// A built-in way to determine the timestamp of an input record.
public enum TimestampPolicy: Hashable, Sendable {
    /// Uses the record's timestamp, and stops the task if it is negative.
    case failOnInvalid
    /// Uses the record's timestamp, and drops the record if it is negative.
    case skipInvalid
    /// Uses the record's timestamp, or the largest timestamp of the partition so far if it is negative.
    case usePartitionTime
    /// Uses the system time at which the task processes the record.
    case wallClock
}

/// The method by which a source determines the event time of each input record.
public enum TimestampExtractor<Key, Value>: Sendable {
    /// Determines timestamps with a built-in policy.
    case policy(TimestampPolicy)
    /// A function that returns milliseconds since the Unix epoch. `partitionTime` is the largest timestamp of the
    /// partition so far, or -1. A negative result drops the record.
    case custom(
        @Sendable (_ record: StreamRecord<Key, Value>, _ partitionTime: Int64) throws -> Int64)
}

/// The method by which a sink chooses the partitions of each output record.
public enum StreamPartitioner<Key, Value>: Sendable {
    /// Partitions by the murmur2 hash of the returned bytes. Sinks of windowed keys hash only the inner key.
    case hashing(@Sendable (_ topic: String, _ key: Key) throws -> [UInt8])
    /// Sends the record to each returned partition (KIP-837). An empty result drops the record. A nil result selects
    /// the partition by the record's key.
    case custom(
        @Sendable (_ topic: String, _ key: Key?, _ value: Value?, _ partitionCount: Int32) throws ->
            [Int32]?)
}
