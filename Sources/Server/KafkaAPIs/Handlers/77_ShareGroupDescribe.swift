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

/// The handler for ShareGroupDescribe (v1), which describes share groups and their members (KIP-932). A client can
/// request the rebalance history with a Martlet-specific tagged field.
enum ShareGroupDescribeHandler {
    typealias Group = ShareGroupDescribeResponse.DescribedGroup

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: ShareGroupDescribeRequest = try scope.request()
        let context = scope.context
        let groups = scope.limitingRepeats(wire.groupIDs)
        let finish = { (described: [Group]) in
            var response = ShareGroupDescribeResponse()
            response.groups = described
            context.respond(response)
        }
        guard scope.shard.context.servesShareGroups else {
            finish(groups.map { Group(errorCode: .unsupportedVersion, groupID: $0) })
            return
        }
        let wantsHistory = GroupHistory.isRequested(by: wire.unknownTaggedFields)
        let image = scope.shard.context.image
        let access = scope.access
        GroupCoordinatorQuery<Group>.run(on: scope.shard.coordinatorManager, groups) {
            index, error in
            Group(errorCode: error, groupID: groups[index])
        } query: { coordinator, index, reply in
            let group = groups[index]
            coordinator.whenCommitted(group) { error in
                var described = Group(errorCode: error, groupID: group)
                if error == .none {
                    described.populate(coordinator.stateMachine.describeShare(group), image)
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
        } finish: {
            finish($0)
        }
    }
}

extension ShareGroupDescribeResponse.DescribedGroup {
    /// The names of all topics that appear in the group's description.
    fileprivate var topicNames: [Identifier] {
        members.flatMap { $0.subscribedTopicNames + $0.assignment.topicPartitions.map(\.topicName) }
    }

    fileprivate mutating func populate(_ found: DescribedShareGroup?, _ image: MetadataImage) {
        guard let found else {
            errorCode = groupID.isEmpty ? .invalidGroupId : .groupIdNotFound
            errorMessage = "Group \(groupID) is not a share group."
            return
        }
        groupState = found.state
        groupEpoch = found.epoch
        assignmentEpoch = found.targetEpoch
        assignorName = found.assignor
        members = found.members.map { member in
            var described = ShareGroupDescribeResponse.Member()
            described.memberID = member.id
            described.rackID = member.rackID
            described.memberEpoch = member.epoch
            described.clientID = member.client.id
            described.clientHost = member.client.host
            described.subscribedTopicNames = member.topics
            described.assignment.topicPartitions = member.assigned.sortedByTopic.compactMap {
                topic in
                guard let name = image.topic(topic.id)?.name else { return nil }
                return .init(
                    topicID: topic.id.uuid, topicName: name, partitions: topic.partitions)
            }
            return described
        }
    }
}
