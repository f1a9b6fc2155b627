import Model
import Testing

@testable import Groups

@Suite("Sticky task assignor")
struct StickyTaskAssignorTests {
    typealias Part = ConfiguredTopology.ConfiguredSubtopology

    private struct AssignmentScenario {
        var parts: [Part]
        var threads: [AssignableStreamsMember]
        var standbys: Int

        /// Runs the assignor and stores the result as each thread's previous assignment for the next run.
        mutating func share(tags: [Identifier] = []) -> [Identifier: StreamsTasks] {
            let shares = StickyTaskAssignor(threads)
                .result(parts, standbyCount: standbys, tags: tags)
            threads = threads.map {
                AssignableStreamsMember(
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
    ) -> AssignableStreamsMember {
        AssignableStreamsMember(
            id: "m\(number + 100)", processID: "p\(process)", tags: tags,
            current: StreamsTasks())
    }

    /// Checks the invariants that every assignment must satisfy.
    private func check(_ shares: [Identifier: StreamsTasks], _ scenario: AssignmentScenario) {
        let active = shares.values.flatMap(\.active)
        #expect(active.count == scenario.all.count, "every task is active once")
        #expect(Set(active) == scenario.all)
        let counts = scenario.threads.map { shares[$0.id]?.active.count ?? 0 }
        #expect((counts.max() ?? 0) - (counts.min() ?? 0) <= 1, "active tasks are balanced")
        let stateful = scenario.threads.map {
            shares[$0.id]?.active.intersection(scenario.stateful).count ?? 0
        }
        #expect((stateful.max() ?? 0) - (stateful.min() ?? 0) <= 1, "stateful tasks are balanced")
        var places: [TaskID: [Identifier]] = [:]
        for thread in scenario.threads {
            for task in shares[thread.id]?.all ?? [] {
                places[task, default: []].append(thread.processID)
            }
        }
        let processes = Set(scenario.threads.map(\.processID)).count
        for (task, found) in places {
            #expect(Set(found).count == found.count, "no process has the same task twice")
            let copies =
                scenario.stateful.contains(task) ? min(scenario.standbys, processes - 1) : 0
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
        var scenario = AssignmentScenario(parts: [], threads: [], standbys: number(0...2))
        for index in 0..<number(1...4) {
            scenario.parts.append(
                Part(
                    id: "\(index)", taskCount: Int32(number(1...12)), isStateful: number(0...1) == 0
                ))
        }
        for index in 0..<number(1...7) {
            scenario.threads.append(Self.thread(index, of: number(0...3)))
        }
        check(scenario.share(), scenario)
        for round in 0..<5 {
            switch number(0...2) {
            case 0: scenario.threads.append(Self.thread(10 + round, of: number(0...4)))
            case 1 where scenario.threads.count > 1:
                scenario.threads.remove(at: number(0...(scenario.threads.count - 1)))
            default:
                scenario.parts[0] = Part(
                    id: "0", taskCount: scenario.parts[0].taskCount + 1,
                    isStateful: scenario.parts[0].isStateful)
            }
            check(scenario.share(), scenario)
        }
        let before = scenario.threads
        _ = scenario.share()
        #expect(scenario.threads == before, "no task moves if the input is unchanged")
    }

    @Test func `the sticky assignor moves only as many tasks as a new member needs`() {
        var scenario = AssignmentScenario(
            parts: [Part(id: "0", taskCount: 12, isStateful: true)],
            threads: (0..<3).map { Self.thread($0, of: $0) }, standbys: 0)
        let before = scenario.share()
        scenario.threads.append(Self.thread(3, of: 3))
        let after = scenario.share()
        let moved = before.reduce(0) {
            $0 + $1.value.active.subtracting(after[$1.key]?.active ?? []).count
        }
        #expect(moved == 3)
        #expect(after["m103"]?.active.count == 3)
    }

    @Test func `the tasks of a departed member go to members that have them as standbys`() {
        var scenario = AssignmentScenario(
            parts: [Part(id: "0", taskCount: 6, isStateful: true)],
            threads: (0..<3).map { Self.thread($0, of: $0) }, standbys: 1)
        let before = scenario.share()
        scenario.threads.removeFirst()
        let after = scenario.share()
        for task in before["m100"]?.active ?? [] {
            let owner = after.first { $0.value.active.contains(task) }?.key ?? ""
            #expect(before[owner]?.standby.contains(task) == true)
        }
    }

    @Test func `a standby task is placed on a process whose tag differs from the active task's`() {
        let threads = (0..<4).map { Self.thread($0, of: $0, tags: ["zone": $0 < 3 ? "a" : "b"]) }
        var scenario = AssignmentScenario(
            parts: [Part(id: "0", taskCount: 4, isStateful: true)], threads: threads, standbys: 1)
        let shares = scenario.share(tags: ["zone"])
        check(shares, scenario)
        for task in scenario.all {
            let zones = threads.filter { shares[$0.id]?.lacks(task) == false }
                .compactMap { $0.tags["zone"] }
            #expect(Set(zones) == ["a", "b"])
        }
    }
}
