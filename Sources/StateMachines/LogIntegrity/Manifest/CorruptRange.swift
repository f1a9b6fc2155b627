public import Model

/// A range of offsets that blocks a read, because its records are damaged or may be damaged.
public struct CorruptRange: Hashable, Sendable {
    public let from: Offset
    /// The first offset after the corrupt range.
    public let to: Offset
    /// True if the records are damaged and their repair has failed, so a retry of the read is unlikely to succeed.
    public let isUnrepaired: Bool

    public init(from: Offset, to: Offset, isUnrepaired: Bool = false) {
        self.from = from
        self.to = to
        self.isUnrepaired = isUnrepaired
    }
}

/// The progress of the repair of a log's damaged ranges.
///
///     unneeded ◀─▶ pending ◀─▶ failed ─▶ unneeded
public enum RepairState: Hashable, Sendable {
    /// The log has no damaged range.
    case unneeded
    /// A leader is looking for an intact successor, or a follower is rebuilding its log.
    case pending
    /// The replica has found no intact copy, or cannot rebuild its log. It keeps retrying.
    case failed
}
