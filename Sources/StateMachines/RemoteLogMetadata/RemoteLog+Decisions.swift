public import Configuration
public import Model

/// A sealed local segment that has records.
public struct LocalSegment: Hashable, Sendable {
    public let offsets: Range<Offset>
    /// The size of the segment in bytes.
    public let size: Int64

    public init(_ offsets: Range<Offset>, size: Int64) {
        (self.offsets, self.size) = (offsets, size)
    }
}

/// The total retention of a tiered topic. A nil limit means no limit.
public struct RemoteRetention: Hashable, Sendable {
    public let age: Duration?
    public let bytes: Int64?

    public init(age: Duration?, bytes: Int64?) { (self.age, self.bytes) = (age, bytes) }

    /// Returns true if the segment is older than the limit. The boundary is the same as in local retention
    /// (KAFKA-20091).
    func hasExpired(_ segment: RemoteSegmentMetadata, at now: Timestamp) -> Bool {
        age.map { now - max(segment.maxTimestamp, Timestamp(0)) > $0 } ?? false
    }
}

extension TieringConfiguration {
    /// Returns true if a segment has reached the configured copy lag, so that it should be uploaded (KIP-1241).
    ///
    /// - Parameters:
    ///   - age: The time since the segment's largest timestamp.
    ///   - laterBytes: The size of the local log after the segment.
    public func isCopyDue(age: Duration, laterBytes: Int64) -> Bool {
        if copyLag == nil, copyLagBytes == nil { return true }
        // A timestamp in the future must not delay the upload without limit.
        return copyLag.map { age >= $0 || age < .zero } == true
            || copyLagBytes.map { laterBytes >= $0 } == true
    }
}

/// The decisions of a partition's leader.
extension RemoteLog {
    /// Returns the segments that are not completely uploaded. The first segment may overlap segments that another
    /// leader has uploaded. Selecting segments by their base offset instead would leave a gap after a failover.
    public func segmentsAwaitingCopy(among sealed: [LocalSegment]) -> [LocalSegment] {
        let end = uploadedEnd
        return sealed.filter { $0.offsets.upperBound > end }
    }

    /// Returns the offset range that the upload of `segment` covers. `segment` must be the first segment that is not
    /// uploaded. Returns nil while the segment has records that are uncommitted or belong to an open transaction.
    ///
    /// The offsets include any earlier segments that compaction has emptied, so that the uploads leave no gap.
    public func copyOffsets(of segment: LocalSegment, lastStableOffset: Offset) -> Range<Offset>? {
        guard segment.offsets.upperBound <= lastStableOffset else { return nil }
        return min(segment.offsets.lowerBound, uploadedEnd)..<segment.offsets.upperBound
    }

    /// Returns the log start offset after retention. The leader must advance its log start offset before it deletes
    /// any segment.
    ///
    /// - Parameter unuploadedBytes: The size of the local segments that are not uploaded, including the active segment.
    public func retainedStart(_ retention: RemoteRetention, unuploadedBytes: Int64, now: Timestamp)
        -> Offset
    {
        let parts = parts()
        var start = startOffset
        // An earlier leader may have deleted segments before this replica received the new log start offset. Any other
        // gap means that records were lost, and advancing the start offset would hide that from consumers.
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
    /// An unfinished copy is deleted only after other segments cover its offsets. Until then, its former leader could
    /// still finish the copy, and the followers would then delete their local records.
    ///
    /// - Parameter durableStart: The log start offset that survives a crash of this replica.
    public func segmentsToDelete(
        _ retention: RemoteRetention, durableStart: Offset, leaderEpoch: LeaderEpoch, now: Timestamp
    ) -> [RemoteSegmentMetadata] {
        precondition(durableStart <= startOffset, "the durable start cannot exceed the log start")
        let uploadedEnd = uploadedEnd
        return list.segments.filter { segment in
            switch segment.state {
            case .deleteStarted, .deleteFinished: return true
            // A later epoch shows that this leader has been replaced.
            case _ where segment.lastEpoch > leaderEpoch: return false
            case .copyStarted: return segment.endOffset < uploadedEnd
            case .copyFinished:
                // The records that an unclean election has discarded stay in the bucket until they expire.
                return segment.endOffset < durableStart
                    || segment.endOffset >= startOffset && retention.hasExpired(segment, at: now)
                        && !lacksEpochs && matchingEnd(of: segment) == nil
            }
        }
    }
}
