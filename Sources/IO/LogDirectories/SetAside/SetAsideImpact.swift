/// The node's assessment of whether the records of a set-aside entry were committed.
public enum SetAsideImpact: String, Hashable, Sendable, CaseIterable {
    /// Records were lost, or may have been lost. Segment files or the journal were missing at startup, and the replica
    /// then became the leader without restoring their records.
    ///
    /// In the other cases of this enum, the `SetAsideEntry` preserves data that was removed from a log. In this case
    /// there is no data to preserve, so the entry only reports the loss.
    case lost
    /// The partition may have lost committed data. Removed records get this assessment in these situations:
    ///
    /// - There is evidence that the records were committed.
    /// - The leader may lack committed records, for example after an unclean leader election.
    /// - The stored assessment of the records has been lost.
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
