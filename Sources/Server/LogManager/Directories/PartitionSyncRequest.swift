package import LogDirectories
package import LogStorage
package import Ports

/// A replica whose log is synced by `GroupCommit` or by a `LogWriteBack`. All members are used on the replica's event
/// loop.
package protocol FlushableReplica: AnyObject {
    var log: PartitionLog { get }
    var directory: LogDirectoryHandle { get }
    var isOffline: Bool { get }
    /// Handles an error that has occurred while the event loop was preparing a flush of the replica's log.
    func storageFailed(_ error: LogError)
    /// Handles a write error that has occurred during a flush of the replica's log. The replica may have moved from
    /// `directory` to another log directory since the flush began.
    func flushWriteFailed(_ error: LogError, in directory: LogDirectoryHandle)
    /// Handles a failed sync of the replica's log by taking the log directory offline.
    func syncFailed(_ error: FileError, in directory: LogDirectoryHandle)
    /// Updates the replica's state after a flush of `log` has completed. The replica may have replaced `log` with
    /// another log since the flush began.
    func flushCompleted(_ ticket: FlushRequest, of log: PartitionLog)
    /// Handles the completed sync of a log's manifest file. The replica may have replaced that log with another log in
    /// the meantime.
    func manifestSynced(_ sync: ManifestSync)
}

/// The sync request of one partition.
package struct PartitionSyncRequest {
    let partition: any FlushableReplica
    package private(set) var ticket: FlushRequest
    package let log: PartitionLog

    package init(_ partition: any FlushableReplica, _ log: PartitionLog, _ ticket: FlushRequest) {
        self.partition = partition
        self.ticket = ticket
        self.log = log
    }

    /// Frees the batches of the tail that this sync request has written to the segment file.
    mutating func freeWrittenTail() { log.freeWrittenTail(of: &ticket) }

    /// True if the log was deleted or its replica moved to another directory.
    private var isLogClosed: Bool { log.isClosed }

    /// Reports the result of a sync to the partitions of `group`. Returns false if the caller must sync these
    /// partitions again.
    ///
    /// The sync can fail with `notFound` because a partition's log was deleted or moved in the meantime. That error is
    /// not a disk failure. In that case, this method reports nothing to the partitions and returns false.
    package static func complete(
        _ group: [Self], _ failure: FileError?, in directory: LogDirectoryHandle
    )
        -> Bool
    {
        if failure?.kind == .notFound,
            group.contains(where: { $0.isLogClosed && !$0.ticket.paths.isEmpty })
        {
            return false
        }
        for request in group { request.complete(failure, in: directory) }
        return true
    }

    private func complete(_ failure: FileError?, in directory: LogDirectoryHandle) {
        if let failure {
            partition.syncFailed(failure, in: directory)
            return
        }
        // Ignore a successful sync if the directory is offline, because an earlier sync may have failed. After a failed
        // fsync, the kernel does not try to write the affected pages again. A later fsync can therefore succeed
        // although the data is not on disk.
        guard !directory.isOffline else { return }
        partition.flushCompleted(ticket, of: log)
    }
}
