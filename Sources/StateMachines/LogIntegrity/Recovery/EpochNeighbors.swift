public import Model

/// The leader epochs around a batch that no span describes. The CRC does not cover a batch's leader epoch, but the
/// epochs of a log never descend. A batch whose epoch breaks the order of its neighbors is therefore corrupt.
public struct EpochNeighbors: Sendable {
    /// The assessment of one batch's leader epoch.
    public enum Verdict: Hashable, Sendable {
        case plausible
        /// The epoch is corrupt. `original` is the neighbor's epoch that differs from it in the fewest bits.
        case corrupt(original: LeaderEpoch)
        /// The batch and its successor both have an epoch below the preceding epoch. Such batches remain after a
        /// truncation that a power failure has undone.
        case stale
    }

    private let previous: LeaderEpoch?
    private let following: [LeaderEpoch]
    private let checkpointed: LeaderEpoch?

    /// - Parameters:
    ///   - previous: The epoch of the preceding batch, or nil if that batch was not read.
    ///   - following: The epochs of the next two batches, as far as the segment has them.
    ///   - checkpointed: The epoch that the leader epoch checkpoint has for the batch. The checkpoint may be outdated,
    ///     so it counts only if it agrees with the batch or with the next batch.
    public init(previous: LeaderEpoch?, following: [LeaderEpoch], checkpointed: LeaderEpoch?) {
        self.previous = previous
        self.following = following
        self.checkpointed = checkpointed
    }

    /// Assesses the `epoch` in the header of the batch.
    public func verdict(on epoch: LeaderEpoch) -> Verdict {
        let next = following.first
        if let previous, epoch < previous {
            return next ?? previous >= previous ? corrupt(epoch) : .stale
        }
        guard epoch >= .none else { return corrupt(epoch) }
        guard let next, next != epoch else { return .plausible }
        if next > epoch {
            // Without a preceding batch, only the checkpoint can reveal a lowered epoch.
            return previous == nil && checkpointed == next ? corrupt(epoch) : .plausible
        }
        // Either this epoch was raised, or the next epoch was lowered.
        let isConfirmed =
            checkpointed == epoch || previous ?? next > next || following.dropFirst().first == epoch
        return isConfirmed ? .plausible : corrupt(epoch)
    }

    private func corrupt(_ epoch: LeaderEpoch) -> Verdict {
        func distance(to other: LeaderEpoch) -> Int {
            (other.rawValue ^ epoch.rawValue).nonzeroBitCount
        }
        let candidates = [previous, following.first].compactMap { $0 }
        return .corrupt(
            original: candidates.min { distance(to: $0) < distance(to: $1) } ?? checkpointed
                ?? .none)
    }
}
