import ClientRuntime
import Model
import StreamsCore
import Testing
import WireMessages

@testable import StreamsRuntime

/// A test fixture for one group member. Tests supply the coordinator's responses and the thread's events.
private struct MemberFixture {
    var machine: MembershipStateMachine
    var now = Instant.zero

    /// Creates a member that has joined at epoch 1, and has reported to the coordinator that it owns active task 0_0.
    init() throws {
        var join = StreamsGroupHeartbeatRequest()
        join.memberID = "member"
        machine = MembershipStateMachine(join: join, options: RuntimeOptions(), seed: 1)
        #expect(try heartbeat().memberEpoch == 0)
        respond(active: [0])
        #expect(try heartbeat().activeTasks?.first?.partitions == [0])
        respond()
    }

    mutating func nextRequest() -> MembershipStateMachine.Request? {
        if machine.nextDeadline != .distantFuture { now = max(now, machine.nextDeadline) }
        return machine.nextRequest(now: now)
    }

    mutating func heartbeat() throws -> StreamsGroupHeartbeatRequest {
        var request: StreamsGroupHeartbeatRequest?
        if case .heartbeat(let sent) = nextRequest() { request = sent }
        return try #require(request)
    }

    @discardableResult
    mutating func respond(
        active: [Int32]? = nil, warmup: [Int32] = [], error: ErrorCode = .none, version: Int16 = 0,
        status: Int8? = nil, requestsDescription: Bool = false
    ) -> [MembershipStateMachine.Effect] {
        var response = StreamsGroupHeartbeatResponse()
        (response.errorCode, response.memberEpoch) = (error, 1)
        (response.heartbeatIntervalMs, response.taskOffsetIntervalMs) = (5000, 60_000)
        (response.acceptableRecoveryLag, response.topologyDescriptionRequired) = (
            10, requestsDescription
        )
        response.activeTasks = active.map { [.init(subtopologyID: "0", partitions: $0)] }
        response.warmupTasks = active.map { _ in [.init(subtopologyID: "0", partitions: warmup)] }
        response.status = status.map { [.init(statusCode: $0, statusDetail: "Detail.")] }
        return machine.handleHeartbeatResponse(response, version: version, isRetry: false, now: now)
    }

    /// Assigns warm-up task 0_1 to the member, which reports the task as owned.
    mutating func startWarmup() throws {
        _ = try heartbeat()
        respond(active: [0], warmup: [1], version: 1)
        _ = try heartbeat()
        respond(version: 1)
    }

    mutating func setWarmupLag(_ lag: Int64) {
        let task = StreamTaskID(subtopology: 0, partition: 1)
        machine.updateTaskOffsets([TaskOffsets(task: task, offset: 100 - lag, endOffset: 100)])
    }
}

extension [MembershipStateMachine.Effect] {
    /// The kind of the error with which these effects stop the instance, or nil if the instance continues.
    fileprivate var failure: ApplicationError.Kind? {
        if case .fail(let error) = last { error.kind } else { nil }
    }
}

struct MembershipTests {
    @Test func `a revoked task is reported as owned until its thread has closed it`() throws {
        var member = try MemberFixture()
        _ = try member.heartbeat()
        member.respond(active: [1], warmup: [2])
        let during = try member.heartbeat()
        #expect(during.activeTasks?.first?.partitions == [0, 1])
        #expect(during.warmupTasks?.first?.partitions == [2])
        member.respond()
        member.machine.markReconciled(version: 1)
        #expect(try member.heartbeat().activeTasks == nil)
        member.respond()
        member.machine.markReconciled(version: 2)
        #expect(member.machine.nextDeadline <= member.now)
        #expect(try member.heartbeat().activeTasks?.first?.partitions == [1])
    }

    @Test func `a fenced member rejoins only after its thread has abandoned its tasks`() throws {
        var member = try MemberFixture()
        _ = try member.heartbeat()
        #expect(member.respond(error: .fencedMemberEpoch).contains(.abandonTasks))
        #expect(member.machine.nextDeadline == .distantFuture)
        member.machine.handleTasksAbandoned()
        #expect(try member.heartbeat().memberEpoch == 0)
    }

    @Test
    func
        `a member fetches its assignment with a describe request after a heartbeat response was lost`()
        throws
    {
        var member = try MemberFixture()
        _ = try member.heartbeat()
        _ = member.machine.handleRequestFailure(
            .disconnected(peer: "broker", cause: "reset"), now: member.now)
        #expect(try member.heartbeat().activeTasks != nil)
        member.respond()
        guard case .describe = member.nextRequest() else { throw ClientError.closed }
        let assignment: TaskAssignment = [StreamTaskID(subtopology: 0, partition: 7): .active]
        guard
            case .update(let update) = member.machine.handleDescribedMember(
                (1, assignment), now: member.now
            )
            .first
        else { throw ClientError.closed }
        #expect(update.assignment == assignment)
    }

    @Test(arguments: [0, 1] as [Int16])
    func `a member sends task offsets only if the coordinator supports heartbeat v1`(version: Int16)
        throws
    {
        var member = try MemberFixture()
        _ = try member.heartbeat()
        member.respond(version: version)
        #expect(try (member.heartbeat().taskOffsets != nil) == (version == 1))
        member.respond(version: version)
        #expect(try member.heartbeat().taskOffsets == nil)
    }

