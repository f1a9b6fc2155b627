import InternalRecords
import Metadata
import Model
import Testing

@testable import Groups

@Suite("Warm-up tasks of streams groups (KIP-1071)")
struct StreamsWarmupTests {
    /// A group with two stateful tasks, in which `old` has run all tasks and `new` has just joined.
    private final class ScaledOutGroup {
        var fixture: GroupCoordinatorFixture
        var old = FakeStreamsThread("old")
        var new = FakeStreamsThread("new")
        let moving = TaskID("1", 1)

        init(supportsTaskOffsets: Bool = true, isOffloaded: Bool = false) throws {
            var settings = GroupCoordinatorFixture.streamsSettingsWithoutDelay
            settings.streams.acceptableLag = 10
            if isOffloaded { settings.streams.offloadThreshold = 1 }
            fixture = GroupCoordinatorFixture(
                settings, image: try GroupCoordinatorFixture.image([("t", 2), ("r", 2), ("c", 2)]))
            for _ in 0..<2 { heartbeatOld() }
            fixture.sendHeartbeat(&new, running: .counting) {
                $0.supportsTaskOffsets = supportsTaskOffsets
            }
        }

        func heartbeatOld() {
            fixture.sendHeartbeat(&old, running: .counting)
            fixture.beginTargets()
            fixture.endTargets()
        }

        /// Sends a heartbeat of the new member. The heartbeat has task offsets unless `lag` is nil.
        func heartbeatNew(lag: Int64?, end: Int64 = 1000) {
            let task = moving
            fixture.sendHeartbeat(&new) { request in
                guard let lag else { return }
                request.taskOffsets = [StreamsTaskOffset(task: task, offset: end - lag)]
                request.taskEndOffsets = [StreamsTaskOffset(task: task, offset: end)]
            }
        }

        func converge(lag: Int64?, end: Int64 = 1000) {
            for _ in 0..<6 {
                heartbeatNew(lag: lag, end: end)
                heartbeatOld()
            }
        }

        var isWarmingUp: Bool { old.owned.active.contains(moving) && new.owned.warmup == [moving] }

        var hasMoved: Bool {
            new.owned == StreamsTasks(active: [TaskID("0", 1), moving])
                && old.owned.active.count == 2
        }
    }

    @Test(arguments: [false, true])
    func `a task moves when its warm-up task is within the acceptable recovery lag`(
        isOffloaded: Bool
    )
        throws
    {
        let group = try ScaledOutGroup(isOffloaded: isOffloaded)
        group.converge(lag: 11)
        #expect(group.isWarmingUp && group.new.epoch == 3)
        #expect(group.fixture.shard.describeStreams("a")?.state == "Stable")
        group.converge(lag: 10)
        #expect(group.hasMoved && group.new.epoch == 4)
        #expect(group.fixture.rebalances.last?.cause == .warmupFinished)
    }

    @Test func `a member keeps its warm-up task until the old owner has revoked the active task`()
        throws
    {
        let group = try ScaledOutGroup()
        group.converge(lag: 11)
        for _ in 0..<3 { group.heartbeatNew(lag: 0) }
        #expect(group.isWarmingUp && group.new.reply.interval == .milliseconds(250))
        group.converge(lag: 0)
        #expect(group.hasMoved)
    }

    @Test func `an offset sum that has overflowed does not count as caught up`() throws {
        let group = try ScaledOutGroup()
        group.converge(lag: 0, end: .max)
        #expect(group.isWarmingUp)
    }

    @Test(arguments: [false, true])
    func `a member that reports no offsets receives a balanced assignment`(
        supportsTaskOffsets: Bool
    )
        throws
    {
        let group = try ScaledOutGroup(supportsTaskOffsets: supportsTaskOffsets)
        #expect(group.new.owned.warmup.isEmpty == !supportsTaskOffsets)
        group.converge(lag: nil)
        #expect(group.hasMoved)
    }

    @Test(arguments: [0, nil] as [Int64?])
    func `a new coordinator finishes the move that its predecessor began`(lastLag: Int64?) throws {
        let group = try ScaledOutGroup()
        group.converge(lag: 500)
        group.fixture = group.fixture.failOver()
        group.heartbeatOld()
        group.converge(lag: 500)
        #expect(group.isWarmingUp && group.new.epoch == 3)
        // A member that does not send its offsets to the next coordinator cannot strand the task either.
        group.fixture = group.fixture.failOver()
        group.converge(lag: lastLag)
        #expect(group.hasMoved)
    }

    @Test func `disabling warm-up tasks for a group finishes its pending moves`() throws {
        let group = try ScaledOutGroup()
        group.converge(lag: 500)
        try GroupCoordinatorFixture.set(
            "streams.num.warmup.replicas", "0", of: "a", in: &group.fixture.shard.image)
        group.converge(lag: 500)
        #expect(group.hasMoved)
    }

    @Test func `a warm-up task that does not catch up is reported every five minutes`() throws {
        let group = try ScaledOutGroup()
        group.converge(lag: 500)
        for seconds in stride(from: 30, through: 600, by: 30) {
            group.fixture.advanceTime(.seconds(30))
            group.converge(lag: 500)
            #expect(group.fixture.slowWarmups.count == seconds / 300)
        }
        #expect(
            group.fixture.slowWarmups.last
                == SlowWarmup(member: "new", task: group.moving, lag: 500))
        #expect(group.isWarmingUp)
    }
}
