package import ClientRuntime
package import Model
internal import StreamsCore
package import WireMessages

/// The sans-I/O state machine of one member of a streams group (KIP-1071). Each processing thread is a member.
///
/// The member reports a task as owned from the moment it passes the task to its thread until the thread confirms an
/// assignment that lacks the task. The coordinator therefore never assigns a task to two threads at once.
package struct MembershipStateMachine {
    /// The legal transitions are:
    ///
    ///     joining → stable → fenced → joining
    ///     joining, stable → leaving → fenced (the thread is blocked)
    ///     any state → leaving → left
    ///     joining, stable → left (a permanent error)
    package enum State: Hashable {
        case joining, stable
        /// The member has lost its tasks, and rejoins the group once its thread has closed those tasks.
        case fenced
        case leaving(rejoins: Bool)
        case left
    }

    package enum Request {
        case heartbeat(StreamsGroupHeartbeatRequest)
        /// Fetches the member's assignment. Kafka does not resend an assignment whose heartbeat response was lost.
        case describe
    }

    package enum Effect: Hashable {
        case update(MembershipUpdate)
        /// The thread must close its tasks without a commit, and then call `handleTasksAbandoned`.
        case abandonTasks
        /// The member must send its topology description, and call `handleDescriptionFailure` if that fails.
        case sendTopologyDescription
        case hostsChanged([HostAssignment])
        case warn(LogEventName, String)
        case fail(ApplicationError)
        case left
    }

    /// The number of requests after which a member stops trying to leave. The member's session then expires.
    private static let leaveAttemptsMax = 3
    /// The number of failed requests after which a member stops trying to send its topology description.
    private static let descriptionAttemptsMax = 10

    package private(set) var state = State.joining
    private let join: StreamsGroupHeartbeatRequest
    private let backoff: ExponentialBackoff
    private var random: PRNG
    private var statuses: GroupStatusMonitor
    private var current = MembershipUpdate(
        epoch: 0, assignment: [:], version: 0, isGroupReady: false)
    private var owned: TaskAssignment = [:]
    /// The owned tasks that the member last reported to the coordinator, or nil if the member must report them again.
    private var reported: TaskAssignment?
    private var endpointEpoch: Int32 = 0
    /// The member's state when it sent the in-flight request, or nil if no request is in flight.
    private var inFlight: State?
    private var notBefore = Instant.zero
    private var failures = 0
    private var mayHaveMissedAssignment = false
    private var isDescribeDue = false
    private var isAwaitingThread = false
    private var requestsShutdown = false
    private var offsetReporter = TaskOffsetReporter()
    private var isDescriptionDue = false
    private var descriptionFailures = 0

    /// Creates a member. `join` is its first heartbeat request, with the member's identity and topology.
    package init(join: StreamsGroupHeartbeatRequest, options: RuntimeOptions, seed: UInt64) {
        self.join = join
        backoff = ExponentialBackoff(initial: .milliseconds(50), maximum: .seconds(1))
        random = PRNG(seed: seed)
        statuses = GroupStatusMonitor(options: options)
    }

    // MARK: Requests

    /// The earliest time at which `nextRequest` returns a request. An event can change this time.
    package var nextDeadline: Instant {
        inFlight != nil || state == .fenced || state == .left ? .distantFuture : notBefore
    }

    package mutating func nextRequest(now: Instant) -> Request? {
        guard now >= nextDeadline else { return nil }
        inFlight = state
        if state == .joining { return .heartbeat(join) }
        if state == .stable, isDescribeDue { return .describe }
        var request = StreamsGroupHeartbeatRequest()
        (request.groupID, request.memberID) = (join.groupID, join.memberID)
        request.memberEpoch = state == .stable ? current.epoch : -1
        request.endpointInformationEpoch = endpointEpoch
        request.shutdownApplication = requestsShutdown
        guard state == .stable else { return .heartbeat(request) }
        if reported != owned {
            request.setOwnedTasks(
                owned.filter { $0.value != .warmup || !offsetReporter.isRejected })
        }
        reported = owned
        offsetReporter.addOffsetsIfDue(to: &request, assignment: current.assignment, now: now)
        return .heartbeat(request)
    }

    // MARK: Responses

    /// Handles a heartbeat response. `isRetry` is true if the response to an earlier attempt may have been lost.
    package mutating func handleHeartbeatResponse(
        _ response: StreamsGroupHeartbeatResponse, version: Int16, isRetry: Bool, now: Instant
    ) -> [Effect] {
        let code = response.errorCode
        guard code == .none else {
            return handleRequestFailure(.rejected(code, message: response.errorMessage), now: now)
        }
        guard inFlight.take() == state else { return [] }
        if case .leaving = state { return finishLeaving() }
        if state == .joining { (state, reported) = (.stable, [:]) }
        failures = 0
        notBefore = now + .milliseconds(max(response.heartbeatIntervalMs, 10))
        offsetReporter.configure(from: response, version: version)
        current.epoch = response.memberEpoch
        var effects: [Effect] = []
        if let status = response.status {
            do {
                effects = try statuses.update(status, now: now).map { .warn($0.event, $0.message) }
            } catch {
                return [.fail(error)]
            }
            current.isGroupReady = statuses.isGroupReady
        }
        endpointEpoch = response.endpointInformationEpoch
        if let hosts = response.hosts { effects.append(.hostsChanged(hosts)) }
        mayHaveMissedAssignment = mayHaveMissedAssignment || isRetry
        if let assignment = response.assignment { setAssignment(assignment) }
        isDescribeDue = mayHaveMissedAssignment
        if isDescribeDue || reported != owned
            || offsetReporter.hasUrgentReport(for: current.assignment)
        {
            notBefore = now
        }
        if response.topologyDescriptionRequired {
            (isDescriptionDue, descriptionFailures) = (true, 0)
        }
        if isDescriptionDue { effects.append(.sendTopologyDescription) }
        isDescriptionDue = false
        return effects + [.update(current)]
    }

    /// Handles the result of a `describe` request. `member` is nil if the request failed or the member is unknown.
    package mutating func handleDescribedMember(
        _ member: (epoch: Int32, assignment: TaskAssignment)?, now: Instant
    ) -> [Effect] {
        guard inFlight.take() == state else { return [] }
        isDescribeDue = false
        guard let member, member.epoch == current.epoch else {
            notBefore = now + .seconds(1)
            return []
        }
        setAssignment(member.assignment)
        return [.update(current)]
    }

    private mutating func setAssignment(_ assignment: TaskAssignment) {
        mayHaveMissedAssignment = false
        guard assignment != current.assignment else { return }
        current.assignment = assignment
        current.version += 1
        owned.merge(assignment) { old, new in old == .active ? old : new }
    }

    /// Handles a heartbeat that failed or that the coordinator rejected.
    package mutating func handleRequestFailure(_ error: ClientError, now: Instant) -> [Effect] {
        guard inFlight.take() == state else { return [] }
        failures += 1
        notBefore = now + backoff.delay(after: failures, using: &random)
        (reported, mayHaveMissedAssignment) = (nil, true)
        if case .leaving = state {
            return error.isTransient && failures < Self.leaveAttemptsMax ? [] : finishLeaving()
        }
        if error.isTransient {
            // A few failed requests are normal while the group coordinator loads its state.
            let isPersistent = failures > 8 || !error.isRetriable
            return isPersistent || error.isUnreachable
                ? [
                    .warn(
                        .groupRequestFailed,
                        "A group heartbeat failed and will be retried: \(error)")
                ] : []
        }
        if state == .stable, case .rejected(.invalidRequest, _) = error,
            offsetReporter.handleInvalidRequest()
        {
            return []
        }
        if state == .stable, case .rejected(let code, _) = error,
            [.fencedMemberEpoch, .unknownMemberId, .groupIdNotFound].contains(code)
        {
            state = .fenced
            return [
                .warn(
                    .memberFenced,
                    "The member was removed from the group (\(code.name)), and rejoins."),
                loseTasks(),
            ]
        }
        state = .left
        return [.fail(ApplicationError(rejectedHeartbeat: error, group: join.groupID))]
    }

    /// Handles a failure to send the topology description. A transient failure is retried after the next heartbeat.
    package mutating func handleDescriptionFailure(_ error: ClientError) -> [Effect] {
        // The coordinator requests the description again when a member that has left the group rejoins.
        if case .rejected(.unknownMemberId, _) = error { return [] }
        descriptionFailures += 1
        isDescriptionDue = error.isTransient && descriptionFailures < Self.descriptionAttemptsMax
        guard !isDescriptionDue, state == .stable else { return [] }
        return [
            .warn(
                .topologyDescriptionFailed,
                "The broker did not store the topology description: \(error)")
        ]
    }

    // MARK: Events from the thread

    /// Stores the thread's task offsets. If a warm-up task has caught up, the next heartbeat does not wait.
    package mutating func updateTaskOffsets(_ offsets: [TaskOffsets]) {
        offsetReporter.offsets = offsets
        if offsetReporter.hasUrgentReport(for: current.assignment) { requestImmediateHeartbeat() }
    }

    /// Records that the thread runs only the tasks of the assignment with this version.
    package mutating func markReconciled(version: Int) {
        guard version == current.version else { return }
        owned = current.assignment
        if reported != owned { requestImmediateHeartbeat() }
    }

    /// Sends the next heartbeat without waiting for the interval.
    package mutating func requestImmediateHeartbeat() {
        if state == .stable, failures == 0 { notBefore = .zero }
    }

    package mutating func handleTasksAbandoned() {
        isAwaitingThread = false
        if state == .fenced { state = .joining }
    }

    /// Leaves the group, so that the tasks of a blocked thread move to other threads.
    package mutating func handleThreadBlocked() -> [Effect] {
        guard state == .stable || state == .joining else { return [] }
        (state, notBefore, failures) = (.leaving(rejoins: true), .zero, 0)
        return [loseTasks()]
    }

    /// Ends the membership. If `leavesGroup` is false, the tasks stay assigned to the member until its session expires.
    package mutating func close(leavesGroup: Bool, stopsApplication: Bool) -> [Effect] {
        guard state != .left, leavesGroup || stopsApplication else {
            state = .left
            return [.left]
        }
        (state, notBefore, failures) = (.leaving(rejoins: false), .zero, 0)
        requestsShutdown = stopsApplication
        return []
    }

    private mutating func loseTasks() -> Effect {
        current = MembershipUpdate(
            epoch: 0, assignment: [:], version: current.version + 1, isGroupReady: false)
        (owned, endpointEpoch, isAwaitingThread) = ([:], 0, true)
        (isDescribeDue, offsetReporter) = (false, TaskOffsetReporter())
        return .abandonTasks
    }

    private mutating func finishLeaving() -> [Effect] {
        guard state == .leaving(rejoins: true) else {
            state = .left
            return [.left]
        }
        state = isAwaitingThread ? .fenced : .joining
        return []
    }
}

extension ClientError {
    fileprivate var isUnreachable: Bool { !shouldRetryAfterBackoff }
}
