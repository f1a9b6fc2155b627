package import LogStorage
package import Model

/// A log that was found on disk at startup or was restored, and is being passed to its event loop.
package struct LoadedLog {
    package let key: PartitionKey
    package let log: PartitionLog
    package let directory: LogDirectoryHandle
    package let highWatermark: Offset
    /// True for a future log that is being copied into `directory` from another directory.
    package var isFuture = false
    /// True if another log directory also has a log for this partition.
    package var isDuplicate = false

    package init(
        key: PartitionKey, log: PartitionLog, directory: LogDirectoryHandle, highWatermark: Offset,
        isFuture: Bool = false, isDuplicate: Bool = false
    ) {
        self.key = key
        self.log = log
        self.directory = directory
        self.highWatermark = highWatermark
        self.isFuture = isFuture
        self.isDuplicate = isDuplicate
    }

    /// Returns the error message for duplicate logs that an operator must resolve.
    package static func errorMessage(ofDuplicates name: TopicPartition, at paths: [String])
        -> String
    {
        "\(name) has duplicate logs in \(paths.joined(separator: " and in ")). Keep the complete "
            + "one, which is usually in the directory that did not fail, and move the other away."
    }
}
