public import Model

/// The leader epochs of the batches before and after one batch. Recovery uses these epochs to verify the leader epoch
/// of a batch that the log's manifest does not list, because the CRC does not cover the leader epoch. The epochs of a
/// log never decrease, so a batch whose epoch breaks that order is corrupt.
public struct EpochNeighbors: Sendable {
    /// The assessment of one batch's leader epoch.
    public enum Verdict: Hashable, Sendable {
        case plausible
        case corrupt
        /// The batch was removed by a truncation, but a power failure has left it in the file, after newer batches.
        ///
        /// Recovery recognizes this case when the leader epoch decreases at this batch and is still too low in the next
        /// batch.
        case stale
    }

    private let previous: LeaderEpoch?
    private let following: [LeaderEpoch]
    private let checkpointed: LeaderEpoch?

    /// Stores the leader epochs with which `verdict(on:)` compares the leader epoch of one batch.
    ///
    /// - Parameter previous: The epoch of the preceding batch, or nil if that batch was not read.
    /// - Parameter following: The epochs of the next two batches. The array is shorter if the segment ends earlier.
    /// - Parameter checkpointed: The batch's epoch according to the leader epoch checkpoint. The checkpoint may be
    ///   outdated and has no checksum, so it is used only to decide between two batches that contradict each other.
    public init(previous: LeaderEpoch?, following: [LeaderEpoch], checkpointed: LeaderEpoch?) {
        self.previous = previous
        self.following = following
        self.checkpointed = checkpointed
    }

    /// Checks a batch's leader epoch against the epochs of the neighboring batches. The result indicates whether the
    /// epoch is plausible, the epoch is corrupt, or the whole batch is left over from an earlier truncation (`stale`).
    ///
    /// - Parameter epoch: The leader epoch in the batch's header.
    public func verdict(on epoch: LeaderEpoch) -> Verdict {
        let next = following.first
        if let previous, epoch < previous {
            return next ?? previous >= previous ? .corrupt : .stale
        }
        guard epoch >= .none else { return .corrupt }
        guard let next, next != epoch else { return .plausible }
        if next > epoch {
            // The next batch has a higher leader epoch. Normally this means that a new leader was elected, but
            // corruption could also have lowered this batch's epoch.
            //
            // If the previous batch's epoch is unknown, look up this batch in the leader epoch checkpoint. If the
            // checkpoint has the next batch's epoch for this batch, then the epoch in this batch's header is corrupt.
            return previous == nil && checkpointed == next ? .corrupt : .plausible
        }
        // The next batch has a lower leader epoch than this batch, but epochs never decrease. Corruption has therefore
        // either raised the epoch of this batch or lowered the epoch of the next batch.
        let isConfirmed =
            checkpointed == epoch || previous ?? next > next || following.dropFirst().first == epoch
        return isConfirmed ? .plausible : .corrupt
    }
}
