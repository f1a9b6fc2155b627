internal import Bytes
internal import ClusterMembership
internal import Controller
internal import KRaftServer
internal import Metadata
internal import Model
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
private import Synchronization
internal import Wire
internal import WireMessages

/// The handler for BrokerHeartbeat (v0 to v2), with which a broker renews its session with the active controller
/// (KIP-631).
///
/// - v1: adds the offline log directories (KIP-858).
/// - v2: adds the cordoned log directories (KIP-1066).
///
/// The handler queues every heartbeat for the controller. If the controller is too slow to respond, the handler can
/// respond in its place. To do so, the handler repeats the controller's previous response to that broker, which
/// `BrokerSessionTable` stores.
enum BrokerHeartbeatHandler {
    /// How long the handler waits for the controller to respond to a heartbeat. After this time, the handler tries to
    /// respond in the controller's place, by repeating the controller's previous response (see `BrokerSessionTable`).
    private static let controllerWaitMax = Duration.milliseconds(100)

    /// The pending response to one heartbeat. The controller produces a response. If the controller is slow, the quorum
    /// loop may produce a response too. Only the response that is ready first is sent.
    private final class PendingResponse: Sendable {
        private let context: RequestContext
        private let hasResponded = Atomic(false)

        init(_ context: RequestContext) { self.context = context }

        var isPending: Bool { !hasResponded.load(ordering: .relaxed) }

        func send(_ response: BrokerHeartbeatResponse) {
            if !hasResponded.exchange(true, ordering: .relaxed) { context.respond(response) }
        }
    }

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: BrokerHeartbeatRequest = try scope.request()
        guard let quorum = scope.shard.quorum, let sessions = quorum.sessions else {
            return scope.context.closeConnection()
        }
        // Store the sender's broker ID in the connection, because the loss of a broker's heartbeat connection is the
        // earliest sign that the broker has failed.
        scope.connection?.heartbeatSender = BrokerID(request.brokerID)
        let heartbeat = sessions.enqueue(parse(request), at: scope.shard.context.loop.clock)
        let pending = PendingResponse(scope.context)
        scope.withController { handle(heartbeat, of: request, $0, completion: pending.send) }
        guard sessions.grant(for: heartbeat) != nil else { return }
        scope.shard.context.loop.scheduleTimer(at: heartbeat.arrival + controllerWaitMax) {
            guard pending.isPending else { return }
            quorum.driver.post { driver in
                guard let term = sessions.grant(for: heartbeat)?.term else { return }
                driver.confirmLeadership(in: term, since: heartbeat.confirmationMin) {
                    isConfirmed in
                    guard isConfirmed, let grant = sessions.grant(for: heartbeat),
                        grant.term == term
                    else { return }
                    pending.send(response(grant.reply, grant.committedOffset, to: request))
                }
            }
        }
    }

    /// Passes a heartbeat to the controller. Call this method on the metadata loop.
    static func handle(
        _ heartbeat: BrokerSessionTable.QueuedHeartbeat, of request: BrokerHeartbeatRequest,
        _ driver: ControllerDriver, completion: @escaping (BrokerHeartbeatResponse) -> Void
    ) {
        driver.heartbeat(heartbeat) { [unowned driver] outcome in
            switch outcome {
            case .success(let reply):
                completion(response(reply, driver.image.position.lastOffset, to: request))
            case .failure(let error): completion(BrokerHeartbeatResponse(errorCode: error.code))
            }
        }
    }

    static func parse(_ request: BrokerHeartbeatRequest) -> BrokerHeartbeat {
        var heartbeat = BrokerHeartbeat(
            broker: BrokerID(request.brokerID), epoch: BrokerEpoch(request.brokerEpoch),
            metadataOffset: Offset(request.currentMetadataOffset), wantsFence: request.wantFence,
            wantsShutdown: request.wantShutDown,
            offlineDirectories: request.offlineLogDirs.map { DirectoryID($0) },
            cordonedDirectories: request.cordonedLogDirs.map { $0.map { DirectoryID($0) } })
        heartbeat.logEnds = request.replicaLogEnds
        heartbeat.echoedProcessIDs = request.echoedProcesses
        heartbeat.peers = request.peerReachability
        heartbeat.requestsCommit = request.requestsCommit
        return heartbeat
    }

    private static func response(
        _ reply: BrokerHeartbeatReply, _ committedOffset: Offset, to request: BrokerHeartbeatRequest
    ) -> BrokerHeartbeatResponse {
        var response = BrokerHeartbeatResponse()
        response.isCaughtUp = reply.isCaughtUp
        response.isFenced = reply.isFenced
        response.shouldShutDown = reply.shouldShutDown
        response.logEndRequests = reply.logEndRequests
        response.rejections = reply.rejectedProcesses
        if request.peers != nil {
            response.feedback = .init(
                committedOffset: committedOffset.rawValue, isUnreachable: reply.isUnreachable)
        }
        return response
    }
}
