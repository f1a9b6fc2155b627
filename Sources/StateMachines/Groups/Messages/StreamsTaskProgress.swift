internal import Model

/// A changelog position that a streams group member reports for one task.
public struct StreamsTaskOffset: Equatable, Sendable {
    public let task: TaskID
    /// The sum of the offsets of all the task's changelog partitions.
    public let offset: Int64

    public init(task: TaskID, offset: Int64) {
        self.task = task
        self.offset = offset
    }

    /// False for the values that Kafka Streams sends instead of a sum: a negative marker, or `Int64.max` on overflow.
    fileprivate var isKnown: Bool { offset >= 0 && offset < .max }
}

/// The latest changelog positions that a member has reported (KIP-1071). The coordinator keeps them in memory only. It
/// uses them to decide when a warm-up task has caught up, and returns them in StreamsGroupDescribe responses.
public struct StreamsTaskProgress: Equatable, Sendable {
    /// The time after which the coordinator logs a warm-up task that has not caught up, and repeats that warning.
    static let warmupWarningInterval = Duration.seconds(300)

    /// The positions up to which the member has restored the tasks' state, sorted by task.
    public var offsets: [StreamsTaskOffset] = []
    /// The end positions of the tasks' changelogs, sorted by task.
    public var endOffsets: [StreamsTaskOffset] = []
    /// False if the member's heartbeats show that it does not report offsets, as is the case for Kafka Streams 4.3.
    private(set) var reportsOffsets = true
    private var hasReported = false
    /// The time of the next warning for each of the member's warm-up tasks.
    private var warningTimes: [TaskID: Instant] = [:]

    /// Applies a heartbeat. `known` returns the sorted offsets of the tasks that exist in the topology.
    ///
    /// A member that reports offsets must send them in its first heartbeat to each coordinator. The exception is a
    /// joining heartbeat, because the member cannot know yet whether the coordinator accepts offsets.
    mutating func update(
        from request: StreamsHeartbeat, known: ([StreamsTaskOffset]) -> [StreamsTaskOffset]
    ) {
        if request.isJoining { self = StreamsTaskProgress() }
        if let reported = request.taskOffsets { (offsets, hasReported) = (known(reported), true) }
        if let reported = request.taskEndOffsets { endOffsets = known(reported) }
        reportsOffsets = hasReported || (request.isJoining && request.supportsTaskOffsets)
    }

    /// The number of changelog offsets that each task has not restored yet. Tasks whose lag is unknown are omitted.
    var lags: [TaskID: Int64] {
        let ends = Dictionary(endOffsets.filter(\.isKnown).map { ($0.task, $0.offset) }) { $1 }
        var lags: [TaskID: Int64] = [:]
        for position in offsets where position.isKnown {
            lags[position.task] = ends[position.task].map { max($0 - position.offset, 0) }
        }
        return lags
    }

    /// Returns the tasks in `assigned` that the member could run without a long restoration: its active tasks, and its
    /// standby and warm-up tasks whose lag is at most `acceptableLag`.
    func caughtUpTasks(among assigned: StreamsTasks, acceptableLag: Int64) -> Set<TaskID> {
        let lags = lags
        return assigned.all.filter {
            assigned.active.contains($0) || lags[$0].map { $0 <= acceptableLag } == true
        }
    }

    /// Tracks the age of the member's warm-up tasks, and returns the sorted tasks for which a warning is due.
    mutating func takeOverdueWarmups(among warmups: Set<TaskID>, now: Instant) -> [TaskID] {
        let overdue = warmups.filter { warningTimes[$0].map { $0 <= now } == true }
        warningTimes = warningTimes.filter { warmups.contains($0.key) && $0.value > now }
        for task in warmups where warningTimes[task] == nil {
            warningTimes[task] = now + Self.warmupWarningInterval
        }
        return overdue.sorted()
    }
}
