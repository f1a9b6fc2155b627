public import Model

/// A produced batch that passed validation, with the values that validation computed.
public struct ValidatedBatch: Sendable {
    /// The batch to append. The caller must still set its base offset and leader epoch.
    public var batch: RecordBatchView
    /// The largest record timestamp or the log append time, or -1 if no record has a timestamp.
    public let maxTimestamp: Timestamp
    /// The offset delta of the first record with `maxTimestamp`.
    public let maxTimestampOffsetDelta: Int32
    /// The decompressed size of the records in bytes, or 0 if the batch was not compressed.
    public let decompressedBytes: Int
    /// True if the batch was recompressed with the topic's codec.
    public let isRecompressed: Bool
}
