internal import Model

/// A record of the fact that a partition's leader has reported the high watermark 0, so that the partition has never
/// had a record (docs/design/backup.md).
///
/// If such a partition loses its leader, a restore does not need `--accept-loss`. The restore still prints a warning,
/// because the leader may have accepted records after its last response to the backup.
struct EmptyLog {
    /// An empty partition that loses its leader still counts as empty only if the metadata shows the loss within this
    /// time after the leader's last response. After a longer time, the partition may have received records. The limit
    /// is long enough for the broker session timeout, and for the requests that time out meanwhile.
    static let unobservedTimeMax = Duration.minutes(1)

    /// The time at which the leader last reported the high watermark 0.
    var time: Timestamp
    private(set) var leaderEpoch: LeaderEpoch
    /// True if the leader that reported the high watermark 0 is gone, and no other leader has been elected since.
    private(set) var isOffline = false

    init(at time: Timestamp, leaderEpoch: LeaderEpoch) {
        (self.time, self.leaderEpoch) = (time, leaderEpoch)
    }

    /// Returns this value updated with the partition's current metadata, after the backup has failed to read the
    /// partition's high watermark. Returns nil if a leader may have accepted records that the backup has not seen.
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
