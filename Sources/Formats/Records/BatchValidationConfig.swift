public import Compression

/// The validation rules for produced batches, derived from the topic configuration and the Produce version. They are
/// built once per topic and reused.
public struct BatchValidationConfig: Hashable, Sendable {
    /// The compression with which the log stores records (`compression.type`, KIP-390).
    public enum CompressionPolicy: Hashable, Sendable {
        /// Keep the producer's compression.
        case asProduced
        /// Recompress with this codec, at `level` or the codec's default. The setting `uncompressed` maps to `none`.
        case recompressed(CompressionCodec, level: Int?)
    }

    /// The maximum batch size in bytes, both as received and after recompression (`max.message.bytes`).
    public var sizeMax = 1_048_588
    /// The maximum segment size in bytes (`segment.bytes`), which no batch may exceed.
    public var segmentBytes = Int.max
    public var compressionPolicy = CompressionPolicy.asProduced
    /// Whether each record needs a key (`cleanup.policy` contains `compact`).
    public var isCompacted = false
    /// The timestamp type of stored records (`message.timestamp.type`).
    public var timestampType = TimestampType.createTime
    /// How far a record's timestamp may be behind the leader's clock (`message.timestamp.before.max.ms`, KIP-937).
    public var timestampBeforeMax = Duration.milliseconds(Int64.max)
    /// How far a record's timestamp may be ahead of the leader's clock (`message.timestamp.after.max.ms`, KIP-937).
    public var timestampAfterMax = Duration.milliseconds(3_600_000)
    /// True if the request version supports zstd: Produce v7 and later (KIP-110).
    public var isZstdAllowed = true
    /// The maximum decompressed size of a batch in bytes. Kafka has no such setting. It prevents a small batch from
    /// exhausting memory (a decompression bomb).
    public var maxDecompressedBytes = RecordBatchView.maxDecompressedBytes
    /// The only producer ID that may write while the topic is being restored from a backup, or nil. The batches of that
    /// producer may leave offsets unused, as compacted batches do (docs/design/backup.md).
    public var restoringProducerID: Int64?

    public init() {}
}
