internal import ClientRuntime
internal import Model
internal import StreamsCore

/// A snapshot of how far a task has applied its changelogs.
struct RestorationProgress: Equatable, Sendable {
    var changelogs: [ChangelogProgress] = []
    /// The number of records that the task has written to its stores since it was opened.
    var restoredRecords = 0
}

/// A task's stores, together with its position in each changelog.
///
/// Stores have no locks, so only one event loop at a time may use this object: either the task's processing thread or
/// that thread's `StateUpdater`.
final class TaskRestoration {
    let role: TaskRole
    let subtopology: Subtopology
    let restorer: StandbyTask
    /// The size of uncommitted store writes, in bytes, at which the restoration commits the stores.
    let uncommittedBytesMax: Int
    /// The task's position in each changelog. The list is empty once the task is running.
    var cursors: [ChangelogCursor]

    init(
        id: StreamTaskID, role: TaskRole, subtopology: Subtopology, state: TaskState,
        uncommittedBytesMax: Int
    ) {
        self.role = role
        self.subtopology = subtopology
        self.uncommittedBytesMax = uncommittedBytesMax
        let restorer = StandbyTask(id: id, state: state)
        self.restorer = restorer
        // Several stores can share a source topic. Reading starts at the earliest of their offsets.
        var topics: Set<String> = []
        cursors = restorer.changelogs.sorted { ($0.offset ?? -1) < ($1.offset ?? -1) }
            .filter { topics.insert($0.topic).inserted }.map { changelog in
                ChangelogCursor(
                    task: id, store: changelog.store,
                    partition: TopicPartition(Identifier(changelog.topic), id.partition),
                    offset: changelog.offset, isBounded: changelog.isSourceTopic
                ) { records, position in
                    try restorer.restore(records, from: changelog.topic, position: position)
                    if state.uncommittedBytes >= uncommittedBytesMax { try restorer.commit() }
                }
            }
    }

    var id: StreamTaskID { restorer.id }
    var state: TaskState { restorer.state }

    /// True if the task is active and has applied its changelogs up to their end offsets.
    var isComplete: Bool {
        role == .active && cursors.allSatisfy(\.isCaughtUp)
    }

    /// True if the local state does not match a changelog, and must be deleted.
    var isInvalid: Bool { cursors.contains(where: \.isInvalid) }

    var progress: RestorationProgress {
        RestorationProgress(
            changelogs: cursors.map(\.progress), restoredRecords: restorer.restoredRecords)
    }

    /// Limits the restoration from source topics to the group's committed offsets.
    func limitSourceTopics(to offsets: [TopicPartition: CommittedOffset]) {
        for cursor in cursors where cursor.isBounded {
            cursor.endOffset = offsets[cursor.partition]?.offset.rawValue ?? 0
        }
    }
}
