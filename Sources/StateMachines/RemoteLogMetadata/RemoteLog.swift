public import Model

/// The remote segments of a partition, combined with the state of one replica's local log.
///
/// An unclean election can leave segments of a diverged log in the bucket. The replica's leader epochs therefore
/// determine which remote records belong to the replica's log. A segment *matches* the log at an offset if the segment
/// and the log have the same leader epoch at that offset.
public struct RemoteLog: Sendable {
    /// A completely uploaded segment, and the range of the segment's offsets that belongs to this log.
    public struct Part: Sendable {
        public let segment: RemoteSegmentMetadata
        public let offsets: Range<Offset>
    }

    public let list: RemoteSegmentList
    /// The replica's leader epochs in ascending order.
    public let epochs: [EpochStart]
    /// The log start offset, which is the first offset that is retained either locally or in tiered storage.
    public let startOffset: Offset
    /// The offsets in the replica's local segments.
    public let localOffsets: Range<Offset>

    public init(
        _ list: RemoteSegmentList, epochs: [EpochStart], startOffset: Offset,
        localOffsets: Range<Offset>
    ) {
        precondition(
            startOffset <= localOffsets.lowerBound, "the local log cannot begin before the log")
        (self.list, self.epochs) = (list, epochs)
        (self.startOffset, self.localOffsets) = (startOffset, localOffsets)
    }

    /// Returns the offset (exclusive) up to which the leader epochs of `segment` match this log, or nil if no record of
    /// the segment matches.
    func matchingEnd(of segment: RemoteSegmentMetadata) -> Offset? {
        var end = segment.offsets.upperBound
        for entry in segment.leaderEpochs.reversed() {
            defer { end = entry.startOffset }
            let next = epochs.firstIndexAfter { $0.epoch > entry.epoch }
            guard next > 0, epochs[next - 1].epoch == entry.epoch else { continue }
            let ownEnd = next < epochs.count ? epochs[next].startOffset : localOffsets.upperBound
            let sharedEnd = min(end, ownEnd)
            if max(entry.startOffset, epochs[next - 1].startOffset) < sharedEnd { return sharedEnd }
        }
        return nil
    }

    /// Returns the remote segment to read at `offset`, and the offset range to read from it. Returns nil if there is no
    /// such segment. If several segments qualify, this method chooses the range that ends at the highest offset.
    ///
    /// The first search skips two kinds of segments:
    ///
    /// - Damaged segments.
    /// - Segments that were marked for deletion when tiered storage was disabled. Their records can be outdated.
    ///
    /// If that search finds nothing, the method falls back to the skipped segments. If `offset` is below the start of
    /// the local log, any skipped segment is acceptable. Otherwise, the segment must still count as safely stored (see
    /// `countsAsUploaded`).
    public func part(at offset: Offset) -> Part? {
        preferredPart(at: offset)
            ?? longestPart(at: offset) {
                offset < localOffsets.lowerBound || list.countsAsUploaded($0)
            }
    }

    /// Returns the remote segment to read at `offset`, with the offset range to read from that segment. Returns nil if
    /// there is no such segment. This method ignores damaged segments. It also ignores segments that are to be deleted
    /// because tiered storage was disabled.
    func preferredPart(at offset: Offset) -> Part? {
        longestPart(at: offset) { !list.isWithdrawn($0) && !list.isDamaged($0) }
    }

    /// Returns the damaged remote segments that hold the only copy of some retained records.
    public func damagedSegments() -> [RemoteSegmentMetadata] {
        guard list.segments.contains(where: list.isDamaged) else { return [] }
        return parts().map(\.segment).filter(list.isDamaged)
    }

    private func longestPart(at offset: Offset, where isUsable: (RemoteSegmentMetadata) -> Bool)
        -> Part?
    {
        var best: Part?
        for segment in list.finishedSegments(containing: offset) where isUsable(segment) {
            guard let end = matchingEnd(of: segment), end > best?.offsets.upperBound ?? offset
            else {
                continue
            }
            best = Part(segment: segment, offsets: offset..<end)
        }
        return best
    }

    /// Returns the readable parts in offset order, beginning at the log start offset. This method skips gaps below the
    /// local log. The list ends at the first local offset that is not uploaded.
    public func parts() -> [Part] {
        var parts: [Part] = []
        var offset = startOffset
        while offset < localOffsets.upperBound {
            if let part = part(at: offset) {
                parts.append(part)
                offset = part.offsets.upperBound
            } else if offset < localOffsets.lowerBound {
                let next = list.segments(reaching: offset).first { $0.startOffset > offset }
                offset = min(next?.startOffset ?? Offset(.max), localOffsets.lowerBound)
            } else {
                break
            }
        }
        return parts
    }

    /// Returns the offset ranges between the log start offset and the local log that `parts` do not cover, in ascending
    /// order.
    public func gaps(between parts: [Part]) -> [Range<Offset>] {
        var gaps: [Range<Offset>] = []
        var offset = startOffset
        for range in parts.map(\.offsets) + [localOffsets] {
            if offset < range.lowerBound { gaps.append(offset..<range.lowerBound) }
            offset = max(offset, range.upperBound)
        }
        return gaps
    }

