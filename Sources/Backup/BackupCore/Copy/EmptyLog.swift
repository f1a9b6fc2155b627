internal import Model

/// Evidence that a partition has never had a record: its leader has reported the high watermark 0
/// (docs/design/backup.md).
///
/// Normally, if a partition was offline during a backup, the user must pass `--accept-loss` to restore that backup. The
/// flag is not needed for a partition that is known to be empty. The restore only prints a warning, because the leader
/// may have accepted records after it last reported the high watermark.
struct EmptyLog {
    /// The maximum time between a leader's report that a partition is empty and the backup's discovery that the
    /// partition is offline. Within this limit, the backup assumes that the offline partition is still empty. Beyond
    /// this limit, the backup assumes that the partition may have received records.
    ///
    /// When a leader fails, the backup notices only after the broker's session has expired and the backup's requests
    /// have timed out. The limit is long enough for both delays.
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
