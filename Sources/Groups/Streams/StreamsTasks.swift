public import Metadata
public import Model

/// A task of a Kafka Streams application: one partition of a part of its topology.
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

/// Tasks by what a member does with them (KIP-1071).
public struct StreamsTasks: Equatable, Sendable {
    /// It processes their records.
    public var active: Set<TaskID> = []
    /// It keeps copies of their state.
    public var standby: Set<TaskID> = []
    /// It builds their state up, to process them afterwards. Kafka 4.4 gives such tasks, this coordinator does not.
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

    /// In whatever role.
    var all: Set<TaskID> { active.union(standby).union(warmup) }

    /// Whether a task is there in no role.
    func lacks(_ task: TaskID) -> Bool {
        !active.contains(task) && !standby.contains(task) && !warmup.contains(task)
    }

    // A task in one role is another than in a second one.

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
    /// The tasks of each part of the topology, both ascending: what is written and told.
    public var inOrder: [(subtopology: Identifier, partitions: [Int32])] {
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
