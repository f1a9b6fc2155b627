internal import Bytes
internal import Controller
internal import Coordinators
internal import Groups
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for StreamsGroupHeartbeat (v0 and v1), with which a member joins, stays in or leaves a streams group
/// (KIP-1071). It requires `streams.version` 1 or later, and `streams` in `group.coordinator.rebalance.protocols`.
///
/// - v1: widens the acceptable recovery lag to 64 bits and can return the MISSING_CLIENT_TAGS status. It can also
///   request a topology description (KIP-1331). A member that uses v0 receives no warm-up tasks.
enum StreamsGroupHeartbeatHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: StreamsGroupHeartbeatRequest = try scope.request()
        let context = scope.context
        guard scope.shard.coordinatorManager.servesStreamsGroups else {
            context.respond(response(.error(.unsupportedVersion)))
            return
        }
        if let message = wire.topology.flatMap(validationError) {
            context.respond(response(.error(.streamsInvalidTopology, message)))
            return
        }
        let request = StreamsHeartbeat(
            wire, version: context.version, from: GroupClientInfo(of: scope))
        let access = scope.access
        scope.shard.coordinatorManager.withGroupCoordinator(request.groupID) { error in
            context.respond(response(request.validationReply ?? .error(error)))
        } _: { coordinator in
            // Statuses and endpoints name topics of the stored topology, which the request need not contain.
            guard
                wire.memberEpoch < 0
                    || access.mayDescribe(
                        topics: Array(coordinator.stateMachine.topics(ofStreams: request.groupID)))
            else {
                context.respond(response(.error(.topicAuthorizationFailed)))
                return
            }
            coordinator.handle(request.groupID) { [weak coordinator] reply in
                let reply =
                    coordinator?.creatingMissingTopics(reply, of: request.groupID, access) ?? reply
                var response = Self.response(reply)
                if context.version == 0 { response.topologyDescriptionRequired = false }
                context.respond(response)
            } _: { stateMachine, ticket, now, time in
                stateMachine.heartbeat(request, ticket, now: now, time: time)
            }
        }
    }

    /// Returns an error message if the topology uses an internal topic or an invalid topic name.
    private static func validationError(in topology: StreamsGroupHeartbeatRequest.Topology)
        -> String?
    {
        let names = Set(topology.topics).sorted()
        let prohibited = names.filter(InternalTopics.contains)
        if !prohibited.isEmpty {
            return "Use of Kafka internal topics \(prohibited.joined(separator: ",")) in a Kafka "
                + "Streams topology is prohibited."
        }
        let invalid = names.filter { TopicNameValidator.validationError(in: $0) != nil }
        return invalid.isEmpty
            ? nil : "Topic names \(invalid.joined(separator: ",")) are not valid topic names."
    }

    private static func response(_ reply: GroupReply) -> StreamsGroupHeartbeatResponse {
        var response = StreamsGroupHeartbeatResponse()
        switch reply {
        case .streams(let result):
            response.memberID = result.memberID
            response.memberEpoch = result.epoch
            response.heartbeatIntervalMs = Int32(clamping: result.interval.inMilliseconds)
            response.acceptableRecoveryLagLegacy = Int32(clamping: result.acceptableLag)
            response.acceptableRecoveryLag = result.acceptableLag
            response.taskOffsetIntervalMs = Int32(clamping: result.offsetInterval.inMilliseconds)
            response.status = result.statuses.map {
                .init(statusCode: $0.kind.rawValue, statusDetail: $0.detail)
            }
            response.activeTasks = result.tasks.map { .init($0.active) }
            response.standbyTasks = result.tasks.map { .init($0.standby) }
            response.warmupTasks = result.tasks.map { .init($0.warmup) }
            response.topologyDescriptionRequired = result.requestsTopologyDescription
            response.endpointInformationEpoch = result.endpointEpoch
            response.partitionsByUserEndpoint = result.endpoints?.map { .init($0) }
        case .error(let error, let message):
            response.errorCode = error
            response.errorMessage = message
        case .joined, .synced, .left, .offsets, .heartbeat:
            preconditionFailure("Unexpected coordinator reply to StreamsGroupHeartbeat.")
        }
        return response
    }
}
