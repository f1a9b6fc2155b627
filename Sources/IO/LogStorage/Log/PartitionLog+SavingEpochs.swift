public import Bytes
public import LogDirectories
public import Model
internal import Ports
internal import Records

/// The append methods for the metadata log. They keep the leader epoch checkpoint file consistent with the log's
/// batches, even after a crash (decision 0508).
///
/// An operator may mistakenly start Apache Kafka on the files of a crashed node, and Kafka relies on the checkpoint
/// file being correct. Only the metadata log needs this protection. Kafka opens that log first, and the guard then
/// makes Kafka exit before it uses the partition logs.
extension PartitionLog {
    /// Like `append(replicated:now:)`, but first adds any new leader epochs to the leader epoch checkpoint file.
    ///
    /// This method does not sync that file, because a sync would block the Raft driver and could prevent elections on a
    /// slow disk. The file is synced with the log's next recovery point checkpoint.
    ///
    /// After a crash, the file may list epochs whose batches never reached the log. This is harmless, because both
    /// Kafka and Martlet remove such epochs at startup.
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
