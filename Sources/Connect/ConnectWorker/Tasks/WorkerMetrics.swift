internal import ConnectAPI
internal import ConnectCore
internal import Model
internal import Platform
private import Synchronization
internal import TextFormats

/// The counters of a task. The raw value is the Prometheus metric name without the prefix `kafka_connect_` (KIP-196).
enum TaskCounter: String, CaseIterable {
    case polled = "source_task_metrics_source_record_poll_total"
    case written = "source_task_metrics_source_record_write_total"
    case read = "sink_task_metrics_sink_record_read_total"
    case sent = "sink_task_metrics_sink_record_send_total"
    case commits = "connector_task_metrics_offset_commit_completion_total"
    case commitFailures = "connector_task_metrics_offset_commit_failure_total"
    case failedAttempts = "task_error_metrics_total_record_failures"
    case errors = "task_error_metrics_total_record_errors"
    case skipped = "task_error_metrics_total_records_skipped"
    case retries = "task_error_metrics_total_retries"
    case logged = "task_error_metrics_total_errors_logged"
    case deadLetters = "task_error_metrics_deadletterqueue_produce_requests"
    case deadLetterFailures = "task_error_metrics_deadletterqueue_produce_failures"
    case failures = "connector_task_metrics_failure_total"
    case lostOffsets = "connector_task_metrics_lost_offset_total"

    var help: String {
        switch self {
        case .polled: "Records that the source task returned, before transforms."
        case .written: "Records that the source task passed to its producer."
        case .read: "Records that the sink task consumed, before transforms."
        case .sent: "Records that the sink task accepted."
        case .commits: "Offset commits that succeeded."
        case .commitFailures: "Offset commits that failed."
        case .failedAttempts: "Failed attempts to convert or transform a record."
        case .errors: "Records that could not be processed."
        case .skipped: "Records that were skipped because of errors.tolerance."
        case .retries: "Retries of failed conversions, transforms, polls and puts."
        case .logged: "Errors that were logged because of errors.log.enable."
        case .deadLetters: "Records that were sent to the dead-letter topic."
        case .deadLetterFailures: "Writes to the dead-letter topic that failed."
        case .failures: "The number of times that the task has failed."
        case .lostOffsets: "Offsets that Kafka deleted before the task had read them."
        }
    }
}

/// The measurements of a task. The worker exports the recent average and maximum of each measurement.
enum TaskStatistic: CaseIterable {
    case batchSize, commitTime, pollTime, putTime, transactionSize

    /// The parts of the metric's name that come before and after the word `avg` or `max`.
    var name: (prefix: String, suffix: String) {
        switch self {
        case .batchSize: ("connector_task_metrics_batch_size_", "")
        case .commitTime: ("connector_task_metrics_offset_commit_", "_time_ms")
        case .pollTime: ("source_task_metrics_poll_batch_", "_time_ms")
        case .putTime: ("sink_task_metrics_put_batch_", "_time_ms")
        case .transactionSize: ("source_task_metrics_transaction_size_", "")
        }
    }

    var subject: String {
        switch self {
        case .batchSize: "number of records in a batch"
        case .commitTime: "duration of an offset commit in milliseconds"
        case .pollTime: "duration of a poll that returned records, in milliseconds"
        case .putTime: "duration of a put in milliseconds"
        case .transactionSize: "number of records in a transaction"
        }
    }
}

/// The gauges of a task. The raw value is the Prometheus metric name without the prefix `kafka_connect_`.
enum TaskGauge: String, CaseIterable {
    case unacknowledged = "source_task_metrics_source_record_active_count"
    case uncommitted = "sink_task_metrics_sink_record_active_count"
    case partitions = "sink_task_metrics_partition_count"
    case lastError = "task_error_metrics_last_error_timestamp"

    var help: String {
        switch self {
        case .unacknowledged: "Records that Kafka has not acknowledged yet."
        case .uncommitted: "Offsets that the sink task has consumed but cannot commit yet."
        case .partitions: "Partitions that are assigned to the sink task."
        case .lastError: "The time of the last record error in milliseconds since the Unix epoch."
        }
    }
}

/// The metrics and the activity of a worker's tasks. The metrics survive restarts of a task, and each task updates its
/// metrics once per batch.
final class WorkerMetrics: Sendable {
    struct TaskMetrics {
        var counters: [TaskCounter: (total: Int, recent: SampleWindow)] = [:]
        var statistics: [TaskStatistic: SampleWindow] = [:]
        var gauges: [TaskGauge: Int] = [:]
        var activity = TaskActivity()
        /// All tables of a sink, of which `activity` lists a limited number.
        var sinkTables = SinkTableReport()
        /// The task's warnings, keyed by the name of the component or activity that reported them.
        fileprivate var warnings: [String: [String]] = [:]
        /// The error of a call that the worker repeats, and the summary of a sink's failing table commits. The status
        /// shows the first of the two that exists.
        fileprivate var retryCauses: (call: String?, commits: String?) = (nil, nil) {
            didSet { activity.retryCause = retryCauses.call ?? retryCauses.commits }
        }
        private var state: (value: ConnectorOrTaskStatus.State, since: Instant)?
        private var timeInState: [ConnectorOrTaskStatus.State: Duration] = [:]

