public import Model

/// The state machine that finds slow disks and slow network links among the replicas of the partitions that one broker
/// leads (docs/design/replication.md).
///
/// In each measurement interval, the detector compares the replicas of every partition that has writes. A replica is an
/// *outlier* if its latency is at least `threshold`, and at least `outlierFactor` times the median latency of the
/// partition's replicas. If all replicas are slow, the median is high, and no replica is an outlier.
///
/// A single partition may have too few writes for a reliable result, so the detector judges whole log directories. A
/// directory is an outlier if at least half of its measured replicas are outliers. Each directory has one of three
/// states:
///
/// - A *healthy* directory becomes suspected when it is an outlier.
/// - A *suspected* directory becomes slow if it keeps being an outlier for `detectionTime`. It becomes healthy after
///   enough normal intervals.
/// - A *slow* directory becomes healthy after its latency has been normal for a period called the *hold time*. The hold
///   time doubles if the directory soon becomes slow again, so that its replicas leave and rejoin ISRs less often.
///
/// The detector handles three special cases:
///
/// - A follower in another rack may have a high latency only because it is far away. Such a follower is an outlier only
///   if it also reports slow disk syncs, or if its latency has risen to `outlierFactor` times its normal latency.
/// - A slow disk can block the leader's event loop. All followers then seem to be as slow as the leader, so the median
///   is too high. For this case, other brokers report to the leader the latency that they measure for healthy replicas.
///   The detector compares the leader with the lower of the reported latency and the median.
/// - A heavily loaded partition can make any leader slow. Suppose that slow broker A hands its leaderships to broker B.
///   A recovers, and B becomes slow. Another handover would only move the problem again. The detector therefore sets
///   `followsLeadership` on B's log directory, and B keeps the leaderships.
public struct SlowReplicaDetector: Sendable {
    static let outlierFactor = 4
    /// How long a log directory's latency must stay abnormally high before the directory counts as slow. A shorter
    /// delay, such as one long sync, is ignored.
    static let detectionTime = Duration.seconds(10)
    static let holdTimeMin = Duration.seconds(20)
    static let holdTimeMax = Duration.seconds(320)
    /// If a log directory recovers and then becomes slow again within this time, the detector counts a *relapse*.
    ///
    /// A slow directory counts as recovered only after its latency has been normal for a waiting period. That period is
    /// normally `holdTimeMin`. Each relapse doubles the period, up to `holdTimeMax`.
    static let relapseWindow = Duration.seconds(600)
    /// The amount by which a log directory's slowness score rises after an interval with abnormally high latency. After
    /// a normal interval, the score falls by 1. One abnormal interval thus cancels out three normal intervals, so the
    /// score grows if more than a quarter of the intervals are abnormal.
    private static let outlierScore = 3
    /// The score that a log directory must reach before the detector marks it as slow. The same score is required to
    /// extend the period for which a directory stays marked.
    ///
    /// A directory's score rises after each measurement interval with abnormally high latency, and falls after each
    /// normal interval. A single latency spike is not enough to reach this threshold.
    private static let persistentScore = 3 * outlierScore
    private static let scoreMax = 4 * outlierScore

    /// The measured acknowledgement latency of one replica of a partition, with the replica's log directory.
    public struct Sample: Sendable {
        let location: ReplicaLocation
        let reading: ReplicaLatency
        let isInOtherRack: Bool

        /// Creates the latency sample of one replica.
        ///
        /// - Parameter isInOtherRack: True if the replica's broker has a different `broker.rack` than the leader.
        public init(_ reading: ReplicaLatency, at location: ReplicaLocation, isInOtherRack: Bool) {
            self.location = location
            self.reading = reading
            self.isInOtherRack = isInOtherRack
        }
    }

    /// The time that a follower normally takes to acknowledge records when it is healthy.
    ///
    /// The baseline is the lowest latency that the follower has met in two consecutive measurements. A single
    /// measurement is not enough, because pipelined Fetch requests can make one measurement misleadingly low.
    private struct Baseline {
        var latest: Duration
        /// The follower's baseline latency: the lowest limit that two consecutive measurements have both stayed within.
        /// Requiring two measurements filters out a single unusually fast measurement. The value is nil until the
        /// second measurement.
        var lowest: Duration?
    }

    private enum State {
        case healthy
        case suspected(since: Instant)
        case slow(until: Instant)
    }

