internal import Model

/// The second step of a streams group's assignment, which delays the moves of stateful tasks (KIP-441, KIP-1071).
/// Kafka's class has the same name.
///
/// The assignor decides where each task belongs. If the destination of a stateful task has not caught up with the
/// task's changelogs, the refiner leaves the task on the member that has its state, and gives the destination a
/// **warm-up task**. The coordinator computes a new target assignment when a warm-up task has caught up.
///
/// A task moves at once in these cases:
///
/// - The destination's process has caught up, or already runs the task on another thread.
/// - No member has the task's state.
/// - The destination does not report task offsets, so the coordinator could never detect that it has caught up.
struct AssignmentRefiner {
    /// The move of an active task that must wait until its destination has caught up.
    private struct DelayedMove {
        let task: TaskID
        let source: AssignableStreamsMember
        let destination: AssignableStreamsMember

        /// The order in which moves receive warm-up tasks. Destinations with a partial copy of the state are first.
        var priority: Int {
            if destination.current.warmup.contains(task) { return 0 }
            return destination.current.standby.contains(task) ? 1 : 2
        }
    }

    private let members: [AssignableStreamsMember]

    /// Creates a refiner for the members of a streams group.
    ///
    /// - Parameter members: The members, sorted by ID.
    init(_ members: [AssignableStreamsMember]) { self.members = members }

    /// Returns the next target assignment on the way to the assignor's result `balanced`.
    ///
    /// - Parameter warmupsMax: The maximum number of warm-up tasks in the group. A warm-up task that replaces one of
    ///   the task's standbys does not count, because it adds no copy of the state. Zero disables warm-up tasks.
    func refine(
        _ balanced: [Identifier: StreamsTasks], _ parts: [ConfiguredTopology.ConfiguredSubtopology],
        warmupsMax: Int
    ) -> [Identifier: StreamsTasks] {
        guard warmupsMax > 0 else { return balanced }
        let threads = Dictionary(grouping: members, by: \.processID)
        var refined = balanced
        var warmupCount = 0
        for move in delayedMoves(in: balanced, stateful: Set(parts.filter(\.isStateful).map(\.id)))
        {
            refined[move.destination.id]?.active.remove(move.task)
            refined[move.source.id]?.active.insert(move.task)
            // The source's process cannot have the task both as an active task and as a standby.
            let standbyHolder = threads[move.source.processID]?.first {
                refined[$0.id]?.standby.contains(move.task) == true
            }
            if let standbyHolder {
                refined[standbyHolder.id]?.standby.remove(move.task)
            } else {
                guard warmupCount < warmupsMax else { continue }
                warmupCount += 1
            }
            refined[move.destination.id]?.warmup.insert(move.task)
        }
        return refined
    }

    private func delayedMoves(in balanced: [Identifier: StreamsTasks], stateful: Set<Identifier>)
        -> [DelayedMove]
    {
        // A task's source is its previous owner. If that owner has left, the source is a member with a current copy.
        var sources: [TaskID: Int] = [:]
        var caughtUp: [Identifier: Set<TaskID>] = [:]
        for (index, member) in members.enumerated() {
            for task in member.caughtUp where sources[task] == nil { sources[task] = index }
            for task in member.current.active { sources[task] = index }
            caughtUp[member.processID, default: []].formUnion(member.caughtUp)
        }
        var moves: [DelayedMove] = []
        for destination in members where destination.reportsOffsets {
            for task in balanced[destination.id]?.active ?? []
            where stateful.contains(task.subtopology) {
                guard let source = sources[task].map({ members[$0] }),
                    source.processID != destination.processID,
                    caughtUp[destination.processID]?.contains(task) != true
                else { continue }
                moves.append(DelayedMove(task: task, source: source, destination: destination))
            }
        }
        return moves.sorted { ($0.priority, $0.task) < ($1.priority, $1.task) }
    }
}
