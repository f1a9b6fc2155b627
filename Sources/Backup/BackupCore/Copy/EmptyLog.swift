internal import Model

/// The observation that a partition has never had a record. A restore needs no consent for such a partition after the
/// partition has lost its leader, because no producer can write to the partition (decision 0365).
struct EmptyLog {
    /// The longest time from the last response of the leader until the backup sees that the partition has no leader.
    /// The limit allows for the session timeout of a broker, and for the requests that time out meanwhile.
    static let unobservedTimeMax = Duration.minutes(1)

    /// The time at which the leader last reported the high watermark 0.
    var time: Timestamp
    private(set) var leaderEpoch: LeaderEpoch
    /// True if the partition has had no leader since the leader of that report.
    private(set) var isOffline = false

    init(at time: Timestamp, leaderEpoch: LeaderEpoch) {
        (self.time, self.leaderEpoch) = (time, leaderEpoch)
    }

    /// Returns the observation after a copy pass that could not read the partition, or nil if a leader may have
    /// accepted records that the backup has not seen.
    func updated(with found: ClusterTopology.Partition, now: Timestamp) -> EmptyLog? {
        guard found.leaderEpoch > leaderEpoch else { return self }
        guard found.leader == .none, found.leaderEpoch.rawValue - 1 == leaderEpoch.rawValue,
            !isOffline, now - time <= Self.unobservedTimeMax
        else { return nil }
        var offline = self
        (offline.leaderEpoch, offline.isOffline) = (found.leaderEpoch, true)
        return offline
    }
}
