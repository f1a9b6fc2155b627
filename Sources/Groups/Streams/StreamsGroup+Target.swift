internal import Metadata
internal import Model

/// Computation of a streams group's target assignment.
extension StreamsGroup {
    /// Computes the target assignment for the current group epoch.
    func target(
        _ plan: TopologyPlan, _ choices: StreamsChoices, _ number: UInt64 = 0
    ) -> TargetShares<StreamsTasks> {
        let members = membersInOrder
        let threads = members.map { member in
            AssignableThread(
                id: member.id, processID: member.processID, tags: member.tags,
                current: target[member.id] ?? StreamsTasks())
        }
        let shares = StickyTaskAssignment(threads).result(
            plan.parts, standbyCount: choices.standbys, tags: choices.tags)
        var made = TargetShares<StreamsTasks>(group: id, number: number, epoch: epoch)
        for member in members {
            made.give(shares[member.id] ?? StreamsTasks(), to: member.id, member.instanceID)
        }
        return made
    }

    /// Returns true if any current member was in the group when the computation of `target` started.
    func isAnyone(in target: TargetShares<StreamsTasks>) -> Bool {
        members.contains { target.share(of: $0.value.id, $0.value.instanceID) != nil }
    }

    /// Returns true if the group is large enough for its target assignment to be computed off the event loop, and
    /// offloading is enabled (KIP-1263). The cost is estimated as members times tasks.
    func isOffloaded(
        _ plan: TopologyPlan, _ image: MetadataImage, _ settings: StreamsGroupSettings
    ) -> Bool {
        guard !members.isEmpty else { return false }
        let own = image.config("streams.assignor.offload.enable", of: ConfigResource(.group, id))
        guard own.map({ $0.lowercased() == "true" }) ?? settings.offloads else { return false }
        return members.count * plan.parts.reduce(0) { $0 + Int($1.taskCount) }
            >= settings.offloadMin
    }
}
