internal import Metadata
public import Model

/// The description of a consumer group in a ConsumerGroupDescribe response.
public struct DescribedConsumerGroup: Equatable, Sendable {
    public struct Member: Equatable, Sendable {
        public let id: Identifier
        public let instanceID: Identifier?
        public let rackID: Identifier?
        public let epoch: Int32
        public let client: GroupClientInfo
        public let topics: [Identifier]
        public let pattern: Identifier?
        /// The partitions that the member owns, including the partitions that it has not revoked yet.
        public let assigned: PartitionSet
        public let target: PartitionSet
        public let isClassic: Bool
    }

    public let state: String
    public let epoch: Int32
    public let targetEpoch: Int32
    public let assignor: String
    public let members: [Member]

    init(_ group: ConsumerGroup, _ settings: GroupSettings) {
        state = group.state
        epoch = group.epoch
        targetEpoch = group.targetEpoch
        assignor = group.assignor(settings).rawValue
        members = group.sortedMembers.map { member in
            Member(
                id: member.id, instanceID: member.instanceID, rackID: member.rackID,
                epoch: member.epoch, client: member.client, topics: member.topics,
                pattern: member.pattern, assigned: member.assigned.union(member.revoking),
                target: group.target[member.id] ?? PartitionSet(),
                isClassic: member.classic != nil)
        }
    }
}
