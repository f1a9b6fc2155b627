internal import Bytes
internal import Coordinators
internal import Groups
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for StreamsGroupTopologyDescriptionUpdate (v0), with which a member of a streams group stores the
/// description of its topology (KIP-1331). Kafka passes the description to a plug-in, and Martlet stores it with the
/// group.
enum StreamsTopologyDescriptionHandler {
    private typealias Request = StreamsGroupTopologyDescriptionUpdateRequest

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: Request = try scope.request()
        let context = scope.context
        let respond: @Sendable (ErrorCode, String?) -> Void = { error, message in
            context.respond(
                StreamsGroupTopologyDescriptionUpdateResponse(
                    errorCode: error, errorMessage: message))
        }
        guard scope.shard.coordinatorManager.servesStreamsGroups else {
            return respond(.unsupportedVersion, nil)
        }
        if let message = validationError(in: wire.topologyDescription) {
            return respond(.invalidRequest, message)
        }
        var writer = ByteWriter(capacity: 1024)
        do {
            try wire.topologyDescription.encode(to: &writer, version: 0)
        } catch {
            return respond(.invalidRequest, "The topology description cannot be stored: \(error)")
        }
        let request = TopologyDescriptionUpdate(
            groupID: wire.groupID, memberID: wire.memberID, topologyEpoch: wire.topologyEpoch,
            description: writer.finish())
        scope.shard.coordinatorManager.withGroupCoordinator(wire.groupID) { error in
            respond(error, nil)
        } _: { coordinator in
            coordinator.handle(wire.groupID) { reply in
                guard case .error(let error, let message) = reply else {
                    preconditionFailure("Unexpected coordinator reply to a topology description.")
                }
                respond(error, message)
            } _: { stateMachine, ticket, now, time in
                stateMachine.updateTopologyDescription(request, ticket, now: now, time: time)
            }
        }
    }

    /// Returns an error message if a topology node has a type that clients cannot read.
    private static func validationError(in description: Request.TopologyDescription) -> String? {
        let nodes = description.subtopologies.flatMap(\.nodes)
        if let node = nodes.first(where: { TopologyNodeType(rawValue: $0.nodeType) == nil }) {
            return "The topology description has a node of the unknown type \(node.nodeType)."
        }
        let areGlobalStoresValid = description.globalStores.allSatisfy {
            TopologyNodeType(rawValue: $0.source.nodeType) == .source
                && TopologyNodeType(rawValue: $0.processor.nodeType) == .processor
        }
        return areGlobalStoresValid ? nil : "A global store must have a source and a processor."
    }
}
