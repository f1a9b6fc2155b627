public import Model

/// The state machine that finds slow disks and slow links among the replicas of the partitions that one broker leads
/// (docs/design/replication.md).
///
/// In each interval, every partition with writes casts a vote on each of its replicas. The replica is an *outlier* if
/// its latency is at least `threshold`, and at least `outlierFactor` times the median of the partition's replicas. If
/// all replicas are slow, the median is high, and no replica is an outlier. The votes are counted per
/// `ReplicaLocation`, so a partition with few writes benefits from the measurements of the other partitions.
///
///     healthy ── an outlier ─▶ suspected ── an outlier for `detectionTime` ─▶ slow
///        ▲◀── enough normal intervals ─┘                                       │
///        └◀───────────────────── no outlier for the hold time ─────────────────┘
///
/// The hold time doubles whenever a location becomes slow again, which limits how often its ISRs change.
///
/// A follower in another rack may have a high latency because of its distance. Unless that follower reports slow syncs,
/// it is an outlier only if its latency is also `outlierFactor` times its own *baseline*, which is the lowest latency
/// that it has sustained.
///
/// A disk that blocks writes also blocks the leader's event loop, so all followers seem to be as slow as the leader.
/// The leader's own latency is therefore also compared with a *reference* latency that another broker has reported.
///
/// A partition with a heavy load makes each broker slow that leads it. The detector recognizes this case when a
/// location becomes slow while a former slow leader has just recovered.
public struct SlowReplicaDetector: Sendable {
    static let outlierFactor = 4
    /// How long a location must be an outlier before it is slow. A shorter delay, such as one long sync, is ignored.
    static let detectionTime = Duration.seconds(10)
    static let holdTimeMin = Duration.seconds(20)
    static let holdTimeMax = Duration.seconds(320)
    /// How long a location must stay healthy before its hold time returns to `holdTimeMin`.
    static let relapseWindow = Duration.seconds(600)
    /// A location's score rises by this value after an interval as an outlier, and falls by one after a normal
    /// interval. The score therefore rises if the location is an outlier in more than a quarter of the intervals.
    private static let outlierScore = 3
    /// An outlier with a lower score neither becomes slow nor extends its hold time.
    private static let persistentScore = 3 * outlierScore
    private static let scoreMax = 4 * outlierScore

    /// The measurement of one replica of a partition.
    public struct Sample: Sendable {
        let location: ReplicaLocation
        let reading: ReplicaLatency
        let isInOtherRack: Bool

        /// - Parameter isInOtherRack: True if the replica's broker has another `broker.rack` than the leader.
        public init(_ reading: ReplicaLatency, at location: ReplicaLocation, isInOtherRack: Bool) {
            self.location = location
            self.reading = reading
            self.isInOtherRack = isInOtherRack
        }
    }

    /// The lowest latency that a follower has sustained for two consecutive measurements. A single measurement can be
    /// too low, because a pipelined Fetch request restarts the follower's round.
    private struct Baseline {
        var latest: Duration
        /// Nil until the follower has been measured twice.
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
        /// The time at which the location last stopped being slow.
        var recoveredAt: Instant?
        /// The time at which the location's own broker last reported that it is a slow leader.
        var confirmedAt: Instant?
        var followsLeadership = false
        var cause = SlowReplica.Cause.link
        var latency = Duration.zero
        var reference = Duration.zero
        /// The outlier votes minus the normal votes of this interval, or nil without a vote. Partitions that
        /// acknowledge without a sync do not test the disk, so their votes count only if there are no other votes.
        var syncedVotes: Int?
        var unsyncedVotes: Int?
    }

    /// The lowest latency of an outlier (`replica.slow.threshold.ms`).
    public let threshold: Duration
    /// The locations that are suspected or slow, or that were slow within `relapseWindow`.
    private var histories: [ReplicaLocation: History] = [:]
    private var baselines: [BrokerID: Baseline] = [:]
    /// The locations that have reported a slow sync in the current interval, and in the previous interval.
    private var slowSyncs: (current: Set<ReplicaLocation>, previous: Set<ReplicaLocation>) = (
        [], []
    )
    /// The reference latencies that were reported in the current interval, and in the previous interval.
    private var references: (current: [BrokerID: Duration], previous: [BrokerID: Duration]) = (
        [:], [:]
    )

    public init(threshold: Duration) { self.threshold = threshold }

    // MARK: Events

    /// Updates the baseline of `follower` with its mean latency in the current interval.
    public mutating func recordMeanLatency(_ latency: Duration, of follower: BrokerID) {
        let lowest = baselines[follower].map {
            min($0.lowest ?? .seconds(Int32.max), max($0.latest, latency))
        }
        baselines[follower] = Baseline(latest: latency, lowest: lowest)
    }

    /// Counts the votes of one partition in the current interval.
    ///
    /// - Parameter isSynced: True if the partition's replicas sync records before they acknowledge them.
    public mutating func record(_ samples: [Sample], isSynced: Bool) {
        // A replica that is outside the ISR and not slow is catching up, so its large fetches are not comparable.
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

    /// Returns true if the replica is in another rack, its disk is healthy, and its link has never been much faster.
    private func isExplainedByDistance(_ sample: Sample) -> Bool {
        let location = sample.location
        guard sample.isInOtherRack, !slowSyncs.current.contains(location),
            !slowSyncs.previous.contains(location)
        else { return false }
        guard let baseline = baselines[location.broker]?.lowest else { return true }
        return sample.reading.latency < baseline * Self.outlierFactor
    }

    /// Attributes the latency of `location` to its disk, because a sync of the directory at `path` was slow.
    public mutating func slowSyncReported(at location: ReplicaLocation, path: String) {
        slowSyncs.current.insert(location)
        histories[location]?.cause = .disk(path: path)
    }

    /// Records the latency of healthy replicas, as measured by another broker that has found `leader` to be slow.
    public mutating func referenceReported(_ latency: Duration, for leader: BrokerID) {
        references.current[leader] = latency
    }

    /// Treats a follower as slow because its broker has found, in the partitions that it leads, that its own disk is
    /// slow. The follower would otherwise rejoin the ISR right after it has transferred its leadership.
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

    /// Ends the current interval, and evaluates its votes.
    ///
    /// - Parameter isRegistered: Returns false for a location whose broker has restarted or was removed.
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

    /// True if the detector tracks no location. Votes on latencies below `threshold` then have no effect.
    public var isIdle: Bool { histories.isEmpty }

    public func isSlow(_ location: ReplicaLocation) -> Bool {
        guard case .slow? = histories[location]?.state else { return false }
        return true
    }

    /// The slow locations, sorted by broker.
    public var slowReplicas: [SlowReplica] {
        histories.filter { isSlow($0.key) }.sorted { $0.key < $1.key }.map {
            SlowReplica(
                location: $0.key, cause: $0.value.cause, latency: $0.value.latency,
                reference: $0.value.reference, followsLeadership: $0.value.followsLeadership)
        }
    }
}
