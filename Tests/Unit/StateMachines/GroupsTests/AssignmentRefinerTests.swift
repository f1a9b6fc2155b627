import Model
import Testing

@testable import Groups

@Suite("Assignment refiner (KIP-441)")
struct AssignmentRefinerTests {
    /// A group whose members run the assignor and the refiner in turn.
    private struct Group {
        var parts: [ConfiguredTopology.ConfiguredSubtopology]
        var members: [AssignableStreamsMember] = []
        var standbys = 0
        var warmupsMax = 2

        /// Creates a group with the stateless subtopology `0` and the stateful subtopology `1`.
        init(partitions: Int32) {
            parts = [
                .init(id: "0", taskCount: partitions, isStateful: false),
                .init(id: "1", taskCount: partitions, isStateful: true),
            ]
        }

        subscript(id: Identifier) -> StreamsTasks {
            members.first { $0.id == id }?.current ?? StreamsTasks()
        }

        var warmups: [TaskID] { members.flatMap(\.current.warmup).sorted() }

        func statefulTasks(of id: Identifier) -> Set<TaskID> {
            self[id].active.filter { $0.subtopology == "1" }
        }

        mutating func join(
            _ id: Identifier, process: Identifier? = nil, reportsOffsets: Bool = true
        ) {
            members.append(
                AssignableStreamsMember(
                    id: id, processID: process ?? id, tags: [:], current: StreamsTasks(),
                    reportsOffsets: reportsOffsets))
            members.sort { $0.id < $1.id }
            assign()
        }

        /// Computes the next assignment. Standby and warm-up tasks have caught up only if `isCaughtUp` returns true.
        mutating func assign(isCaughtUp: (TaskID) -> Bool = { _ in false }) {
            for index in members.indices {
                let current = members[index].current
                members[index].caughtUp = current.active.union(current.all.filter(isCaughtUp))
            }
            let balanced = StickyTaskAssignor(members).result(parts, standbyCount: standbys)
            let refined = AssignmentRefiner(members).refine(balanced, parts, warmupsMax: warmupsMax)
            members = members.map {
                AssignableStreamsMember(
                    id: $0.id, processID: $0.processID, tags: [:],
                    current: refined[$0.id] ?? StreamsTasks(), reportsOffsets: $0.reportsOffsets)
            }
        }
    }

    private func makeScaledOutGroup(
        partitions: Int32 = 4, _ configure: (inout Group) -> Void = { _ in }
    )
        -> Group
    {
        var group = Group(partitions: partitions)
        configure(&group)
        group.join("a")
        group.join("b")
        return group
    }

    @Test func `a stateful task stays on its owner until its warm-up task has caught up`() {
        var group = makeScaledOutGroup()
        #expect(group.statefulTasks(of: "a").count == 4)
        #expect(group["b"].active.texts == ["0_2", "0_3"], "stateless tasks move at once")
        #expect(group["b"].warmup.texts == ["1_2", "1_3"])
        group.assign()
        #expect(group["b"].warmup.texts == ["1_2", "1_3"])
        group.assign { $0 == TaskID("1", 3) }
        #expect(group.statefulTasks(of: "b").texts == ["1_3"] && group["b"].warmup.texts == ["1_2"])
        group.assign { _ in true }
        #expect(group.statefulTasks(of: "b").texts == ["1_2", "1_3"] && group.warmups.isEmpty)
    }

    @Test func `a group has no more warm-up tasks than its limit, and keeps those it has started`()
    {
        var group = makeScaledOutGroup(partitions: 12)
        let started = group.warmups
        #expect(started.count == 2 && group.statefulTasks(of: "a").count == 12)
        group.join("0")
        #expect(group.warmups == started && group["b"].warmup.count == 2)
    }

    @Test func `a limit of zero warm-up tasks moves stateful tasks at once`() {
        let group = makeScaledOutGroup { $0.warmupsMax = 0 }
        #expect(group.statefulTasks(of: "b").count == 2 && group.warmups.isEmpty)
    }

