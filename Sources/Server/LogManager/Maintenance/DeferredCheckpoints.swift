internal import ServerCore

/// The checkpoint requests that block no log.
///
/// Each checkpoint file lists all logs of its directory, so the cost of a rewrite grows with the number of logs. These
/// requests therefore wait for a delay that is proportional to that number, and then share one rewrite.
struct DeferredCheckpoints {
    private static let delayPerEntry = Duration.microseconds(200)
    private static let delayMax = Duration.seconds(5)

    /// The number of logs in the latest high watermark checkpoints of all directories.
    var entryCount = 0
    private var reasons: Set<CheckpointReason> = []
    private var isDelayRunning = false

    /// Adds a request. Returns the delay after which the caller must call `delayElapsed`, or nil if a delay is running.
    mutating func add(_ reason: CheckpointReason) -> Duration? {
        reasons.insert(reason)
        guard !isDelayRunning else { return nil }
        isDelayRunning = true
        return min(Self.delayPerEntry * entryCount, Self.delayMax)
    }

    /// Records that a periodic high watermark checkpoint is about to list the new logs, which need no other entry.
    /// Returns true if that checkpoint replaces a request.
    mutating func highWatermarkCheckpointBegan() -> Bool { reasons.remove(.newLog) != nil }

    /// Returns true if the caller must rewrite the checkpoint files now.
    mutating func delayElapsed() -> Bool {
        defer { (reasons, isDelayRunning) = ([], false) }
        return !reasons.isEmpty
    }
}
