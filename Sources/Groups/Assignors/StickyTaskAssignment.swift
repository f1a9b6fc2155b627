internal import Model

/// The assignor's input for one member (stream thread) of a streams group.
struct AssignableThread: Equatable, Sendable {
    let id: Identifier
    let processID: Identifier
    let tags: [Identifier: Identifier]
    /// The member's previous target assignment.
    let current: StreamsTasks
}

/// The `sticky` assignor of streams groups. It balances tasks evenly while moving as few as possible. Kafka's
/// class has the same name.
///
/// Active tasks are assigned first, stateful before stateless, so that both kinds are spread evenly. Each member keeps
/// its previous tasks up to its quota. Other tasks go to members that have a copy of their state, and the rest go to
/// the least loaded member. Standby tasks are assigned in the same way, but never to a process that already has the
/// task, because that would add no copy of the state. With `rack.aware.assignment.tags`, standbys go first to processes
/// whose tag values differ from those of the processes that already have the task.
struct StickyTaskAssignment {
    /// The threads of one process.
    private struct Process {
        let tags: [Identifier: Identifier]
        var members: [Int] = []
        var taskCount = 0

        var load: Double { Double(taskCount) / Double(members.count) }
    }

    private let members: [AssignableThread]
    private var processes: [Process] = []
    /// The index in `processes` of each member's process.
    private var home: [Int] = []
    private var given: [StreamsTasks]
    private var counts: [Int]
    private var owners: [TaskID: Int] = [:]
    /// The processes that each task has been assigned to so far.
    private var places: [TaskID: [Int]] = [:]
    /// The members that previously had each task as a standby or warm-up task.
    private var copies: [TaskID: [Int]] = [:]

    /// - Parameter members: The members, sorted by ID.
    init(_ members: [AssignableThread]) {
        self.members = members
        given = Array(repeating: StreamsTasks(), count: members.count)
        counts = Array(repeating: 0, count: members.count)
        var known: [Identifier: Int] = [:]
        for (index, member) in members.enumerated() {
            let process = known[member.processID] ?? processes.count
            if process == processes.count {
                known[member.processID] = process
                processes.append(Process(tags: member.tags))
            }
            processes[process].members.append(index)
            home.append(process)
            for task in member.current.active { owners[task] = index }
            for task in member.current.standby.union(member.current.warmup) {
                copies[task, default: []].append(index)
            }
        }
    }

    /// Returns each member's target assignment.
    ///
    /// - Parameters:
    ///   - standbyCount: The number of standbys per stateful task, limited by the number of other processes.
    ///   - tags: The client tag keys across which standbys are spread.
    consuming func result(
        _ parts: [TopologyPlan.Part], standbyCount: Int = 0, tags: [Identifier] = []
    ) -> [Identifier: StreamsTasks] {
        guard !members.isEmpty else { return [:] }
        let stateful = Self.tasks(of: parts.filter(\.isStateful))
        let stateless = Self.tasks(of: parts.filter { !$0.isStateful })
        place(stateful, total: stateful.count)
        place(stateless, total: stateful.count + stateless.count)
        let copyCount = min(standbyCount, processes.count - 1)
        if copyCount > 0 { placeStandbys(stateful, copyCount, tags) }
        return Dictionary(uniqueKeysWithValues: zip(members.map(\.id), given))
    }

    /// Lists tasks by partition, then subtopology. Tasks with the same partition usually read the same topics.
    private static func tasks(of parts: [TopologyPlan.Part]) -> [TaskID] {
        parts.flatMap { part in (0..<part.taskCount).map { TaskID(part.id, $0) } }
            .sorted { ($0.partition, $0.subtopology) < ($1.partition, $1.subtopology) }
    }

    // MARK: Active tasks

    /// An even limit on tasks per member. The remainder lets some members have one task more.
    private struct Quota {
        private let least: Int
        private var extra: Int

        /// - Parameter counts: The number of tasks already assigned to each member.
        init(_ total: Int, among counts: [Int]) {
            least = total / counts.count
            extra = total % counts.count
            extra -= counts.count { [least] in $0 > least }
        }

        /// Whether a member that has `count` tasks may have another.
        func admits(_ count: Int) -> Bool { count < least || (count == least && extra > 0) }

        mutating func gave(_ count: Int) { if count > least { extra -= 1 } }
    }

    private mutating func place(_ tasks: [TaskID], total: Int) {
        var quota = Quota(total, among: counts)
        var homeless: [TaskID] = []
        for task in tasks {
            guard let owner = owners[task], quota.admits(counts[owner]) else {
                homeless.append(task)
                continue
            }
            give(task, to: owner)
            quota.gave(counts[owner])
        }
        var unknown: [TaskID] = []
        for task in homeless {
            let willing = (copies[task] ?? []).filter { quota.admits(counts[$0]) }
            guard let next = leastBusy(of: willing) else {
                unknown.append(task)
                continue
            }
            give(task, to: next)
            quota.gave(counts[next])
        }
        let everybody = Array(members.indices)
        for task in unknown.sorted() {
            guard let next = leastBusy(of: everybody) else { return }
            give(task, to: next)
        }
    }

    private mutating func give(_ task: TaskID, to member: Int, asStandby: Bool = false) {
        if asStandby {
            given[member].standby.insert(task)
        } else {
            given[member].active.insert(task)
        }
        counts[member] += 1
        processes[home[member]].taskCount += 1
        places[task, default: []].append(home[member])
    }

    private func leastBusy(of some: [Int]) -> Int? {
        some.min {
            (counts[$0], processes[home[$0]].load, $0) < (counts[$1], processes[home[$1]].load, $1)
        }
    }

    // MARK: Standbys

    private mutating func placeStandbys(_ tasks: [TaskID], _ copyCount: Int, _ tags: [Identifier]) {
        var quota = Quota(
            counts.reduce(0, +) + tasks.count * copyCount, among: counts)
        for task in tasks {
            for _ in 0..<copyCount {
                let free = freePlaces(for: task, tags)
                let known = (owners[task].map { [$0] } ?? []) + (copies[task] ?? [])
                let willing = known.filter {
                    free.contains(home[$0]) && quota.admits(counts[$0])
                }
                guard
                    let next = leastBusy(of: willing)
                        ?? leastBusy(of: free.flatMap { processes[$0].members })
                else { return }
                give(task, to: next, asStandby: true)
                quota.gave(counts[next])
            }
        }
    }

    /// Returns the processes that do not have the task. With tags, returns only those that share the fewest tag values
    /// with the processes that have it.
    private func freePlaces(for task: TaskID, _ tags: [Identifier]) -> [Int] {
        let taken = places[task] ?? []
        let free = processes.indices.filter { !taken.contains($0) }
        guard !tags.isEmpty else { return free }
        let likeness = free.map { place in
            tags.count { tag in
                guard let value = processes[place].tags[tag] else { return false }
                return taken.contains { processes[$0].tags[tag] == value }
            }
        }
        let least = likeness.min() ?? 0
        return zip(free, likeness).filter { $0.1 == least }.map(\.0)
    }
}
