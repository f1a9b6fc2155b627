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
        let exchange = scope.exchange
        let image = scope.shard.context.image
        guard scope.shard.context.servesShareGroups else {
            exchange.respond(response(.error(.unsupportedVersion), wire, image))
            return
        }
        let offsets = wire.topics.flatMap { topic in
            topic.partitions.map {
                ShareOffset(
                    TopicPartition(topic.topicName, $0.partitionIndex), Offset($0.startOffset))
            }
        }
        scope.shard.coordinatorManager.coordinate(wire.groupID) { error in
            exchange.respond(response(.error(error), wire, image))
        } _: { coordinator in
            coordinator.handle(wire.groupID) { reply in
                exchange.respond(response(reply, wire, image))
            } _: { mind, ticket, now, time in
                mind.alter(wire.groupID, to: offsets, ticket, now: now, time: time)
            }
        }
    }

    private static func response(
        _ reply: GroupReply, _ wire: AlterShareGroupOffsetsRequest, _ image: MetadataImage
    ) -> AlterShareGroupOffsetsResponse {
        let codes = OffsetCodes(reply)
        var response = AlterShareGroupOffsetsResponse()
        response.errorCode = codes.all
        response.errorMessage = codes.message
        guard codes.all == .none else { return response }
        var index = 0
        response.responses = wire.topics.map { topic in
            var shown = AlterShareGroupOffsetsResponse.AlterShareGroupOffsetsResponseTopic()
            shown.topicName = topic.topicName
            shown.topicID = (image.topicID(named: topic.topicName) ?? .zero).uuid
            shown.partitions = topic.partitions.map { partition in
                defer { index += 1 }
                return .init(partitionIndex: partition.partitionIndex, errorCode: codes[index])
            }
            return shown
        }
        return response
    }
}
