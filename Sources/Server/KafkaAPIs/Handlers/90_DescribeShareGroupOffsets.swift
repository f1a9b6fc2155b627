internal import Bytes
internal import Coordinators
internal import Groups
internal import Metadata
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for DescribeShareGroupOffsets (v0 and v1), which returns the start offsets of share groups (KIP-932).
///
/// - v1: returns the lag of each partition (KIP-1226).
enum DescribeShareGroupOffsetsHandler {
    typealias RequestedGroup = DescribeShareGroupOffsetsRequest
        .DescribeShareGroupOffsetsRequestGroup
    typealias Group = DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseGroup
    typealias Topic = DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseTopic

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: DescribeShareGroupOffsetsRequest = try scope.request()
        let context = scope.context
        let requestedGroups = scope.droppingExcessDuplicates(wire.groups) {
            $0.topics == nil ? $0.groupID : nil
        }
        let access = scope.access
        let finish = { (groups: [Group]) in
            context.respond(DescribeShareGroupOffsetsResponse(groups: groups))
        }
        guard scope.shard.context.servesShareGroups else {
            finish(requestedGroups.map { errorEntry($0, .unsupportedVersion) })
            return
        }
        let shard = scope.shard
        GroupCoordinatorQuery<Group>.run(
            on: shard.coordinatorManager, requestedGroups.map(\.groupID)
        ) { index, error in
            errorEntry(requestedGroups[index], error)
        } query: { coordinator, index, reply in
            let requestedGroup = requestedGroups[index]
            coordinator.whenCommitted(requestedGroup.groupID) { error in
                guard error == .none else { return reply(errorEntry(requestedGroup, error)) }
                let topics =
                    listedTopics(of: requestedGroup, coordinator.context.image, access)
                    ?? initializedTopics(to: coordinator, requestedGroup.groupID).filter {
                        access.canSee(.topic, $0.name)
                    }
                describe(requestedGroup.groupID, topics, coordinator.coordinatorManager, reply)
            }
        } finish: { groups in
            // As in Kafka, any broker describes the partitions that a request lists.
            let results = ResultCollector<Group>(count: groups.count, finish: finish)
            for (index, group) in groups.enumerated() {
                guard group.errorCode == .notCoordinator,
                    let topics = listedTopics(
                        of: requestedGroups[index], shard.context.image, access)
                else {
                    results.record(index, group)
                    continue
                }
                describe(group.groupID, topics, shard.coordinatorManager) {
                    results.record(index, $0)
                }
            }
        }
    }

    private static func errorEntry(_ requestedGroup: RequestedGroup, _ error: ErrorCode) -> Group {
        Group(groupID: requestedGroup.groupID, errorCode: error)
    }

    /// Returns the topics that the request lists for a group, or nil if it selects all topics of the group. As in
    /// Kafka, the existing topics come first and have each partition once.
    private static func listedTopics(
        of requestedGroup: RequestedGroup, _ image: MetadataImage, _ access: RequestAuthorizer?
    ) -> [RequestedTopic]? {
        let topics = requestedGroup.topics?.map { topic in
            let isAllowed = access.mayDescribe(topic: topic.topicName)
            return RequestedTopic(
                name: topic.topicName, id: isAllowed ? image.topicID(named: topic.topicName) : nil,
                partitions: topic.partitions, error: isAllowed ? .none : .topicAuthorizationFailed)
        }
        guard let topics else { return nil }
        let existing = topics.filter { $0.id != nil }.partitionMap(\.name, \.partitions) { $0 }
        let unknown = topics.filter { $0.id == nil && $0.error == .none }
        return existing + unknown + topics.filter { $0.error != .none }
    }

    private static func describe(
        _ group: Identifier, _ topics: [RequestedTopic], _ manager: CoordinatorManager,
        _ reply: @escaping (Group) -> Void
    ) {
        let keys = topics.flatMap { topic in
            topic.id.map { id in topic.partitions.map { PartitionKey(id, $0) } } ?? []
        }
        manager.findOffsets(ofShare: group, keys) { found in
            reply(
                Group(groupID: group, topics: topics.map { $0.makeEntry(found) }))
        }
    }

    /// Returns all partitions for which the group has initialized share state.
    private static func initializedTopics(to coordinator: GroupCoordinator, _ group: Identifier)
        -> [RequestedTopic]
    {
        let image = coordinator.context.image
        let partitions = coordinator.stateMachine.initializedPartitions(of: group) ?? PartitionSet()
        return partitions.sortedByTopic.compactMap { topic in
            image.topic(topic.id).map {
                RequestedTopic(name: $0.name, id: topic.id, partitions: topic.partitions)
            }
        }
    }

    /// A requested topic and its partitions. `id` is nil if the topic does not exist or the client may not describe it.
    private struct RequestedTopic {
        let name: Identifier
        let id: TopicID?
        var partitions: [Int32]
        var error = ErrorCode.none

        func makeEntry(_ found: [PartitionKey: ShareGroupOffset]) -> Topic {
            Topic(
                topicName: name, topicID: (id ?? .zero).uuid,
                partitions: partitions.map { number in
                    let offset =
                        id.flatMap { found[PartitionKey($0, number)] }
                        ?? ShareGroupOffset(error: error)
                    return .init(
                        partitionIndex: number, startOffset: offset.startOffset,
                        leaderEpoch: offset.leaderEpoch, lag: offset.lag, errorCode: offset.error)
                })
        }
    }
}
