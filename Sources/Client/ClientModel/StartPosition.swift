public import Model

/// The position at which a consumer starts or resumes reading a partition.
public enum StartPosition: Hashable, Sendable {
    case offset(Offset)
    case reset(OffsetReset)
    /// The consumer's current position. If it has none, `auto.offset.reset` applies.
    case current
}
