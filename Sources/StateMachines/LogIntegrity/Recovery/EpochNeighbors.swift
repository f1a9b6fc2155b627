public import Model

/// The leader epochs around a batch that no span describes. The CRC does not cover a batch's leader epoch, but the
/// epochs of a log never descend. A batch whose epoch breaks the order of its neighbors is therefore corrupt.
public struct EpochNeighbors: Sendable {
    /// The assessment of one batch's leader epoch.
    public enum Verdict: Hashable, Sendable {
        case plausible
        /// The batch's leader epoch is corrupt. `original` is the most likely correct value: the epoch of the
        /// preceding or the next batch, whichever differs from the corrupt epoch in fewer bits.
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
        // Corruption has either raised the leader epoch of this batch, or lowered the leader epoch of the next batch.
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
