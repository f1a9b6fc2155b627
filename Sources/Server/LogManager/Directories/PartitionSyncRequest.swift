package import LogStorage
package import Ports

/// A replica whose log is synced by `GroupCommit` or by a `LogWriteBack`. All members are used on the replica's event
/// loop.
package protocol FlushableReplica: AnyObject {
    var log: PartitionLog { get }
    var directory: LogDirectoryHandle { get }
    var isOffline: Bool { get }
    /// Handles an error from preparing a flush.
    func storageFailed(_ error: LogError)
    /// Handles a failed write of a flush. `directory` may be a former directory of the replica.
    func flushWriteFailed(_ error: LogError, in directory: LogDirectoryHandle)
    /// Takes the log directory offline.
    func syncFailed(_ error: FileError, in directory: LogDirectoryHandle)
    /// Applies a completed flush. `log` may be a former log of the replica.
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

    /// Frees the in-memory batches that this sync request has written to the segment file.
    mutating func freeWrittenTail() { log.freeWrittenTail(of: &ticket) }

    /// True if the log was deleted or its replica moved to another directory.
    private var isLogClosed: Bool { log.isClosed }

    /// Reports the result of a sync to the partitions of `group`. Returns false if the caller must sync them again.
    ///
    /// The sync fails with `notFound` if a log was deleted or moved while its directory entries were waiting to be
    /// synced. This is not a failure of the log directory.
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
        // A sync that follows a failed sync succeeds without writing the failed pages, so it proves nothing.
        guard !directory.isOffline else { return }
        partition.flushCompleted(ticket, of: log)
    }
}
