import ClientRuntime
import Model
import StreamsCore
import StreamsRuntime
import Testing
import WireMessages

/// A group member for tests, which supply the responses of the coordinator and the events of the thread.
private struct Member {
    var machine: MembershipStateMachine
    var now = Instant.zero

    /// Creates a member that has joined at epoch 1 with active task 0_0, and has reported it.
    init() throws {
        var join = StreamsGroupHeartbeatRequest()
        join.memberID = "member"
        machine = MembershipStateMachine(join: join, options: RuntimeOptions(), seed: 1)
        #expect(try heartbeat().memberEpoch == 0)
        respond(active: [0])
        #expect(try heartbeat().activeTasks?.first?.partitions == [0])
        respond()
    }

    mutating func next() -> MembershipStateMachine.Request? {
        if machine.nextDeadline != .distantFuture { now = max(now, machine.nextDeadline) }
        return machine.nextRequest(now: now)
    }

    mutating func heartbeat() throws -> StreamsGroupHeartbeatRequest {
        var request: StreamsGroupHeartbeatRequest?
        if case .heartbeat(let sent) = next() { request = sent }
        return try #require(request)
    }

    @discardableResult
    mutating func respond(
        active: [Int32]? = nil, warmup: [Int32] = [], error: ErrorCode = .none, version: Int16 = 0
    ) -> [MembershipStateMachine.Effect] {
        var response = StreamsGroupHeartbeatResponse()
        (response.errorCode, response.memberEpoch) = (error, 1)
        (response.heartbeatIntervalMs, response.taskOffsetIntervalMs) = (5000, 60_000)
        response.activeTasks = active.map { [.init(subtopologyID: "0", partitions: $0)] }
        response.warmupTasks = active.map { _ in [.init(subtopologyID: "0", partitions: warmup)] }
        return machine.received(response, version: version, isRetry: false, now: now)
    }
}

struct MembershipTests {
    @Test func `a revoked task is reported as owned until its thread has closed it`() throws {
        var member = try Member()
        _ = try member.heartbeat()
        member.respond(active: [1], warmup: [2])
        let during = try member.heartbeat()
        #expect(during.activeTasks?.first?.partitions == [0, 1])
        #expect(during.warmupTasks?.first?.partitions == [2])
        member.respond()
        member.machine.reconciled(version: 1)
        #expect(try member.heartbeat().activeTasks == nil)
        member.respond()
        member.machine.reconciled(version: 2)
        #expect(member.machine.nextDeadline <= member.now)
        #expect(try member.heartbeat().activeTasks?.first?.partitions == [1])
    }

    @Test func `a fenced member rejoins only after its thread has abandoned its tasks`() throws {
        var member = try Member()
        _ = try member.heartbeat()
        #expect(member.respond(error: .fencedMemberEpoch).contains(.abandonTasks))
        #expect(member.machine.nextDeadline == .distantFuture)
        member.machine.tasksAbandoned()
        #expect(try member.heartbeat().memberEpoch == 0)
    }

    @Test
    func
        `a member fetches its assignment with a describe request after a heartbeat response was lost`()
        throws
    {
        var member = try Member()
        _ = try member.heartbeat()
        _ = member.machine.failed(.disconnected(peer: "broker", cause: "reset"), now: member.now)
        #expect(try member.heartbeat().activeTasks != nil)
        member.respond()
        guard case .describe = member.next() else { throw ClientError.closed }
        let assignment: TaskAssignment = [StreamTaskID(subtopology: 0, partition: 7): .active]
        guard
            case .update(let update) = member.machine.described((1, assignment), now: member.now)
                .first
        else { throw ClientError.closed }
        #expect(update.assignment == assignment)
    }

    @Test(arguments: [0, 1] as [Int16])
    func `task offsets are sent only to a coordinator with heartbeat version 1`(version: Int16)
        throws
    {
        var member = try Member()
        _ = try member.heartbeat()
        member.respond(version: version)
        #expect(try (member.heartbeat().taskOffsets != nil) == (version == 1))
        member.respond(version: version)
        #expect(try member.heartbeat().taskOffsets == nil)
    }

    @Test func `a closing member leaves its group only if the close options require it`() throws {
        var (staying, leaving) = (try Member(), try Member())
        #expect(staying.machine.close(leavesGroup: false, stopsApplication: false) == [.left])
        #expect(leaving.machine.close(leavesGroup: true, stopsApplication: false).isEmpty)
        #expect(try leaving.heartbeat().memberEpoch == -1)
        #expect(leaving.respond() == [.left])
    }
}
