internal import Bytes
public import Model

/// The remote segments of one partition. The list includes the segments that any leader has uploaded, in every state
/// except `deleteFinished`.
public struct RemoteSegmentList: Sendable {
    public let topic: Identifier
    /// The segments in ascending order of start offset. Segments may overlap, because each replica rolls its segments
    /// at different offsets.
    public private(set) var segments: ArraySlice<RemoteSegmentMetadata> = []
    /// The highest end offset (exclusive) among the segments that were uploaded completely and whose deletion has
    /// started.
    public private(set) var deletedEnd = Offset.zero
    /// The latest log start offset that a leader has recorded, or nil if no leader has recorded an offset.
    public private(set) var logStart: RecordedLogStart?
    /// The largest number of offsets that any segment spans. This number limits how far back the search for the
    /// segments that contain an offset must look.
    private var spanMax: Int64 = 0
    private var withdrawnIDs: Set<UUID> = []
    /// The offsets that leaders have uploaded since the last withdrawal, or nil if no such upload has finished.
    private var resumedOffsets: Range<Offset>?
    /// For each deleted segment, the start of the grace period during which the segment's objects stay in the bucket.
    private var markTimes: [UUID: Timestamp] = [:]
    /// The known problems of remote segments, such as missing or corrupt objects, by segment ID. A segment that another
    /// cluster has uploaded has the entry `.foreign` here, and is not listed in `segments`.
    private var conditions: [UUID: SegmentCondition] = [:]

    public init(topic: Identifier) { self.topic = topic }

    /// Creates a segment list that contains the segments in `uploaded`, each in the state COPY_SEGMENT_FINISHED.
    public init(topic: Identifier, uploaded: [RemoteSegmentMetadata]) {
        self.topic = topic
        for var segment in uploaded {
            segment.state = .copyFinished
            _ = add(segment)
        }
    }

    /// Returns the segments that end at or above `offset`, and possibly some earlier segments.
    public func segments(reaching offset: Offset) -> ArraySlice<RemoteSegmentMetadata> {
        segments[firstIndex(startingAbove: max(offset, .zero) - spanMax)...]
    }

    /// Returns the segments in the state `copyFinished` that contain `offset`.
    func finishedSegments(containing offset: Offset) -> [RemoteSegmentMetadata] {
        segments(reaching: offset).prefix { $0.startOffset <= offset }.filter {
            $0.state == .copyFinished && $0.endOffset >= offset
        }
    }

    /// Returns the state of a segment, or nil if the segment is unknown or deleted.
    public func state(of id: UUID) -> RemoteSegmentState? {
        index(of: id).map { segments[$0].state }
    }

    /// Returns the recorded condition of a segment. A segment without a recorded condition counts as intact.
    public func condition(of id: UUID) -> SegmentCondition { conditions[id] ?? .intact }

    /// True if another cluster is known to have uploaded segments of this partition.
    public var hasForeignSegments: Bool { conditions.values.contains(.foreign) }

    /// Returns true if one of these problems has been recorded for `segment` (docs/design/tiered-storage.md):
    ///
    /// - One of the segment's objects in the bucket is missing or corrupt.
    /// - The segment's records differ from the leader's records at the same offsets.
    public func isDamaged(_ segment: RemoteSegmentMetadata) -> Bool {
        conditions[segment.id] != nil
    }

    /// Returns true if the remote segment is known to conflict with the partition leader's log: the two have different
    /// records at the same offsets.
    ///
    /// A lagging replica can skip ahead by restarting its log at the end of a remote segment. The replica must not use
    /// a conflicting segment as that starting point.
    public func hasOtherRecords(_ segment: RemoteSegmentMetadata) -> Bool {
        conditions[segment.id] == .otherRecords
    }

    /// Returns a sort key that orders segments by their end offsets. For equal end offsets, an intact segment precedes
    /// a damaged segment.
    func endOrder(of segment: RemoteSegmentMetadata) -> (Offset, Int) {
        (segment.endOffset, isDamaged(segment) ? 1 : 0)
    }

    /// Returns true if the segment is marked as deleted in the bucket. The mark is an empty object that is written when
    /// the segment's deletion starts.
    public func isMarked(_ segment: RemoteSegmentMetadata) -> Bool { markTimes[segment.id] != nil }

