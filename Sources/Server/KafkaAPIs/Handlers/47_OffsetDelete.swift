internal import Bytes
internal import Coordinators
internal import Groups
internal import Metadata
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for OffsetDelete (v0), which deletes a group's committed offsets for topics to which the group is not
/// subscribed (KIP-496).
enum OffsetDeleteHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: OffsetDeleteRequest = try scope.request()
        let image = scope.shard.context.image
        let isKnown = wire.topics.flatMap { topic in
            topic.partitions.map {
                image.topic(named: topic.name)?.partition($0.partitionIndex) != nil
            }
        }
        let requested = wire.topics.flatMap { topic in
            topic.partitions.map { TopicPartition(topic.name, $0.partitionIndex) }
        }
        let known = zip(requested, isKnown).filter(\.1).map(\.0)
        scope.submit(toGroup: wire.groupID) { reply in
            var response = Self.response(reply, wire, isKnown)
            response.topics = response.topics.withUnknownPartitionsFirst(
                topicExists: image.hasTopic)
            return response
        } operation: { stateMachine, ticket, now, time in
            stateMachine.deleteOffsets(of: wire.groupID, known, ticket, now: now, time: time)
        }
    }

    private static func response(
        _ reply: GroupReply, _ wire: OffsetDeleteRequest, _ isKnown: [Bool]
    ) -> OffsetDeleteResponse {
        let codes = OffsetErrorCodes(reply)
        var response = OffsetDeleteResponse(errorCode: codes.topLevel)
        guard codes.topLevel == .none else { return response }
        var index = 0
        var codeIndex = 0
        response.topics = wire.topics.map { topic in
            .init(
                name: topic.name,
                partitions: topic.partitions.map { partition in
                    var error = ErrorCode.unknownTopicOrPartition
                    if isKnown[index] {
                        error = codes[codeIndex]
                        codeIndex += 1
                    }
                    index += 1
                    return .init(partitionIndex: partition.partitionIndex, errorCode: error)
                })
        }
        return response
    }
}
