public import Model

/// A range of offsets that a replica does not serve, because the range is corrupt or may be corrupt.
///
/// The range goes through these states:
/// - Suspected: The scrubber still has to check the range.
/// - Being repaired: The scrubber has confirmed the corruption.
/// - Unrepaired: No replica could supply the records. The range becomes suspected again when the leader changes or
///   another replica comes back online.
///
/// A range is removed when the scrubber finds its batches intact, or when its repair succeeds.
public struct CorruptRange: Hashable, Sendable {
    public let from: Offset
    /// The first offset after the corrupt range.
    public let to: Offset
    /// True if the range is corrupt and no repair is in progress. This happens if no other replica has the records. It
    /// also happens while the repair waits for the next pass of the scrubber.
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
