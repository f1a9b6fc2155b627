public import Model
public import ProducerState

/// The result of a successful append (Kafka's `LogAppendInfo`).
public struct AppendResult: Hashable, Sendable {
    /// The offset of the first appended record.
    public let firstOffset: Offset
    /// The offset of the last appended record.
    public let lastOffset: Offset
    /// The largest timestamp of the appended records.
    public let maxTimestamp: Timestamp
    /// The timestamp given to all records under `message.timestamp.type=LogAppendTime`, otherwise -1.
    public let logAppendTime: Timestamp
    /// The log start offset at the time of the append.
    public let logStartOffset: Offset
    /// The number of bytes appended to the log.
    public let bytes: Int
    /// The number of batches appended to the log.
    public let batches: Int
    /// True if the append rolled a new segment.
    public let didRoll: Bool
}

/// The outcome of appending a batch on the leader.
public enum AppendOutcome: Hashable, Sendable {
    case appended(AppendResult)
    /// The batch is a producer's retry and was not written again. The response uses the original batch's offsets.
    case duplicate(of: ProducerBatchMetadata)
}
