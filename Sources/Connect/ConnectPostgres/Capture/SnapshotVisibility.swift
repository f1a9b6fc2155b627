/// The set of transactions whose changes a PostgreSQL snapshot contains.
struct SnapshotVisibility {
    /// The first transaction ID that was unassigned when the snapshot was taken.
    let next: Int64
    /// The IDs of the transactions that were in progress, truncated to the 32 bits that pgoutput reports.
    private let inProgress: Set<UInt32>

    /// Parses the result of `txid_current_snapshot`, such as `10:20:10,14`.
    init?(_ text: String) {
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 3, let next = Int64(parts[1]) else { return nil }
        self.next = next
        inProgress = Set(
            parts[2].split(separator: ",").compactMap { Int64($0) }.map {
                UInt32(truncatingIfNeeded: $0)
            })
    }

    /// Returns true if the snapshot contains the committed transaction `id`. The comparison allows for ID wraparound.
    func contains(_ id: UInt32) -> Bool {
        Int32(bitPattern: id &- UInt32(truncatingIfNeeded: next)) < 0 && !inProgress.contains(id)
    }
}
