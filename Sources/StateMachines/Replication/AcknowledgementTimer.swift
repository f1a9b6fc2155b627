public import Model

/// The time that one replica of a partition takes to acknowledge records, as the leader has measured it.
public struct ReplicaLatency: Equatable, Sendable {
    public let replica: BrokerID
    public let latency: Duration
    /// True if `latency` was measured since the previous call of `takeReading`. The value is false if the replica had
    /// nothing to acknowledge in that time, so that `latency` repeats an older measurement.
    public let isCurrent: Bool
    public let isInSync: Bool
}

/// A stopwatch that measures how long one replica takes to acknowledge records. A measurement, called a *round*, starts
/// when records are available to the replica. It ends when the replica acknowledges any of these records.
///
/// If the replica is the leader, a round covers one sync to disk. If the replica is a follower, a round covers one
/// fetch response, one sync and the next fetch request. A round does not wait for the follower to catch up, so it
/// measures the speed of the disk and the network, and not the follower's lag.
struct AcknowledgementTimer: Equatable, Sendable {
    /// How long the timer waits for an acknowledgement before it reports the waiting time so far as the replica's
    /// latency.
    ///
    /// The value is longer than the longest backoff of a replica fetcher, so that a normal backoff does not trigger
    /// such a report.
    static let unfinishedRoundMin = Duration.seconds(2)

    private var roundStart: Instant?
    /// The sum in nanoseconds of the latencies that were measured since the last call of `takeReading`. `count` is the
    /// number of these measurements.
    private var total: Int64 = 0
    private var count: Int64 = 0
    private var previousReading: Duration?

    /// Starts to measure the time until the replica acknowledges records, unless a measurement is already running.
    mutating func recordsAppended(now: Instant) {
        if roundStart == nil { roundStart = now }
    }

    /// Records an acknowledgement from the replica, which ends the current measurement of the replica's acknowledgement
    /// latency. The measured time counts only if the replica has acknowledged new records (`hasAdvanced`). If the
    /// replica is still behind, the next measurement starts immediately.
    mutating func acknowledged(hasAdvanced: Bool, isBehind: Bool, now: Instant) {
        if hasAdvanced, let roundStart {
            total += now.nanoseconds - roundStart.nanoseconds
            count += 1
        }
        roundStart = isBehind ? now : nil
    }

    /// True if no measurement is running, and `takeReading` has returned all finished measurements.
    var isIdle: Bool { roundStart == nil && count == 0 }

    /// Returns true if `takeReading` would return a new measurement instead of repeating the previous value.
    func hasMeasurement(at now: Instant) -> Bool { count > 0 || unfinishedRound(at: now) != nil }

    /// Returns the replica's mean acknowledgement latency since the previous call. Repeats the previous value if there
    /// is no new measurement, and returns nil if the replica was never measured.
    mutating func takeReading(of replica: BrokerID, isInSync: Bool, now: Instant) -> ReplicaLatency?
    {
        let measured = unfinishedRound(at: now) ?? (count > 0 ? .nanoseconds(total / count) : nil)
        (total, count) = (0, 0)
        previousReading = measured ?? previousReading
        return previousReading.map {
            ReplicaLatency(
                replica: replica, latency: $0, isCurrent: measured != nil, isInSync: isInSync)
        }
    }

    private func unfinishedRound(at now: Instant) -> Duration? {
        guard let roundStart, now - roundStart >= Self.unfinishedRoundMin else { return nil }
        return now - roundStart
    }
}
