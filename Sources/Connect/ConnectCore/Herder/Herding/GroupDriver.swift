internal import Bytes
internal import ClientRuntime
public import Model
internal import Telemetry
internal import Wire
internal import WireMessages

/// The end of a worker's last rebalance, and the durations of its recent ones.
public struct RebalanceTimes: Sendable {
    public var lastEnd: Instant
    /// The time from the first JoinGroup request to the SyncGroup response.
    public var milliseconds: SampleWindow
}

/// The driver of a `WorkerMembership`. It turns the effects into requests of the classic group protocol.
final class GroupDriver {
    private static let protocolType: Identifier = "connect"

    private(set) var membership: WorkerMembership
    private(set) var rebalanceTimes: RebalanceTimes?
    private var rebalanceStart: Instant?
    /// Called after each event, so that the owner calls `advance`.
    var onEvent: () -> Void = {}
    private let cluster: HerderConfiguration.Cluster
    private let configLog: any RecordLog
    private let log: Log
    private let connection: GroupConnection

    init(
        _ cluster: HerderConfiguration.Cluster, configLog: any RecordLog, runtime: ClientRuntime,
        log: Log
    ) {
        (self.cluster, self.configLog, self.log) = (cluster, configLog, log)
        membership = WorkerMembership(cluster.membership)
        connection = GroupConnection(
            groupID: cluster.groupID, client: cluster.client, runtime: runtime, log: log)
    }

    private var now: Instant { connection.now }

    /// The timeout of requests to which the coordinator responds at once. Two of them fit into a session.
    private var shortTimeout: Duration { cluster.membership.sessionTimeout / 4 }
    private var rebalanceTimeout: Duration { cluster.membership.rebalanceTimeout + .seconds(5) }

    func advance(_ config: ClusterConfigState, hasReleasedJobs: Bool) {
        let (hadAssignment, hadJobs) = (membership.assignment != nil, !membership.jobs.isEmpty)
        for effect in membership.advance(config, hasReleasedJobs: hasReleasedJobs, now: now) {
            switch effect {
            case .findCoordinator: findCoordinator()
            case .disconnect: connection.disconnect()
            case .join(let metadata): join(metadata)
            case .sync(let assignments): sync(assignments)
            case .heartbeat: heartbeat()
            case .readConfig: readConfig()
            }
        }
        if hadJobs, membership.jobs.isEmpty { onEvent() }
        guard hadAssignment, membership.assignment == nil else { return }
        log.warn(
            "groupSessionExpired",
            ["group": cluster.groupID, "action": "stopping all connectors and tasks"])
        onEvent()
    }

    /// Leaves the group, so that the other workers take this worker's jobs over at once.
    func leave(then: @escaping () -> Void) {
        connection.leave(
            as: membership.memberID, coordinator: membership.coordinator, within: shortTimeout,
            then: then)
    }

    private func readConfig() {
        let generation = membership.generation
        configLog.readToEnd { [self] error in
            if let error { log.warn("configTopicReadFailed", ["cause": error]) }
            if generation == membership.generation { membership.configRead() }
            onEvent()
        }
    }

    private func findCoordinator() {
        connection.findCoordinator(within: shortTimeout) { [self] endpoint in
            membership.coordinatorFound(endpoint, now: now)
            onEvent()
        }
    }

    private func join(_ metadata: WorkerMetadata) {
        rebalanceStart = rebalanceStart ?? now
        let offered = cluster.membership.groupProtocol.withFallbacks
        var request = JoinGroupRequest()
        (request.groupID, request.memberID) = (cluster.groupID, membership.memberID)
        request.protocolType = Self.protocolType
        request.protocols = offered.map {
            var entry = JoinGroupRequest.JoinGroupRequestProtocol()
            (entry.name, entry.metadata) = (Identifier($0.wireName), metadata.bytes(for: $0))
            return entry
        }
        request.sessionTimeoutMs = Int32(clamping: cluster.membership.sessionTimeout.inMilliseconds)
        request.rebalanceTimeoutMs = Int32(
            clamping: cluster.membership.rebalanceTimeout.inMilliseconds)
        send(request, within: rebalanceTimeout) { [self] response throws(DecodeError) in
            guard response.errorCode == .none else {
                return fail("JoinGroup", response.errorCode, assignedID: response.memberID)
            }
            guard
                let selected = offered.first(where: { $0.wireName == response.protocolName?.text })
            else { return fail("JoinGroup", .inconsistentGroupProtocol) }
            let members = try response.members.map { member throws(DecodeError) in
                (id: member.memberID, metadata: try WorkerMetadata(member.metadata))
            }
            membership.joined(
                as: response.memberID, generation: response.generationID, using: selected,
                members: members, now: now
            )
        }
    }

    private func sync(_ assignments: [WorkerMembership.MemberAssignment]) {
        var request = SyncGroupRequest()
        (request.groupID, request.memberID) = (cluster.groupID, membership.memberID)
        request.generationID = membership.generation
        (request.protocolType, request.protocolName) = (
            Self.protocolType, Identifier(membership.groupProtocol.wireName)
        )
        request.assignments = assignments.map {
            var entry = SyncGroupRequest.SyncGroupRequestAssignment()
            entry.memberID = $0.memberID
            entry.assignment = $0.assignment.bytes(for: membership.groupProtocol)
            return entry
        }
        send(request, within: rebalanceTimeout) { [self] response throws(DecodeError) in
            guard response.errorCode == .none else { return fail("SyncGroup", response.errorCode) }
            let assignment = try WorkerAssignment(response.assignment)
            membership.synced(assignment, now: now)
            var durations = rebalanceTimes?.milliseconds ?? SampleWindow()
            durations.record((now - (rebalanceStart.take() ?? now)) / .milliseconds(1), now: now)
            rebalanceTimes = RebalanceTimes(lastEnd: now, milliseconds: durations)
            log.info(
                "groupJoined",
                [
                    "generation": membership.generation, "leader": assignment.leaderURL,
                    "protocol": membership.groupProtocol.rawValue,
                    "added": assignment.added, "revoked": assignment.revoked,
                ])
        }
    }

    private func heartbeat() {
        var request = HeartbeatRequest()
        (request.groupID, request.memberID) = (cluster.groupID, membership.memberID)
        request.generationID = membership.generation
        send(request, within: shortTimeout) { [self] response in
            guard response.errorCode == .none else { return fail("Heartbeat", response.errorCode) }
            membership.heartbeatSucceeded(now: now)
        }
    }

    private func send<Request: RequestMessage>(
        _ request: Request, within limit: Duration,
        handle: @escaping (Request.Response) throws(DecodeError) -> Void
    ) {
        connection.send(request, to: membership.coordinator, within: limit, handle: handle) {
            [self] isHandled in
            if !isHandled { membership.requestFailed(nil, now: now) }
            onEvent()
        }
    }

    private func fail(_ api: String, _ code: ErrorCode, assignedID: Identifier = "") {
        let remedy =
            "The group has members that are not Connect workers. Use another group.id."
        connection.report(
            api, code: code, remedy: code == .inconsistentGroupProtocol ? remedy : nil)
        membership.requestFailed(code, assignedID: assignedID, now: now)
    }
}
