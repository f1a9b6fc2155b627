internal import Metadata
internal import Model

/// Computation of a consumer group's target assignment.
extension ConsumerGroup {
    /// Computes the target assignment for the current group epoch.
    func target(
        _ image: MetadataImage, _ assignor: ConsumerAssignor, _ number: UInt64 = 0
    ) -> TargetAssignment<PartitionSet> {
        let topics = assignableTopics(in: image)
        let ids = Dictionary(uniqueKeysWithValues: topics.map { ($0.name, $0.id) })
        let members = sortedMembers.map { member in
            AssignableMember(
                id: member.id, instanceID: member.instanceID, rack: member.rackID,
                topics: Set(self.topics(of: member).compactMap { ids[$0] }),
                current: target[member.id] ?? PartitionSet())
        }
        let assignments = assignor.assign(members, topics)
        var result = TargetAssignment<PartitionSet>(group: id, number: number, epoch: epoch)
        for member in members {
            result.setAssignment(
                assignments[member.id] ?? PartitionSet(), to: member.id, member.instanceID)
        }
        return result
    }

    /// Estimates the cost of computing the target assignment as members times subscribed partitions.
    func targetSize(in image: MetadataImage) -> Int {
        members.count
            * subscribedTopics.reduce(0) { $0 + (image.topic(named: $1)?.partitionCount ?? 0) }
    }

    /// Returns true if the group is large enough for its target assignment to be computed off the event loop, and
    /// offloading is enabled (KIP-1263).
    func isOffloaded(_ image: MetadataImage, _ settings: ConsumerGroupSettings) -> Bool {
        guard !members.isEmpty else { return false }
        let own = image.canonicalConfig(
            "consumer.assignor.offload.enable", of: ConfigResource(.group, id))
        guard own.map({ $0 == "true" }) ?? settings.isOffloadEnabled else {
            return false
        }
        return targetSize(in: image) >= settings.offloadThreshold
    }
}
