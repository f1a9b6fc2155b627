public import Model
internal import Ports
internal import Records

/// The handling of leader epochs at the end of the log that exceed the epoch in the cluster metadata (decision 0141).
///
/// Recovery cannot detect a raised epoch if no intact batch follows. Such an epoch is either corrupt, or real because
/// the metadata has gone back to an earlier state. An epoch that the leader epoch checkpoint listed at startup is real.
extension PartitionLog {
    /// Lowers the corrupt leader epochs of the log's last batches to at most `current`. Returns true after a repair.
    ///
    /// Lowering a real epoch could hide a divergence from other replicas. If the partition has other replicas, this
    /// method therefore repairs only a single batch, or epochs that are implausibly high.
    public func repairLeaderEpochs(above current: LeaderEpoch, isOnlyReplica: Bool) throws(LogError)
        -> Bool
    {
        guard let first = firstEpoch(above: current),
            let batches = try lastBatches(from: first.startOffset)
        else { return false }
        let previous = epochs.entries.last { $0.epoch <= current }?.epoch ?? .zero
        let acceptsSmallIncrease = isUnconfirmed(first) && (isOnlyReplica || batches.count == 1)
        var repaired: [LeaderEpoch] = []
        for (_, _, header) in batches {
            let (stored, lowest) = (header.partitionLeaderEpoch, repaired.last ?? previous)
            let candidates = (0..<31).map { LeaderEpoch(stored.rawValue ^ (1 << $0)) }
            let epoch = candidates.filter { $0 >= lowest && $0 <= current }.min() ?? lowest
            let isCorrupt = acceptsSmallIncrease && (isOnlyReplica || candidates.contains(epoch))
            guard isCorrupt || BatchSequenceRepair.isImplausible(stored, insteadOf: epoch) else {
                return false
            }
            repaired.append(epoch)
        }
        epochs.truncateEnd(at: first.startOffset)
        flushState.epochsChanged += 1
        for ((segment, position, header), epoch) in zip(batches, repaired) {
            let patch = BatchHeaderRepair.Patch(
                position..<position + header.sizeInBytes,
                at: RecordBatchHeader.FieldOffset.partitionLeaderEpoch,
                epoch.rawValue)
            try patch.write(to: try segment.file())
            epochs.assign(epoch, at: header.baseOffset)
        }
        return true
    }

    /// Sets `gapOffset` to the first batch whose leader epoch exceeds `current` and may be corrupt, so that a follower
    /// sets these batches aside and fetches them again. The leader would reject every fetch with such an epoch.
    public func markForRefetch(epochsAbove current: LeaderEpoch) throws(LogError) {
        guard let first = firstEpoch(above: current), isUnconfirmed(first) else { return }
        try writeGapMarker(at: first.startOffset)
    }

    /// Returns the first leader epoch above `current` that has records.
    private func firstEpoch(above current: LeaderEpoch) -> LeaderEpochCache.Entry? {
        guard latestEpoch ?? .none > current else { return nil }
        return epochs.entries.first { $0.epoch > current && $0.startOffset < logEndOffset }
    }

    /// Returns true if only the batch headers that recovery has read show this epoch.
    private func isUnconfirmed(_ entry: LeaderEpochCache.Entry) -> Bool {
        recoveryReport.wasRecovered
            && !checkpointedEpochs.entries.contains { $0.epoch == entry.epoch }
    }

    /// Returns the batches from `offset` on, or nil if there are more than flipped bits can explain.
    private func lastBatches(
        from offset: Offset
    ) throws(LogError) -> [(segment: Segment, position: Int, header: RecordBatchHeader)]? {
        var batches: [(segment: Segment, position: Int, header: RecordBatchHeader)] = []
        for segment in segments[segmentIndex(for: offset)...] where segment.size > 0 {
            var position = try segment.position(of: max(offset, segment.baseOffset))
            while position < segment.size, let header = try segment.header(at: position) {
                guard batches.count < BatchSequenceRepair.maxRunLength else { return nil }
                batches.append((segment, position, header))
                position += header.sizeInBytes
            }
        }
        return batches.isEmpty ? nil : batches
    }
}
