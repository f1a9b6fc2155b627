internal import Model

/// The retention policy for metadata snapshots. The oldest snapshot is deleted while it exceeds the age limit, or while
/// the log and the snapshots together exceed the size limit. The newest snapshot is always kept.
struct SnapshotRetention {
    /// A snapshot on disk.
    struct Snapshot: Hashable {
        let id: OffsetAndEpoch
        let bytes: Int64
        /// The timestamp of the last record that the snapshot includes.
        let timestamp: Timestamp
    }

    /// The maximum total size of the metadata log and its snapshots (`metadata.max.retention.bytes`), or nil for no
    /// limit.
    let bytesMax: Int64?
    /// The maximum age of a snapshot (`metadata.max.retention.ms`), or nil for no limit.
    let age: Duration?

    /// Returns how many of the oldest `snapshots` can be deleted.
    ///
    /// - Parameters:
    ///   - snapshots: The snapshots on disk, oldest first.
    ///   - logBytes: Returns the size of the retained metadata log if the snapshot at the given index were the oldest.
    func removableCount(
        of snapshots: [Snapshot], now: Timestamp, logBytes: (Int) -> Int64
    ) -> Int {
        guard snapshots.count > 1 else { return 0 }
        var count = 0
        var size = snapshots.reduce(0) { $0 + $1.bytes }
        while count < snapshots.count - 1 {
            let oldest = snapshots[count]
            let isTooLarge = bytesMax.map { size + logBytes(count) > $0 } ?? false
            let isTooOld = age.map { now - oldest.timestamp > $0 }
            guard isTooLarge || isTooOld ?? false else { break }
            size -= oldest.bytes
            count += 1
        }
        return count
    }
}
