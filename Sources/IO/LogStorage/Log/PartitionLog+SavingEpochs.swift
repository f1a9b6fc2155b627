public import Bytes
public import Model
internal import Ports
internal import Records

/// The append methods for the metadata log, whose leader epoch checkpoint must match its batches even after a crash
/// (decision 0508).
///
/// The reason is that an operator may start Apache Kafka on the files of a crashed node. `KafkaGuard` makes that
/// startup fail, but Kafka opens and uses the metadata log before it fails.
extension PartitionLog {
    /// Like `append(replicated:now:)`, but first rewrites the leader epoch checkpoint file if it lacks the epochs of
    /// the new batches. That file is synced later, with the log's next recovery point checkpoint. A sync in this method
    /// would block the Raft driver, and would prevent elections on slow disks.
    ///
    /// A crash can leave epoch entries at or beyond the log end offset. Kafka and Martlet remove such entries at
    /// startup.
    public func appendAfterSavingEpochs(
        replicated bytes: SharedBytes, now: Timestamp
    ) throws(LogError) -> AppendResult? {
        try checkOpen()
        var next = epochs
        for header in try checkedHeaders(bytes) {
            next.assign(header.partitionLeaderEpoch, at: header.baseOffset)
        }
        if next != epochs || !areEpochsSaved {
            try ensureFilesExist()
            let file = LeaderEpochFile(in: directory, on: fileSystem)
            if try file.file.read() != LeaderEpochFile.render(next.entries) {
                // Mark the epochs as changed until the leader epoch file has been synced. If this append fails, the
                // next append then compares the file with the epochs again.
                flushState.epochsChanged += 1
                try onDisk { () throws(FileError) in try file.write(next.entries, isDurable: false)
                }
            }
        }
        return try append(replicated: bytes, now: now)
    }
}