    /// The first local offset that is not uploaded. A replica may delete its local segments below this offset.
    ///
    /// The offset is the end of a segment whose records all match the log, because a new follower must be able to start
    /// replicating there. An earlier segment may match only in part, if an unclean election has discarded its other
    /// records. A withdrawn segment does not count if its deletion could lose records.
    public var uploadedEnd: Offset {
        var (end, coveredEnd) = (localOffsets.lowerBound, localOffsets.lowerBound)
        for segment in list.segments(reaching: end) {
            guard segment.startOffset <= coveredEnd else { break }
            guard list.countsAsUploaded(segment), segment.state == .copyFinished,
                let next = matchingEnd(of: segment)
            else { continue }
            coveredEnd = max(coveredEnd, next)
            if next == segment.offsets.upperBound { end = max(end, next) }
        }
        return end
    }

    /// True if the replica has no leader epoch for the log start offset, because the leader epoch checkpoint was lost.
    var lacksEpochs: Bool {
        startOffset < min(epochs.first?.startOffset ?? Offset(.max), localOffsets.lowerBound)
    }

    /// Returns the leader epochs that precede the replica's first known epoch, according to the metadata of the remote
    /// segments. The result is empty unless the replica has lost its leader epoch checkpoint.
    public func lostEpochs() -> [EpochStart] {
        guard lacksEpochs else { return [] }
        var next = epochs.first ?? EpochStart(LeaderEpoch(.max), at: localOffsets.lowerBound)
        var restored: [EpochStart] = []
        while next.startOffset > startOffset {
            let offset = next.startOffset - 1
            let candidates = list.finishedSegments(containing: offset).filter {
                $0.epoch(at: offset).map { $0 <= next.epoch } ?? false
            }
            // Prefer a segment that also contains the next offset in the expected leader epoch, because such a segment
            // is certain to match the log. Otherwise choose the segment with the highest leader epoch.
            let chosen =
                candidates.first { $0.epoch(at: next.startOffset) == next.epoch }
                ?? candidates.max { $0.epoch(at: offset) ?? .none < $1.epoch(at: offset) ?? .none }
            guard let entries = chosen?.leaderEpochs.filter({ $0.startOffset <= offset }),
                let first = entries.first
            else { break }
            restored += entries.reversed()
            next = first
        }
        return restored.reversed()
    }
}

extension RemoteSegmentList {
    /// Returns at most `countMax` completely uploaded segments whose end offset (exclusive) is at least `offset`, in
    /// ascending order of end offset. A follower can start replicating at the end of such a segment, after the leader
    /// has confirmed that the segment belongs to the leader's log.
    public func followerStarts(atOrAbove offset: Offset, countMax: Int) -> [RemoteSegmentMetadata] {
        guard offset > .zero else { return [] }
        let found = segments(reaching: offset - 1).filter {
            $0.state == .copyFinished && $0.offsets.upperBound >= offset && !hasOtherRecords($0)
        }
        return Array(found.sorted { endOrder(of: $0) < endOrder(of: $1) }.prefix(countMax))
    }
}

/// The decisions that a replica needs to recover from the loss of local data.
extension RemoteLog {
    /// Returns the remote segment after which a replica must restart its log before it becomes the leader in
    /// `leaderEpoch`. Returns nil if the replica's log already reaches the end of the uploaded records, or if the log
    /// has a higher leader epoch than the uploaded segments.
    public func leaderStart(in leaderEpoch: LeaderEpoch) -> RemoteSegmentMetadata? {
        let end = localOffsets.upperBound
        let ownEpoch = epochs.last { $0.startOffset < end }?.epoch ?? LeaderEpoch.none
        let finished = list.segments.filter {
            $0.state == .copyFinished && $0.lastEpoch <= leaderEpoch && !list.hasOtherRecords($0)
        }
        func order(_ segment: RemoteSegmentMetadata) -> (LeaderEpoch, Offset, Int) {
            (segment.lastEpoch, segment.endOffset, list.isDamaged(segment) ? 0 : 1)
        }
        let newest = finished.max { order($0) < order($1) }
        guard let newest, newest.endOffset >= end, newest.lastEpoch >= ownEpoch else { return nil }
        return newest
    }

    /// Returns the matching segment that contains the last record before the local log. If several segments contain
    /// that record, this method returns the segment with the lowest end offset.
    public func segmentBeforeLocalLog() -> RemoteSegmentMetadata? {
        guard localOffsets.lowerBound > .zero else { return nil }
        let matching = list.finishedSegments(containing: localOffsets.lowerBound - 1).filter {
            matchingEnd(of: $0) == $0.offsets.upperBound && !list.hasOtherRecords($0)
        }
        return matching.min { list.endOrder(of: $0) < list.endOrder(of: $1) }
    }

    /// The first range of offsets below the local log for which the metadata has neither a segment nor a deletion, or
    /// nil if there is no such range.
    ///
    /// Such a range means that metadata was lost. The check compares the metadata with the replica's own offsets, so it
    /// also detects a loss that happened before the broker restarted.
    public var offsetsWithoutMetadata: Range<Offset>? {
        let end = localOffsets.lowerBound
        var offset = max(startOffset, list.deletedEnd)
        for segment in list.segments(reaching: offset) where segment.state == .copyFinished {
            guard offset < end else { return nil }
            guard segment.startOffset <= offset else {
                return offset..<min(segment.startOffset, end)
            }
            offset = max(offset, segment.offsets.upperBound)
        }
        return offset < end ? offset..<end : nil
    }
}
