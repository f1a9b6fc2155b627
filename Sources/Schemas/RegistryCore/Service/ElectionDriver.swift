internal import Bytes
public import ClientRuntime
internal import Model
internal import Ports
internal import Telemetry
internal import WireMessages

/// The driver of a `WriterElection`. The driver turns the effects into requests of the classic group protocol.
final class ElectionDriver {
    private var election: WriterElection
    private let groupID: Identifier
    private let member: ClassicGroupMember
    private let loop: any EventLoop
    private let log: Log
    private let isWriterGauge: Gauge
    private var isClosed = false

    /// Creates the driver, which immediately starts to join the group.
    init(
        _ configuration: RegistryServiceConfiguration, runtime: ClientRuntime, log: Log,
        metrics: Metrics
    ) {
        election = WriterElection(configuration.election)
        (groupID, loop, self.log) = (configuration.settings.groupID, runtime.loop, log)
        isWriterGauge = metrics.gauge(MetricCatalog.registryIsWriter)
        let timeout = configuration.election.sessionTimeout
        member = ClassicGroupMember(
            groupID: groupID, protocolType: WriterElection.protocolType, sessionTimeout: timeout,
            rebalanceTimeout: timeout, client: configuration.client, runtime: runtime, log: log)
        member.instanceID = configuration.election.instanceID
        performNextEffect()
    }

    /// The URL of the writer, or nil if there is none.
    var writerURL: String? { isClosed ? nil : election.writerURL(at: loop.clock) }

    var isWriter: Bool { writerURL == election.configuration.url }

    /// The reason why there is no writer, and a remedy.
    var diagnosis: String {
        switch election.lastError {
        case .inconsistentGroupProtocol?:
            "Another registry implementation is active in group \(groupID). "
                + "Send changes to that registry, or stop all instances of that registry."
        case .fencedInstanceId?:
            "Another registry instance has the URL \(election.configuration.url). "
                + "Give each instance its own host.name."
        case let code?:
            "This registry instance cannot join group \(groupID): \(ClientError.rejected(code, message: nil))"
        case nil:
            "Check that the brokers are reachable, and that a registry instance has leader.eligibility=true."
        }
    }

    func leave(within limit: Duration, then: @escaping () -> Void) {
        isClosed = true
        member.leave(
            election, within: limit, then: then)
    }

    private func performNextEffect() {
        guard !isClosed else { return }
        isWriterGauge.set(isWriter ? 1 : 0)
        switch election.advance(now: loop.now) {
        case .findCoordinator?:
            member.disconnect()
            member.findCoordinator { [self] endpoint in
                election.coordinatorFound(endpoint, now: loop.now)
                performNextEffect()
            }
        case .join(let metadata)?: sendJoinGroup(metadata)
        case .sync(let members, let assignment)?: sendSyncGroup(members, assignment)
        case .heartbeat?: sendHeartbeat()
        case nil:
            if let deadline = election.nextDeadline {
                loop.scheduleTimer(at: deadline) { self.performNextEffect() }
            }
        }
    }

    private func sendJoinGroup(_ metadata: SharedBytes) {
        member.join(election, protocols: [(WriterElection.protocolName, metadata)]) {
            [self] result in
            guard let response = result.value else { return handleRequestFailure(result.error) }
            election.joined(
                as: response.memberID, generation: response.generationID,
                members: response.members.map { ($0.memberID, $0.metadata) })
            performNextEffect()
        }
    }

    private func sendSyncGroup(_ members: [Identifier], _ assignment: SharedBytes) {
        member.sync(
            election, protocolName: WriterElection.protocolName,
            assignments: members.map { ($0, assignment) }
        ) { [self] result in
            guard let response = result.value else { return handleRequestFailure(result.error) }
            election.synced(assignment: response.assignment, now: loop.now)
            log.info(
                "writerElected",
                ["writer": response.assignment.utf8 ?? "", "generation": election.generation])
            performNextEffect()
        }
    }

    private func sendHeartbeat() {
        member.heartbeat(election) { [self] result in
            guard result.error == nil else { return handleRequestFailure(result.error) }
            election.heartbeatSucceeded(now: loop.now)
            performNextEffect()
        }
    }

    private func handleRequestFailure(_ failure: ClassicGroupMember.Failure?) {
        election.requestFailed(failure?.code, assignedID: failure?.assignedID ?? "", now: loop.now)
        if let code = failure?.code, code == election.lastError {
            log.write(.warn, "writerElectionBlocked", peer: groupID.text, ["cause": diagnosis])
        }
        performNextEffect()
    }
}

extension WriterElection: ClassicGroupSession {}
