package import Model

/// The record of the partitions whose writes or reads keep failing on a broker, whatever the cause is.
///
/// A *streak* is a series of failures of one operation on one partition without a long gap. Clients retry within a
/// second or two, so a streak ends by itself when their requests succeed, and successful requests need no bookkeeping.
package struct RequestFailureTracker: Sendable {
    /// The longest gap between two failures of one streak.
    static let gapMax = Duration.seconds(10)
    /// The time after its latest failure for which a streak is reported.
    static let reportedAgeMax = Duration.seconds(3)
    /// The maximum number of streaks that are tracked at the same time. Further partitions are ignored.
    static let streaksMax = 1_000

    private struct Key: Hashable {
        let partition: TopicPartition
        let operation: FailingRequests.Operation
    }

    private struct Streak {
        let start: Instant
        var latest: Instant
        var cause: String
    }

    private var streaks: [Key: Streak] = [:]
    /// The high watermark of each partition whose leader has records above it, by the index of the partition's loop.
    private var uncommitted: [Int: [TopicPartition: Offset]] = [:]

    package init() {}

    /// Records a request that failed because of the broker, not because of the client.
    package mutating func recordFailure(
        of operation: FailingRequests.Operation, in partition: TopicPartition, cause: String,
        at now: Instant
    ) {
        let key = Key(partition: partition, operation: operation)
        if let streak = streaks[key], now - streak.latest <= Self.gapMax {
            streaks[key] = Streak(start: streak.start, latest: now, cause: cause)
        } else if streaks[key] != nil || streaks.count < Self.streaksMax {
            streaks[key] = Streak(start: now, latest: now, cause: cause)
        }
    }

    /// Records the high watermarks of the leaders that have uncommitted records. Each loop calls this method once a
    /// second. A high watermark that has not moved since the previous call counts as a failed write, because producers
    /// with `acks=all` receive no response meanwhile.
    package mutating func recordUncommitted(
        _ highWatermarks: [(partition: TopicPartition, offset: Offset)], ofLoop index: Int,
        at now: Instant
    ) {
        let previous = uncommitted[index] ?? [:]
        uncommitted[index] = Dictionary(highWatermarks.map { ($0.partition, $0.offset) }) { $1 }
        if !streaks.isEmpty { streaks = streaks.filter { now - $1.latest <= Self.gapMax } }
        for (partition, offset) in highWatermarks {
            guard let earlier = previous[partition] else { continue }
            guard earlier == offset else {
                streaks[Key(partition: partition, operation: .write)] = nil
                continue
            }
            recordFailure(
                of: .write, in: partition,
                cause: "appended records are not synced or not replicated", at: now)
        }
    }

    /// Returns the streaks that are still in progress, sorted by partition.
    package func failingRequests(at now: Instant) -> [FailingRequests] {
        streaks.filter { now - $1.latest <= Self.reportedAgeMax }.map { key, streak in
            FailingRequests(
                partition: key.partition, operation: key.operation,
                duration: streak.latest - streak.start, cause: streak.cause)
        }.sorted { ($0.partition, $0.operation.rawValue) < ($1.partition, $1.operation.rawValue) }
    }
}
