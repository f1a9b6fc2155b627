public import Model

/// The state machine that finds slow disks and slow links among the replicas of the partitions that one broker leads
/// (docs/design/replication.md).
///
/// In each interval, the detector compares the replicas of every partition that has writes. A replica is an *outlier*
/// if its latency is at least `threshold`, and at least `outlierFactor` times the median latency of the partition's
/// replicas. If all replicas are slow, the median is high, and no replica is an outlier.
///
/// The detector combines the results of all replicas in the same log directory of a broker. A partition with few writes
/// therefore benefits from the measurements of the other partitions. Each log directory is in one of three states:
///
///     healthy ── an outlier ─▶ suspected ── an outlier for `detectionTime` ─▶ slow
///        ▲◀── enough normal intervals ─┘                                       │
///        └◀───────────────────── no outlier for the hold time ─────────────────┘
///
/// The *hold time* is how long a slow directory must have normal latencies before it counts as healthy. The hold time
/// doubles whenever the directory becomes slow again, so that its replicas leave and rejoin ISRs less often.
///
/// The detector handles three special cases:
///
/// - A follower in another rack may have a high latency because of its distance. Such a follower is an outlier only if
///   it also reports slow syncs, or if its latency has risen to `outlierFactor` times its lowest sustained latency.
/// - If the leader's disk blocks writes, it also blocks the leader's event loop. All followers then seem to be as slow
///   as the leader. The detector therefore also compares the leader's latency with a normal latency that another broker
///   has reported.
/// - A partition with a heavy load can make any leader slow, so moving the leadership only moves the problem. The
///   detector assumes this case if a slow broker recovers after giving up its leaderships, and another log directory
///   becomes slow just afterwards. The detector then sets `followsLeadership`, so that the leadership is not moved
///   again.
public struct SlowReplicaDetector: Sendable {
    static let outlierFactor = 4
    /// How long a log directory's latency must stay abnormally high before the directory counts as slow. A shorter
    /// delay, such as one long sync, is ignored.
    static let detectionTime = Duration.seconds(10)
    static let holdTimeMin = Duration.seconds(20)
    static let holdTimeMax = Duration.seconds(320)
    /// How long a log directory must stay healthy before its *hold time* is reset to `holdTimeMin`. The hold time is
    /// how long a slow directory must have normal latencies before it counts as healthy again. The hold time doubles
    /// each time the directory becomes slow again.
    static let relapseWindow = Duration.seconds(600)
    /// The amount by which a log directory's slowness score rises after an interval with abnormally high latency. After
    /// a normal interval, the score falls by 1. One abnormal interval thus cancels out three normal intervals, so the
    /// score grows if more than a quarter of the intervals are abnormal.
    private static let outlierScore = 3
    /// The score at which a log directory's high latency counts as persistent. A directory's score rises after each
    /// measurement interval with abnormally high latency. The detector marks a directory as slow, or extends that mark,
    /// only if the high latency is persistent.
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

    /// The lowest latency that a follower has sustained for two consecutive measurements.
    ///
    /// The latency is the time that the follower takes to acknowledge records. A single measurement can be too low,
    /// because the leader may restart its timer when the follower sends another Fetch request before the previous
    /// request is answered (pipelining).
    private struct Baseline {
        var latest: Duration
        /// The follower's lowest latency so far, or nil until the follower has been measured twice. Of every two
        /// consecutive measurements, only the higher value counts.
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
        /// The time at which the log directory last stopped counting as slow.
        var recoveredAt: Instant?
        /// The last time at which the log directory's own broker reported the directory as slow. A broker detects its
        /// own slow disk from the latency of the partitions that it leads.
        var confirmedAt: Instant?
        var followsLeadership = false
        var cause = SlowReplica.Cause.link
        var latency = Duration.zero
        var reference = Duration.zero
        /// The number of partitions in which this log directory was abnormally slow during the current interval, minus
        /// the number of partitions in which it was normal. The value is nil if no partition was measured.
        ///
        /// `syncedVotes` covers the partitions whose replicas sync records to disk before they acknowledge them.
        /// `unsyncedVotes` covers the other partitions. Their latency does not depend on the disk's syncs, so
        /// `unsyncedVotes` is used only if `syncedVotes` is nil.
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
    /// The baseline latencies for the leaders that other brokers have reported as slow, by the leader's broker ID. Each
    /// report includes the latency that the reporting broker measures for healthy replicas, and that latency is the
    /// baseline. The detector keeps the reports of the current and the previous measurement interval.
    private var references: (current: [BrokerID: Duration], previous: [BrokerID: Duration]) = (
        [:], [:]
    )

    public init(threshold: Duration) { self.threshold = threshold }

    // MARK: Events

    /// Records the mean latency of `follower` in the current interval, and updates the follower's baseline latency.
    ///
    /// For each pair of consecutive measurements, this method takes the higher latency. The baseline is the minimum of
    /// these values, so a single low measurement cannot lower the baseline.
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

    /// Returns true if a replica's high latency is explained by its network distance from the leader. That is the case
    /// if the replica is in another rack, has reported no slow disk syncs, and has never sustained a much lower
    /// latency.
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

    /// Stores another broker's report that `leader` is slow.
    ///
    /// - Parameter latency: The latency that the reporting broker has measured for healthy replicas. The detector uses
    ///   this value as a baseline when it decides whether `leader` is slow.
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

    /// True if no log directory is slow, is suspected of being slow, or was slow recently. Latencies below `threshold`
    /// then have no effect on the detector.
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
