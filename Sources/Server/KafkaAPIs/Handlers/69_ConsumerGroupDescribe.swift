internal import Bytes
internal import Coordinators
internal import Groups
internal import Metadata
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for ConsumerGroupDescribe (v0 and v1), which returns the members, epochs and assignments of consumer
/// groups (KIP-848). Every group fails with UNSUPPORTED_VERSION while the consumer protocol is disabled.
///
/// - v1: returns whether each member uses the classic or the consumer protocol (KIP-1099).
enum ConsumerGroupDescribeHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: ConsumerGroupDescribeRequest = try scope.request()
        let image = scope.shard.context.image
        scope.describeGroups(
            request, into: \.groups,
            isSupported: scope.shard.coordinatorManager.servesConsumerGroups
        ) { group, coordinator in
            guard let found = coordinator.stateMachine.describeConsumer(group.groupID) else {
                return group.setNotFound(asGroupOfType: "consumer", in: coordinator)
            }
            group.populate(found, image)
        }
    }
}

extension ConsumerGroupDescribeRequest: GroupDescribeRequest {}

extension ConsumerGroupDescribeResponse.DescribedGroup: GroupDescription {
    var topicNames: [Identifier] {
        members.flatMap { member in
            member.assignment.topicPartitions.map(\.topicName)
                + member.targetAssignment.topicPartitions.map(\.topicName)
        }
    }

    var subscribedTopics: Set<Identifier> { Set(members.flatMap(\.subscribedTopicNames)) }

    mutating func removeSubscriptions(to topics: Set<Identifier>) {
        for index in members.indices {
            members[index].subscribedTopicNames.removeAll(where: topics.contains)
        }
    }

    fileprivate mutating func populate(_ found: DescribedConsumerGroup, _ image: MetadataImage) {
        groupState = found.state
        groupEpoch = found.epoch
        assignmentEpoch = found.targetEpoch
        assignorName = found.assignor
        members = found.members.map { member in
            ConsumerGroupDescribeResponse.Member(
                memberID: member.id, instanceID: member.instanceID, rackID: member.rackID,
                memberEpoch: member.epoch, clientID: member.client.id,
                clientHost: member.client.host, subscribedTopicNames: member.topics,
                subscribedTopicRegex: member.pattern ?? "",
                assignment: .init(member.assigned, image),
                targetAssignment: .init(member.target, image), memberType: member.isClassic ? 0 : 1)
        }
    }
}

extension ConsumerGroupDescribeResponse.Assignment {
    fileprivate init(_ set: PartitionSet, _ image: MetadataImage) {
        self.init()
        topicPartitions = set.sortedByTopic.compactMap { topic in
            guard let name = image.topic(topic.id)?.name else { return nil }
            return .init(topicID: topic.id.uuid, topicName: name, partitions: topic.partitions)
        }
    }
}
