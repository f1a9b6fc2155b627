/// A changelog position that a streams group member reports for one task.
public struct StreamsTaskOffset: Equatable, Sendable {
    public let task: TaskID
    /// The sum of the offsets of all the task's changelog partitions.
    public let offset: Int64

    public init(task: TaskID, offset: Int64) {
        self.task = task
        self.offset = offset
    }
}

/// The latest changelog positions that a member has reported (KIP-1071). The coordinator keeps them in memory only and
/// returns them in StreamsGroupDescribe responses.
public struct StreamsTaskProgress: Equatable, Sendable {
    /// The positions up to which the member has restored the tasks' state, sorted by task.
    public var offsets: [StreamsTaskOffset] = []
    /// The end positions of the tasks' changelogs, sorted by task.
    public var endOffsets: [StreamsTaskOffset] = []
}