    @Test(arguments: [true, false])
    func `a task moves at once to its own process and to a member that reports no offsets`(
        isSameProcess: Bool
    ) {
        var group = Group(partitions: 4)
        group.join("a")
        group.join("b", process: isSameProcess ? "a" : "b", reportsOffsets: isSameProcess)
        #expect(group.statefulTasks(of: "b").count == 2 && group.warmups.isEmpty)
    }

    @Test func `a warm-up task that replaces a standby does not count toward the limit`() {
        var group = makeScaledOutGroup(partitions: 8) { $0.standbys = 1 }
        #expect(group["b"].warmup.count == 4 && group["b"].standby.count == 4)
        #expect(group["a"].standby.isEmpty)
        group.assign { _ in true }
        #expect(group["a"].standby == group.statefulTasks(of: "b") && group.warmups.isEmpty)
    }

    @Test func `a warm-up task becomes active at once when the task's owner leaves`() {
        var group = makeScaledOutGroup()
        group.members.removeFirst()
        group.assign()
        #expect(group.statefulTasks(of: "b").count == 4 && group.warmups.isEmpty)
    }

    @Test func `a current standby runs the task of a failed member while the destination warms up`()
    {
        var group = Group(partitions: 2)
        let tasks: Set = [TaskID("1", 0), TaskID("1", 1)]
        group.members = [("a", tasks), ("b", [])].map { (id: Identifier, standby: Set<TaskID>) in
            AssignableStreamsMember(
                id: id, processID: id, tags: [:],
                current: StreamsTasks(active: [], standby: standby),
                reportsOffsets: true)
        }
        group.assign { _ in true }
        #expect(group.statefulTasks(of: "a") == tasks && group["b"].warmup.count == 1)
    }

    @Test(arguments: 1...60 as ClosedRange<UInt64>)
    func `random joins and leaves end in a balanced assignment without warm-up tasks`(seed: UInt64)
    {
        var random = PRNG(seed: seed)
        let partitions = Int.random(in: 1...12, using: &random)
        var group = Group(partitions: Int32(partitions))
        group.standbys = Int.random(in: 0...2, using: &random)
        group.warmupsMax = Int.random(in: 1...3, using: &random)
        for number in 0..<10 {
            if group.members.count > 1, Int.random(in: 0..<3, using: &random) == 0 {
                group.members.remove(at: Int.random(in: group.members.indices, using: &random))
            } else {
                group.join(
                    "m\(number)", process: "p\(Int.random(in: 0..<5, using: &random))",
                    reportsOffsets: Int.random(in: 0..<5, using: &random) > 0)
            }
            let finished = group.warmups.randomElement(using: &random)
            group.assign { $0 == finished }
            checkInvariants(of: group, taskCount: 2 * partitions)
        }
        for _ in 0..<2 * partitions {
            guard let finished = group.warmups.randomElement(using: &random) else { break }
            group.assign { $0 == finished }
            checkInvariants(of: group, taskCount: 2 * partitions)
        }
        #expect(group.warmups.isEmpty)
        let counts = group.members.map(\.current.active.count)
        #expect((counts.max() ?? 0) - (counts.min() ?? 0) <= 1)
    }

    private func checkInvariants(of group: Group, taskCount: Int) {
        let active = group.members.flatMap(\.current.active)
        #expect(active.count == taskCount && Set(active).count == taskCount)
        for threads in Dictionary(grouping: group.members, by: \.processID).values {
            let tasks = threads.flatMap {
                Array($0.current.active) + Array($0.current.standby) + Array($0.current.warmup)
            }
            #expect(Set(tasks).count == tasks.count, "a process has a task in at most one role")
        }
        #expect(group.standbys > 0 || group.warmups.count <= group.warmupsMax)
        #expect(group.members.allSatisfy { $0.reportsOffsets || $0.current.warmup.isEmpty })
    }
}
