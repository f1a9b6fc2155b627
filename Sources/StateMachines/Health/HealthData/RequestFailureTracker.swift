package import Model

/// A tracker of the writes, reads and coordinator requests that keep failing because of the broker. The health checks
/// report these failures even if they affect only one client. `SustainedFailureTracker` covers all other failures.
///
/// A *streak* is a series of failures of the same kind, such as failed writes to one partition. Clients retry, so new
/// failures keep arriving for as long as the problem lasts. The tracker therefore ends a streak when no failure has
/// arrived for a while, and does not need to record successful requests.
package struct RequestFailureTracker: Sendable {
    /// The longest time between two failures that still count as one continuous series of failures.
    static let gapMax = Duration.seconds(10)
    /// Two coordinator errors belong to the same outage if they are at most this far apart. During an outage, errors
    /// occur about once a second, because clients look for the coordinator that often. The limit is only slightly
    /// longer, so that two separate coordinator failovers do not look like one long outage.
    static let coordinatorGapMax = Duration.seconds(3)
    /// How long a series of failures is still reported after its latest failure.
    static let reportedAgeMax = Duration.seconds(3)
    /// The maximum number of entries in `streaks`, which tracks the repeated failures of each operation on each
    /// partition. At this limit, failures that would need a new entry are ignored.
    static let streaksMax = 1_000

    /// A client counts as blocked if a quota throttles it for at least this time. The value equals the default request
    /// timeout of clients.
    package static let blockingThrottleTime = Duration.seconds(30)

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
    private var coordinatorStreak: Streak?
    /// The quota throttle to report. Throttles shorter than `blockingThrottleTime` are ignored. If there are several
    /// long throttles, the tracker keeps the throttle with the latest end time.
    private var throttle: (end: Instant, failure: FailingService)?
    /// The high watermark of each partition that this broker leads and that has records above its high watermark. The
    /// outer key is the index of the event loop that serves the partition.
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

    /// Records that a request has found no coordinator, or that a coordinator has failed to write.
    package mutating func recordCoordinatorFailure(cause: String, at now: Instant) {
        let start = currentCoordinatorStreak(at: now)?.start ?? now
        coordinatorStreak = Streak(start: start, latest: now, cause: cause)
    }

    private func currentCoordinatorStreak(at now: Instant) -> Streak? {
        coordinatorStreak.flatMap { now - $0.latest <= Self.coordinatorGapMax ? $0 : nil }
    }

    /// Records that a quota throttles a client for the duration `length`.
    ///
    /// A single long throttle counts as an ongoing failure until the throttle ends. The tracker cannot wait for the
    /// failure to recur, because the throttled client sends no further requests.
    package mutating func recordThrottle(of length: Duration, cause: String, at now: Instant) {
        guard length >= Self.blockingThrottleTime, now + length > throttle?.end ?? now else {
            return
        }
        throttle = (now + length, FailingService(kind: .quota, duration: length, cause: cause))
    }

    /// Discards the recorded throttle after the quotas have changed, because the quota that caused the throttle may no
    /// longer exist.
    package mutating func quotasChanged() { throttle = nil }

    /// Returns the ongoing failures that concern no particular partition: repeated coordinator errors, and a quota
    /// throttle that blocks a client.
    package func failingServices(at now: Instant) -> [FailingService] {
        let throttled = throttle.flatMap { now < $0.end ? [$0.failure] : nil } ?? []
        let failing = currentCoordinatorStreak(at: now).map {
            [FailingService(kind: .coordinator, duration: $0.latest - $0.start, cause: $0.cause)]
        }
        return (failing ?? []) + throttled
    }

    /// Records the high watermarks of the partitions that this broker leads and that have uncommitted records. Each
    /// event loop calls this method once a second for its own partitions, and passes its `index`.
    ///
    /// A high watermark that has not moved since the previous call counts as a failed write, because producers with
    /// `acks=all` receive no response until the high watermark moves.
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

    /// Returns the reads and writes that are still failing repeatedly, sorted by partition.
    package func failingRequests(at now: Instant) -> [FailingRequests] {
        streaks.filter { now - $1.latest <= Self.reportedAgeMax }.map { key, streak in
            FailingRequests(
                partition: key.partition, operation: key.operation,
                duration: streak.latest - streak.start, cause: streak.cause)
        }.sorted { ($0.partition, $0.operation.rawValue) < ($1.partition, $1.operation.rawValue) }
    }
}
