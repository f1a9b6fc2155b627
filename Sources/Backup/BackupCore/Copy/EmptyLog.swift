internal import Model

/// Evidence that a partition has never had a record: its leader has reported the high watermark 0
/// (docs/design/backup.md).
///
/// If a partition was offline during a backup, restoring that backup normally requires `--accept-loss`. With this
/// evidence, the restore does not require the flag. It still prints a warning, because the leader could have accepted
/// records between its last report and going offline.
struct EmptyLog {
    /// How long a leader's report that a partition is empty remains valid. If the backup finds the partition offline
    /// within this period, it treats the partition as still empty. An older report is not reliable, because the
    /// partition may have received records since then.
    ///
    /// The period covers the time that the backup needs to notice a failed leader: the broker's session timeout and the
    /// timeout of the backup's requests.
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
