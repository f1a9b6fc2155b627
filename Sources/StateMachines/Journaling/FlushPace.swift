public import Model

/// The pace at which an event loop flushes or checkpoints many logs.
///
/// A disk that limits its writes per second serves a burst at full speed, and then stalls all writes, including the
/// journal's writes. Background flushes therefore run in small batches with pauses, unless the journal is almost full.
/// A *batch* is a set of logs that are synced together, and a *pass* is the series of batches that covers all logs.
public enum FlushPace: Comparable, Sendable {
    /// Small batches with long pauses. This is the normal pace.
    case relaxed
    /// Small batches, each followed by a pause that is as long as the batch took.
    case prompt
    /// Large batches without pauses.
    case immediate

    /// The number of logs that all event loops together flush in one small batch.
    static let smallBatchSize = 16
    /// The number of logs that all event loops together flush in one large batch. Each log opens a few files.
    static let largeBatchSize = 500
    /// The interval between the batches of a relaxed pass over few logs.
    static let shortInterval = Duration.milliseconds(100)
    /// The interval between the batches of a relaxed pass over at least `manyLogs` logs. Each batch commits the file
    /// system's own journal, which writes the inode of every segment that has received an append since the previous
    /// commit. With many logs, these inodes cost more writes than the records do.
    static let longInterval = Duration.milliseconds(300)
    static let manyLogs = 256
    /// The longest time that the intervals of one relaxed pass may take together.
    static let passDuration = Duration.seconds(25)

    /// Returns the number of logs that one of `loopCount` event loops flushes together.
    public func batchSize(loopCount: Int) -> Int {
        max(1, (self == .immediate ? Self.largeBatchSize : Self.smallBatchSize) / loopCount)
    }

    /// Returns the pause after a batch that has ended at `now`.
    ///
    /// A relaxed pass starts its batches at multiples of its interval. The batches of all event loops therefore start
    /// together, and share one commit of the file system's journal.
    ///
    /// - Parameters:
    ///   - syncTime: The time that the batch's syncs took.
    ///   - logCount: The number of logs in this event loop's pass, including the logs that it has flushed.
    public func pause(after syncTime: Duration, logCount: Int, loopCount: Int, now: Instant)
        -> Duration
    {
        switch self {
        case .immediate: return .zero
        case .prompt: return syncTime
        case .relaxed:
            let batchCount = max(1, logCount / batchSize(loopCount: loopCount))
            var interval =
                logCount * loopCount < Self.manyLogs ? Self.shortInterval : Self.longInterval
            // The interval is halved so that it still divides the intervals of the other event loops. The batches then
            // stay aligned even if the loops have different numbers of logs.
            while interval * batchCount > Self.passDuration { interval /= 2 }
            let step = max(interval.inNanoseconds, 1)
            return syncTime + .nanoseconds(step - (now + syncTime).nanoseconds % step)
        }
    }
}
