internal import ConnectAPI

/// Detects whether an Elasticsearch version conflict has caused data loss (docs/design/connect.md). The tracker applies
/// if the sink uses record offsets as document versions.
///
/// For example, Elasticsearch rejects the record at offset 5, because the stored document has version 9. The tracker
/// then waits for the task to reach offset 9 of the partition:
///
/// - If that offset has a record for the same document, the rejected record was outdated, and the conflict is harmless.
/// - Otherwise, the stored document has a different origin, and the data of the rejected record is lost.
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

    /// The maximum number of unresolved conflicts that the tracker stores for all partitions together.
    static let conflictsMax = 100_000

    /// For each partition, maps each write that would explain a conflict to the offset of the conflicting record.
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

    mutating func recordWrite(
        _ operation: BulkOperation, at offset: Int64, in partition: SinkPartition
    ) {
        guard count > 0 else { return }
        let write = ExpectedWrite(target: operation.target, id: operation.id, offset: offset)
        if expected[partition]?.removeValue(forKey: write) != nil { count -= 1 }
    }

    /// Returns the first conflict that indicates data loss, or nil. A conflict indicates data loss if the task has
    /// passed the offset that equals the stored version, and the record at that offset was not for the same document.
    ///
    /// - Parameter position: The offset after the last record that the task has processed.
    func firstUnexplainedConflict(before position: Int64, in partition: SinkPartition) -> Conflict?
    {
        let overdue = expected[partition]?.filter { $0.key.offset < position }
        return overdue?.min { $0.value < $1.value }.map {
            Conflict(offset: $0.value, storedVersion: $0.key.offset)
        }
    }

    /// Returns the offset of the partition's first record with an unresolved conflict, if there is such a record.
    func firstOpenConflictOffset(in partition: SinkPartition) -> Int64? {
        expected[partition]?.values.min()
    }

    mutating func discardConflicts(_ partitions: [SinkPartition]) {
        for partition in partitions { count -= expected.removeValue(forKey: partition)?.count ?? 0 }
    }
}
