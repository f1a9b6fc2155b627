internal import Bytes
internal import Coordinators
internal import Groups
internal import Metadata
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for DeleteShareGroupOffsets (v0), which deletes an empty share group's offsets for the given topics
/// (KIP-932).
enum DeleteShareGroupOffsetsHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: DeleteShareGroupOffsetsRequest = try scope.request()
        let context = scope.context
        let image = scope.shard.context.image
        guard scope.shard.context.servesShareGroups else {
            context.respond(response(.error(.unsupportedVersion), wire, image))
            return
        }
        scope.submit(toGroup: wire.groupID) { reply in
            response(reply, wire, image)
        } operation: { stateMachine, ticket, now, time in
            stateMachine.deleteOffsets(
                ofShare: wire.groupID, wire.topics.map(\.topicName), ticket, now: now,
                time: time)
        }
    }

    private static func response(
        _ reply: GroupReply, _ wire: DeleteShareGroupOffsetsRequest, _ image: MetadataImage
    ) -> DeleteShareGroupOffsetsResponse {
        let codes = OffsetErrorCodes(reply)
        var response = DeleteShareGroupOffsetsResponse(
            errorCode: codes.topLevel, errorMessage: codes.message)
        guard codes.topLevel == .none else { return response }
        typealias Topic = DeleteShareGroupOffsetsResponse.DeleteShareGroupOffsetsResponseTopic
        let topics = wire.topics.enumerated().map { index, topic -> Topic in
            let id = image.topicID(named: topic.topicName)
            let hasNoOffsets = id != nil && codes[index] == .unknownTopicOrPartition
            return .init(
                topicName: topic.topicName, topicID: hasNoOffsets ? .zero : (id ?? .zero).uuid,
                errorCode: codes[index],
                errorMessage: hasNoOffsets ? "There is no offset information to delete." : nil)
        }
        // As in Kafka, a repeated topic has one result if its state is deleted, and one for each entry otherwise.
        response.responses =
            topics.filter { $0.errorCode == .unknownTopicOrPartition }
            + topics.filter { $0.errorCode != .unknownTopicOrPartition }.lastOfEach(\.topicName)
        return response
    }
}
