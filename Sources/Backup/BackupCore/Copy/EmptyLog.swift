internal import Model

/// The observation that a partition's leader has reported the high watermark 0, which means that the partition has
/// never had a record (docs/design/backup.md).
///
/// If such a partition goes offline, the backup cannot read the partition, but a restore does not require
/// `--accept-loss`. The restore still prints a warning, because the leader may have accepted records after its last
/// response to the backup.
struct EmptyLog {
    /// The longest time for which the backup assumes that an empty partition has stayed empty. The time starts at the
    /// leader's last response. If the backup learns only after this time that the partition is offline, the partition
    /// no longer counts as empty, because it may have received records.
    ///
    /// The limit leaves enough time for the broker's session to expire, and for the backup's requests to time out.
    static let unobservedTimeMax = Duration.minutes(1)

    /// The time at which the leader last reported the high watermark 0.
    var time: Timestamp
    private(set) var leaderEpoch: LeaderEpoch
    /// True if the partition has lost its leader since the backup saw that the partition was empty, and no new leader
    /// has been elected yet.
    private(set) var isOffline = false

    init(at time: Timestamp, leaderEpoch: LeaderEpoch) {
        (self.time, self.leaderEpoch) = (time, leaderEpoch)
    }

    /// Updates this observation of an empty partition with the partition's current metadata (`found`), and returns the
    /// result. The backup calls this method when it cannot read the partition's high watermark. Returns nil if the
    /// partition may no longer be empty, because a leader may have accepted records that the backup has not seen.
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
