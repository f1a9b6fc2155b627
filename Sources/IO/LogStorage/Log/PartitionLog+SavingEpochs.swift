public import Bytes
public import Model
internal import Ports
internal import Records

/// Appends to a log whose leader epoch checkpoint must match its batches at every moment (decision 0508). Apache Kafka
/// opens the metadata log before a guard can stop it.
extension PartitionLog {
    /// Like `append(replicated:now:)`, but first durably replaces the leader epoch checkpoint if that file would not
    /// describe the new batches. Blocks on disk I/O for the first batch of an epoch, and after a truncation.
    ///
    /// A crash can leave entries at or beyond the log end offset. Kafka and Martlet remove such entries at startup.
    public func appendAfterSavingEpochs(
        replicated bytes: SharedBytes, now: Timestamp
    ) throws(LogError) -> AppendResult? {
        try checkOpen()
        var next = epochs
        for header in try checkedHeaders(bytes) {
            next.assign(header.partitionLeaderEpoch, at: header.baseOffset)
        }
        guard next != epochs || !areEpochsSaved else {
            return try append(replicated: bytes, now: now)
        }
        try ensureFilesExist()
        // Sync a truncation first. A power failure could otherwise restore batches whose epochs the new file lacks.
        if isTruncationUnsynced { try complete(prepareFlush()) }
        // If the append fails, the file differs from the cache, and the next append must replace the file again.
        flushState.epochsChanged += 1
        let file = LeaderEpochFile(in: directory, on: fileSystem)
        try onDisk { () throws(FileError) in try file.write(next.entries, isDurable: true) }
        let result = try append(replicated: bytes, now: now)
        if epochs == next { flushState.epochsSaved = flushState.epochsChanged }
        return result
    }
}
