package import BackupCore
internal import InternalRecords
package import Metadata
package import Model

/// The state of an idle source cluster, saved when a failover cut (the offsets at which a failover would end the logs)
/// included all records of that cluster. This type decides whether that cut is still current (decision 0520).
///
/// The destination's leaders keep fetching from the source, and their fetches show whether a mirrored partition has
/// changed. An idle mirror therefore needs no search for a new cut, and polls only for new topics, configs and ACLs.
package struct IdleSource {
    package let topology: ClusterTopology
    private let phases: [TopicID: MirrorPhase]
    private let partitions: Set<TopicPartition>
    private let groupOffsets: [GroupPartition: GroupOffset]

    /// Saves the state of the source cluster at `cut`, the offsets at which a failover would end the logs. Returns nil
    /// during a planned failover. Also returns nil unless all of the following hold:
    ///
    /// - The cut reaches the newest high watermark of every copied partition.
    /// - The cut has the offsets of all consumer groups.
    /// - The cut is known to split no transaction.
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

    /// False if the mirror copies no partition, for example because all topics are paused.
    package var hasPartitions: Bool { !partitions.isEmpty }

    /// Returns an update that keeps the offsets of the stored failover cut, and only advances the cut's time. Returns
    /// nil if a leader of this cluster has not confirmed that its partition is unchanged in the source cluster.
    ///
    /// - Parameter queryTime: The time at which the query for `progress` was sent, which is before the leaders measured
    ///   their lags.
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

    /// Returns true if the source cluster's groups still have the same committed offsets in all mirrored partitions as
    /// at the stored failover cut.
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
