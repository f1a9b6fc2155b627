public import Bytes
public import Model
internal import Ports
internal import Records

/// Appends to a log whose leader epoch checkpoint must match its batches whenever the process ends (decision 0508). The
/// metadata log needs this guarantee, because Apache Kafka opens that log before the `KafkaGuard` subdirectory stops
/// Kafka's startup.
extension PartitionLog {
    /// Like `append(replicated:now:)`, but first replaces the leader epoch checkpoint if that file would not describe
    /// the new batches. The next checkpoint syncs the file. A sync in this method would block the Raft driver, and
    /// would prevent elections on slow disks.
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
        if next != epochs || !areEpochsSaved {
            try ensureFilesExist()
            let file = LeaderEpochFile(in: directory, on: fileSystem)
            if try file.file.read() != LeaderEpochFile.render(next.entries) {
                // Mark the epochs as changed until a checkpoint syncs the file. If this append fails, the next append
                // then checks the file again.
                flushState.epochsChanged += 1
                try onDisk { () throws(FileError) in try file.write(next.entries, isDurable: false)
                }
            }
        }
        return try append(replicated: bytes, now: now)
    }
}
