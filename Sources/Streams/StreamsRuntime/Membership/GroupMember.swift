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
        self.cluster = cluster
        loop = context.environment.control.loop
    }

    /// Joins the group. The member sends no request before this call.
    func start() {
        hasStarted = true
        advance()
    }

    /// Passes an event that returns no effects to the state machine.
    func notify(_ event: (inout MembershipStateMachine) -> Void) {
        event(&machine)
        advance()
    }

    /// Passes an event to the state machine and performs its effects.
    func handle(_ event: (inout MembershipStateMachine, _ now: Instant) -> [Effect]) {
        for effect in event(&machine, loop.now) { onEffect(effect) }
        advance()
    }

    func close(leavesGroup: Bool, stopsApplication: Bool) {
        isClosing = true
        handle { machine, _ in
            machine.close(
                leavesGroup: leavesGroup && hasStarted,
                stopsApplication: stopsApplication && hasStarted)
        }
    }

    /// Sends the request that is due, or sets a timer for it.
    private func advance() {
        guard hasStarted else { return }
        if let pending = timer.take() { loop.cancelTimer(pending) }
        switch machine.nextRequest(now: loop.now) {
        case .heartbeat(let request): heartbeat(request)
        case .describe: describe()
        case nil:
            guard machine.nextDeadline != .distantFuture else { return }
            timer = loop.scheduleTimer(at: machine.nextDeadline) { [weak self] in self?.advance() }
        }
    }

    private func heartbeat(_ request: StreamsGroupHeartbeatRequest) {
        let errorCode = { (response: StreamsGroupHeartbeatResponse) in response.errorCode }
        cluster.sendToCoordinator(of: groupID, request, errorCode: errorCode) {
            [weak self] result in
            self?.handle { machine, now in
                switch result {
                case .success(let reply):
                    machine.received(
                        reply.message, version: reply.version, isRetry: reply.isRetry, now: now)
                case .failure(let error): machine.failed(error, now: now)
                }
            }
        }
    }

    private func describe() {
        cluster.describeStreamsGroup(groupID) { [weak self, memberID] result in
            self?.handle { machine, now in
                switch result {
                case .success(let response): machine.described(response.member(memberID), now: now)
                case .failure(let error):
                    machine.described(nil, now: now)
                        + [
                            .warn(
                                "Fetching the member's assignment failed and is retried: \(error)")
                        ]
                }
            }
        }
    }
}
