import Model
import Testing

@testable import Groups

@Suite("Sticky task assignor")
struct StickyTaskTests {
    typealias Part = TopologyPlan.Part

    private struct World {
        var parts: [Part]
        var threads: [AssignableThread]
        var standbys: Int

        /// Runs the assignor and stores the result as each thread's previous assignment for the next run.
        mutating func share(tags: [Identifier] = []) -> [Identifier: StreamsTasks] {
            let shares = StickyTaskAssignment(threads)
                .result(parts, standbyCount: standbys, tags: tags)
            threads = threads.map {
                AssignableThread(
                    id: $0.id, processID: $0.processID, tags: $0.tags,
                    current: shares[$0.id] ?? StreamsTasks())
            }
            return shares
        }

        var stateful: Set<TaskID> { tasks(parts.filter(\.isStateful)) }
        var all: Set<TaskID> { tasks(parts) }

        private func tasks(_ parts: [Part]) -> Set<TaskID> {
            Set(parts.flatMap { part in (0..<part.taskCount).map { TaskID(part.id, $0) } })
        }
    }

    private static func thread(
        _ number: Int, of process: Int, tags: [Identifier: Identifier] = [:]
    ) -> AssignableThread {
        AssignableThread(
            id: "m\(number + 100)", processID: "p\(process)", tags: tags,
            current: StreamsTasks())
    }

    /// Checks the invariants that every assignment must satisfy.
    private func check(_ shares: [Identifier: StreamsTasks], _ world: World) {
        let active = shares.values.flatMap(\.active)
        #expect(active.count == world.all.count, "every task is active once")
        #expect(Set(active) == world.all)
        let counts = world.threads.map { shares[$0.id]?.active.count ?? 0 }
        #expect((counts.max() ?? 0) - (counts.min() ?? 0) <= 1, "active tasks are balanced")
        let stateful = world.threads.map {
            shares[$0.id]?.active.intersection(world.stateful).count ?? 0
        }
        #expect((stateful.max() ?? 0) - (stateful.min() ?? 0) <= 1, "stateful tasks are balanced")
        var places: [TaskID: [Identifier]] = [:]
        for thread in world.threads {
            for task in shares[thread.id]?.all ?? [] {
                places[task, default: []].append(thread.processID)
            }
        }
        let processes = Set(world.threads.map(\.processID)).count
        for (task, found) in places {
            #expect(Set(found).count == found.count, "no process has the same task twice")
            let copies = world.stateful.contains(task) ? min(world.standbys, processes - 1) : 0
            #expect(found.count == 1 + copies)
        }
    }

    @Test(arguments: 0..<40)
    func `task assignments are complete and balanced, with standbys on other processes`(
        seed: UInt64
    ) {
        var random = PRNG(seed: seed)
        func number(_ range: ClosedRange<Int>) -> Int {
            range.lowerBound + Int(random.next() % UInt64(range.count))
        }
        var world = World(parts: [], threads: [], standbys: number(0...2))
        for index in 0..<number(1...4) {
            world.parts.append(
                Part(
                    id: "\(index)", taskCount: Int32(number(1...12)), isStateful: number(0...1) == 0
                ))
        }
        for index in 0..<number(1...7) {
            world.threads.append(Self.thread(index, of: number(0...3)))
        }
        check(world.share(), world)
        for round in 0..<5 {
            switch number(0...2) {
            case 0: world.threads.append(Self.thread(10 + round, of: number(0...4)))
            case 1 where world.threads.count > 1:
                world.threads.remove(at: number(0...(world.threads.count - 1)))
            default:
                world.parts[0] = Part(
                    id: "0", taskCount: world.parts[0].taskCount + 1,
                    isStateful: world.parts[0].isStateful)
            }
            check(world.share(), world)
        }
        let before = world.threads
        _ = world.share()
        #expect(world.threads == before, "no task moves if the input is unchanged")
    }

    @Test func `the sticky assignor moves only as many tasks as a new member needs`() {
        var world = World(
            parts: [Part(id: "0", taskCount: 12, isStateful: true)],
            threads: (0..<3).map { Self.thread($0, of: $0) }, standbys: 0)
        let before = world.share()
        world.threads.append(Self.thread(3, of: 3))
        let after = world.share()
        let moved = before.reduce(0) {
            $0 + $1.value.active.subtracting(after[$1.key]?.active ?? []).count
        }
        #expect(moved == 3)
        #expect(after["m103"]?.active.count == 3)
    }

    @Test func `the tasks of a departed member go to members that have them as standbys`() {
        var world = World(
            parts: [Part(id: "0", taskCount: 6, isStateful: true)],
            threads: (0..<3).map { Self.thread($0, of: $0) }, standbys: 1)
        let before = world.share()
        world.threads.removeFirst()
        let after = world.share()
        for task in before["m100"]?.active ?? [] {
            let owner = after.first { $0.value.active.contains(task) }?.key ?? ""
            #expect(before[owner]?.standby.contains(task) == true)
        }
    }

    @Test func `a standby task is placed on a process whose tag differs from the active task's`() {
        let threads = (0..<4).map { Self.thread($0, of: $0, tags: ["zone": $0 < 3 ? "a" : "b"]) }
        var world = World(
            parts: [Part(id: "0", taskCount: 4, isStateful: true)], threads: threads, standbys: 1)
        let shares = world.share(tags: ["zone"])
        check(shares, world)
        for task in world.all {
            let zones = threads.filter { shares[$0.id]?.lacks(task) == false }
                .compactMap { $0.tags["zone"] }
            #expect(Set(zones) == ["a", "b"])
        }
    }
}
