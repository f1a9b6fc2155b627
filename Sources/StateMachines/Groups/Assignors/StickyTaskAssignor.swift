internal import Model

/// The assignor's input for one member (stream thread) of a streams group.
struct AssignableStreamsMember: Equatable, Sendable {
    let id: Identifier
    let processID: Identifier
    let tags: [Identifier: Identifier]
    /// The member's previous target assignment.
    let current: StreamsTasks
    /// The tasks of which the member has a current copy of the state.
    var caughtUp: Set<TaskID> = []
    /// True if the member reports its task offsets, which a warm-up task requires.
    var reportsOffsets = false
}

/// The `sticky` assignor of streams groups. It balances tasks evenly while moving as few as possible. Kafka's
/// class has the same name.
///
/// Active tasks are assigned first, stateful before stateless, so that both kinds are spread evenly. Each member keeps
/// its previous tasks up to its quota. Other tasks go to members that have a copy of their state, and the rest go to
/// the least loaded member. Standby tasks are assigned in the same way, but never to a process that already has the
/// task, because that would add no copy of the state. With `rack.aware.assignment.tags`, standbys go first to processes
/// whose tag values differ from those of the processes that already have the task.
///
/// A member with a warm-up task counts as that task's previous owner, so that a move keeps its destination. The result
/// contains no warm-up tasks; `AssignmentRefiner` adds them.
struct StickyTaskAssignor {
    /// A Kafka Streams process, whose stream threads are members of the group.
    private struct Process {
        var tags: [Identifier: Identifier] = [:]
        var members: [Int] = []
        var taskCount = 0

        var load: Double { Double(taskCount) / Double(members.count) }
    }

    private let members: [AssignableStreamsMember]
    /// The processes, sorted by process ID.
    private var processes: [Process] = []
    /// The index in `processes` of each member's process.
    private var processIndex: [Int] = []
    private var assignments: [StreamsTasks]
    private var counts: [Int]
    private var owners: [TaskID: Int] = [:]
    /// The processes that each task has been assigned to so far.
    private var taskProcesses: [TaskID: [Int]] = [:]
    /// The members that previously had each task as a standby, or that run it until a warm-up task catches up.
    private var previousStandbys: [TaskID: [Int]] = [:]

    /// Creates an assignor for the members of a streams group.
    ///
    /// - Parameter members: The members, sorted by ID.
    init(_ members: [AssignableStreamsMember]) {
        self.members = members
        assignments = Array(repeating: StreamsTasks(), count: members.count)
        counts = Array(repeating: 0, count: members.count)
        let processIDs = Set(members.map(\.processID)).sorted()
        let indexes = Dictionary(uniqueKeysWithValues: zip(processIDs, processIDs.indices))
        processes = processIDs.map { _ in Process() }
        for (index, member) in members.enumerated() {
            let process = indexes[member.processID, default: 0]
            if processes[process].members.isEmpty { processes[process].tags = member.tags }
            processes[process].members.append(index)
            processIndex.append(process)
            for task in member.current.active { owners[task] = index }
            for task in member.current.standby { previousStandbys[task, default: []].append(index) }
        }
        for (index, member) in members.enumerated() {
            for task in member.current.warmup {
                guard let source = owners.updateValue(index, forKey: task) else { continue }
                previousStandbys[task, default: []].append(source)
            }
        }
    }

    /// Returns each member's target assignment.
    ///
    /// - Parameters:
    ///   - standbyCount: The number of standbys per stateful task, limited by the number of other processes.
    ///   - tags: The client tag keys across which standbys are spread.
    consuming func result(
        _ parts: [ConfiguredTopology.ConfiguredSubtopology], standbyCount: Int = 0,
        tags: [Identifier] = []
    ) -> [Identifier: StreamsTasks] {
        guard !members.isEmpty else { return [:] }
        let stateful = Self.tasks(of: parts.filter(\.isStateful))
        let stateless = Self.tasks(of: parts.filter { !$0.isStateful })
        place(stateful, total: stateful.count)
        place(stateless, total: stateful.count + stateless.count)
        let copyCount = min(standbyCount, processes.count - 1)
        if copyCount > 0 { placeStandbys(stateful, copyCount, tags) }
        return Dictionary(uniqueKeysWithValues: zip(members.map(\.id), assignments))
    }

