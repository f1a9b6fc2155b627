internal import ClientRuntime
internal import Model
internal import Ports
internal import WireMessages

/// The driver of a `MembershipStateMachine`. The driver runs on the control loop, so that heartbeats continue while the
/// member's thread is busy.
final class GroupMember {
    typealias Effect = MembershipStateMachine.Effect

    var onEffect: (Effect) -> Void = { _ in }
    /// True once the member's thread has stopped.
    private(set) var isClosing = false
    private var machine: MembershipStateMachine
    private let groupID: Identifier
    private let memberID: Identifier
    private let descriptionRequest: StreamsGroupTopologyDescriptionUpdateRequest?
    private let cluster: LoopAdmin
    private let loop: any EventLoop
    private var timer: TimerID?
    private var hasStarted = false

    init(thread index: Int, context: InstanceContext, cluster: LoopAdmin) throws {
        let join = try StreamsGroupHeartbeatRequest(joining: context, thread: index)
        machine = MembershipStateMachine(
            join: join, options: context.settings.runtime,
            seed: context.environment.control.entropy.next())
        (groupID, memberID) = (join.groupID, join.memberID)
        descriptionRequest = context.settings.topologyDescription.map { .init($0, from: join) }
        self.cluster = cluster
        loop = context.environment.control.loop
    }

    /// Joins the group. The member sends no request before this call.
    func start() {
        hasStarted = true
        sendNextRequestIfDue()
    }

    /// Passes an event to the state machine. Use this method for events that produce no effects.
    func notify(_ event: (inout MembershipStateMachine) -> Void) {
        event(&machine)
        sendNextRequestIfDue()
    }

    func handle(_ event: (inout MembershipStateMachine, _ now: Instant) -> [Effect]) {
        for effect in event(&machine, loop.now) { onEffect(effect) }
        sendNextRequestIfDue()
    }

    func close(leavesGroup: Bool, stopsApplication: Bool) {
        isClosing = true
        handle { machine, _ in
            machine.close(
                leavesGroup: leavesGroup && hasStarted,
                stopsApplication: stopsApplication && hasStarted)
        }
    }

    /// Sends the state machine's next request if it is due. Otherwise, sets a timer for the request's deadline.
    private func sendNextRequestIfDue() {
        guard hasStarted else { return }
        if let pending = timer.take() { loop.cancelTimer(pending) }
        switch machine.nextRequest(now: loop.now) {
        case .heartbeat(let request): sendHeartbeat(request)
        case .describe: fetchAssignment()
        case nil:
            guard machine.nextDeadline != .distantFuture else { return }
            timer = loop.scheduleTimer(at: machine.nextDeadline) { [weak self] in
                self?.sendNextRequestIfDue()
            }
        }
    }

    private func sendHeartbeat(_ request: StreamsGroupHeartbeatRequest) {
        let errorCode = { (response: StreamsGroupHeartbeatResponse) in response.errorCode }
        cluster.sendToCoordinator(of: groupID, request, errorCode: errorCode) {
            [weak self] result in
            self?.handle { machine, now in
                switch result {
                case .success(let reply):
                    machine.handleHeartbeatResponse(
                        reply.message, version: reply.version, isRetry: reply.isRetry, now: now)
                case .failure(let error): machine.handleRequestFailure(error, now: now)
                }
            }
        }
    }

    /// Sends the topology description, unless the application has disabled it.
    func sendTopologyDescription() {
        guard let descriptionRequest else { return }
        let errorCode = { (response: StreamsGroupTopologyDescriptionUpdateResponse) in
            response.errorCode
        }
        cluster.sendToCoordinator(of: groupID, descriptionRequest, errorCode: errorCode) {
            [weak self] result in
            let stored = result.flatMap {
                $0.message.errorCode.result((), message: $0.message.errorMessage)
            }
            guard let error = stored.error else { return }
            self?.handle { machine, _ in machine.handleDescriptionFailure(error) }
        }
    }

    private func fetchAssignment() {
        cluster.describeStreamsGroup(groupID) { [weak self, memberID] result in
            self?.handle { machine, now in
                switch result {
                case .success(let response):
                    machine.handleDescribedMember(response.member(memberID), now: now)
                case .failure(let error):
                    machine.handleDescribedMember(nil, now: now)
                        + [
                            .warn(
                                .groupRequestFailed,
                                "The request for the member's assignment failed and will be retried: \(error)"
                            )
                        ]
                }
            }
        }
    }
}
