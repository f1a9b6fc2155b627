package import StreamsCore

/// The role in which a thread runs a task.
public enum TaskRole: String, Hashable, Sendable {
    /// The task processes input records.
    case active
    /// The task keeps a copy of the stores up to date from their changelogs.
    case standby
    /// The task is a standby that becomes active once it has caught up (KIP-441).
    case warmup
}

/// The tasks that are assigned to one group member, each with its role.
package typealias TaskAssignment = [StreamTaskID: TaskRole]

/// The input partitions of the tasks that run at one `application.server` address.
public struct HostAssignment: Hashable, Sendable {
    /// The `application.server` address of the instance.
    public let host: HostInfo
    /// The partitions of active tasks, by topic.
    public package(set) var activePartitions: [String: Set<Int32>] = [:]
    /// The partitions of standby and warm-up tasks, by topic.
    public package(set) var standbyPartitions: [String: Set<Int32>] = [:]
}

/// The member epoch and assignment that a group member passes to its thread after a successful heartbeat.
package struct MembershipUpdate: Hashable, Sendable {
    package var epoch: Int32
    package var assignment: TaskAssignment
    /// A number that increases with each change of `assignment`.
    package var version: Int
    /// False while the coordinator cannot assign tasks yet, for example because topics are missing.
    package var isGroupReady: Bool
}

/// The sums of a task's changelog offsets, from which the group's assignor computes the task's lag.
package struct TaskOffsets: Hashable, Sendable {
    package let task: StreamTaskID
    package let offset: Int64
    package let endOffset: Int64?
}
