package import BackupCore
internal import InternalRecords
package import Metadata
package import Model

/// A snapshot of the source cluster's state, taken when a failover would have lost no records (decision 0520). The
/// mirror compares later states with this snapshot to detect that the source is idle.
///
/// Normally, the mirror keeps computing the offsets up to which a failover would keep the copied records. While the
/// source is idle, the mirror skips that work, and polls only for new topics, configs and ACLs. It still notices a
/// change in a mirrored partition, because the destination's partition leaders keep fetching from the source.
package struct IdleSource {
    package let topology: ClusterTopology
    private let phases: [TopicID: MirrorPhase]
    private let partitions: Set<TopicPartition>
    private let groupOffsets: [GroupPartition: GroupOffset]

    /// Captures the state of the source cluster at `cut`, which holds the offsets at which a failover would end the
    /// logs. Returns nil in each of these cases:
    ///
    /// - A planned failover is in progress.
    /// - `cut` does not reach the newest high watermark of some copied partition.
    /// - `cut` lacks the committed offsets of some consumer groups.
    /// - `cut` may split a transaction.
    ///
    /// - Parameter topics: All topics of the mirror.
    package init?(at cut: MirrorCut, of topics: [MirroredTopic], in topology: ClusterTopology) {
        partitions = Set(topics.filter(\.state.phase.isCopying).flatMap(\.partitionNames))
        guard partitions.allSatisfy({ cut.dataEnds[$0] != nil }), !cut.lacksGroups,
            cut.uncertainties.isEmpty, !topics.contains(where: { $0.state.phase == .switching })
        else { return nil }
        (self.topology, groupOffsets, phases) = (
            topology, cut.groupOffsets, Self.phases(of: topics)
        )
    }

    private static func phases(of topics: [MirroredTopic]) -> [TopicID: MirrorPhase] {
        Dictionary(topics.map { ($0.id, $0.state.phase) }) { $1 }
    }

    /// True if the mirror was copying at least one partition when this state was saved.
    package var hasPartitions: Bool { !partitions.isEmpty }

    /// Returns a metadata update that gives the stored failover offsets a newer timestamp, without changing the
    /// offsets. Failover offsets are the offsets at which a failover would truncate the mirrored logs.
    ///
    /// Returns nil if the source cluster may have changed since these offsets were computed.
    ///
    /// - Parameter progress: The reports of the destination cluster's partition leaders. Each report tells whether a
    ///   source partition has changed.
    /// - Parameter queryTime: The time at which the mirror requested the reports.
    package func renewedCut(
        of topics: [MirroredTopic], _ progress: MirrorProgress, queryTime: Timestamp
    ) -> MirrorCut? {
        guard Self.phases(of: topics) == phases else { return nil }
        let copying = topics.filter(\.state.phase.isCopying)
        var lagMs: Int64 = 0
        for topic in copying {
            guard let reports = progress.all(of: topic.id, count: topic.state.partitions.count),
                zip(reports, topic.state.partitions).allSatisfy(Self.isUnchanged)
            else { return nil }
            lagMs = reports.map(\.lagMs).reduce(lagMs, max)
        }
        var cut = MirrorCut()
        for topic in copying { cut.times[topic.name] = Timestamp(queryTime.rawValue - lagMs) }
        return cut
    }

    private static func isUnchanged(
        _ report: ClusterMirrorReport.Partition, since cut: MirroredTopicState.PartitionCut
    ) -> Bool {
        report.problem.isEmpty && report.generation >= 0 && report.isLagMeasured
            && report.lagMs < CopyProgress.lagMax.inMilliseconds
            && report.logEndOffset == cut.endOffset && report.sourceEndOffset == cut.endOffset
            && report.sourceStartOffset <= cut.logStartOffset
    }

    /// Returns true if the source cluster's committed group offsets (`current`) still equal the mirror's stored copy of
    /// these offsets (`groupOffsets`). Only the mirrored partitions are compared.
    package func hasSameOffsets(as current: CutAttempt.GroupOffsets) -> Bool {
        var offsets: [GroupPartition: GroupOffset] = [:]
        switch current {
        case .snapshots(let snapshots, let isComplete):
            guard isComplete else { return false }
            for (_, snapshot) in snapshots.sorted(by: { $0.key < $1.key }) {
                offsets.merge(snapshot.offsets(including: [])) { $1 }
            }
        case .fetched(let fetched): offsets = fetched
        }
        return offsets.filter { partitions.contains($0.key.partition) } == groupOffsets
    }
}
