internal import Model

/// The observation that a partition's leader has reported the high watermark 0, which means that the partition has
/// never had a record (docs/design/backup.md).
///
/// If such a partition goes offline, the backup cannot read the partition, but a restore does not require
/// `--accept-loss`. The restore still prints a warning, because the leader may have accepted records after its last
/// response to the backup.
struct EmptyLog {
    /// How long after the leader's last response the backup still assumes that an empty partition is empty. If the
    /// backup finds the partition offline within this time, the partition still counts as empty. After this time it
    /// does not, because it may have received records in the meantime.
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

    /// Decides from the partition's current metadata (`found`) whether the partition is still known to be empty. The
    /// backup calls this method when it cannot read the partition's high watermark.
    ///
    /// - Returns: An updated copy of this value if the partition is still empty. Nil if a leader may have accepted
    ///   records that the backup has not seen.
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
