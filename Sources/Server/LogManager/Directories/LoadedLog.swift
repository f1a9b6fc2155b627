package import LogStorage
package import Model

/// A log that was found on disk at startup and is being passed to its event loop.
package struct LoadedLog {
    package let key: PartitionKey
    package let log: PartitionLog
    package let directory: LogDirectoryHandle
    package let highWatermark: Offset
    /// True for a future log that is being copied into `directory` from another directory.
    package var isFuture = false
    /// True if another log directory also has a log for this partition.
    package var isDuplicate = false
}
