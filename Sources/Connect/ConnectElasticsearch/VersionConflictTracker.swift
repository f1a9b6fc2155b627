internal import ConnectAPI

/// A check of the version conflicts of records whose version is their offset (decision 0219).
///
/// A conflict is harmless if the task repeats records, because a later record of the same partition has then written
/// the stored version. That record's offset equals the stored version, so the task must find a write of the same
/// document at this offset. Otherwise the version has another origin, and the server has discarded current data.
struct VersionConflictTracker {
    /// A record that the server has not written, because its document has a higher version.
    struct Conflict: Hashable {
        let offset: Int64
        let storedVersion: Int64
    }

    private struct ExpectedWrite: Hashable {
        let target: String
        let id: String?
        let offset: Int64
    }

    /// The limit on the open conflicts of all partitions.
    static let conflictsMax = 100_000

    /// For each partition, the writes that would explain a conflict, each with the offset of the first such conflict.
    private var expected: [SinkPartition: [ExpectedWrite: Int64]] = [:]
    private var count = 0

    /// Records a conflict. Returns false if the tracker is full, in which case the conflict remains unchecked.
    mutating func addConflict(
        _ conflict: Conflict, of operation: BulkOperation, in partition: SinkPartition
    ) -> Bool {
        let write = ExpectedWrite(
            target: operation.target, id: operation.id, offset: conflict.storedVersion)
        guard expected[partition]?[write] == nil else { return true }
        guard count < Self.conflictsMax else { return false }
        expected[partition, default: [:]][write] = conflict.offset
        count += 1
        return true
    }

    /// Records that the task has sent the operation of the record at `offset`.
    mutating func addWrite(
        _ operation: BulkOperation, at offset: Int64, in partition: SinkPartition
    ) {
        guard count > 0 else { return }
        let write = ExpectedWrite(target: operation.target, id: operation.id, offset: offset)
        if expected[partition]?.removeValue(forKey: write) != nil { count -= 1 }
    }

    /// Returns the first conflict whose explaining write is overdue, or nil if there is no such conflict.
    ///
    /// - Parameter position: The offset after the last record that the task has processed.
    func firstUnexplainedConflict(before position: Int64, in partition: SinkPartition) -> Conflict?
    {
        let overdue = expected[partition]?.filter { $0.key.offset < position }
        return overdue?.min { $0.value < $1.value }.map {
            Conflict(offset: $0.value, storedVersion: $0.key.offset)
        }
    }

    /// Returns the offset of the first record whose conflict is open, or nil if the partition has no open conflict.
    func firstOpenConflictOffset(in partition: SinkPartition) -> Int64? {
        expected[partition]?.values.min()
    }

    mutating func discardConflicts(_ partitions: [SinkPartition]) {
        for partition in partitions { count -= expected.removeValue(forKey: partition)?.count ?? 0 }
    }
}