    private struct History {
        var state = State.healthy
        var score = 0
        var holdTime = SlowReplicaDetector.holdTimeMin
        /// The time at which the log directory's state last changed from slow to healthy.
        var recoveredAt: Instant?
        /// The last time at which the follower that owns this log directory reported that the directory's disk is slow.
        var confirmedAt: Instant?
        var followsLeadership = false
        var cause = SlowReplica.Cause.link
        var latency = Duration.zero
        var reference = Duration.zero
        /// The votes on whether this log directory was slow during the current interval, or nil if no partition was
        /// measured. Each partition adds 1 if the directory was abnormally slow, and subtracts 1 if the directory was
        /// normal.
        ///
        /// A partition votes in `syncedVotes` if its replicas sync records to disk before they acknowledge them, and
        /// otherwise in `unsyncedVotes`. Only the first kind of partition can reveal slow syncs, so the detector uses
        /// `unsyncedVotes` only if `syncedVotes` is nil.
        var syncedVotes: Int?
        var unsyncedVotes: Int?
    }

    /// The minimum latency at which a replica can count as abnormally slow (`replica.slow.threshold.ms`).
    public let threshold: Duration
    /// The state of each log directory that is suspected of being slow, is slow, or was slow within `relapseWindow`.
    private var histories: [ReplicaLocation: History] = [:]
    private var baselines: [BrokerID: Baseline] = [:]
    /// The log directories for which a slow sync was reported in the current interval, and in the previous interval.
    private var slowSyncs: (current: Set<ReplicaLocation>, previous: Set<ReplicaLocation>) = (
        [], []
    )
    /// The reference latencies that other brokers have reported, keyed by the ID of the broker that they suspect of
    /// being slow. A reference latency is the latency of healthy replicas. The detector compares the suspected broker's
    /// latency with this reference.
    ///
    /// `current` has the reports of the current measurement interval, and `previous` has the reports of the interval
    /// before.
    private var references: (current: [BrokerID: Duration], previous: [BrokerID: Duration]) = (
        [:], [:]
    )

    public init(threshold: Duration) { self.threshold = threshold }

    // MARK: Events

    /// Records the mean latency of `follower` in the current interval, and updates the follower's baseline latency.
    ///
    /// For each pair of consecutive intervals, this method takes the higher latency. The baseline is the lowest of
    /// these values, so a single unusually fast interval cannot lower it. For example, the latencies 9, 2, 8 and 7 ms
    /// give the values 9, 8 and 8 ms, and a baseline of 8 ms.
    public mutating func recordMeanLatency(_ latency: Duration, of follower: BrokerID) {
        let lowest = baselines[follower].map {
            min($0.lowest ?? .seconds(Int32.max), max($0.latest, latency))
        }
        baselines[follower] = Baseline(latest: latency, lowest: lowest)
    }

    /// Compares the latencies of one partition's replicas in the current interval. For the log directory of each
    /// replica, this method records whether the replica was abnormally slow.
    ///
    /// - Parameter isSynced: True if the partition's replicas sync records before they acknowledge them.
    public mutating func record(_ samples: [Sample], isSynced: Bool) {
        // Ignore a replica that is outside the ISR and not known to be slow. That replica is catching up, so the
        // latency of its large fetches is not comparable.
        let samples = samples.filter { $0.reading.isInSync || isSlow($0.location) }
        guard samples.count > 1 else { return }
        let median = samples.map(\.reading.latency).sorted()[(samples.count - 1) / 2]
        for sample in samples where sample.reading.isCurrent {
            let (latency, broker) = (sample.reading.latency, sample.location.broker)
            let reported = references.current[broker] ?? references.previous[broker]
            let reference = min(median, reported ?? median)
            let isOutlier =
                latency >= threshold && latency >= reference * Self.outlierFactor
                && !isExplainedByDistance(sample)
            guard var history = histories[sample.location] ?? (isOutlier ? History() : nil) else {
                continue
            }
            if isOutlier { (history.latency, history.reference) = (latency, reference) }
            let vote = isOutlier ? 1 : -1
            if isSynced {
                history.syncedVotes = (history.syncedVotes ?? 0) + vote
            } else {
                history.unsyncedVotes = (history.unsyncedVotes ?? 0) + vote
            }
            histories[sample.location] = history
        }
    }

    /// Returns true if a replica's high latency is explained by its network distance from the leader. Three conditions
    /// must hold: the replica is in another rack, its broker has not recently reported a slow sync of the replica's
    /// disk, and the latency is not much higher than the lowest latency measured for that broker.
    private func isExplainedByDistance(_ sample: Sample) -> Bool {
        let location = sample.location
        guard sample.isInOtherRack, !slowSyncs.current.contains(location),
            !slowSyncs.previous.contains(location)
        else { return false }
        guard let baseline = baselines[location.broker]?.lowest else { return true }
        return sample.reading.latency < baseline * Self.outlierFactor
    }

