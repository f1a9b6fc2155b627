public import Model

/// The time that one replica of a partition takes to acknowledge records, as the leader has measured it.
public struct ReplicaLatency: Equatable, Sendable {
    public let replica: BrokerID
    public let latency: Duration
    /// False if the replica had nothing to acknowledge since the previous reading, so that `latency` is an older value.
    public let isCurrent: Bool
    public let isInSync: Bool
}

/// A stopwatch for the rounds of one replica. A round starts when records are available to the replica, and ends when
/// the replica acknowledges some of them.
///
/// A leader's round is one sync. A follower's round is one fetch response, one sync and the next fetch request. The
/// length of a round therefore depends on the disk and the network link, but not on the follower's backlog.
struct AcknowledgementTimer: Equatable, Sendable {
    /// The age at which an unfinished round is reported. It exceeds the longest backoff of a replica fetcher.
    static let unfinishedRoundMin = Duration.seconds(2)

    private var roundStart: Instant?
    /// The total length in nanoseconds, and the number, of the rounds that have ended since the previous reading.
    private var total: Int64 = 0
    private var count: Int64 = 0
    private var previousReading: Duration?

    /// Starts a round, unless a round is in progress.
    mutating func recordsAppended(now: Instant) {
        if roundStart == nil { roundStart = now }
    }

    /// Ends the round in progress, and starts the next round if the replica is still behind. A round in which the
    /// replica has not advanced carried no records, so it is not measured.
    mutating func acknowledged(hasAdvanced: Bool, isBehind: Bool, now: Instant) {
        if hasAdvanced, let roundStart {
            total += now.nanoseconds - roundStart.nanoseconds
            count += 1
        }
        roundStart = isBehind ? now : nil
    }

    /// True if no round is in progress, and the latency of every finished round has been read.
    var isIdle: Bool { roundStart == nil && count == 0 }

    /// True if the next reading is a new measurement.
    func hasMeasurement(at now: Instant) -> Bool { count > 0 || unfinishedRound(at: now) != nil }

    /// Returns the mean length of the rounds since the previous reading, or nil if no round was ever measured.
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
