/// The settings that determine how tasks process records. The defaults are the same as in Kafka Streams.
public struct ProcessingOptions: Sendable {
    /// The application ID, which is also the group ID and the prefix of all internal topic names (`application.id`).
    public var applicationID: String

    /// The time that a task waits for records in an empty input partition, to keep timestamp order (`max.task.idle.ms`,
    /// KIP-695). With zero, the task waits only for partitions that have lag. With nil, the task never waits.
    public var maxTaskIdle: Duration? = .zero

    /// A task stops decoding a partition's batches once it buffers this many records
    /// (`buffered.records.per.partition`).
    public var bufferedRecordsPerPartition = 1000

    /// A task stops decoding a partition's batches once it buffers this many decoded bytes for that partition.
    public var bufferedBytesPerPartition = 16 << 20

    /// The timestamp policy for sources that do not set their own timestamp extractor (`default.timestamp.extractor`).
    public var timestampPolicy = TimestampPolicy.failOnInvalid

    /// The time without input after which stream time advances with the wall clock, so that windows can close. The
    /// timeout applies only while the brokers confirm that the task has read all its input. The timeout ignores the lag
    /// of upstream tasks, so their records can then be late, and results depend on timing. If the value is nil, only
    /// records advance stream time, as in Kafka.
    public var quietInputTimeout: Duration?

    /// The minimum wall-clock time between two scans for closed windows in joins and emit-on-close aggregations.
    public var windowEmitInterval = Duration.seconds(1)

    /// The handler of records that a source cannot deserialize.
    public var deserializationErrorHandler = ErrorHandler.fail

    /// The handler of errors that processors and punctuators throw.
    public var processingErrorHandler = ErrorHandler.fail

    /// The handler of records that a sink cannot serialize or that the broker rejects.
    public var productionErrorHandler = ErrorHandler.fail

    /// The dead-letter topic for records that fail, or nil for no such topic (`errors.dead.letter.queue.topic.name`).
    public var deadLetterTopic: String?

    /// Creates the default processing settings for an application.
    public init(applicationID: String) { self.applicationID = applicationID }
}

/// A built-in way to determine the timestamp of an input record.
public enum TimestampPolicy: Hashable, Sendable {
    /// Uses the record's timestamp, and stops the task if the timestamp is negative.
    case failOnInvalid
    /// Uses the record's timestamp, and drops the record if the timestamp is negative.
    case skipInvalid
    /// Uses the record's timestamp. A negative timestamp is replaced by the partition's largest timestamp so far.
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
    /// Chooses the partition by the murmur2 hash of the returned bytes, such as a key without its window.
    case hashing(@Sendable (_ topic: String, _ key: Key) throws -> [UInt8])
    /// Sends the record to each returned partition (KIP-837). An empty result drops the record. A nil result selects
    /// the partition by the record's key.
    case custom(
        @Sendable (_ topic: String, _ key: Key?, _ value: Value?, _ partitionCount: Int32) throws ->
            [Int32]?)
}
