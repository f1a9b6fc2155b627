/// The node's assessment of whether the records of a set-aside entry were committed.
public enum SetAsideImpact: String, Hashable, Sendable, CaseIterable {
    /// The partition may have lost records, and the node has no copy of them. The replica found at startup that segment
    /// files or the journal were missing. It then became the leader before it had restored the missing records.
    ///
    /// In this case, the `SetAsideEntry` is only a report of the loss. Unlike a normal entry, it contains no saved
    /// records.
    case lost
    /// The node assumes that the removed records were committed, so their removal from the log may be a data loss. The
    /// node makes this assumption in any of these situations:
    ///
    /// - There is evidence that the records were committed.
    /// - The leader may lack committed records, for example after an unclean leader election.
    /// - The node has saved a copy of the records, but that copy's `impact` attribute is missing or unreadable.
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