    @Test func `a member reports at once that its warm-up task has caught up`() throws {
        var member = try MemberFixture()
        try member.startWarmup()
        member.setWarmupLag(11)
        #expect(member.machine.nextDeadline > member.now)
        #expect(try member.heartbeat().taskOffsets?.map(\.offset) == [89])
        member.respond(version: 1)
        member.setWarmupLag(10)
        #expect(member.machine.nextDeadline <= member.now)
        #expect(try member.heartbeat().taskOffsets?.map(\.offset) == [90])
        member.respond(version: 1)
        member.setWarmupLag(0)
        #expect(member.machine.nextDeadline > member.now)
    }

    @Test func `a member sends its task offsets again after a coordinator failover`() throws {
        var member = try MemberFixture()
        for _ in 0..<2 {
            _ = try member.heartbeat()
            member.respond(version: 1)
        }
        #expect(try member.heartbeat().taskOffsets == nil)
        member.respond(error: .notCoordinator, version: 1)
        #expect(try member.heartbeat().taskOffsets != nil)
    }

    @Test func `a member omits offsets and warm-up tasks after its coordinator has rejected them`()
        throws
    {
        var member = try MemberFixture()
        try member.startWarmup()
        _ = try member.heartbeat()
        #expect(member.respond(error: .invalidRequest).isEmpty)
        let retry = try member.heartbeat()
        #expect(retry.taskOffsets == nil && retry.warmupTasks?.isEmpty == true)
        #expect(member.respond(error: .invalidRequest).failure == .broker)
    }

    @Test func `a member retries its topology description only after a transient failure`() throws {
        let cases: [(ErrorCode, isRetried: Bool)] = [
            (.notCoordinator, true), (.streamsTopologyDescriptionUpdateFailed, false),
        ]
        for (code, isRetried) in cases {
            var member = try MemberFixture()
            _ = try member.heartbeat()
            #expect(member.respond(requestsDescription: true).contains(.sendTopologyDescription))
            let warnings = member.machine.handleDescriptionFailure(.rejected(code, message: nil))
            #expect(warnings.isEmpty == isRetried)
            _ = try member.heartbeat()
            #expect(member.respond().contains(.sendTopologyDescription) == isRetried)
        }
    }

    @Test func `a closing member leaves its group only if the close options request a leave`()
        throws
    {
        var (staying, leaving) = (try MemberFixture(), try MemberFixture())
        #expect(staying.machine.close(leavesGroup: false, stopsApplication: false) == [.left])
        #expect(leaving.machine.close(leavesGroup: true, stopsApplication: false).isEmpty)
        #expect(try leaving.heartbeat().memberEpoch == -1)
        #expect(leaving.respond() == [.left])
    }

    @Test
    func `a demoted task is reported as active until its thread has reopened it as a warm-up task`()
        throws
    {
        var member = try MemberFixture()
        _ = try member.heartbeat()
        member.respond(active: [], warmup: [0])
        #expect(try member.heartbeat().activeTasks == nil)
        member.respond()
        member.machine.markReconciled(version: 2)
        let report = try member.heartbeat()
        #expect(report.activeTasks?.isEmpty == true && report.warmupTasks?.first?.partitions == [0])
    }

    @Test
    func `the member of a blocked thread leaves the group, and rejoins when the thread runs again`()
        throws
    {
        var member = try MemberFixture()
        #expect(member.machine.handleThreadBlocked() == [.abandonTasks])
        #expect(try member.heartbeat().memberEpoch == -1)
        member.respond()
        #expect(member.machine.nextDeadline == .distantFuture)
        member.machine.handleTasksAbandoned()
        #expect(try member.heartbeat().memberEpoch == 0)
    }

    @Test func `a member ignores an assignment that arrives after it has started to leave`() throws
    {
        var member = try MemberFixture()
        _ = try member.heartbeat()
        _ = member.machine.close(leavesGroup: true, stopsApplication: false)
        #expect(member.respond(active: [1]).isEmpty)
        #expect(try member.heartbeat().memberEpoch == -1)
    }

    @Test
    func
        `a heartbeat error stops a group member only if the error is not retriable`()
        throws
    {
        let cases: [(ErrorCode, MembershipStateMachine.State, ApplicationError.Kind?)] = [
            (.coordinatorLoadInProgress, .stable, nil), (.notCoordinator, .stable, nil),
            (.unknownMemberId, .fenced, nil), (.groupIdNotFound, .fenced, nil),
            (.groupAuthorizationFailed, .left, .broker), (.invalidRequest, .left, .broker),
        ]
        for (code, state, failure) in cases {
            var member = try MemberFixture()
            _ = try member.heartbeat()
            let effects = member.respond(error: code)
            #expect(effects.failure == failure && member.machine.state == state, "\(code.name)")
        }
    }

    @Test
    func `a heartbeat error status stops the instance if it outlasts the timeout for that status`()
        throws
    {
        // KIP-1071 defines the status codes, from STALE_TOPOLOGY (0) to ASSIGNMENT_DELAYED (5).
        let cases: [(status: Int8, failure: ApplicationError.Kind?, seconds: Int)] = [
            (0, nil, 400), (1, .missingTopics, 30), (2, .incorrectlyPartitionedTopics, 0),
            (3, .missingTopics, 300), (4, .shutdownRequested, 0), (5, nil, 400),
        ]
        for expected in cases {
            var member = try MemberFixture()
            _ = try member.heartbeat()
            let start = member.now
            var failure = member.respond(status: expected.status).failure
            while failure == nil, member.now - start < .seconds(400) {
                _ = try member.heartbeat()
                failure = member.respond(status: expected.status).failure
            }
            #expect(
                failure == expected.failure && member.now - start == .seconds(expected.seconds),
                "\(expected)")
        }
    }
}
