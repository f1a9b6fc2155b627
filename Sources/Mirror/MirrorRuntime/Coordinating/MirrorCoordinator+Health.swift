internal import Health
internal import InternalRecords
internal import Metadata
internal import MirrorCore
internal import Mirroring
internal import Model
internal import Ports
internal import ServerCore

/// The methods that report a mirror's state to the cluster's health checks (docs/design/health.md).
extension MirrorCoordinator {
    /// Returns the mirror's state for the health report. This method uses only local data.
    ///
    /// The result includes each topic's `MirrorPhase`. It also shows the age of the cut. Both values come from the
    /// current metadata and the clock, because cached values could make a stuck `MirrorCoordinator` look healthy.
    ///
    /// - Parameter own: The copy progress of the mirrored partitions on this event loop.
    func healthData(with own: ClusterMirrorReport) -> MirrorHealthData.Progress? {
        let (context, image) = (manager.context, manager.context.image)
        guard let mirror = image.clusterMirror(name) else { return nil }
        let planner = MirrorPlanner(
            mirror, in: image, settings: settings, clusterID: context.node.clusterID,
            broker: context.brokerSettings)
        let progress = MirrorProgress([own] + latestReports) { image.partition($0)?.leaderEpoch }
        var described = planner.describe(progress, localTime: loop.wallTime, listsFailures: false)
        // `divergenceProblem` reports that the former source cluster has extra records after a failover. Omit this
        // problem, because the health report has a separate finding for it (`mirror-diverged`).
        described.problems.removeAll { $0 == divergenceProblem }
        // Once all topics have failed over, the mirror copies nothing. Its earlier problems and warnings are then
        // obsolete. Report only the warning about a source cluster that still accepts writes, if that warning applies.
        if planner.isFinished {
            (described.problems, described.warnings) = (
                [], [writableSourceWarning].compactMap { $0 }
            )
        }
        var result = MirrorHealthData.Progress(
            described, sourceFailure: planner.isFinished ? nil : sourceProblem)
        result.divergedTopics = divergedTopics
        return result
    }
}