    /// Lists tasks by partition, then subtopology. Tasks with the same partition usually read the same topics.
    private static func tasks(of parts: [ConfiguredTopology.ConfiguredSubtopology]) -> [TaskID] {
        parts.flatMap { part in (0..<part.taskCount).map { TaskID(part.id, $0) } }
            .sorted { ($0.partition, $0.subtopology) < ($1.partition, $1.subtopology) }
    }

    // MARK: Active tasks

    /// The maximum number of tasks per member in a balanced assignment. If the tasks do not divide evenly, some members
    /// may have one more.
    private struct TaskQuota {
        private let least: Int
        private var extra: Int

        /// Creates a quota that divides `total` tasks evenly among the members.
        ///
        /// - Parameter counts: The number of tasks already assigned to each member.
        init(_ total: Int, among counts: [Int]) {
            least = total / counts.count
            extra = total % counts.count
            extra -= counts.count { [least] in $0 > least }
        }

        /// Whether a member that has `count` tasks may have another.
        func admits(_ count: Int) -> Bool { count < least || (count == least && extra > 0) }

        mutating func recordAssigned(_ count: Int) { if count > least { extra -= 1 } }
    }

    private mutating func place(_ tasks: [TaskID], total: Int) {
        var quota = TaskQuota(total, among: counts)
        var unassigned: [TaskID] = []
        for task in tasks {
            guard let owner = owners[task], quota.admits(counts[owner]) else {
                unassigned.append(task)
                continue
            }
            assign(task, to: owner)
            quota.recordAssigned(counts[owner])
        }
        var unknown: [TaskID] = []
        for task in unassigned {
            let candidates = (previousStandbys[task] ?? []).filter { quota.admits(counts[$0]) }
            guard let next = leastLoadedMember(of: candidates) else {
                unknown.append(task)
                continue
            }
            assign(task, to: next)
            quota.recordAssigned(counts[next])
        }
        let allMembers = Array(members.indices)
        for task in unknown.sorted() {
            guard let next = leastLoadedMember(of: allMembers) else { return }
            assign(task, to: next)
        }
    }

    private mutating func assign(_ task: TaskID, to member: Int, asStandby: Bool = false) {
        if asStandby {
            assignments[member].standby.insert(task)
        } else {
            assignments[member].active.insert(task)
        }
        counts[member] += 1
        processes[processIndex[member]].taskCount += 1
        taskProcesses[task, default: []].append(processIndex[member])
    }

    /// Returns the member with the fewest tasks. As in Kafka, the process breaks a tie before the member ID does.
    private func leastLoadedMember(of some: [Int]) -> Int? {
        func rank(_ member: Int) -> (Int, Double, Int, Int) {
            (counts[member], processes[processIndex[member]].load, processIndex[member], member)
        }
        return some.min { rank($0) < rank($1) }
    }

    // MARK: Standbys

    private mutating func placeStandbys(_ tasks: [TaskID], _ copyCount: Int, _ tags: [Identifier]) {
        var quota = TaskQuota(
            counts.reduce(0, +) + tasks.count * copyCount, among: counts)
        for task in tasks {
            for _ in 0..<copyCount {
                let free = eligibleProcesses(for: task, tags)
                let known = (owners[task].map { [$0] } ?? []) + (previousStandbys[task] ?? [])
                let candidates = known.filter {
                    free.contains(processIndex[$0]) && quota.admits(counts[$0])
                }
                guard
                    let next = leastLoadedMember(of: candidates)
                        ?? leastLoadedMember(of: free.flatMap { processes[$0].members })
                else { return }
                assign(task, to: next, asStandby: true)
                quota.recordAssigned(counts[next])
            }
        }
    }

    /// Returns the Kafka Streams processes that may receive a standby of the task, which are those that do not have it
    /// yet. If `tags` is not empty, only the processes that share the fewest tag values with the task's current
    /// processes are returned.
    private func eligibleProcesses(for task: TaskID, _ tags: [Identifier]) -> [Int] {
        let taken = taskProcesses[task] ?? []
        let free = processes.indices.filter { !taken.contains($0) }
        guard !tags.isEmpty else { return free }
        let sharedTagCounts = free.map { place in
            tags.count { tag in
                guard let value = processes[place].tags[tag] else { return false }
                return taken.contains { processes[$0].tags[tag] == value }
            }
        }
        let least = sharedTagCounts.min() ?? 0
        return zip(free, sharedTagCounts).filter { $0.1 == least }.map(\.0)
    }
}
