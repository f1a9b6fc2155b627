internal import Metadata
internal import Model

/// Computation of a streams group's target assignment.
extension StreamsGroup {
    /// Computes the target assignment for the current group epoch.
    ///
    /// - Parameter progress: The reported task offsets, by member. A member that has sent no heartbeat to this
    ///   coordinator yet has no entry, and is assumed to report offsets.
    func target(
        _ plan: ConfiguredTopology, _ assignmentConfig: StreamsAssignmentConfig,
        progress: [Identifier: StreamsTaskProgress], _ number: UInt64 = 0
    ) -> TargetAssignment<StreamsTasks> {
        let members = sortedMembers
        let threads = members.map { member in
            let reported = progress[member.id] ?? StreamsTaskProgress()
            return AssignableStreamsMember(
                id: member.id, processID: member.processID, tags: member.tags,
                current: target[member.id] ?? StreamsTasks(),
                caughtUp: reported.caughtUpTasks(
                    among: member.assigned, acceptableLag: assignmentConfig.acceptableLag),
                reportsOffsets: reported.reportsOffsets)
        }
        let balanced = StickyTaskAssignor(threads).result(
            plan.subtopologies, standbyCount: assignmentConfig.standbys, tags: assignmentConfig.tags
        )
        let shares = AssignmentRefiner(threads).refine(
            balanced, plan.subtopologies, warmupsMax: assignmentConfig.warmups)
        var result = TargetAssignment<StreamsTasks>(group: id, number: number, epoch: epoch)
        for member in members {
            result.setAssignment(
                shares[member.id] ?? StreamsTasks(), to: member.id, member.instanceID)
        }
        return result
    }

    /// Returns true if the group is large enough for its target assignment to be computed off the event loop, and
    /// offloading is enabled (KIP-1263). The cost is estimated as members times tasks.
    func isOffloaded(
        _ plan: ConfiguredTopology, _ image: MetadataImage, _ settings: StreamsGroupSettings
    ) -> Bool {
        guard !members.isEmpty else { return false }
        let own = image.canonicalConfig(
            "streams.assignor.offload.enable", of: ConfigResource(.group, id))
        guard own.map({ $0 == "true" }) ?? settings.isOffloadEnabled else {
            return false
        }
        return members.count * plan.subtopologies.reduce(0) { $0 + Int($1.taskCount) }
            >= settings.offloadThreshold
    }
}