    /// Returns true if the segment was deleted less than `delay` ago, so that its objects must still stay in the bucket
    /// (docs/design/tiered-storage.md).
    public func isInGracePeriod(
        _ segment: RemoteSegmentMetadata, of delay: Duration, at now: Timestamp
    )
        -> Bool
    {
        markTimes[segment.id].map { now - $0 < delay } ?? false
    }

    /// Returns true if `segment` is *withdrawn*: the partition's leader has marked the segment for a possible later
    /// deletion, because tiered storage was disabled for the topic. A withdrawn segment stays readable
    /// (docs/design/tiered-storage.md).
    public func isWithdrawn(_ segment: RemoteSegmentMetadata) -> Bool {
        withdrawnIDs.contains(segment.id)
    }

    /// Returns true if the records of `segment` count as safely stored in remote storage. The result is false for a
    /// damaged segment.
    ///
    /// The result is normally also false for a *withdrawn* segment. Such a segment was marked for deletion when tiered
    /// storage was disabled for the topic.
    ///
    /// An exception applies if tiered storage was enabled again, and the leader has since uploaded the offset range
    /// `resumedOffsets`. The result for a withdrawn segment is then true if both of these conditions hold:
    ///
    /// - The segment starts before `resumedOffsets`, so the new uploads do not replace its first records.
    /// - The segment does not extend beyond the end of `resumedOffsets`.
    func countsAsUploaded(_ segment: RemoteSegmentMetadata) -> Bool {
        guard !isDamaged(segment) else { return false }
        guard isWithdrawn(segment) else { return true }
        guard let resumedOffsets else { return false }
        return segment.startOffset < resumedOffsets.lowerBound
            && segment.endOffset < resumedOffsets.upperBound
    }

    private func firstIndex(startingAbove offset: Offset) -> Int {
        var (low, high) = (segments.startIndex, segments.endIndex)
        while low < high {
            let middle = low + (high - low) / 2
            if segments[middle].startOffset > offset { high = middle } else { low = middle + 1 }
        }
        return low
    }

    /// Returns the index of a segment. This method searches from both ends of the list, because uploads change the
    /// newest segments and deletions change the oldest segments.
    private func index(of id: UUID) -> Int? {
        var (low, high) = (segments.startIndex, segments.endIndex - 1)
        while low <= high {
            if segments[high].id == id { return high }
            if segments[low].id == id { return low }
            (low, high) = (low + 1, high - 1)
        }
        return nil
    }

    fileprivate mutating func record(_ start: RecordedLogStart) {
        logStart = max(logStart ?? start, start)
    }

    fileprivate mutating func add(_ segment: RemoteSegmentMetadata) -> Bool {
        let end = firstIndex(startingAbove: segment.startOffset)
        let start = firstIndex(startingAbove: segment.startOffset - 1)
        if let known = segments[start..<end].firstIndex(where: { $0.id == segment.id }) {
            return segments[known].state.allows(.copyStarted)
        }
        segments.insert(segment, at: end)
        conditions[segment.id] = nil
        spanMax = max(spanMax, segment.offsets.upperBound - segment.startOffset)
        return true
    }

    fileprivate mutating func update(
        _ id: UUID, to state: RemoteSegmentState, customMetadata: SharedBytes?
    ) -> Bool {
        if id == RemoteLogEvent.Change.withdrawalID {
            (withdrawnIDs, resumedOffsets) = (Set(segments.map(\.id)), nil)
            return true
        }
        guard let index = index(of: id), segments[index].state.allows(state) else { return false }
        if segments[index].state == .copyFinished, state == .deleteStarted,
            !hasReplacement(segments[index])
        {
            deletedEnd = max(deletedEnd, segments[index].offsets.upperBound)
        }
        if state == .copyFinished, !withdrawnIDs.isEmpty, !withdrawnIDs.contains(id) {
            let (added, known) = (
                segments[index].offsets, resumedOffsets ?? segments[index].offsets
            )
            resumedOffsets =
                min(known.lowerBound, added.lowerBound)..<max(known.upperBound, added.upperBound)
        }
        segments[index].state = state
        if let customMetadata { segments[index].customMetadata = customMetadata }
        if state == .deleteFinished { remove(at: index) }
        return true
    }

