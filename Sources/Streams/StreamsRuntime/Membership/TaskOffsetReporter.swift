internal import Model
internal import StreamsCore
internal import WireMessages

/// The part of a group member that decides when a heartbeat carries the task offsets (KIP-1071). The coordinator uses
/// the offsets to detect that a warm-up task has caught up.
///
/// The coordinator keeps the offsets in memory only. A member with a warm-up task therefore sends them in every
/// heartbeat, and any member sends them again after a failed heartbeat, which may indicate a new coordinator.
struct TaskOffsetReporter {
    /// The thread's latest offsets.
    var offsets: [TaskOffsets] = []
    /// True if the coordinator has rejected a heartbeat that had offsets or warm-up tasks. A Kafka 4.3 broker rejects
    /// both, and can become the coordinator while a cluster migrates between Kafka and Martlet.
    private(set) var isRejected = false
    /// The time between two periodic reports, or nil if the coordinator does not accept offsets.
    private var interval: Duration?
    private var acceptableLag: Int64 = 0
    private var nextReport = Instant.zero
    /// The warm-up tasks that had caught up at the time of the last report.
    private var reportedCaughtUp: Set<StreamTaskID> = []
    /// True if the last heartbeat had offsets or warm-up tasks.
    private var hasUsedWarmupFields = false

    /// Adds the offsets to a heartbeat if they are due.
    mutating func addOffsetsIfDue(
        to request: inout StreamsGroupHeartbeatRequest, assignment: TaskAssignment, now: Instant
    ) {
        // A heartbeat lists the owned tasks after each change of the tasks, and after each failure.
        let isDue =
            now >= nextReport || request.activeTasks != nil || assignment.values.contains(.warmup)
        if let interval, isDue {
            request.setTaskOffsets(offsets)
            (nextReport, reportedCaughtUp) = (now + interval, caughtUpWarmups(in: assignment))
        }
        hasUsedWarmupFields =
            request.taskOffsets != nil
            || request.warmupTasks?.contains { !$0.partitions.isEmpty } == true
    }

    /// Returns true if a warm-up task has caught up since the last report, so that the next heartbeat should not wait.
    func hasUrgentReport(for assignment: TaskAssignment) -> Bool {
        interval != nil && !caughtUpWarmups(in: assignment).isSubset(of: reportedCaughtUp)
    }

    /// Applies the settings in a successful heartbeat response.
    mutating func configure(from response: StreamsGroupHeartbeatResponse, version: Int16) {
        guard version >= 1, response.taskOffsetIntervalMs > 0 else { return interval = nil }
        interval = .milliseconds(response.taskOffsetIntervalMs)
        (acceptableLag, isRejected) = (response.acceptableRecoveryLag, false)
    }

    /// Handles the error INVALID_REQUEST. Returns true if the member should retry without offsets and warm-up tasks.
    mutating func handleInvalidRequest() -> Bool {
        guard hasUsedWarmupFields else { return false }
        (isRejected, interval, hasUsedWarmupFields) = (true, nil, false)
        return true
    }

    private func caughtUpWarmups(in assignment: TaskAssignment) -> Set<StreamTaskID> {
        let caughtUp = offsets.filter { sums in
            assignment[sums.task] == .warmup
                && sums.endOffset.map { $0.saturatingSubtract(sums.offset) <= acceptableLag }
                    == true
        }
        return Set(caughtUp.map(\.task))
    }
}
