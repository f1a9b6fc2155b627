public import Model

/// The leader epochs of the batches around a batch that the manifest does not list. Recovery uses these epochs to
/// detect a corrupt leader epoch, which the CRC does not cover. The epochs of a log never decrease, so a batch whose
/// epoch breaks that order is corrupt.
public struct EpochNeighbors: Sendable {
    /// The assessment of one batch's leader epoch.
    public enum Verdict: Hashable, Sendable {
        case plausible
        /// The batch's leader epoch is corrupt. `original` is the presumed correct epoch: the epoch of the preceding
        /// batch, or else the epoch of the next batch.
        case corrupt(original: LeaderEpoch)
        /// The batch is left over from before a truncation, because this batch and the next batch both have a lower
        /// leader epoch than the preceding batch. A power failure can make truncated batches reappear after newly
        /// appended batches.
        case stale
    }

    private let previous: LeaderEpoch?
    private let following: [LeaderEpoch]
    private let checkpointed: LeaderEpoch?

    /// Creates the context for assessing one batch's leader epoch.
    ///
    /// - Parameter previous: The epoch of the preceding batch, or nil if that batch was not read.
    /// - Parameter following: The epochs of the next two batches, as far as the segment has them.
    /// - Parameter checkpointed: The epoch that the leader epoch checkpoint has for the batch. The checkpoint may be
    ///   outdated and has no checksum, so it is used only to decide between two batches that contradict each other.
    public init(previous: LeaderEpoch?, following: [LeaderEpoch], checkpointed: LeaderEpoch?) {
        self.previous = previous
        self.following = following
        self.checkpointed = checkpointed
    }

    /// Assesses the `epoch` in the header of the batch.
    public func verdict(on epoch: LeaderEpoch) -> Verdict {
        let next = following.first
        if let previous, epoch < previous {
            return next ?? previous >= previous ? corrupt : .stale
        }
        guard epoch >= .none else { return corrupt }
        guard let next, next != epoch else { return .plausible }
        if next > epoch {
            // The next batch has a higher epoch, so either a new epoch begins there or this batch's epoch is corrupt.
            // Without a preceding batch, only the leader epoch checkpoint can distinguish these cases.
            return previous == nil && checkpointed == next ? corrupt : .plausible
        }
        // Corruption has either raised the leader epoch of this batch, or lowered the leader epoch of the next batch.
        let isConfirmed =
            checkpointed == epoch || previous ?? next > next || following.dropFirst().first == epoch
        return isConfirmed ? .plausible : corrupt
    }

    private var corrupt: Verdict { .corrupt(original: previous ?? following.first ?? .none) }
}
