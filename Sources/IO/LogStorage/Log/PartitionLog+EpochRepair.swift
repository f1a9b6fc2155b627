internal import Bytes
public import LogDirectories
internal import LogIntegrity
public import Model
internal import Ports
internal import Records

/// The methods that handle unexpectedly high leader epochs in a log's last batches (decision 0300). A batch's epoch can
/// exceed the partition's epoch in the cluster metadata for two reasons:
///
/// - The epoch in the batch header is corrupt. Log recovery can miss this corruption after a power failure, because the
///   manifest may lack the last batches.
/// - The epoch is valid, but the cluster metadata was restored to an earlier state.
///
/// These methods treat an epoch as valid if the manifest file or the leader epoch checkpoint listed it at startup.
///
/// This is the only change of a batch header that the broker makes. A replica with such an epoch can neither lead nor
/// follow, and `martlet storage accept-loss` cannot find the epoch, because the command does not read the metadata.
extension PartitionLog {
    /// The maximum number of batches whose epochs are repaired.
    private static let repairedEpochsMax = 64

    /// Repairs corrupt leader epochs in the log's last batches. Returns true if a batch was changed.
    ///
    /// An epoch counts as corrupt if it is higher than `current`, and neither the log's manifest file nor the leader
    /// epoch checkpoint confirms it. With such an epoch, the leader would reject every fetch from this replica. This
    /// method replaces the epoch with the log's latest epoch that is at most `current`.
    ///
    /// The new epoch could hide that this log has diverged from the leader's log. So if the partition has other
    /// replicas, this method first calls `markUnreliable`, which makes a follower copy its log from the leader again.
    ///
    /// - Parameter current: The partition's leader epoch in the cluster metadata.
    /// - Parameter isPermitted: Receives the offsets of the batches before they change. Returns false to prevent the
    ///   change.
    public func lowerLeaderEpochs(
        above current: LeaderEpoch, isPermitted: (Range<Offset>) -> Bool = { _ in true }
    ) throws(LogError) -> Bool {
        guard let first = firstEpoch(above: current), isUnconfirmed(first),
            let batches = try lastBatches(from: first.startOffset),
            isPermitted(first.startOffset..<logEndOffset)
        else { return false }
        try writeTail()
        let epoch = epochs.entries.last { $0.epoch <= current }?.epoch ?? .zero
        if manifestHead.hasOtherReplicas { try markUnreliable(first.startOffset..<logEndOffset) }
        try forgetSpans(
            from: batches[0].segment, at: batches[0].position, batches[0].header.baseOffset)
        epochs.truncateEnd(at: first.startOffset)
        flushState.epochsChanged += 1
        let field: SharedBytes = [0, 0, 0, 0]
        field.overwrite(epoch.rawValue, at: 0)
        for (segment, position, header) in batches {
            try segment.overwrite(
                field, at: position + RecordBatchHeader.FieldOffset.partitionLeaderEpoch)
            epochs.assign(epoch, at: header.baseOffset)
        }
        return true
    }

    /// Durably removes the log's last batches from the manifest file, starting at the byte `position` in the segment
    /// `first`. The batches stay in the log.
    ///
    /// Call this method before changing the leader epochs of these batches. The manifest stores the leader epochs too,
    /// so it would otherwise no longer match the log.
    private func forgetSpans(from first: Segment, at position: Int, _ offset: Offset)
        throws(LogError)
    {
        for segment in segments[segmentIndex(for: first.baseOffset)...] {
            let start = LogPoint(segment: first.baseOffset, position: position, offset: offset)
            segment.spans = try segment.spans(
                upTo: segment === first ? start : LogPoint(startOf: segment.baseOffset))
            if segment === first {
                try local.withdraw(after: segment.spans.last, oldEnd: logEndOffset)
            }
            segment.spans.appendUnverified(upTo: segment.end)
            segment.spans.setAborted(try segment.transactionIndex.transactions())
        }
        flushState.generation += 1
    }

    /// Returns the first leader epoch above `current` that has records.
    private func firstEpoch(above current: LeaderEpoch) -> LeaderEpochCache.Entry? {
        guard latestEpoch ?? .none > current else { return nil }
        return epochs.entries.first { $0.epoch > current && $0.startOffset < logEndOffset }
    }

    /// Returns true if the only evidence for this leader epoch is in batch headers. Log recovery has found the epoch
    /// neither in the log's manifest file nor in the leader epoch checkpoint.
    private func isUnconfirmed(_ entry: LeaderEpochCache.Entry) -> Bool {
        unconfirmedEpochs.contains(entry)
    }

    /// Returns the batches from `offset` to the end of the log, so that the caller can repair their leader epochs.
    ///
    /// Returns nil if the range is empty or has more than `repairedEpochsMax` batches. The repair is meant only for
    /// epochs that were corrupted by bit flips, and bit flips affect only a few batches.
    private func lastBatches(
        from offset: Offset
    ) throws(LogError) -> [(segment: Segment, position: Int, header: RecordBatchHeader)]? {
        var batches: [(segment: Segment, position: Int, header: RecordBatchHeader)] = []
        for segment in segments[segmentIndex(for: offset)...] where segment.size > 0 {
            var position = try segment.position(of: max(offset, segment.baseOffset))
            while position < segment.size, let header = try segment.header(at: position) {
                guard batches.count < Self.repairedEpochsMax else { return nil }
                batches.append((segment, position, header))
                position += header.sizeInBytes
            }
        }
        return batches.isEmpty ? nil : batches
    }
}
