package import BackupCore
package import Model

/// The settings of a running backup.
package struct BackupConfiguration: Sendable {
    /// The time between the start of the work on one restore point and the start of the work on the next restore point.
    package var interval = Duration.seconds(5)
    /// The minimum time for which restore points are kept, or nil to keep all points.
    package var retention: Duration?
    /// The maximum rate at which records are fetched, or nil for no limit.
    package var bytesPerSecond: Int64?
    /// The timeout of a one-time backup, or nil for a continuous backup. A one-time backup stops after one restore
    /// point, and fails if it makes no progress for this long.
    package var oneTimeBackupTimeout: Duration?
    /// The size in bytes at which a backup object is uploaded without waiting for the next restore point. Up to two
    /// objects can be in memory at the same time.
    package var objectBytes = 32 << 20
    /// The maximum age of the configs, ACLs and quotas in a restore point.
    package var settingsMaxAge = Duration.seconds(30)
    /// The longest time for which an unreadable partition or an unresponsive broker can delay a restore point. After
    /// this time, the backup takes restore points without that partition or broker.
    package var failureTimeout = Duration.seconds(10)

    package init() {}
}

/// An event of a running backup, for its log and its metrics.
package enum BackupEvent: Sendable {
    /// A backup object has been written to the object store. `size` is in bytes.
    case stored(ObjectName, size: Int)
    /// A restore point is durable. `omissions` describes what is missing from the restore point.
    case restorePoint(Timestamp, partitionCount: Int, omissions: [String])
    /// A restore point has been written to the object store, but lacks some or all records of the partitions in
    /// `unread`. The backup was unable to read these records.
    case partialPoint(Timestamp, partitionCount: Int, omissions: [String], unread: [TopicPartition])
    /// Warnings for the user. Each warning describes either cluster data that the backup cannot read, or a guarantee
    /// that the object store lacks, such as conditional writes.
    case omissions([String])
    /// The backup has verified the restore point with this time, by reading all its objects back from the object store.
    case verified(Timestamp, chain: Int64)
    /// A backup object is missing or corrupt, so the backup replaces the object's backup chain with a new chain.
    /// `intactPoint` is the time of the newest restore point before the damaged object, or `.none` if there is no such
    /// restore point.
    case damaged(BackupError, chain: Int64, intactPoint: Timestamp)
    case notice(BackupSession.Notice)
    /// A step has failed and will be repeated.
    case retrying(BackupError)
    case chainStarted(Int64)
    /// A backup chain has been deleted, because a newer chain covers the whole retention period. The value is the
    /// number of the deleted chain.
    case chainDeleted(Int64)
}
