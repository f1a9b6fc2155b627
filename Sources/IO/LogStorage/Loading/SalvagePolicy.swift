internal import Bytes
public import LogDirectories
public import Model
internal import Ports
public import Replication

/// The settings with which log recovery preserves the data that it finds corrupt.
public struct SalvagePolicy {
    let store: SetAsideStore
    let highWatermark: Offset
    let keepsCorruptRanges: Bool
    /// True if recovery reads the whole log, and keeps all corrupt batches for `LogSalvage`.
    var verifiesAllBatches = false
    /// Called before recovery removes records from the log, with the `RemovalPolicy`'s decision on whether a copy of
    /// these records is kept.
    public var reportRemoval: (DecidedRemoval) -> Void = { _ in }

    /// - Parameters:
    ///   - store: receives every byte that recovery removes, except for the remains of a torn write.
    ///   - highWatermark: the checkpointed high watermark.
    ///   - keepsCorruptRanges: true if recovery keeps the batches that follow a corrupt batch. Otherwise recovery
    ///     truncates the log at the corrupt batch.
    public init(store: SetAsideStore, highWatermark: Offset = .zero, keepsCorruptRanges: Bool) {
        self.store = store
        self.highWatermark = highWatermark
        self.keepsCorruptRanges = keepsCorruptRanges
    }

    /// Durably copies `tail` to the set-aside store. Returns the directory for the copy's segment files.
    @discardableResult
    func setAside(_ tail: LogTail?, of log: PartitionLog, _ impact: SetAsideImpact, now: Timestamp)
        throws(LogError) -> String?
    {
        guard let tail else { return nil }
        // The saved copy of the removed records needs a unique ID. A timestamp is not enough, because several logs are
        // recovered in parallel with the same timestamp. The ID therefore includes a hash of the partition's name.
        let name = SharedBytes(utf8: log.partition.description)
        var entry = SetAsideEntry(
            .corruption, of: log.partition, topicID: log.topicID, offsets: tail.offsets, at: now,
            uniqueID: UInt64(name.crc32c(0..<name.count)) << 32
                | UInt64(log.recoveryReport.setAside.count))
        entry.impact = impact
        let task = SetAsideCopyTask(tail, as: entry, in: store)
        try onDisk { () throws(FileError) in try task.run() }
        log.recoveryReport.setAside.append(entry)
        return task.destination
    }
}
