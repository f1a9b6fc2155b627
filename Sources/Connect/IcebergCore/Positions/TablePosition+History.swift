internal import IcebergFormat
internal import Model

extension TablePosition {
    /// Returns false if the table's snapshots prove that the branch no longer descends from the anchor.
    func isInHistory(of table: TableMetadata) -> Bool {
        guard let anchor else { return true }
        let ancestors = table.refs[owner.branch].map { table.ancestors(of: $0.snapshotID) } ?? []
        guard let oldest = ancestors.last else { return false }
        if oldest.parentID == anchor.snapshotID
            || ancestors.contains(where: { $0.id == anchor.snapshotID })
        {
            return true
        }
        // The link to the anchor is missing, so `oldest` must be newer and an expiry must explain the gap. A missing
        // parent ID does not prove a replacement, because PyIceberg removes the ID of an expired parent.
        guard anchor.sequenceNumber > 0 else {
            return isGapExplained(before: oldest, anchor, inVersion1: table)
        }
        guard oldest.sequenceNumber > anchor.sequenceNumber else { return false }
        let gap = anchor.sequenceNumber..<oldest.sequenceNumber
        let retained = table.snapshots.count { gap.contains($0.sequenceNumber) }
        return retained < gap.upperBound - gap.lowerBound
    }

    /// Decides by timestamps, because snapshots of format version 1 have no sequence numbers.
    private func isGapExplained(
        before oldest: Snapshot, _ anchor: Anchor, inVersion1 table: TableMetadata
    ) -> Bool {
        guard oldest.sequenceNumber > 0 || oldest.timestamp > anchor.timestamp else { return false }
        // An expiry removes the oldest snapshots first, unless a reference keeps them.
        return oldest.parentID != nil || table.snapshot(id: anchor.snapshotID) == nil
            || table.refs.values.contains { $0.snapshotID == anchor.snapshotID }
    }
}