    /// Returns true if `segment` is damaged, and another remote segment contains the last offset of `segment`.
    ///
    /// The deletion of a segment normally means that its records have expired. If this method returns true, however,
    /// the leader may have deleted `segment` only because the other segment replaces it.
    private func hasReplacement(_ segment: RemoteSegmentMetadata) -> Bool {
        isDamaged(segment) && finishedSegments(containing: segment.endOffset).count > 1
    }

    /// Decodes a remote segment's ID and health status (`SegmentCondition`) from `bytes`, and stores the status.
    ///
    /// Returns false and stores nothing in these cases:
    ///
    /// - `bytes` cannot be decoded.
    /// - The status is `foreign` (uploaded by another cluster), but `segments` contains the segment.
    /// - The status is any other value, but the segment is missing from `segments`.
    fileprivate mutating func recordCondition(encodedIn bytes: SharedBytes) -> Bool {
        guard let (id, condition) = SegmentCondition.decode(bytes),
            (index(of: id) == nil) == (condition == .foreign)
        else { return false }
        // The status `otherRecords` means that the remote segment's records differ from the records in the leader's
        // local log. Never overwrite this status. The leader eventually deletes its local records, so a later check
        // might no longer see the difference, and would wrongly report the segment as intact.
        guard conditions[id] != .otherRecords else { return true }
        conditions[id] = condition == .intact ? nil : condition
        return true
    }

    fileprivate mutating func mark(_ id: UUID, at time: Timestamp) -> Bool {
        guard update(id, to: .deleteStarted, customMetadata: nil) else { return false }
        markTimes[id] = markTimes[id] ?? time
        return true
    }

    /// Removes a segment by shifting the shorter side of the list, so that removing the oldest segment takes constant
    /// time.
    private mutating func remove(at index: Int) {
        withdrawnIDs.remove(segments[index].id)
        markTimes[segments[index].id] = nil
        conditions[segments[index].id] = nil
        guard index - segments.startIndex < segments.endIndex - index else {
            segments.remove(at: index)
            return
        }
        for position in (segments.startIndex..<index).reversed() {
            segments.swapAt(position, position + 1)
        }
        _ = segments.popFirst()
        // An array slice can keep the memory of the elements that were removed from its front. Copying the slice
        // releases that memory.
        if segments.startIndex > segments.count { segments = ArraySlice(segments.map { $0 }) }
    }
}

/// The in-memory state that results from replaying the records of `RemoteLogMetadataTopic`. Kafka's equivalent is
/// `RemotePartitionMetadataStore`.
public struct RemoteLogMetadataCache: Sendable {
    private var lists: [PartitionKey: RemoteSegmentList] = [:]

    public init() {}

    /// The partitions that have segments, in a stable order.
    public var partitions: [PartitionKey] {
        lists.lazy.filter { !$0.value.segments.isEmpty }.map(\.key).sorted { first, second in
            let (left, right) = (first.topicID.uuid, second.topicID.uuid)
            return (left.high, left.low, first.partition) < (
                right.high, right.low, second.partition
            )
        }
    }

    /// Returns the segments of a partition, or nil if the partition has no metadata.
    public subscript(partition: PartitionKey) -> RemoteSegmentList? { lists[partition] }

    /// Applies the next event of a partition. Returns false, and changes no segment, if the segment is unknown or its
    /// state does not allow the change. For example, a former leader may finish an upload after the new leader has
    /// started to delete that segment.
    @discardableResult
    public mutating func apply(_ event: RemoteLogEvent) -> Bool {
        let empty = RemoteSegmentList(topic: event.topic)
        if let start = event.logStart { lists[event.partition, default: empty].record(start) }
        return switch event.change {
        case .added(let segment): lists[event.partition, default: empty].add(segment)
        case .updated(SegmentCondition.eventID, _, let bytes):
            lists[event.partition, default: empty].recordCondition(encodedIn: bytes ?? .empty)
        case .updated(let id, let state, let customMetadata):
            lists[event.partition]?.update(id, to: state, customMetadata: customMetadata) ?? false
        case .marked(let id, let time, _): lists[event.partition]?.mark(id, at: time) ?? false
        }
    }
}
