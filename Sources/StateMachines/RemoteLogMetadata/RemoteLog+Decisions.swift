public import Configuration
public import Model

/// A local segment that is sealed (no longer the active segment) and contains records.
public struct LocalSegment: Hashable, Sendable {
    public let offsets: Range<Offset>
    /// The size of the segment in bytes.
    public let size: Int64

    public init(_ offsets: Range<Offset>, size: Int64) {
        (self.offsets, self.size) = (offsets, size)
    }
}

/// The total retention limits of a tiered topic, `retention.ms` and `retention.bytes`. A nil value means that there is
/// no limit.
public struct RemoteRetention: Hashable, Sendable {
    public let age: Duration?
    public let bytes: Int64?

    public init(age: Duration?, bytes: Int64?) { (self.age, self.bytes) = (age, bytes) }

    /// Returns true if the segment is older than the time limit. As in local retention, a segment whose age equals the
    /// limit has not expired yet (KAFKA-20091).
    func hasExpired(_ segment: RemoteSegmentMetadata, at now: Timestamp) -> Bool {
        age.map { now - max(segment.maxTimestamp, Timestamp(0)) > $0 } ?? false
    }
}

extension TieringConfiguration {
    /// Returns true if a segment has reached the configured copy lag, so that it should be uploaded (KIP-1241).
    ///
    /// - Parameters:
    ///   - age: The time since the segment's largest timestamp.
    ///   - laterBytes: The size in bytes of the local segments that follow the segment.
    public func isCopyDue(age: Duration, laterBytes: Int64) -> Bool {
        if copyLag == nil, copyLagBytes == nil { return true }
        // A segment whose timestamp is in the future is due at once, because the upload could otherwise be delayed
        // indefinitely.
        return copyLag.map { age >= $0 || age < .zero } == true
            || copyLagBytes.map { laterBytes >= $0 } == true
    }
}

/// The leader's decisions about which segments to upload, expire and delete.
extension RemoteLog {
    /// Returns the sealed segments that are not completely uploaded.
    ///
    /// The first segment in the result may overlap segments that a former leader has uploaded. Skipping that segment
    /// because its base offset is already uploaded would leave a gap after a leader change.
    public func segmentsAwaitingCopy(among sealed: [LocalSegment]) -> [LocalSegment] {
        let end = uploadedEnd
        return sealed.filter { $0.offsets.upperBound > end }
    }

    /// Returns the offset range that the upload of `segment` covers. `segment` must be the first segment that is not
    /// uploaded. Returns nil while the segment has records that are uncommitted or belong to an open transaction.
    ///
    /// The range also covers the offsets of earlier segments that compaction has emptied, so that the remote log has no
    /// gap.
    public func copyOffsets(of segment: LocalSegment, lastStableOffset: Offset) -> Range<Offset>? {
        guard segment.offsets.upperBound <= lastStableOffset else { return nil }
        return min(segment.offsets.lowerBound, uploadedEnd)..<segment.offsets.upperBound
    }

    /// Returns the log start offset that results from applying `retention` to the remote segments. The leader must
    /// advance its log start offset before it deletes any segment.
    ///
    /// - Parameter unuploadedBytes: The size of the local segments that are not uploaded, including the active segment.
    public func retainedStart(_ retention: RemoteRetention, unuploadedBytes: Int64, now: Timestamp)
        -> Offset
    {
        let parts = parts()
        var start = startOffset
        // A former leader may have deleted segments before this replica received the new log start offset, so the start
        // offset advances past a gap that deletions explain. Any other gap means that records were lost. Advancing past
        // such a gap would hide the loss from consumers.
        if let gap = gaps(between: parts).last(where: { $0.lowerBound < list.deletedEnd }) {
            start = min(gap.upperBound, list.deletedEnd)
        }
        let retained = parts.filter { $0.offsets.upperBound > start }
        let size = retained.reduce(unuploadedBytes) { $0 + Int64($1.segment.size) }
        var excess = size - (retention.bytes ?? .max)
        for part in retained {
            let size = Int64(part.segment.size)
            guard retention.hasExpired(part.segment, at: now) || excess >= max(size, 1) else {
                break
            }
            if excess > 0 { excess -= size }
            start = part.offsets.upperBound
        }
        return start
    }

    /// Returns the segments that the leader in `leaderEpoch` must delete.
    ///
    /// An unfinished copy is deleted only after other segments cover its offsets. Until then, the former leader that
    /// started the copy could still finish it, and the followers would then delete their local records.
    ///
    /// - Parameter durableStart: The log start offset that this replica has persisted on disk.
    public func segmentsToDelete(
        _ retention: RemoteRetention, durableStart: Offset, leaderEpoch: LeaderEpoch, now: Timestamp
    ) -> [RemoteSegmentMetadata] {
        precondition(durableStart <= startOffset, "the durable start cannot exceed the log start")
        let uploadedEnd = uploadedEnd
        lazy var missingOffsets = gaps(between: parts())
        return list.segments.filter { segment in
            switch segment.state {
            case .deleteStarted, .deleteFinished: return true
            // A segment with a higher leader epoch shows that a newer leader exists.
            case _ where segment.lastEpoch > leaderEpoch: return false
            case .copyStarted:
                // If the metadata topic has lost the record that finished a copy, that copy has the only records.
                return segment.endOffset < uploadedEnd
                    && !missingOffsets.contains { $0.overlaps(segment.offsets) }
            case .copyFinished where isReplaced(segment, from: durableStart): return true
            case .copyFinished:
                // Delete a segment that ends below the log start offset. Also delete a segment that an unclean election
                // has removed from the log, but only after the segment has expired.
                return segment.endOffset < durableStart
                    || segment.endOffset >= startOffset && retention.hasExpired(segment, at: now)
                        && !lacksEpochs && matchingEnd(of: segment) == nil
            }
        }
    }

    /// Returns true if the remote segment is damaged and no longer needed, because intact remote segments contain all
    /// its records at and above `start`.
    ///
    /// The leader deletes such a segment. Otherwise, if the remote log metadata were later rebuilt from the bucket, the
    /// damaged segment could be chosen instead of the intact segments.
    private func isReplaced(_ segment: RemoteSegmentMetadata, from start: Offset) -> Bool {
        // Keep a segment whose records differ from the leader's log. Another cluster may have written these records,
        // and the segment may be their only copy.
        guard list.isDamaged(segment), !list.hasOtherRecords(segment) else {
            return false
        }
        var offset = max(segment.startOffset, start)
        while offset <= segment.endOffset {
            guard let part = preferredPart(at: offset) else { return false }
            offset = part.offsets.upperBound
        }
        return true
    }
}
