internal import LogStorage
internal import Model
internal import Ports
internal import Replicas
internal import ServerCore

/// The faults that the log scrubber has found in segments, and the gauges that count the faulty segments. Each instance
/// covers the partitions of one event loop. A fault is removed when a check finds the segment intact, or when the
/// segment is no longer part of a log on this broker.
final class ScrubFindings {
    enum Kind: Hashable {
        case corrupt
        /// The segment has valid checksums, but its batches differ from the leader's.
        case differing
    }

    private struct Finding: Hashable {
        let kind: Kind
        let segment: LogScrubber.SegmentKey
    }

    private static let expiryCheckInterval = Duration.seconds(1)

    private unowned let replicaManager: ReplicaManager
    private let context: ShardContext
    private let metrics: ScrubMetrics
    /// The end offset (exclusive) of each segment in which the scrubber has found a fault.
    private var segmentEnds: [Finding: Offset] = [:]
    private var isExpiryCheckScheduled = false

    init(_ replicaManager: ReplicaManager, metrics: ScrubMetrics) {
        self.replicaManager = replicaManager
        self.metrics = metrics
        context = replicaManager.context
    }

    /// Records a fault in a segment. Returns true if the fault is new, in which case the caller must log it.
    func add(_ kind: Kind, to segment: LogScrubber.SegmentKey, endingAt end: Offset) -> Bool {
        defer { findingsChanged() }
        return segmentEnds.updateValue(end, forKey: Finding(kind: kind, segment: segment)) == nil
    }

    func remove(_ kind: Kind, from segment: LogScrubber.SegmentKey) {
        guard segmentEnds.removeValue(forKey: Finding(kind: kind, segment: segment)) != nil else {
            return
        }
        findingsChanged()
    }

    /// Removes all recorded faults of a partition, because its log was replaced. Returns the base offsets of the
    /// partition's corrupt segments in ascending order.
    func removeAll(of key: PartitionKey) -> [Offset] {
        let corrupt = segmentEnds.keys.filter { $0.segment.key == key && $0.kind == .corrupt }
        segmentEnds = segmentEnds.filter { $0.key.segment.key != key }
        findingsChanged()
        return corrupt.map(\.segment.baseOffset).sorted()
    }

    /// Updates the metrics for the number of corrupt segments and the number of segments that differ between replicas.
    ///
    /// A counted segment can later be deleted, for example by retention or a truncation. While any segment is counted,
    /// this method therefore schedules a timer that removes the deleted segments from the counts.
    private func findingsChanged() {
        metrics.setCorruptSegments(segmentEnds.keys.count { $0.kind == .corrupt })
        metrics.setDifferingSegments(segmentEnds.keys.count { $0.kind == .differing })
        guard !segmentEnds.isEmpty, !isExpiryCheckScheduled else { return }
        isExpiryCheckScheduled = true
        context.loop.scheduleTimer(at: context.loop.now + Self.expiryCheckInterval) { [weak self] in
            guard let self, !context.isClosed else { return }
            isExpiryCheckScheduled = false
            removeFindingsOfDeletedSegments()
        }
    }

    private func removeFindingsOfDeletedSegments() {
        segmentEnds = segmentEnds.filter { finding, end in
            guard let log = replicaManager.partitions[finding.segment.key]?.log else {
                return false
            }
            return end > log.logStartOffset && finding.segment.baseOffset < log.logEndOffset
        }
        findingsChanged()
    }
}
