public import Bytes
public import ClientCore
public import Model
internal import Ports
public import Telemetry
internal import Wire
public import WireMessages

/// The state of a member of a classic group, which the member's state machine keeps.
public protocol ClassicGroupSession {
    /// The member ID, or an empty string before the coordinator has assigned one.
    var memberID: Identifier { get }
    var generation: Int32 { get }
    var coordinator: Endpoint? { get }
}

/// The driver of the classic group protocol for services that use a group to elect a leader or to distribute work. It
/// is confined to one event loop.
///
/// The service's state machine decides what to send and when. This type sends the requests and logs their errors.
public final class ClassicGroupMember {
    public typealias Completion<Response> = (Result<Response, Failure>) -> Void

    /// The failure of a request to the coordinator.
    public struct Failure: Error {
        /// The response's error code, or nil if there was no valid response.
        public var code: ErrorCode?
        /// The member ID in a JoinGroup response with `MEMBER_ID_REQUIRED`.
        public var assignedID: Identifier = ""

    }

    /// The static member ID (KIP-345), if any.
    public var instanceID: Identifier?
    /// The advice that the log gives for an error code.
    public var remedies: [ErrorCode: String] = [:]

    private let groupID: Identifier
    private let protocolType: Identifier
    private let sessionTimeout: Duration
    private let rebalanceTimeout: Duration
    private let client: ClientConfiguration
    private let runtime: ClientRuntime
    private let log: Log
    /// The client for FindCoordinator, whose responses must not wait behind a delayed JoinGroup response.
    private let lookup: LoopAdmin
    /// The connection to the coordinator. It does not retry, so the state machine receives a failure at once.
    private var connection: LoopAdmin?

    public init(
        groupID: Identifier, protocolType: Identifier, sessionTimeout: Duration,
        rebalanceTimeout: Duration, client: ClientConfiguration, runtime: ClientRuntime, log: Log
    ) {
        (self.groupID, self.protocolType) = (groupID, protocolType)
        (self.sessionTimeout, self.rebalanceTimeout) = (sessionTimeout, rebalanceTimeout)
        (self.client, self.runtime, self.log) = (client, runtime, log)
        lookup = LoopAdmin(client, runtime: runtime)
    }

    /// The timeout of requests to which the coordinator responds at once. Several of them fit into a session.
    private var shortTimeout: Duration { sessionTimeout / 4 }

    /// Looks up the group's coordinator. `then` receives nil after a failure.
    public func findCoordinator(then: @escaping (Endpoint?) -> Void) {
        lookup.findCoordinator(of: groupID, within: shortTimeout) { [self] result in
            if let error = result.error, error != .closed { report("FindCoordinator", error) }
            then(
                result.value.map {
                    Endpoint(
                        listener: "", host: $0.address.host, port: $0.address.port,
                        securityProtocol: .plaintext)
                })
        }
    }

    /// Sends JoinGroup with the member's protocols in order of preference.
    public func join(
        _ session: some ClassicGroupSession, protocols: [(name: Identifier, metadata: SharedBytes)],
        then: @escaping Completion<JoinGroupResponse>
    ) {
        let request = identity(session).joinRequest(
            protocolType: protocolType, protocols: protocols, sessionTimeout: sessionTimeout,
            rebalanceTimeout: rebalanceTimeout)
        send(request, session, within: rebalanceTimeout + shortTimeout, then: then) {
            Failure(code: $0.errorCode, assignedID: $0.memberID)
        }
    }

    /// Sends SyncGroup. Only the group's leader passes assignments.
    public func sync(
        _ session: some ClassicGroupSession, protocolName: Identifier,
        assignments: [(memberID: Identifier, assignment: SharedBytes)],
        then: @escaping Completion<SyncGroupResponse>
    ) {
        let request = identity(session).syncRequest(
            protocolType: protocolType, protocolName: protocolName, assignments: assignments)
        send(request, session, within: rebalanceTimeout + shortTimeout, then: then) {
            Failure(code: $0.errorCode)
        }
    }

    public func heartbeat(
        _ session: some ClassicGroupSession, then: @escaping Completion<HeartbeatResponse>
    ) {
        send(identity(session).heartbeatRequest, session, within: shortTimeout, then: then) {
            Failure(code: $0.errorCode)
        }
    }

    /// Closes the connection to the coordinator. The completion handler of a pending request is never called.
    public func disconnect() { connection.take()?.close() }

    /// Leaves the group, so that the other members rebalance at once, and closes all connections.
    public func leave(
        _ session: some ClassicGroupSession, within limit: Duration? = nil,
        then: @escaping () -> Void
    ) {
        disconnect()
        lookup.close()
        guard !session.memberID.isEmpty, let connection = connect(to: session.coordinator) else {
            return then()
        }
        let request = identity(session).leaveRequest(reason: nil)
        connection.send(request, versions: 3...5, within: limit ?? shortTimeout) { [log] result in
            if let error = result.error { log.warn("leaveGroupFailed", ["cause": error]) }
            connection.close()
            then()
        }
    }

    /// Logs the failure of a request, such as a response whose embedded protocol cannot be decoded.
    public func report(_ api: String, _ cause: any Error) {
        log.write(.warn, "groupRequestFailed", peer: api, ["group": groupID, "cause": "\(cause)"])
    }

    private func identity(_ session: some ClassicGroupSession) -> ConsumerGroupMetadata {
        ConsumerGroupMetadata(
            groupID: groupID, memberID: session.memberID, epoch: session.generation,
            instanceID: instanceID)
    }

    /// - Parameter status: Returns the error code of a response, which is `none` after a success.
    private func send<Request: RequestMessage>(
        _ request: Request, _ session: some ClassicGroupSession, within limit: Duration,
        then: @escaping Completion<Request.Response>,
        status: @escaping (Request.Response) -> Failure
    ) {
        connection = connection ?? connect(to: session.coordinator)
        connection?.send(request, within: limit, isDelayedByServer: true) {
            [self, weak used = connection] result in
            guard let used, used === connection else { return }
            switch result.map(\.message) {
            case .failure(let error):
                report("\(Request.apiKey)", error)
                then(.failure(Failure(code: nil)))
            case .success(let response):
                let failure = status(response)
                guard let code = failure.code, code != .none else {
                    return then(.success(response))
                }
                // These two codes are a normal part of the protocol.
                if code != .memberIdRequired, code != .rebalanceInProgress {
                    report("\(Request.apiKey)", ClientError.rejected(code, message: remedies[code]))
                }
                then(.failure(failure))
            }
        }
    }

    private func connect(to coordinator: Endpoint?) -> LoopAdmin? {
        guard let coordinator else { return nil }
        var direct = client
        direct.bootstrapServers = [ServerAddress(host: coordinator.host, port: coordinator.port)]
        direct.isDirect = true
        return LoopAdmin(direct, runtime: runtime)
    }
}
