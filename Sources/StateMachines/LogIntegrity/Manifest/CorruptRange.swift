public import Model

/// A range of offsets that a replica does not serve, together with the state of its repair.
///
///     suspected ── the scrubber finds corruption ─▶ being repaired ── no replica has the records ─▶ unrepaired
///         ▲                                                                                            │
///         └────────────────────────── the leader changes, or a replica returns ────────────────────────┘
///
/// A range is removed when the scrubber finds its batches intact, or when its repair succeeds.
public struct CorruptRange: Hashable, Sendable {
    public let from: Offset
    /// The first offset after the corrupt range.
    public let to: Offset
    /// True if the range is corrupt and no repair is in progress. Either no other replica has the records, or the
    /// repair must wait for the next pass of the log scrubber, which is the background task that verifies and repairs
    /// logs.
    public var isUnrepaired: Bool
    /// True if the log scrubber still has to check the range, because a read found it corrupt or a repair may have
    /// become possible.
    public var isSuspected: Bool

    public init(from: Offset, to: Offset, isUnrepaired: Bool = false, isSuspected: Bool = false) {
        self.from = from
        self.to = to
        self.isUnrepaired = isUnrepaired
        self.isSuspected = isSuspected
    }
}
