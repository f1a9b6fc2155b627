internal import Model

/// The evidence that a partition has never had a record: its leader has reported the high watermark 0. If such a
/// partition loses its leader, a restore does not need `--accept-loss` (docs/design/backup.md). The point still lists
/// the partition as unread, and the verdict has a warning, because the leader may have accepted records after its last
/// response to the backup.
struct EmptyLog {
    /// The maximum time between the leader's last response and the metadata that shows no leader. After a longer time,
    /// the partition may have received records. The limit allows for the session timeout of a broker, and for the
    /// requests that time out meanwhile.
    static let unobservedTimeMax = Duration.minutes(1)

    /// The time at which the leader last reported the high watermark 0.
    var time: Timestamp
    private(set) var leaderEpoch: LeaderEpoch
    /// True if the leader that reported the high watermark 0 is gone, and no other leader has been elected since.
    private(set) var isOffline = false

    init(at time: Timestamp, leaderEpoch: LeaderEpoch) {
        (self.time, self.leaderEpoch) = (time, leaderEpoch)
    }

    /// Returns the updated value after a copy pass that could not read the partition. Returns nil if a leader may have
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
