internal import Model

/// A member of a streams group as an assignor sees it.
struct AssignableThread: Equatable, Sendable {
    let id: Identifier
    let processID: Identifier
    let tags: [Identifier: Identifier]
    /// What it was to have until now.
    let current: StreamsTasks
}

/// The `sticky` assignor of streams groups: as even as can be, moving as little as can be.
///
/// Active tasks come first, those with state before those without, so that both are spread evenly: each member keeps
/// what it had up to its share; then tasks go to members that have a copy of their state, and what is left to whoever
/// has least. Then come the standbys, likewise, but never to a process that has the task already: it would have one
/// copy of the state still. With tags (`rack.aware.assignment.tags`) standbys go first of all where these differ from
/// those of the processes that have the task.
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
    /// The process of each member.
    private var home: [Int] = []
    private var given: [StreamsTasks]
    private var counts: [Int]
    private var owners: [TaskID: Int] = [:]
    /// The processes that have each task now.
    private var places: [TaskID: [Int]] = [:]
    /// Who had a copy of a task's state.
    private var copies: [TaskID: [Int]] = [:]

    /// - Parameter members: in the order of their ids.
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

    /// What each member is to have.
    ///
    /// - Parameters:
    ///   - standbyCount: copies of the state of each task that has one, as far as there are processes.
    ///   - tags: by which the copies are spread.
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

    /// Same partitions of different parts are neighbours, as they read the same topics, mostly.
    private static func tasks(of parts: [TopologyPlan.Part]) -> [TaskID] {
        parts.flatMap { part in (0..<part.taskCount).map { TaskID(part.id, $0) } }
            .sorted { ($0.partition, $0.subtopology) < ($1.partition, $1.subtopology) }
    }

    // MARK: Active tasks

    /// Shares of equal size: some members may have one task more than the others.
    private struct Quota {
        private let least: Int
        private var extra: Int

        /// - Parameter counts: what the members have already.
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

    /// The processes that do not have a task; with tags those of them that are most unlike the ones that have it.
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
