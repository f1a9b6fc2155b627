internal import Bytes
public import ClientRuntime
public import Model
internal import Ports
internal import Telemetry
internal import WireMessages

/// The end of a worker's last rebalance, and the durations of its recent rebalances.
public struct RebalanceTimes: Sendable {
    public var lastEnd: Instant
    /// The time from the first JoinGroup request to the SyncGroup response.
    public var milliseconds: SampleWindow
}

/// The driver of a `WorkerMembership`. It turns the effects into requests of the classic group protocol.
final class GroupDriver {

    private(set) var membership: WorkerMembership
    private(set) var rebalanceTimes: RebalanceTimes?
    private var rebalanceStart: Instant?
    /// The callback that runs after each membership event. The owner must respond by calling `advance`.
    var onEvent: () -> Void = {}
    private let cluster: HerderConfiguration.Cluster
    private let configLog: any RecordLog
    private let log: Log
    private let loop: any EventLoop
    private let groupMember: ClassicGroupMember

    init(
        _ cluster: HerderConfiguration.Cluster, configLog: any RecordLog, runtime: ClientRuntime,
        log: Log
    ) {
        (self.cluster, self.configLog, self.log) = (cluster, configLog, log)
        membership = WorkerMembership(cluster.membership)
        loop = runtime.loop
        groupMember = ClassicGroupMember(
            groupID: cluster.groupID, protocolType: "connect",
            sessionTimeout: cluster.membership.sessionTimeout,
            rebalanceTimeout: cluster.membership.rebalanceTimeout, client: cluster.client,
            runtime: runtime, log: log)
        groupMember.remedies[.inconsistentGroupProtocol] =
            "If the group has members that are not Connect workers, set the workers' group.id to an unused name. "
            + "Otherwise, set connect.protocol to the value that the other workers use."
    }

    private var now: Instant { loop.now }

    func advance(_ config: ClusterConfigState, hasReleasedJobs: Bool) {
        let (hadAssignment, hadJobs) = (membership.assignment != nil, !membership.jobs.isEmpty)
        for effect in membership.advance(config, hasReleasedJobs: hasReleasedJobs, now: now) {
            switch effect {
            case .findCoordinator: findCoordinator()
            case .disconnect: groupMember.disconnect()
            case .join(let metadata): sendJoinGroup(metadata)
            case .sync(let assignments): sendSyncGroup(assignments)
            case .heartbeat: sendHeartbeat()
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

    /// Leaves the group, so that the other workers immediately take over this worker's connectors and tasks.
    func leave(then: @escaping () -> Void) {
        groupMember.leave(
            membership,
            then: then)
    }

    private func readConfig() {
        let generation = membership.generation
        configLog.readToEnd { [self] error in
            if let error { log.warn("configTopicReadFailed", ["cause": error]) }
            if generation == membership.generation { membership.configReadEnded() }
            onEvent()
        }
    }

    private func findCoordinator() {
        groupMember.findCoordinator { [self] endpoint in
            membership.coordinatorFound(endpoint, now: now)
            onEvent()
        }
    }

    private func sendJoinGroup(_ metadata: WorkerMetadata) {
        rebalanceStart = rebalanceStart ?? now
        let offered = cluster.membership.groupProtocol.withFallbacks
        let protocols = offered.map { (Identifier($0.wireName), metadata.bytes(for: $0)) }
        groupMember.join(
            membership, protocols: protocols,
            then: responseHandler(of: "JoinGroup") { [self] response throws(DecodeError) in
                guard
                    let selected = offered.first(where: {
                        $0.wireName == response.protocolName?.text
                    })
                else { return membership.requestFailed(.inconsistentGroupProtocol, now: now) }
                let members = try response.members.map { member throws(DecodeError) in
                    (id: member.memberID, metadata: try WorkerMetadata(member.metadata))
                }
                membership.joinSucceeded(
                    as: response.memberID, generation: response.generationID, using: selected,
                    members: members, now: now)
            })
    }

    private func sendSyncGroup(_ assignments: [WorkerMembership.MemberAssignment]) {
        let selected = membership.groupProtocol
        let encoded = assignments.map { ($0.memberID, $0.assignment.bytes(for: selected)) }
        groupMember.sync(
            membership, protocolName: Identifier(selected.wireName), assignments: encoded,
            then: responseHandler(of: "SyncGroup") { [self] response throws(DecodeError) in
                let assignment = try WorkerAssignment(response.assignment)
                membership.syncSucceeded(assignment, now: now)
                var durations = rebalanceTimes?.milliseconds ?? SampleWindow()
                durations.record(
                    (now - (rebalanceStart.take() ?? now)) / .milliseconds(1), now: now)
                rebalanceTimes = RebalanceTimes(lastEnd: now, milliseconds: durations)
                log.info(
                    "groupJoined",
                    [
                        "generation": membership.generation, "leader": assignment.leaderURL,
                        "protocol": membership.groupProtocol.rawValue,
                        "added": assignment.added, "revoked": assignment.revoked,
                    ])
            })
    }

    private func sendHeartbeat() {
        groupMember.heartbeat(
            membership,
            then: responseHandler(of: "Heartbeat") { [self] _ in
                membership.heartbeatSucceeded(now: now)
            })
    }

    /// Returns a request's completion handler, which passes a successful response to `handle`.
    private func responseHandler<Response>(
        of api: String, handle: @escaping (Response) throws(DecodeError) -> Void
    ) -> ClassicGroupMember.Completion<Response> {
        { [self] result in
            switch result {
            case .failure(let failure):
                membership.requestFailed(failure.code, assignedID: failure.assignedID, now: now)
            case .success(let response):
                do throws(DecodeError) { try handle(response) } catch {
                    groupMember.report(api, error)
                    membership.requestFailed(nil, now: now)
                }
            }
            onEvent()
        }
    }
}

extension WorkerMembership: ClassicGroupSession {}