        var callRetryCause: String? { retryCauses.call }
        /// The warnings, except for those that repeat the states of captured tables and of a sink's tables.
        var otherWarnings: [String] {
            warnings.filter { !["tables", "commits"].contains($0.key) }.sorted { $0.key < $1.key }
                .flatMap(\.value)
        }

        fileprivate mutating func copyWarningsToActivity() {
            let all = warnings.sorted { $0.key < $1.key }.flatMap(\.value)
            let omitted = all.count - WorkerMetrics.warningsMax
            activity.warnings =
                all.prefix(WorkerMetrics.warningsMax)
                + (omitted > 0
                    ? ["The status omits \(omitted) further warnings. See the worker's log."] : [])
        }

        fileprivate mutating func enterState(_ next: ConnectorOrTaskStatus.State, now: Instant) {
            if let state { timeInState[state.value, default: .zero] += now - state.since }
            state = (next, now)
        }

        /// Returns the fraction of the time since its first start that the task has spent in a state.
        func fractionOfTime(inState wanted: ConnectorOrTaskStatus.State, now: Instant) -> Double {
            var copy = self
            copy.enterState(wanted, now: now)
            let total = copy.timeInState.values.reduce(Duration.zero, +)
            return total > .zero ? (copy.timeInState[wanted] ?? .zero) / total : 0
        }
    }

    struct Startup: Hashable {
        let isTask: Bool
        let succeeded: Bool
    }

    /// The maximum number of warnings in a status.
    private static let warningsMax = 20

    private let tasks = Mutex<[Job: TaskMetrics]>([:])
    private let startups = Mutex<[Startup: Int]>([:])

    func add(_ amount: Int, to counter: TaskCounter, of job: Job) {
        updateMetrics(job) { task in
            var entry = task.counters[counter] ?? (0, SampleWindow())
            entry.total &+= amount
            entry.recent.record(Double(amount), now: SystemClock.monotonic())
            task.counters[counter] = entry
        }
    }

    func record(_ value: Double, in statistic: TaskStatistic, of job: Job) {
        updateMetrics(job) {
            $0.statistics[statistic, default: SampleWindow()].record(
                value, now: SystemClock.monotonic())
        }
    }

    func set(_ gauge: TaskGauge, to value: Int, of job: Job) {
        updateMetrics(job) { $0.gauges[gauge] = value }
    }

    func setState(_ state: ConnectorOrTaskStatus.State, of job: Job) {
        updateMetrics(job) { $0.enterState(state, now: SystemClock.monotonic()) }
    }

    func setProgress(_ progress: TaskProgress?, of job: Job) {
        updateMetrics(job) { $0.activity.progress = progress }
    }

    func setTables(_ tables: [JSONValue], of job: Job) {
        updateMetrics(job) { $0.activity.tables = tables }
    }

    func setSinkTables(_ report: SinkTableReport, of job: Job) {
        let (tables, sources, cause) = (report.json, report.sourcesJSON, report.retryCause)
        updateMetrics(job) {
            $0.sinkTables = report
            $0.activity.sinkTables = tables
            $0.activity.sinkSources = sources
            $0.retryCauses.commits = cause
        }
    }

    func setWarnings(_ warnings: [String], about subject: String, of job: Job) {
        updateMetrics(job) {
            $0.warnings[subject] = warnings
            $0.copyWarningsToActivity()
        }
    }

    func setGap(_ gap: String?, of job: Job) { updateMetrics(job) { $0.activity.gap = gap } }

    func setRetryCause(_ cause: String?, of job: Job) {
        updateMetrics(job) { $0.retryCauses.call = cause }
    }

    func countStartup(of job: Job, succeeded: Bool) {
        startups.withLock { $0[Startup(isTask: job.isTask, succeeded: succeeded), default: 0] += 1 }
    }

    /// Clears the activity and the gauges of a task that has ended. Counters are kept.
    func runEnded(of job: Job) {
        updateMetrics(job) { task in
            task.enterState(.unassigned, now: SystemClock.monotonic())
            (task.activity, task.warnings) = (TaskActivity(), [:])
            (task.retryCauses, task.sinkTables) = ((nil, nil), SinkTableReport())
            task.gauges = task.gauges.filter { $0.key == .lastError }
        }
    }

    /// Discards the metrics of tasks that are no longer assigned to this worker.
    func removeMetrics(ofJobsNotIn jobs: Set<Job>) {
        tasks.withLock { $0 = $0.filter { jobs.contains($0.key) } }
    }

    var snapshot: [Job: TaskMetrics] { tasks.withLock { $0 } }
    var startupCounts: [Startup: Int] { startups.withLock { $0 } }

    private func updateMetrics(_ job: Job, _ change: (inout TaskMetrics) -> Void) {
        tasks.withLock { change(&$0[job, default: TaskMetrics()]) }
    }
}
