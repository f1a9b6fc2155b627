public import Model

/// The description of a share group in a ShareGroupDescribe response.
public struct DescribedShareGroup: Equatable, Sendable {
    public struct Member: Equatable, Sendable {
        public let id: Identifier
        public let rackID: Identifier?
        public let epoch: Int32
        public let client: GroupClientInfo
        public let topics: [Identifier]
        public let assigned: PartitionSet
    }

    public let state: String
    public let epoch: Int32
    public let targetEpoch: Int32
    public let assignor = "simple"
    public let members: [Member]

    init(_ group: ShareGroup) {
        state = group.state
        epoch = group.epoch
        // In Kafka, the assignment epoch of a group is 1 until its first target assignment.
        targetEpoch = max(group.targetEpoch, 1)
        members = group.sortedMembers.map { member in
            Member(
                id: member.id, rackID: member.rackID, epoch: member.epoch, client: member.client,
                topics: member.topics, assigned: member.assigned)
        }
    }
}