    /// Records that a broker has reported a slow sync in the log directory `location`, whose path is `path`. If the
    /// replicas in that directory are slow, the detector then blames the disk instead of the network.
    public mutating func slowSyncReported(at location: ReplicaLocation, path: String) {
        slowSyncs.current.insert(location)
        histories[location]?.cause = .disk(path: path)
    }

    /// Stores a reference latency from another broker, which has reported this broker as a slow leader. The detector
    /// verifies that report by comparing this broker's own latency with the reference.
    ///
    /// - Parameter latency: The latency that the other broker has measured for healthy replicas.
    /// - Parameter leader: The ID of the leader that was reported as slow, which is always this broker.
    public mutating func referenceReported(_ latency: Duration, for leader: BrokerID) {
        references.current[leader] = latency
    }

    /// Marks a follower's log directory as slow, because the follower's broker has reported its own disk as slow.
    ///
    /// A broker that detects its own slow disk hands over the leadership of its partitions. Without this mark, the new
    /// leader would add the slow broker to the ISR again right after the handover.
    public mutating func slowDiskConfirmed(
        at location: ReplicaLocation, path: String, latency: Duration, reference: Duration,
        now: Instant
    ) {
        defer { histories[location]?.confirmedAt = now }
        guard !isSlow(location) else { return }
        var history = histories[location] ?? History()
        (history.cause, history.latency, history.reference) = (
            .disk(path: path), latency, reference
        )
        history.score = Self.scoreMax
        Self.markSlow(&history, now: now)
        histories[location] = history
    }

    /// Ends the current measurement interval, and decides which log directories are slow.
    ///
    /// - Parameter isRegistered: Returns false for a log directory whose broker has restarted or was removed.
    public mutating func endInterval(now: Instant, isRegistered: (ReplicaLocation) -> Bool) {
        slowSyncs = (current: [], previous: slowSyncs.current)
        references = (current: [:], previous: references.current)
        let hasRecoveredLeader = histories.values.contains { history in
            history.score < Self.persistentScore
                && history.confirmedAt.map { now - $0 <= Self.holdTimeMin } == true
        }
        histories = histories.filter { isRegistered($0.key) }.compactMapValues { history in
            var history = history
            if case .suspected = history.state { history.followsLeadership = hasRecoveredLeader }
            Self.evaluate(&history, now: now)
            guard case .healthy = history.state else { return history }
            let isRecent = history.recoveredAt.map { now - $0 < Self.relapseWindow } ?? false
            return isRecent ? history : nil
        }
    }

    private static func evaluate(_ history: inout History, now: Instant) {
        let isOutlier = (history.syncedVotes ?? history.unsyncedVotes).map { $0 >= 0 }
        (history.syncedVotes, history.unsyncedVotes) = (nil, nil)
        if let isOutlier {
            history.score = min(max(history.score + (isOutlier ? outlierScore : -1), 0), scoreMax)
        }
        let isPersistent = isOutlier == true && history.score >= persistentScore
        switch history.state {
        case .healthy:
            history.cause = .link
            if isOutlier == true { history.state = .suspected(since: now) }
        case .suspected(let since):
            if history.score == 0 {
                history.state = .healthy
            } else if isPersistent, now - since >= detectionTime {
                markSlow(&history, now: now)
            }
        case .slow(let until):
            if isPersistent {
                history.state = .slow(until: now + history.holdTime)
            } else if now >= until {
                (history.state, history.score, history.recoveredAt) = (.healthy, 0, now)
            }
        }
    }

    private static func markSlow(_ history: inout History, now: Instant) {
        let isRelapse = history.recoveredAt.map { now - $0 < relapseWindow } ?? false
        history.holdTime = isRelapse ? min(history.holdTime * 2, holdTimeMax) : holdTimeMin
        history.state = .slow(until: now + history.holdTime)
    }

    // MARK: Queries

    /// True if the detector is not tracking any log directory as slow, possibly slow, or recently slow. While this is
    /// true, the caller does not need to report latencies below `threshold`, because they cannot change the detector's
    /// state.
    public var isIdle: Bool { histories.isEmpty }

    public func isSlow(_ location: ReplicaLocation) -> Bool {
        guard case .slow? = histories[location]?.state else { return false }
        return true
    }

    /// The log directories that currently count as slow, sorted by broker.
    public var slowReplicas: [SlowReplica] {
        histories.filter { isSlow($0.key) }.sorted { $0.key < $1.key }.map {
            SlowReplica(
                location: $0.key, cause: $0.value.cause, latency: $0.value.latency,
                reference: $0.value.reference, followsLeadership: $0.value.followsLeadership)
        }
    }
}
