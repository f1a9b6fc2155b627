public import Compression
public import Model

/// The acknowledgement that the producer requires before it considers a record written.
public enum Acks: Int16, Hashable, Sendable {
    /// No acknowledgement. The record counts as written once it is sent, and the broker sends no response.
    case none = 0
    /// The leader has appended the record.
    case leader = 1
    /// All in-sync replicas have the record.
    case all = -1
}

/// The settings of a producer. Names in brackets are the corresponding Kafka producer properties.
public struct ProducerConfiguration: Hashable, Sendable {
    /// The acknowledgement that the producer requires for each batch [`acks`].
    public var acks: Acks = .all
    /// Whether batches carry sequence numbers, so that brokers discard duplicates and preserve order (KIP-98)
    /// [`enable.idempotence`]. Ignored unless `acks` is `all`.
    public var isIdempotent: Bool = true
    /// A batch is sent once it has grown to this size [`batch.size`].
    public var batchBytes: Int = 16 << 10
    /// The maximum time a batch waits for more records before it is sent [`linger.ms`].
    public var linger: Duration = .milliseconds(5)
    /// The maximum total size in bytes of all unacknowledged records [`buffer.memory`].
    public var bufferBytes: Int = 32 << 20
    /// How long a record may wait for buffer space or for topic metadata [`max.block.ms`].
    public var blockMax: Duration = .seconds(60)
    /// How long a record may wait for its acknowledgement, from when it was given to the producer
    /// [`delivery.timeout.ms`].
    public var deliveryTimeout: Duration = .seconds(120)
    /// The maximum size of a request in bytes [`max.request.size`].
    public var requestBytesMax: Int = 1 << 20
    /// The maximum number of in-flight requests per broker, from 1 to 5 [`max.in.flight.requests.per.connection`].
    public var inFlightMax: Int = 5
    /// The codec with which the producer compresses batches [`compression.type`].
    public var compression: CompressionCodec = .none
    /// Whether records without a key prefer the partitions with the shortest queues (KIP-794)
    /// [`partitioner.adaptive.partitioning.enable`].
    public var partitionsAdaptively = true
    /// How long batches may wait for a broker before adaptive partitioning avoids that broker's partitions. Zero
    /// disables the limit [`partitioner.availability.timeout.ms`].
    public var partitionAvailabilityTimeout = Duration.zero
    /// Whether records with a key are partitioned like records without a key [`partitioner.ignore.keys`].
    public var partitionerIgnoresKeys = false

    /// The ID that identifies a transactional producer across restarts [`transactional.id`]. If it is set, records can
    /// be sent only inside a transaction, and `usesSequenceNumbers` must be true.
    public var transactionalID: Identifier?
    /// How long a transaction may stay open before the coordinator aborts it [`transaction.timeout.ms`].
    public var transactionTimeout: Duration = .seconds(60)
    /// The highest `transaction.version` that the producer uses if the cluster has enabled it (KIP-890).
    public var transactionVersionMax: Int16 = 2

    public init() {}

    /// The maximum number of in-flight requests for which a broker can still detect duplicates (KIP-98).
    public static let inFlightLimit = 5

    /// Whether batches carry a producer id and sequence numbers.
    public var usesSequenceNumbers: Bool { isIdempotent && acks == .all }
}
