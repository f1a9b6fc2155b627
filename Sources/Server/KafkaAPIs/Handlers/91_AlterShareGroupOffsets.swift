internal import Bytes
internal import Coordinators
internal import Groups
internal import Metadata
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for AlterShareGroupOffsets (v0), which sets the start offsets of an empty share group (KIP-932).
enum AlterShareGroupOffsetsHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: AlterShareGroupOffsetsRequest = try scope.request()
        let context = scope.context
        let image = scope.shard.context.image
        guard scope.shard.context.servesShareGroups else {
            context.respond(response(.error(.unsupportedVersion), wire, image))
            return
        }
        let offsets = wire.topics.map { topic in
            ShareStartOffsets(
                topic.topicName,
                topic.partitions.map { (index: $0.partitionIndex, offset: Offset($0.startOffset)) })
        }
        scope.submit(toGroup: wire.groupID) { reply in
            response(reply, wire, image)
        } operation: { stateMachine, ticket, now, time in
            stateMachine.alter(wire.groupID, to: offsets, ticket, now: now, time: time)
        }
    }

    private static func response(
        _ reply: GroupReply, _ wire: AlterShareGroupOffsetsRequest, _ image: MetadataImage
    ) -> AlterShareGroupOffsetsResponse {
        let codes = OffsetErrorCodes(reply)
        var response = AlterShareGroupOffsetsResponse(
            errorCode: codes.topLevel, errorMessage: codes.message)
        guard codes.topLevel == .none else { return response }
        var index = 0
        let topics = wire.topics.map { topic in
            AlterShareGroupOffsetsResponse.AlterShareGroupOffsetsResponseTopic(
                topicName: topic.topicName,
                topicID: (image.topicID(named: topic.topicName) ?? .zero).uuid,
                partitions: topic.partitions.map { partition in
                    defer { index += 1 }
                    return .init(partitionIndex: partition.partitionIndex, errorCode: codes[index])
                })
        }
        let unknown = topics.filter { !image.hasTopic(of: $0) && !$0.partitions.isEmpty }
        response.responses = (unknown + topics.filter(image.hasTopic)).mergedByTopic
        return response
    }
}
