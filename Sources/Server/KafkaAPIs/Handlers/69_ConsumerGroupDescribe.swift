internal import Bytes
internal import Coordinators
internal import Groups
internal import InternalRecords
internal import Metadata
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for ConsumerGroupDescribe (v0 and v1), which returns the members, epochs and assignments of consumer
/// groups (KIP-848).
///
/// - v1: returns whether each member uses the classic or the consumer protocol (KIP-1099).
enum ConsumerGroupDescribeHandler {
    typealias Group = ConsumerGroupDescribeResponse.DescribedGroup

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: ConsumerGroupDescribeRequest = try scope.request()
        let context = scope.context
        let groups = scope.limitingRepeats(wire.groupIDs)
        let wantsHistory = GroupHistory.isRequested(by: wire.unknownTaggedFields)
        let image = scope.shard.context.image
        let access = scope.access
        GroupCoordinatorQuery<Group>.run(on: scope.shard.coordinatorManager, groups) {
            index, error in
            var described = Group()
            described.groupID = groups[index]
            described.errorCode = error
            return described
        } query: { coordinator, index, reply in
            let group = groups[index]
            coordinator.whenCommitted(group) { error in
                var described = Group()
                described.groupID = group
                described.errorCode = error
                if error == .none {
                    described.populate(coordinator.stateMachine.describeConsumer(group), image)
                    guard access.canSee(topics: described.topicNames) else {
                        return reply(
                            Group(
                                errorCode: .topicAuthorizationFailed,
                                errorMessage: RequestAuthorizer.hiddenTopicsMessage, groupID: group)
                        )
                    }
                    if wire.includeAuthorizedOperations {
                        described.authorizedOperations = access.operations(onGroup: group)
                    }
                    described.unknownTaggedFields = GroupHistory.fields(
                        coordinator.stateMachine.history(of: group), isRequested: wantsHistory)
                }
                reply(described)
            }
        } finish: { described in
            var response = ConsumerGroupDescribeResponse()
            response.groups = described
            context.respond(response)
        }
    }
}

extension ConsumerGroupDescribeResponse.DescribedGroup {
    /// The names of all topics that appear in the group's description.
    fileprivate var topicNames: [Identifier] {
        members.flatMap { member in
            member.subscribedTopicNames + member.assignment.topicPartitions.map(\.topicName)
                + member.targetAssignment.topicPartitions.map(\.topicName)
        }
    }

    fileprivate mutating func populate(_ found: DescribedConsumerGroup?, _ image: MetadataImage) {
        guard let found else {
            errorCode = .groupIdNotFound
            errorMessage = "Group \(groupID) not found."
            return
        }
        groupState = found.state
        groupEpoch = found.epoch
        assignmentEpoch = found.targetEpoch
        assignorName = found.assignor
        members = found.members.map { member in
            var described = ConsumerGroupDescribeResponse.Member()
            described.memberID = member.id
            described.instanceID = member.instanceID
            described.rackID = member.rackID
            described.memberEpoch = member.epoch
            described.clientID = member.client.id
            described.clientHost = member.client.host
            described.subscribedTopicNames = member.topics
            described.subscribedTopicRegex = member.pattern
            described.assignment = .init(member.assigned, image)
            described.targetAssignment = .init(member.target, image)
            described.memberType = member.isClassic ? 0 : 1
            return described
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
