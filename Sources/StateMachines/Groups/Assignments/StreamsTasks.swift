public import Metadata
public import Model

/// The ID of a Kafka Streams task: a subtopology and a partition number.
public struct TaskID: Hashable, Comparable, OrderedKey {
    public let subtopology: Identifier
    public let partition: Int32

    public init(_ subtopology: Identifier, _ partition: Int32) {
        self.subtopology = subtopology
        self.partition = partition
    }

    public static func < (a: Self, b: Self) -> Bool {
        (a.subtopology, a.partition) < (b.subtopology, b.partition)
    }
}

/// A member's tasks, grouped by role (KIP-1071).
public struct StreamsTasks: Equatable, Sendable {
    /// The active tasks, whose input records the member processes.
    public var active: Set<TaskID> = []
    /// The standby tasks, whose state stores the member replicates.
    public var standby: Set<TaskID> = []
    /// The warm-up tasks, whose state stores the member restores before the tasks become active.
    public var warmup: Set<TaskID> = []

    public init() {}

    public init(
        active: Set<TaskID>, standby: Set<TaskID> = [], warmup: Set<TaskID> = []
    ) {
        self.active = active
        self.standby = standby
        self.warmup = warmup
    }

    var isEmpty: Bool { active.isEmpty && standby.isEmpty && warmup.isEmpty }

    /// All of the member's active, standby and warm-up tasks.
    var all: Set<TaskID> { active.union(standby).union(warmup) }

    /// Returns true if the task is not among the active, standby or warm-up tasks.
    func lacks(_ task: TaskID) -> Bool {
        !active.contains(task) && !standby.contains(task) && !warmup.contains(task)
    }

    // The set operations work per role: the same task in two roles counts as two different elements.

    func intersection(_ other: Self) -> Self {
        Self(
            active: active.intersection(other.active), standby: standby.intersection(other.standby),
            warmup: warmup.intersection(other.warmup))
    }

    func subtracting(_ other: Self) -> Self {
        Self(
            active: active.subtracting(other.active), standby: standby.subtracting(other.standby),
            warmup: warmup.subtracting(other.warmup))
    }

    func union(_ other: Self) -> Self {
        Self(
            active: active.union(other.active), standby: standby.union(other.standby),
            warmup: warmup.union(other.warmup))
    }

    func isDisjoint(with other: Self) -> Bool { intersection(other).isEmpty }
    func isSubset(of other: Self) -> Bool { subtracting(other).isEmpty }
}

extension Set<TaskID> {
    /// The tasks sorted by subtopology and partition, which is the order used in records and responses.
    public var sortedBySubtopology: [(subtopology: Identifier, partitions: [Int32])] {
        Dictionary(grouping: self, by: \.subtopology).sorted { $0.key < $1.key }
            .map { ($0.key, $0.value.map(\.partition).sorted()) }
    }

    public init(_ groups: some Sequence<(subtopology: Identifier, partitions: [Int32])>) {
        self.init()
        for group in groups {
            for partition in group.partitions { insert(TaskID(group.subtopology, partition)) }
        }
    }
}
