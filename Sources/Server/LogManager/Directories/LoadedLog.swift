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
    /// Another directory has a log of that name too.
    package var isDuplicate = false
}
