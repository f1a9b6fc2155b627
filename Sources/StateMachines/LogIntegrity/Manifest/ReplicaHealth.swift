public import Model

/// The description of the records that a replica's log has lost. Elections, fetches, repairs, compaction, tiering and
/// the health reports all use this value.
public struct ReplicaHealth: Hashable, Sendable {
    /// The evidence that a log may lack acknowledged records at its end. It is stored in the manifest until the replica
    /// has a role.
    public struct Loss: Hashable, Sendable {
        /// The offset that the log is known to have reached.
        public var provenEnd: Offset
        /// The offset from which the log's records are unreliable. A follower truncates there and fetches again.
        public var refetchOffset: Offset?

        public init(provenEnd: Offset, refetchOffset: Offset? = nil) {
            self.provenEnd = provenEnd
            self.refetchOffset = refetchOffset
        }

        /// Returns the loss that includes this loss and an `earlier` loss.
        public func merged(with earlier: Loss?) -> Loss {
            Loss(
                provenEnd: max(provenEnd, earlier?.provenEnd ?? provenEnd),
                refetchOffset: [refetchOffset, earlier?.refetchOffset].compactMap { $0 }.min())
        }
    }

    /// Nil if the log ends with or after the last record that this replica has acknowledged.
    public var loss: Loss?
    /// The missing or corrupt records at or above the log start offset, in ascending order.
    public var damagedRanges: [DamagedRange]

    public init(loss: Loss? = nil, damagedRanges: [DamagedRange] = []) {
        self.loss = loss
        self.damagedRanges = damagedRanges
    }

    /// True if no loss and no damage is known.
    public var isWhole: Bool { loss == nil && damagedRanges.isEmpty }

    /// True if the log may lack acknowledged records at its end. The broker must then not claim that it still has the
    /// data of its previous registration.
    public var isIncomplete: Bool { loss != nil }

    /// The damaged ranges whose segment files were lost.
    public var missingRanges: [DamagedRange] { damagedRanges.filter { $0.cause == .missing } }
}

/// An offset range within a log whose records cannot be served.
public struct DamagedRange: Hashable, Sendable {
    public enum Cause: Hashable, Sendable {
        /// A segment file was deleted, emptied or shortened.
        case missing
        /// The batches fail their CRC check or contradict the manifest.
        case corrupt
    }

    public let cause: Cause
    /// The damaged offsets. The log start offset may lie within them.
    public let offsets: Range<Offset>
    /// The first offset of the oldest transaction whose marker may be in the range, or else the first damaged offset.
    /// `read_committed` consumers must stop there.
    public let firstUndecidedOffset: Offset

    public init(_ cause: Cause, offsets: Range<Offset>, firstUndecidedOffset: Offset) {
        self.cause = cause
        self.offsets = offsets
        self.firstUndecidedOffset = firstUndecidedOffset
    }
}
