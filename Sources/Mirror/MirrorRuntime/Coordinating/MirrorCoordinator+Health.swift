internal import Health
internal import InternalRecords
internal import Metadata
internal import MirrorCore
internal import Mirroring
internal import Model
internal import Ports
internal import ServerCore

/// The description of the mirror that its coordinator contributes to the cluster's health report
/// (docs/design/health.md).
extension MirrorCoordinator {
    /// Returns the mirror's state for the health report, without sending a request.
    ///
    /// The mirror's coordinator regularly computes the offsets at which a failover would truncate the logs. The report
    /// shows how long ago these offsets were computed, and the phase of each topic. This method derives both values
    /// from the current metadata and the clock, because cached values could make a stuck coordinator look healthy.
    ///
    /// - Parameter own: The current mirror progress of the shard that runs this coordinator.
    func healthData(with own: ClusterMirrorReport) -> MirrorHealthData.Progress? {
        let (context, image) = (manager.context, manager.context.image)
        guard let mirror = image.clusterMirror(name) else { return nil }
        let planner = MirrorPlanner(
            mirror, in: image, settings: settings, clusterID: context.node.clusterID,
            broker: context.brokerSettings)
        let progress = MirrorProgress([own] + latestReports) { image.partition($0)?.leaderEpoch }
        var described = planner.describe(progress, localTime: loop.wallTime, listsFailures: false)
        // Omit the divergence from the list of problems, because the health report has a separate finding for it
        // (`mirror-diverged`).
        described.problems.removeAll { $0 == divergenceProblem }
        // After all topics have failed over, the problems that the coordinator had while it was copying no longer
        // matter.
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
