internal import Model

/// The pace at which an event loop flushes or checkpoints many logs.
///
/// A disk that limits its writes per second serves a burst at full speed, and then stalls all writes, including the
/// journal's. Background flushes therefore run in small batches with pauses, unless the journal needs its space back.
public enum FlushPace: Comparable, Sendable {
    /// Small batches that are spread over time.
    case relaxed
    /// Small batches that use half of the disk's time.
    case prompt
    /// Large batches without pauses.
    case immediate

    /// The number of logs that all event loops together flush in one small batch.
    static let smallBatchSize = 16
    /// The number of logs that all event loops together flush in one large batch. Each log opens a few files.
    static let largeBatchSize = 500
    /// The longest pause after a fast batch.
    static let pauseMax = Duration.milliseconds(100)
    /// The longest time that the pauses of one pass over all logs may take. The kernel writes pages that have been
    /// dirty for 30 seconds in one burst, so a pass must be faster.
    static let passDuration = Duration.seconds(12)

    /// Returns the number of logs that one of `loopCount` event loops flushes together.
    public func batchSize(loopCount: Int) -> Int {
        max(1, (self == .immediate ? Self.largeBatchSize : Self.smallBatchSize) / loopCount)
    }

    /// Returns the pause after a batch.
    ///
    /// - Parameters:
    ///   - syncTime: The time that the batch's syncs took.
    ///   - logCount: The number of logs in this event loop's pass, including the logs that it has flushed.
    public func pause(after syncTime: Duration, logCount: Int, loopCount: Int) -> Duration {
        switch self {
        case .immediate: return .zero
        case .prompt: return syncTime
        case .relaxed:
            let batchCount = max(1, logCount / batchSize(loopCount: loopCount))
            return max(syncTime, min(Self.pauseMax, Self.passDuration / batchCount))
        }
    }
}
