public import Bytes
public import Model
internal import Ports
internal import Records

/// The append methods for the metadata log. They keep the leader epoch checkpoint file consistent with the log's
/// batches, even after a crash (decision 0508).
///
/// This consistency matters if an operator mistakenly starts Apache Kafka on the files of a crashed node, because Kafka
/// trusts the checkpoint file. Partition logs are safe from this mistake: Martlet creates a subdirectory (`KafkaGuard`)
/// whose name makes Kafka exit at startup. But Kafka uses the metadata log before it finds that subdirectory.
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
                // Mark the leader epoch file as unsaved until it has been synced. If this append fails, the mark makes
                // the next append check the file's contents again.
                flushState.epochsChanged += 1
                try onDisk { () throws(FileError) in try file.write(next.entries, isDurable: false)
                }
            }
        }
        return try append(replicated: bytes, now: now)
    }
}
