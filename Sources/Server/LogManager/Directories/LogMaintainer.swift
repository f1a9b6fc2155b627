package import LogDirectories
package import LogStorage
package import Model

/// The periodic maintenance operations on one shard's open logs. All methods are called on that shard's loop.
package protocol LogMaintainer: AnyObject, SendableMetatype {
    /// For each directory, the number of the last checkpoint round that collected the logs' recovery points.
    var recoveryRounds: [DirectoryID: Int] { get set }
    /// Returns the offsets of the given checkpoint kind for every log, by directory.
    func offsets(_ kind: OffsetCheckpoint.Kind) -> [DirectoryID: CheckpointEntries]
    /// Reports that the recovery points collected in checkpoint round `round` have been written to the directory's
    /// checkpoint file.
    func recoveryPointsWritten(
        _ points: CheckpointEntries, in directory: DirectoryID, of round: Int)
    /// Starts a maintenance pass over all logs, unless a pass of the same kind is in progress.
    func begin(_ round: MaintenanceRound)
    /// Frees space in each log directory that is low on space. The method immediately removes the files that are
    /// scheduled for deletion, without waiting for `file.delete.delay.ms`.
    func endDeleteDelays()
    /// Starts the maintenance passes that close files on all shards, if file descriptors are scarce.
    func releaseDescriptorsIfDue()
    /// Removes the state of expired producers.
    func removeExpiredProducers()
    /// Proposes removing followers that have lagged for longer than `maxLag` from their ISRs.
    func shrinkLaggingISRs(maxLag: Duration)
    /// Takes the replicas of a stalled directory out of their ISRs.
    func leaveISRs(inStalled directory: DirectoryID)
    /// Takes the replicas of a failed directory offline on all shards, and reports the directory to the controller.
    /// Only `LogDirectoryHandle` calls this method.
    func directoryFailed(_ directory: DirectoryID)
    /// Closes every log, then calls `done` with the offsets to checkpoint and the directories in which a log failed to
    /// close.
    func closeLogs(_ done: @escaping (CheckpointOffsetCollector.Offsets, Set<DirectoryID>) -> Void)
    /// For each log directory, the logs that are incomplete or damaged. While a directory has such a log, its hand-over
    /// is not safe.
    var handOverObstacles: [DirectoryID: [HandOverObstacle]] { get }
}

/// A maintenance pass over all logs, which processes a few logs per loop iteration.
package enum MaintenanceRound {
    /// Deletes segments that exceed the retention limits or are below the log start offset.
    case retention
    /// Syncs each log's unsynced files so that recovery does not have to validate them.
    case checkpoints
    /// Checks that the files of the active segments still exist.
    case activeSegments
}
