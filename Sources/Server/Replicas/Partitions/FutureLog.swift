package import LogManager
package import LogStorage

/// The log that a move or a rebuild writes beside a replica's current log. The `Partition` owns the future log, and a
/// `FutureReplica` fills it until the partition discards it or swaps it in.
package final class FutureLog {
    package let log: PartitionLog
    package let directory: LogDirectoryHandle
    /// The number of truncations of the current log since the copy began. Each truncation invalidates the reads and the
    /// syncs in flight.
    var generation = 0

    init(_ log: PartitionLog, in directory: LogDirectoryHandle) {
        self.log = log
        self.directory = directory
    }
}
