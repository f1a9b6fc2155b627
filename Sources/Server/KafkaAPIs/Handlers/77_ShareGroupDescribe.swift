internal import Bytes
internal import Coordinators
internal import Groups
internal import Metadata
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for ShareGroupDescribe (v1), which describes share groups and their members (KIP-932). A client can
/// request the rebalance history with an extension field.
enum ShareGroupDescribeHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: ShareGroupDescribeRequest = try scope.request()
        let image = scope.shard.context.image
        scope.describeGroups(
            request, into: \.groups, isSupported: scope.shard.context.servesShareGroups
        ) { group, coordinator in
            guard let found = coordinator.stateMachine.describeShare(group.groupID) else {
                return group.setNotFound(asGroupOfType: "share", in: coordinator)
            }
            group.populate(found, image)
        }
    }
}

extension ShareGroupDescribeRequest: GroupDescribeRequest {}

extension ShareGroupDescribeResponse.DescribedGroup: GroupDescription {
    var topicNames: [Identifier] {
        members.flatMap { $0.assignment.topicPartitions.map(\.topicName) }
    }

    var subscribedTopics: Set<Identifier> { Set(members.flatMap(\.subscribedTopicNames)) }

    mutating func removeSubscriptions(to topics: Set<Identifier>) {
        for index in members.indices {
            members[index].subscribedTopicNames.removeAll(where: topics.contains)
        }
    }

    fileprivate mutating func populate(_ found: DescribedShareGroup, _ image: MetadataImage) {
        groupState = found.state
        groupEpoch = found.epoch
        assignmentEpoch = found.targetEpoch
        assignorName = found.assignor
        members = found.members.map { member in
            var described = ShareGroupDescribeResponse.Member(
                memberID: member.id, rackID: member.rackID, memberEpoch: member.epoch,
                clientID: member.client.id, clientHost: member.client.host,
                subscribedTopicNames: member.topics)
            described.assignment.topicPartitions = member.assigned.sortedByTopic.compactMap {
                topic in
                guard let name = image.topic(topic.id)?.name else { return nil }
                return .init(topicID: topic.id.uuid, topicName: name, partitions: topic.partitions)
            }
            return described
        }
    }
}
