internal import Bytes
internal import ClientRuntime
internal import Model
internal import Ports
internal import Telemetry
internal import Wire
internal import WireMessages

/// The driver of a `WriterElection`. It turns the effects into requests of the classic group protocol.
final class ElectionDriver {
    private var election: WriterElection
    private let groupID: Identifier
    private let connection: GroupConnection
    private let loop: any EventLoop
    private let log: Log
    private let isWriterGauge: Gauge
    private var isClosed = false

    /// Starts to join the group.
    init(_ configuration: ServiceConfiguration, runtime: ClientRuntime, log: Log, metrics: Metrics)
    {
        election = WriterElection(configuration.election)
        (groupID, loop, self.log) = (configuration.settings.groupID, runtime.loop, log)
        isWriterGauge = metrics.gauge(MetricCatalog.registryIsWriter)
        connection = GroupConnection(
            groupID: groupID, client: configuration.client, runtime: runtime, log: log)
        advance()
    }

    /// The URL of the writer, or nil if there is none.
    var writerURL: String? { isClosed ? nil : election.writerURL(at: loop.clock) }

    var isWriter: Bool { writerURL == election.configuration.url }

    /// The reason why there is no writer, and a remedy.
    var diagnosis: String {
        switch election.lastError {
        case .inconsistentGroupProtocol?:
            "Another registry implementation is active in group \(groupID). "
                + "Send changes to it, or stop all its instances."
        case .fencedInstanceId?:
            "Another instance has the URL \(election.configuration.url). Give each instance its own host.name."
        case let code?:
            "This instance cannot join group \(groupID): \(ClientError.rejected(code, message: nil))"
        case nil: "Check the brokers, and that an instance has leader.eligibility=true."
        }
    }

    func leave(within limit: Duration, then: @escaping () -> Void) {
        isClosed = true
        connection.leave(
            as: election.memberID, coordinator: election.coordinator, within: limit, then: then)
    }

    /// The timeout of requests to which the coordinator responds at once. Several of them fit into a session.
    private var shortTimeout: Duration { election.configuration.sessionTimeout / 4 }
    private var rebalanceTimeout: Duration { election.configuration.sessionTimeout + shortTimeout }

    private func advance() {
        guard !isClosed else { return }
        isWriterGauge.set(isWriter ? 1 : 0)
        switch election.advance(now: loop.now) {
        case .findCoordinator?:
            connection.disconnect()
            connection.findCoordinator(within: shortTimeout) { [self] endpoint in
                election.coordinatorFound(endpoint, now: loop.now)
                advance()
            }
        case .join(let metadata)?: join(metadata)
        case .sync(let members, let assignment)?: sync(members, assignment)
        case .heartbeat?: heartbeat()
        case nil:
            if let deadline = election.nextDeadline {
                loop.scheduleTimer(at: deadline) { self.advance() }
            }
        }
    }

    private func join(_ metadata: SharedBytes) {
        var offered = JoinGroupRequest.JoinGroupRequestProtocol()
        (offered.name, offered.metadata) = (WriterElection.protocolName, metadata)
        var request = JoinGroupRequest()
        (request.groupID, request.memberID) = (groupID, election.memberID)
        request.groupInstanceID = election.configuration.instanceID
        (request.protocolType, request.protocols) = (WriterElection.protocolType, [offered])
        request.sessionTimeoutMs = Int32(
            clamping: election.configuration.sessionTimeout.inMilliseconds)
        request.rebalanceTimeoutMs = request.sessionTimeoutMs
        send(request, within: rebalanceTimeout) { [self] response in
            guard response.errorCode == .none else {
                return fail("JoinGroup", response.errorCode, assignedID: response.memberID)
            }
            election.joined(
                as: response.memberID, generation: response.generationID,
                members: response.members.map { ($0.memberID, $0.metadata) })
        }
    }

    private func sync(_ members: [Identifier], _ assignment: SharedBytes) {
        var request = SyncGroupRequest()
        (request.groupID, request.memberID, request.generationID) = (
            groupID, election.memberID, election.generation
        )
        request.groupInstanceID = election.configuration.instanceID
        (request.protocolType, request.protocolName) = (
            WriterElection.protocolType, WriterElection.protocolName
        )
        request.assignments = members.map { member in
            var entry = SyncGroupRequest.SyncGroupRequestAssignment()
            (entry.memberID, entry.assignment) = (member, assignment)
            return entry
        }
        send(request, within: rebalanceTimeout) { [self] response in
            guard response.errorCode == .none else { return fail("SyncGroup", response.errorCode) }
            election.synced(assignment: response.assignment, now: loop.now)
            log.info(
                "writerElected",
                ["writer": response.assignment.utf8 ?? "", "generation": election.generation])
        }
    }

    private func heartbeat() {
        var request = HeartbeatRequest()
        (request.groupID, request.memberID, request.generationID) = (
            groupID, election.memberID, election.generation
        )
        request.groupInstanceID = election.configuration.instanceID
        send(request, within: shortTimeout) { [self] response in
            guard response.errorCode == .none else { return fail("Heartbeat", response.errorCode) }
            election.heartbeatSucceeded(now: loop.now)
        }
    }

    private func send<Request: RequestMessage>(
        _ request: Request, within limit: Duration, handle: @escaping (Request.Response) -> Void
    ) {
        connection.send(request, to: election.coordinator, within: limit, handle: handle) {
            [self] isHandled in
            if !isHandled { election.requestFailed(nil, now: loop.now) }
            advance()
        }
    }

    private func fail(_ api: String, _ code: ErrorCode, assignedID: Identifier = "") {
        election.requestFailed(code, assignedID: assignedID, now: loop.now)
        guard code == election.lastError else { return connection.report(api, code: code) }
        log.write(.warn, "writerElectionBlocked", peer: groupID.text, ["cause": diagnosis])
    }
}
