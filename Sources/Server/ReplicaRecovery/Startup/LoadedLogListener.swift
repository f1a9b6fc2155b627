package import LogManager
package import Model
package import Replicas

/// A listener for the logs that `StartupLogLoader` finds for one shard. All methods are called on that shard's loop.
package protocol LoadedLogListener: AnyObject, SendableMetatype {
    /// Takes ownership of an opened log.
    func adopt(_ found: LoadedLog)
    /// Registers a marker file, found at startup, which shows that a replica has moved between log directories.
    func adopt(_ mark: ReplicaMoveMarker)
    /// Records that a partition's log could not be opened.
    func markUnreadable(_ key: PartitionKey, name: TopicPartition, in directory: LogDirectoryHandle)
    /// Deletes the files of removed logs once the checkpoint files written after `round` no longer list them.
    func removeDeleted(_ paths: [String], in directory: LogDirectoryHandle, since round: Int)
}

extension ReplicaLifecycleManager: LoadedLogListener {}
