public import Model

/// The leader epochs around a batch that no span describes. The CRC does not cover a batch's leader epoch, but the
/// epochs of a log never descend. A batch whose epoch breaks the order of its neighbors is therefore corrupt.
public struct EpochNeighbors: Sendable {
    /// The assessment of one batch's leader epoch.
    public enum Verdict: Hashable, Sendable {
        case plausible
        /// The batch's leader epoch is corrupt. `original` is a value that restores the order: the epoch of the
        /// preceding batch, or else the epoch of the next batch.
        case corrupt(original: LeaderEpoch)
        /// This batch and the next batch both have a lower leader epoch than the preceding batch. The log was truncated
        /// and then appended to, but a power failure has restored the truncated batches after the new batches.
        case stale
    }

    private let previous: LeaderEpoch?
    private let following: [LeaderEpoch]
    private let checkpointed: LeaderEpoch?

    /// - Parameters:
    ///   - previous: The epoch of the preceding batch, or nil if that batch was not read.
    ///   - following: The epochs of the next two batches, as far as the segment has them.
    ///   - checkpointed: The epoch that the leader epoch checkpoint has for the batch. The checkpoint may be outdated,
    ///     and has no checksum, so it only decides between two batches that contradict each other.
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
            // Without a preceding batch, only the checkpoint can show whether the next batch begins a new epoch.
            return previous == nil && checkpointed == next ? corrupt : .plausible
        }
        // Corruption has either raised the leader epoch of this batch, or lowered the leader epoch of the next batch.
        let isConfirmed =
            checkpointed == epoch || previous ?? next > next || following.dropFirst().first == epoch
        return isConfirmed ? .plausible : corrupt
    }

    private var corrupt: Verdict { .corrupt(original: previous ?? following.first ?? .none) }
}
