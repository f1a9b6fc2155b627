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
    typealias Question = DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestGroup
    typealias Group = DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseGroup
    typealias Topic = DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseTopic

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: DescribeShareGroupOffsetsRequest = try scope.request()
        let exchange = scope.exchange
        let questions = scope.limitingRepeats(wire.groups) { $0.topics == nil ? $0.groupID : nil }
        let access = scope.access
        let finish = { (groups: [Group]) in
            var response = DescribeShareGroupOffsetsResponse()
            response.groups = groups
            exchange.respond(response)
        }
        guard scope.shard.context.servesShareGroups else {
            finish(questions.map { refusal($0, .unsupportedVersion) })
            return
        }
        GroupQuery<Group>.run(on: scope.shard.coordinatorManager, questions.map(\.groupID)) { index, error in
            refusal(questions[index], error)
        } ask: { coordinator, index, reply in
            let question = questions[index]
            coordinator.whenCommitted(question.groupID) { error in
                guard error == .none else { return reply(refusal(question, error)) }
                describe(question, coordinator, access, reply)
            }
        } finish: {
            finish($0)
        }
    }

    private static func refusal(_ question: Question, _ error: ErrorCode) -> Group {
        var group = Group()
        group.groupID = question.groupID
        group.errorCode = error
        return group
    }

    private static func describe(
        _ question: Question, _ coordinator: GroupCoordinator, _ access: Access?,
        _ reply: @escaping (Group) -> Void
    ) {
        let topics =
            question.topics?.map { topic in
                let isAllowed = access.mayDescribe(topic: topic.topicName)
                return Asked(
                    name: topic.topicName,
                    id: isAllowed ? coordinator.context.image.topicID(named: topic.topicName) : nil,
                    partitions: topic.partitions,
                    error: isAllowed ? .none : .topicAuthorizationFailed)
            } ?? known(to: coordinator, question.groupID).filter { access.canSee(.topic, $0.name) }
        let keys = topics.flatMap { topic in
            topic.id.map { id in topic.partitions.map { PartitionKey(id, $0) } } ?? []
        }
        coordinator.coordinatorManager.findOffsets(ofShare: question.groupID, keys) { found in
            var group = Group()
            group.groupID = question.groupID
            group.topics = topics.map { $0.shown(found) }
            reply(group)
        }
    }

    /// Returns all partitions for which the group has initialized share state.
    private static func known(to coordinator: GroupCoordinator, _ group: Identifier) -> [Asked] {
        let image = coordinator.context.image
        let partitions = coordinator.mind.initializedPartitions(of: group) ?? PartitionSet()
        return partitions.inOrder.compactMap { topic in
            image.topic(topic.id).map {
                Asked(name: $0.name, id: topic.id, partitions: topic.partitions)
            }
        }
    }

    /// A requested topic and its partitions. `id` is nil if the topic does not exist or the client may not describe it.
    private struct Asked {
        let name: Identifier
        let id: TopicID?
        let partitions: [Int32]
        var error = ErrorCode.none

        func shown(_ found: [PartitionKey: ShareGroupOffset]) -> Topic {
            var topic = Topic()
            topic.topicName = name
            topic.topicID = (id ?? .zero).uuid
            topic.partitions = partitions.map { number in
                let place =
                    id.flatMap { found[PartitionKey($0, number)] } ?? ShareGroupOffset(error: error)
                return .init(
                    partitionIndex: number, startOffset: place.startOffset,
                    leaderEpoch: place.leaderEpoch, lag: place.lag, errorCode: place.error)
            }
            return topic
        }
    }
}
