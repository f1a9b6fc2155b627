internal import LogStorage
internal import Model
internal import Ports
internal import Replicas
internal import ServerCore

/// The corrupt segments that the scrubber has found in the partitions of one event loop, and the gauge that counts
/// them. A segment is removed when a check finds it intact, or when it is no longer part of a log on this broker.
final class ScrubFindings {
    private static let expiryCheckInterval = Duration.seconds(1)

    private unowned let replicaManager: ReplicaManager
    private let context: ShardContext
    private let metrics: ScrubMetrics
    /// The end offset (exclusive) of each segment in which the scrubber has found a fault.
    private var segmentEnds: [LogScrubber.SegmentKey: Offset] = [:]
    private var isExpiryCheckScheduled = false

    init(_ replicaManager: ReplicaManager, metrics: ScrubMetrics) {
        self.replicaManager = replicaManager
        self.metrics = metrics
        context = replicaManager.context
    }

    /// Records a fault in a segment. Returns true if the fault is new, in which case the caller must log it.
    func add(_ segment: LogScrubber.SegmentKey, endingAt end: Offset) -> Bool {
        defer { findingsChanged() }
        return segmentEnds.updateValue(end, forKey: segment) == nil
    }

    func remove(_ segment: LogScrubber.SegmentKey) {
        if segmentEnds.removeValue(forKey: segment) != nil { findingsChanged() }
    }

    /// Removes all recorded faults of a partition, because its log was replaced. Returns the base offsets of the
    /// partition's corrupt segments in ascending order.
    func removeAll(of key: PartitionKey) -> [Offset] {
        let corrupt = segmentEnds.keys.filter { $0.key == key }
        segmentEnds = segmentEnds.filter { $0.key.key != key }
        findingsChanged()
        return corrupt.map(\.baseOffset).sorted()
    }

    /// Updates the gauge of corrupt segments.
    ///
    /// A counted segment can later be deleted, for example by retention or a truncation. While any segment is counted,
    /// this method therefore schedules a timer that removes the deleted segments from the count.
    private func findingsChanged() {
        metrics.setCorruptSegments(segmentEnds.count)
        guard !segmentEnds.isEmpty, !isExpiryCheckScheduled else { return }
        isExpiryCheckScheduled = true
        context.loop.scheduleTimer(at: context.loop.now + Self.expiryCheckInterval) { [weak self] in
            guard let self, !context.isClosed else { return }
            isExpiryCheckScheduled = false
            removeFindingsOfDeletedSegments()
        }
    }

    private func removeFindingsOfDeletedSegments() {
        segmentEnds = segmentEnds.filter { segment, end in
            guard let log = replicaManager.partitions[segment.key]?.log else { return false }
            return end > log.logStartOffset && segment.baseOffset < log.logEndOffset
        }
        findingsChanged()
    }
}
