internal import Health
internal import InternalRecords
internal import Metadata
internal import MirrorCore
internal import Mirroring
internal import Model
internal import Ports
internal import ServerCore

/// The coordinator's part of the health model (docs/design/health.md).
extension MirrorCoordinator {
    /// Describes the mirror without a request. The phases and the ages of the cuts come from the present metadata and
    /// the present time, so a coordinator that no longer makes progress cannot report an earlier, healthy state.
    ///
    /// - Parameter own: The current report of the coordinator's shard.
    func observe(with own: ClusterMirrorReport) -> MirrorObservation.Progress? {
        let (context, image) = (manager.context, manager.context.image)
        guard let mirror = image.clusterMirror(name) else { return nil }
        let planner = MirrorPlanner(
            mirror, in: image, settings: settings, clusterID: context.node.clusterID,
            broker: context.brokerSettings)
        let progress = MirrorProgress([own] + latestReports) { image.partition($0)?.leaderEpoch }
        var described = planner.describe(progress, localTime: loop.wallTime, listsFailures: false)
        // The finding `mirror-diverged` reports a divergence, so the list of problems omits it.
        described.problems.removeAll { $0 == divergenceProblem }
        // After a complete failover, the problems of the coordinator's last round no longer matter.
        if planner.isFinished {
            (described.problems, described.warnings) = (
                [], [writableSourceWarning].compactMap { $0 }
            )
        }
        var result = MirrorObservation.Progress(
            described, sourceFailure: planner.isFinished ? nil : sourceProblem)
        result.divergedTopics = divergedTopics
        return result
    }
}
