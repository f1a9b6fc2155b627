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
        let exchange = scope.exchange
        let groups = scope.limitingRepeats(wire.groupIDs)
        let finish = { (shown: [Group]) in
            var response = ShareGroupDescribeResponse()
            response.groups = shown
            exchange.respond(response)
        }
        guard scope.shard.context.servesShareGroups else {
            finish(groups.map { Group(errorCode: .unsupportedVersion, groupID: $0) })
            return
        }
        let wantsHistory = GroupHistory.isAsked(by: wire.unknownTaggedFields)
        let image = scope.shard.context.image
        let access = scope.access
        GroupQuery<Group>.run(on: scope.shard.coordinatorManager, groups) { index, error in
            Group(errorCode: error, groupID: groups[index])
        } ask: { coordinator, index, reply in
            let group = groups[index]
            coordinator.whenCommitted(group) { error in
                var shown = Group(errorCode: error, groupID: group)
                if error == .none {
                    shown.show(coordinator.mind.describeShare(group), image)
                    guard access.canSee(topics: shown.topicNames) else {
                        return reply(
                            Group(
                                errorCode: .topicAuthorizationFailed,
                                errorMessage: Access.hiddenTopicsMessage, groupID: group))
                    }
                    if wire.includeAuthorizedOperations {
                        shown.authorizedOperations = access.operations(onGroup: group)
                    }
                    shown.unknownTaggedFields = GroupHistory.fields(
                        coordinator.mind.history(of: group), isAsked: wantsHistory)
                }
                reply(shown)
            }
        } finish: {
            finish($0)
        }
    }
}

extension ShareGroupDescribeResponse.DescribedGroup {
    /// Every topic that the description names.
    fileprivate var topicNames: [Identifier] {
        members.flatMap { $0.subscribedTopicNames + $0.assignment.topicPartitions.map(\.topicName) }
    }

    fileprivate mutating func show(_ found: ShareDescription?, _ image: MetadataImage) {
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
            var shown = ShareGroupDescribeResponse.Member()
            shown.memberID = member.id
            shown.rackID = member.rackID
            shown.memberEpoch = member.epoch
            shown.clientID = member.client.id
            shown.clientHost = member.client.host
            shown.subscribedTopicNames = member.topics
            shown.assignment.topicPartitions = member.assigned.inOrder.compactMap { topic in
                guard let name = image.topic(topic.id)?.name else { return nil }
                return .init(
                    topicID: topic.id.uuid, topicName: name, partitions: topic.partitions)
            }
            return shown
        }
    }
}
