internal import Broker
internal import Bytes
package import Model
internal import Records
internal import RemoteStorage
package import SimulatedIO

/// The checker of the invariants of tiered storage. The checker observes the bucket directly, and does not rely on the
/// brokers' remote log metadata.
package final class TieredStorageInvariants {
    private struct PartitionState {
        /// `start` is the highest log start offset that any replica has had. `localStart` is the highest local log
        /// start offset that any replica has had.
        var start = Offset.zero
        var localStart = Offset.zero
        /// The highest offset below which a client has requested the deletion of records.
        var requestedStart = Offset.zero
        var uncleanElections: [UncleanElectionResult] = []

        /// Returns the offsets of `segment` that no unclean election has discarded.
        func validOffsets(of segment: Segment) -> Range<Offset>? {
            let end = uncleanElections.filter { $0.leaderEpoch > segment.lastEpoch }
                .map(\.epochStart).min()
            return segment.offsets?.clamped(to: .zero..<(end ?? Offset(.max)))
        }
    }

    private struct Segment {
        var objects: Set<RemoteObjectKind> = []
        var offsets: Range<Offset>?
        /// The leader epoch of the last batch.
        var lastEpoch = LeaderEpoch.none
        /// True once any object of the segment has been deleted. A write after that deletion leaves an orphaned object,
        /// which no broker tracks.
        var wasDeleted = false
        /// True if the checker allows the segment's objects to remain in the bucket at the end of the run. The checker
        /// allows this in two cases:
        ///
        /// - The remote log metadata was lost, so the brokers may no longer know that the segment exists.
        /// - A broker's clock was ahead when the segment was marked as deleted. Brokers remove the objects only some
        ///   time after the timestamp of that mark, and the timestamp can lie in the future.
        var mayLeak = false

        var isComplete: Bool { objects.count == RemoteObjectKind.allCases.count }
    }

    private let keys = RemoteObjectKeys(prefix: "")
    private let report: (Invariant, String) -> Void
    /// The `retention.bytes` of each tiered topic, or nil if the topic retains all records.
    private var topics: [Identifier: Int?] = [:]
    private var partitions: [TopicPartition: PartitionState] = [:]
    private var segments: [TopicPartition: [RemoteSegmentName: Segment]] = [:]
    package private(set) var uploadCount = 0
    /// Returns true while the clock of any broker is ahead of the simulated time.
    ///
    /// A broker first marks a remote segment as deleted, and removes the segment after a grace period. If the broker's
    /// clock is ahead, the mark gets a timestamp in the future, so the grace period can outlast the simulation. The
    /// invariant checks allow such a segment to remain in the bucket.
    package var isClockAhead: () -> Bool = { false }

    package init(_ store: SimulatedObjectStore, report: @escaping (Invariant, String) -> Void) {
        self.report = report
        store.onChange = { [weak self] in self?.objectChanged($0, content: $1) }
        store.onEmptyDeletion = { [weak self] in self?.objectChanged($0, content: nil) }
    }

    /// Starts to check a tiered topic.
    package func watch(_ topic: Identifier, retentionBytes: Int?) {
        topics[topic] = .some(retentionBytes)
    }

    /// Allows the removal of a topic's objects, because the topic is deleted or its tiered storage is disabled.
    package func release(_ topic: Identifier) { topics[topic] = nil }

    /// Allows all segments that are now in the bucket to remain there at the end of the run. Call this method when the
    /// remote log metadata is lost, because the brokers may then never delete these segments.
    ///
    /// - Parameter pendingKeys: The keys of the failed uploads that will still take effect. Their segments may also
    ///   remain.
    package func allowLeaksOfExistingSegments(and pendingKeys: [String]) {
        for (name, _) in pendingKeys.compactMap(keys.parse) {
            let partition = TopicPartition(Identifier(name.topic), name.partition)
            segments[partition, default: [:]][name, default: Segment()].mayLeak = true
        }
        segments = segments.mapValues { segments in
            segments.mapValues { segment in
                var segment = segment
                segment.mayLeak = true
                return segment
            }
        }
    }

    package func allowDeletion(_ partition: TopicPartition, upTo offset: Offset) {
        let known = partitions[partition]?.requestedStart ?? .zero
        partitions[partition, default: PartitionState()].requestedStart = max(known, offset)
    }

    /// Returns the retained offsets that at least one replica has deleted from its local log. The bucket must contain
    /// the records at these offsets.
    package func remoteOffsets(of partition: TopicPartition) -> Range<Offset> {
        partitions[partition].map { $0.start..<$0.localStart } ?? Offset.zero..<Offset.zero
    }

    /// Checks an unclean election, and from then on ignores the remote records that the election has discarded.
    package func recordUncleanElection(
        _ result: UncleanElectionResult, in partition: TopicPartition, mayDiscardUploads: Bool
    ) {
        let remote = remoteOffsets(of: partition)
        if !mayDiscardUploads, !remote.isEmpty, result.keptEnd < remote.upperBound {
            report(
                .uncleanElectionKeepsUploads,
                "\(partition): the new leader has the records below \(result.keptEnd.rawValue), but the "
                    + "bucket has those below \(remote.upperBound.rawValue)")
        }
        var state = partitions[partition] ?? PartitionState()
        state.start = min(state.start, result.keptEnd)
        state.localStart = min(state.localStart, result.keptEnd)
        state.requestedStart = min(state.requestedStart, result.keptEnd)
        state.uncleanElections.append(result)
        partitions[partition] = state
    }

    /// Returns the end offset of the first segment that starts inside the preceding segment and ends after it, or nil
    /// if no segments overlap in this way.
    package func overlapEnd(in partition: TopicPartition) -> Offset? {
        let complete = completeSegments(of: partition)
        return zip(complete, complete.dropFirst()).first { earlier, later in
            earlier.lowerBound < later.lowerBound && later.lowerBound < earlier.upperBound
                && earlier.upperBound < later.upperBound
        }?.1.upperBound
    }

    /// Returns the offset range of each completely uploaded segment, in ascending order. The ranges exclude the offsets
    /// that an unclean election has discarded.
    private func completeSegments(of partition: TopicPartition) -> [Range<Offset>] {
        let state = partitions[partition] ?? PartitionState()
        return segments[partition, default: [:]].values.filter(\.isComplete)
            .compactMap(state.validOffsets)
            .sorted { ($0.lowerBound, $0.upperBound) < ($1.lowerBound, $1.upperBound) }
    }

    func observe(_ status: LocalReplicaStatus, committed: CommittedLog) {
        guard let retentionBytes = topics[status.partition.topic] else { return }
        var state = partitions[status.partition] ?? PartitionState()
        guard status.earliestOffset > state.start || status.logStartOffset > state.localStart else {
            return
        }
        if status.earliestOffset > max(state.start, state.requestedStart) {
            // The segments of different leaders can overlap, and retention counts the overlapping records twice, as
            // Kafka does. The check below therefore requires only half of `retention.bytes` to remain.
            let left = committed.byteCount(from: status.earliestOffset)
            // If the log has no remote segments, retention also counts the uncommitted records.
            let countsUncommitted =
                retentionBytes != nil && status.earliestOffset == status.logStartOffset
                && status.logEndOffset > committed.end
            if left < retentionBytes.map({ $0 / 2 }) ?? .max, !countsUncommitted {
                report(
                    .logStartRespectsRetention,
                    "\(status.partition) begins at \(status.earliestOffset.rawValue), which leaves only "
                        + "\(left) bytes")
            }
        }
        state.start = max(state.start, status.earliestOffset)
        state.localStart = max(state.localStart, status.logStartOffset)
        partitions[status.partition] = state
        checkBucket(status.partition)
    }

    private func objectChanged(_ key: String, content: SharedBytes?) {
        if content != nil, isClockAhead(), let name = keys.parseDeletionMark(key) {
            segments[TopicPartition(Identifier(name.topic), name.partition)]?[name]?.mayLeak = true
        }
        guard let (name, kind) = keys.parse(key) else { return }
        let partition = TopicPartition(Identifier(name.topic), name.partition)
        var segment = segments[partition]?[name] ?? Segment()
        if let content {
            if !segment.wasDeleted { segment.objects.insert(kind) }
            if kind == .log { (segment.offsets, segment.lastEpoch) = Self.extent(of: content) }
            if kind == .manifest { uploadCount += 1 }
        } else {
            segment.objects.remove(kind)
            segment.wasDeleted = true
        }
        segments[partition, default: [:]][name] = segment
        if content == nil { checkBucket(partition) }
    }

    /// Returns the offsets and the last leader epoch of a segment. The offsets are nil if the segment is empty or
    /// corrupt.
    private static func extent(of segment: SharedBytes) -> (Range<Offset>?, LeaderEpoch) {
        var batches = RecordBatchSequence(segment)
        var (offsets, epoch) = (Range<Offset>?.none, LeaderEpoch.none)
        do throws(RecordBatchError) {
            while let batch = try batches.next() {
                try batch.checkCRC()
                offsets = (offsets?.lowerBound ?? batch.baseOffset)..<batch.nextOffset
                epoch = BatchFingerprint(batch).leaderEpoch
            }
            return (offsets, epoch)
        } catch {
            return (nil, epoch)
        }
    }

    private func checkBucket(_ partition: TopicPartition) {
        guard topics[partition.topic] != nil else { return }
        let needed = remoteOffsets(of: partition)
        var end = needed.lowerBound
        for offsets in completeSegments(of: partition) where offsets.lowerBound <= end {
            end = max(end, offsets.upperBound)
        }
        guard end < needed.upperBound else { return }
        report(
            .tieredRecordsAreInTheBucket,
            "\(partition): a replica's local log begins at \(needed.upperBound.rawValue), but the bucket "
                + "lacks offset \(end.rawValue)")
    }

    /// Checks that a consumer at `position` skipped no retained record when it received the record at `offset`. The
    /// topic must have no transactions.
    package func checkRead(of partition: TopicPartition, from position: Offset, at offset: Offset) {
        let start = remoteOffsets(of: partition).lowerBound
        guard offset != position, max(offset, position) > start else { return }
        report(
            .consumersSkipNoRecords,
            "\(partition): a consumer at \(position.rawValue) received \(offset.rawValue), but the log "
                + "begins at \(start.rawValue)")
    }

    /// Returns the key of a segment whose objects should have been deleted, or nil if there is no such segment.
    ///
    /// - Parameter starts: The current log start offset of each partition. A topic that was passed to `release` must
    ///   have no objects at all.
    package func leak(below starts: [TopicPartition: Offset] = [:]) -> String? {
        segments.flatMap { partition, segments in
            let start = topics[partition.topic] == nil ? Offset(.max) : starts[partition] ?? .zero
            let state = partitions[partition] ?? PartitionState()
            return segments.filter { _, segment in
                // If an unclean election has discarded the records of an unfinished upload, the objects may stay until
                // the new leader has uploaded these offsets.
                let isAbandoned =
                    !segment.isComplete && state.validOffsets(of: segment) == segment.offsets
                return !segment.objects.isEmpty && !segment.mayLeak
                    && (isAbandoned || segment.offsets?.upperBound ?? .zero <= start)
            }.keys
        }.min {
            ($0.startOffset, $0.topic, $0.partition) < ($1.startOffset, $1.topic, $1.partition)
        }
        .map { keys.key(.log, of: $0) }
    }
}
