public import Bytes
public import Model
internal import Ports
public import Telemetry
public import Wire
internal import WireMessages

/// A member's connections for the classic group protocol. The member's state machine decides what to send and when.
public final class GroupConnection {
    private let groupID: Identifier
    private let client: ClientConfiguration
    private let log: Log
    /// The client for FindCoordinator, whose responses must not wait behind a delayed JoinGroup response.
    private let lookup: ClientDriver
    /// The connection to the coordinator. It does not retry, so the state machine learns of a failure at once.
    private var connection: ClientDriver?

    public init(groupID: Identifier, client: ClientConfiguration, runtime: ClientRuntime, log: Log)
    {
        (self.groupID, self.client, self.log) = (groupID, client, log)
        lookup = ClientDriver(client, runtime: runtime)
    }

    /// The current time of the event loop.
    public var now: Instant { lookup.runtime.loop.now }

    /// Looks up the group's coordinator. `then` receives nil after a failure.
    public func findCoordinator(within limit: Duration, then: @escaping (Endpoint?) -> Void) {
        var request = FindCoordinatorRequest()
        request.coordinatorKeys = [groupID]
        lookup.request(request, versions: 4...6, within: limit) { [self] result in
            let found = result.value?.coordinators.first
            if let found, found.errorCode == .none, let port = UInt16(exactly: found.port) {
                return then(
                    Endpoint(
                        listener: "", host: found.host, port: port, securityProtocol: .plaintext))
            }
            if result.error != .closed {
                report(
                    "FindCoordinator",
                    result.error ?? .rejected(found?.errorCode ?? .none, message: nil))
            }
            then(nil)
        }
    }

    /// Sends a request to the coordinator. No closure is called if `disconnect` is called before the response arrives.
    ///
    /// - Parameter then: Called last. It receives false if there was no response, or if `handle` could not decode it.
    public func send<Request: RequestMessage>(
        _ request: Request, to coordinator: Endpoint?, within limit: Duration,
        handle: @escaping (Request.Response) throws(DecodeError) -> Void,
        then: @escaping (_ isHandled: Bool) -> Void
    ) {
        connection = connection ?? connect(to: coordinator)
        connection?.request(request, within: limit) { [self, weak used = connection] result in
            guard let used, used === connection else { return }
            do {
                try handle(result.get())
            } catch {
                report("\(Request.apiKey)", error)
                return then(false)
            }
            then(true)
        }
    }

    /// Closes the connection to the coordinator.
    public func disconnect() { connection.take()?.close() }

    /// Leaves the group, so that the other members rebalance at once, and closes all connections.
    public func leave(
        as memberID: Identifier, coordinator: Endpoint?, within limit: Duration,
        then: @escaping () -> Void
    ) {
        disconnect()
        lookup.close()
        guard !memberID.isEmpty, let connection = connect(to: coordinator) else { return then() }
        var member = LeaveGroupRequest.MemberIdentity()
        member.memberID = memberID
        var request = LeaveGroupRequest()
        (request.groupID, request.members) = (groupID, [member])
        connection.request(request, versions: 3...5, within: limit) { [log] result in
            if let error = result.error { log.warn("leaveGroupFailed", ["cause": error]) }
            connection.close()
            then()
        }
    }

    /// Logs an error response, unless it is a normal part of the protocol.
    public func report(_ api: String, code: ErrorCode, remedy: String? = nil) {
        guard code != .memberIdRequired, code != .rebalanceInProgress else { return }
        report(api, ClientError.rejected(code, message: remedy))
    }

    private func report(_ api: String, _ cause: any Error) {
        log.write(.warn, "groupRequestFailed", peer: api, ["group": groupID, "cause": "\(cause)"])
    }

    private func connect(to coordinator: Endpoint?) -> ClientDriver? {
        guard let coordinator else { return nil }
        var direct = client
        direct.bootstrapServers = [ServerAddress(host: coordinator.host, port: coordinator.port)]
        direct.isDirect = true
        return ClientDriver(direct, runtime: lookup.runtime)
    }
}
