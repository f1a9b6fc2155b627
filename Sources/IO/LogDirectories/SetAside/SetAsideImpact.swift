/// The node's assessment of whether the records of a set-aside entry were committed.
public enum SetAsideImpact: String, Hashable, Sendable, CaseIterable {
    /// Records were lost: segment files or the journal were missing at startup, and the replica then became the leader
    /// without these records. A set-aside entry normally holds a copy of records that were removed from a log. An entry
    /// with this impact holds no records, and exists only to report the loss.
    case lost
    /// Committed records may have been removed from the log. Either there is evidence that the removed records were
    /// committed, or an unclean leader election may have discarded committed records. The partition may no longer have
    /// these records.
    case committed
    /// The node cannot prove that the records were uncommitted. This is normal after a leader crashes while it has
    /// unacknowledged writes.
    case possiblyCommitted = "possibly-committed"
    /// The data was empty, repaired or superseded. The entry is kept only for diagnosis.
    case noLoss = "no-loss"
}

extension SetAsideEntry {
    private static let impactAttribute = "impact"

    /// The assessment of this entry. An entry whose description was lost counts as committed.
    public var impact: SetAsideImpact {
        get {
            attributes[Self.impactAttribute].flatMap { SetAsideImpact(rawValue: $0) } ?? .committed
        }
        set { attributes[Self.impactAttribute] = newValue.rawValue }
    }
}
