internal import Bytes
internal import Controller
internal import Coordinators
internal import Groups
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for StreamsGroupHeartbeat (v0), with which a member joins, stays in or leaves a streams group
/// (KIP-1071). It requires `streams.version` 1 or later, and `streams` in `group.coordinator.rebalance.protocols`.
///
/// The handler ignores the task offsets in the request. Only v1 reports them completely, for warm-up tasks.
enum StreamsGroupHeartbeatHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: StreamsGroupHeartbeatRequest = try scope.request()
        let exchange = scope.exchange
        guard scope.shard.context.servesStreamsGroups else {
            exchange.respond(response(.error(.unsupportedVersion)))
            return
        }
        if let fault = wire.topology.flatMap(fault) {
            exchange.respond(response(.error(.streamsInvalidTopology, fault)))
            return
        }
        let request = StreamsHeartbeat(wire, from: GroupClient(of: scope))
        let access = scope.access
        scope.shard.coordinatorManager.coordinate(request.groupID) { error in
            exchange.respond(response(.error(error)))
        } _: { coordinator in
            guard coordinator.mind.settings.streams.isEnabled else {
                exchange.respond(response(.error(.unsupportedVersion)))
                return
            }
            // Statuses and endpoints name topics of the stored topology, which the request need not contain.
            guard
                wire.memberEpoch < 0
                    || access.canSee(
                        topics: Array(coordinator.mind.topics(ofStreams: request.groupID)))
            else {
                exchange.respond(response(.error(.topicAuthorizationFailed)))
                return
            }
            coordinator.handle(request.groupID) { [weak coordinator] reply in
                let reply = coordinator?.withTopics(reply, of: request.groupID, access) ?? reply
                exchange.respond(response(reply))
            } _: { mind, ticket, now, time in
                mind.heartbeat(request, ticket, now: now, time: time)
            }
        }
    }

    /// Returns an error message if the topology uses an internal topic or an invalid topic name.
    private static func fault(in topology: StreamsGroupHeartbeatRequest.Topology) -> String? {
        let names = Set(topology.topics).sorted()
        let prohibited = names.filter(InternalTopics.contains)
        if !prohibited.isEmpty {
            return "Use of Kafka internal topics \(prohibited.joined(separator: ",")) in a Kafka "
                + "Streams topology is prohibited."
        }
        let invalid = names.filter { TopicName.fault(in: $0) != nil }
        return invalid.isEmpty
            ? nil : "Topic names \(invalid.joined(separator: ",")) are not valid topic names."
    }

    private static func response(_ reply: GroupReply) -> StreamsGroupHeartbeatResponse {
        var response = StreamsGroupHeartbeatResponse()
        switch reply {
        case .streams(let told):
            response.memberID = told.memberID
            response.memberEpoch = told.epoch
            response.heartbeatIntervalMs = Int32(clamping: told.interval.inMilliseconds)
            response.acceptableRecoveryLagLegacy = Int32(clamping: told.acceptableLag)
            response.taskOffsetIntervalMs = Int32(clamping: told.offsetInterval.inMilliseconds)
            response.status = told.statuses.map {
                .init(statusCode: $0.kind.rawValue, statusDetail: $0.detail)
            }
            response.activeTasks = told.tasks.map { .init($0.active) }
            response.standbyTasks = told.tasks.map { .init($0.standby) }
            response.warmupTasks = told.tasks.map { .init($0.warmup) }
            response.endpointInformationEpoch = told.endpointEpoch
            response.partitionsByUserEndpoint = told.endpoints?.map { .init($0) }
        case .error(let error, let message):
            response.errorCode = error
            response.errorMessage = message
        case .joined, .synced, .left, .offsets, .heartbeat:
            preconditionFailure("Unexpected coordinator reply to StreamsGroupHeartbeat.")
        }
        return response
    }
}
