public import StreamsCore

/// The metrics of one task since it was opened.
public struct TaskMetrics: Hashable, Sendable {
    /// The ID of the task.
    public let id: StreamTaskID
    /// Whether the task is active, a standby or a warm-up task.
    public let role: TaskRole
    /// True if the task is active and has restored its stores.
    public let isRunning: Bool
    /// The record and byte counts of the task.
    public let totals: ProcessingTotals
    /// The number of unprocessed offsets by input topic. A topic whose lag is unknown is omitted.
    public let inputLag: [String: Int64]
    /// The changelogs that the task is restoring or, as a standby, following.
    public let changelogs: [ChangelogProgress]
    /// The wall-clock time minus the stream time when the task last processed records (KIP-613).
    public let endToEndLatency: Duration?
    /// The largest difference between stream time and the timestamp of a record.
    public let maxLateness: Duration
    /// The number of input records processed per second, over the last 30 to 60 seconds.
    public let processRate: Double
    /// The metrics of the task's stores in topology order. The list is empty unless the task is running.
    public let stores: [StoreMetrics]
}

/// The metrics of one processing thread since it started.
public struct ThreadMetrics: Hashable, Sendable {
    /// The index of the thread. The first thread has index 1.
    public let index: Int
    /// True if the thread has its assignment, and all its active tasks are running.
    public internal(set) var isRunning = false
    /// The metrics of the thread's current tasks, in the order of their IDs.
    public internal(set) var tasks: [TaskMetrics] = []
    /// The record and byte counts of all the thread's tasks, including closed tasks.
    public internal(set) var totals = ProcessingTotals()
    /// The number of input records processed per second, over the last 30 to 60 seconds.
    public internal(set) var processRate = 0.0
    /// The number of successful commits per second, over the last 30 to 60 seconds.
    public internal(set) var commitRate = 0.0
    /// The total time that the thread has spent processing records.
    public internal(set) var processingTime = Duration.zero
    /// The number of successful commits.
    public internal(set) var commits = 0
    /// The total time that the thread has spent in successful commits.
    public internal(set) var commitTime = Duration.zero
    /// The number of times that the thread restarted its tasks from their last commit.
    public internal(set) var recoveries = 0
    /// The size in bytes of the input that the thread has fetched but not decoded yet.
    public internal(set) var bufferedInputBytes = 0
    /// The estimated size in bytes of the entries in the thread's record caches.
    public internal(set) var cacheBytes = 0
    /// The estimated bytes of store writes that the thread has not committed yet.
    public internal(set) var uncommittedBytes = 0
}

/// A snapshot of the metrics of an instance (KIP-444). Each thread updates its own metrics twice per second.
public struct StreamsMetrics: Hashable, Sendable {
    /// The ID of the application (`application.id`).
    public let applicationID: String
    /// The life cycle state of the instance.
    public internal(set) var state = ApplicationState.created
    /// The metrics of each processing thread, ordered by thread index.
    public internal(set) var threads: [ThreadMetrics] = []
    /// The number of errors that reached the uncaught error handler.
    public internal(set) var uncaughtErrors = 0
    /// The statistics of the backend of the persistent stores, keyed by metric name.
    public internal(set) var backendStatistics: [String: Int64] = [:]

    /// The record and byte counts, summed over all threads.
    public var totals: ProcessingTotals {
        threads.reduce(into: ProcessingTotals()) { $0.add($1.totals) }
    }

    /// The metrics of the tasks of all threads, ordered by task ID.
    public var tasks: [TaskMetrics] { threads.flatMap(\.tasks).sorted { $0.id < $1.id } }
}
