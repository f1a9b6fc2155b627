public import Model

/// The state machine that starts, stops, pauses and restarts the jobs (connectors and tasks) of one worker.
///
/// `reconcile` compares the running jobs with the config topic and the assignment, so the order and the batching of
/// changes do not matter. A job has at most one run on a worker: a new run starts only after the previous run has
/// ended.
///
/// A run that follows a failure is reported as `RESTARTING`, with the trace of that failure, until the run has made
/// progress or has lasted for `RestartPolicy.backoffMax`. A job that keeps failing therefore does not show `RUNNING`.
public struct ConnectorAndTaskSupervisor: Sendable {
    public enum Effect: Hashable, Sendable {
        /// Starts a connector or task. The driver must call `ended` when the run has ended.
        case start(RunID, ConnectorOrTaskSpec, isPaused: Bool)
        case stop(RunID)
        case setPaused(RunID, Bool)
        /// Writes a job's status. A nil state deletes the status.
        case report(Job, ConnectorOrTaskStatus.State?, trace: String?)
        /// Sends a connector's task configurations to the leader. The driver must then call `publicationEnded`.
        case publishTasks(String, [JobSettings])
    }

    /// The legal transitions are:
    ///
    ///     idle → active → stopping → idle
    ///     active → failed → idle
    private enum Phase {
        case idle
        case active(RunID, since: Instant)
        case stopping(RunID)
        case failed(ConnectorOrTaskFailure, restartAt: Instant)
    }

    private struct SupervisedJob {
        var phase = Phase.idle
        /// The settings version (`ConnectorOrTaskSpec.version`) with which the connector or task was last started.
        var version: Int64?
        var isPaused = false
        /// The state that the connector or task has confirmed, or nil while it is starting.
        var runState: ConnectorOrTaskStatus.State?
        var isRestartRequested = false
        var failures = 0
        /// The trace of the latest failure, until a later run has recovered from that failure.
        var unresolvedTrace: String?
        var reported: (state: ConnectorOrTaskStatus.State, trace: String?)?
        /// The task configurations that the running connector has generated.
        var proposedTasks: [JobSettings]?
        /// The earliest time at which the task configurations may be sent to the leader. The time is in the distant
        /// future while a request is in flight.
        var publishAt = Instant.zero
    }

    private static let publishBackoff = Duration.milliseconds(500)

    private let policy: RestartPolicy
    private var entries: [Job: SupervisedJob] = [:]
    private var runCount = 0
    private var effects: [Effect] = []

    public init(_ policy: RestartPolicy) { self.policy = policy }

    /// Returns true if every connector and task outside `assigned` has stopped.
    public func hasStoppedAllJobs(except assigned: Set<Job>) -> Bool {
        entries.keys.allSatisfy(assigned.contains)
    }

    /// Returns the time at which the driver must call `reconcile` again, unless an event occurs earlier.
    public func nextDeadline(now: Instant) -> Instant {
        let deadlines = entries.values.flatMap { entry -> [Instant] in
            switch entry.phase {
            case .failed(_, let restartAt): [restartAt]
            case .active(_, let since) where entry.unresolvedTrace != nil:
                [entry.publishAt, since + policy.backoffMax]
            case .idle, .active, .stopping: [entry.publishAt]
            }
        }
        return deadlines.filter { $0 > now }.min() ?? .distantFuture
    }

    // MARK: Events

    /// Records that a connector or task has started, paused or resumed.
    public mutating func stateChanged(_ run: RunID, isPaused: Bool) {
        if isActive(run) { entries[run.job]?.runState = isPaused ? .paused : .running }
    }

    /// Records that a task has delivered records, which shows that the task has recovered from any earlier failure.
    public mutating func runMadeProgress(_ run: RunID) {
        if isActive(run) { entries[run.job]?.unresolvedTrace = nil }
    }

    /// Records the task configurations of a connector. For a connector, generating them counts as progress.
    public mutating func tasksGenerated(_ run: RunID, _ tasks: [JobSettings]) {
        runMadeProgress(run)
        if isActive(run) { entries[run.job]?.proposedTasks = tasks }
    }

    public mutating func publicationEnded(of connector: String, succeeded: Bool, now: Instant) {
        entries[Job(connector)]?.publishAt = succeeded ? now : now + Self.publishBackoff
    }

    /// Records that a connector or task has ended. A run that ended without a failure or stop request restarts at once.
    public mutating func runEnded(_ run: RunID, _ failure: ConnectorOrTaskFailure?, now: Instant) {
        guard var entry = entries[run.job] else { return }
        switch entry.phase {
        case .stopping(run): entry.phase = .idle
        case .active(run, let since):
            entry.phase = .idle
            guard let failure else { break }
            if now - since >= policy.backoffMax { entry.failures = 0 }
            let restarts = failure.isRestartable && entry.failures < policy.attemptsMax ?? .max
            let delay = policy.backoff.doubled(entry.failures, upTo: policy.backoffMax)
            entry.phase = .failed(failure, restartAt: restarts ? now + delay : .distantFuture)
            entry.failures += 1
            entry.unresolvedTrace = failure.trace
        case .idle, .active, .stopping, .failed: return
        }
        entry.proposedTasks = nil
        entries[run.job] = entry
    }

    /// Restarts a connector or task. Returns false if the job is not assigned to this worker.
    @discardableResult
    public mutating func restart(_ job: Job, onlyIfFailed: Bool = false) -> Bool {
        guard let phase = entries[job]?.phase else { return false }
        let hasFailed = if case .failed = phase { true } else { false }
        if hasFailed || !onlyIfFailed { entries[job]?.isRestartRequested = true }
        return true
    }

    /// Makes the supervisor report the status of a connector or task again, because the status topic has a stale
    /// status.
    public mutating func invalidateStatus(of job: Job) { entries[job]?.reported = nil }

    private func isActive(_ run: RunID) -> Bool {
        if case .active(run, _) = entries[run.job]?.phase { true } else { false }
    }

    // MARK: Decisions

    /// Returns the effects that bring the worker's jobs in line with `assigned` and `config`.
    ///
    /// - Parameter mayStart: False while `config` is older than the assignment. The supervisor then stops jobs, but
    ///   starts no job.
    public mutating func reconcile(
        _ assigned: Set<Job>, _ config: ClusterConfigState, mayStart: Bool, now: Instant
    ) -> [Effect] {
        for job in assigned.union(entries.keys).sorted() {
            guard assigned.contains(job), let spec = ConnectorOrTaskSpec(job, in: config) else {
                releaseJob(job, isDeleted: !config.contains(job))
                continue
            }
            var entry = entries[job] ?? SupervisedJob()
            let target = config.targetState(of: job.connector)
            reconcileRun(&entry, spec, target, mayStart: mayStart, now: now)
            reportStatus(&entry, job, target)
            if !job.isTask, mayStart, let connector = config.connectors[job.connector] {
                publishTasks(&entry, job.connector, connector, target, now: now)
            }
            entries[job] = entry
        }
        defer { effects = [] }
        return effects
    }

    private mutating func releaseJob(_ job: Job, isDeleted: Bool) {
        switch entries[job]?.phase {
        case nil, .stopping: break
        case .active(let run, _):
            entries[job]?.phase = .stopping(run)
            effects.append(.stop(run))
        case .idle, .failed:
            entries[job] = nil
            effects.append(.report(job, isDeleted ? nil : .unassigned, trace: nil))
        }
    }

    private mutating func reconcileRun(
        _ entry: inout SupervisedJob, _ spec: ConnectorOrTaskSpec, _ target: TargetState,
        mayStart: Bool, now: Instant
    ) {
        // As in Kafka, pausing stops the connector itself but keeps its tasks.
        let shouldRun = target == .started || (target == .paused && spec.job.isTask)
        let isOutdated = entry.isRestartRequested || entry.version != spec.version || !shouldRun
        if isOutdated { (entry.failures, entry.unresolvedTrace) = (0, nil) }
        if case .active(_, let since) = entry.phase, now - since >= policy.backoffMax {
            entry.unresolvedTrace = nil
        }
        if case .failed(_, let restartAt) = entry.phase, isOutdated || now >= restartAt {
            entry.phase = .idle
        }
        switch entry.phase {
        case .idle where shouldRun && mayStart:
            runCount += 1
            let run = RunID(
                job: spec.job, number: runCount, followsFailure: entry.unresolvedTrace != nil)
            if entry.isRestartRequested { setStatus(&entry, spec.job, .restarting) }
            (entry.phase, entry.version, entry.runState) = (
                .active(run, since: now), spec.version, nil
            )
            (entry.isPaused, entry.isRestartRequested) = (target == .paused, false)
            effects.append(.start(run, spec, isPaused: entry.isPaused))
        case .active(let run, _) where isOutdated:
            (entry.phase, entry.proposedTasks) = (.stopping(run), nil)
            effects.append(.stop(run))
        case .active(let run, _) where entry.isPaused != (target == .paused):
            entry.isPaused.toggle()
            effects.append(.setPaused(run, entry.isPaused))
        case .idle, .active, .stopping, .failed: break
        }
    }

    private mutating func reportStatus(
        _ entry: inout SupervisedJob, _ job: Job, _ target: TargetState
    ) {
        switch entry.phase {
        case .idle where target != .started && !job.isTask:
            setStatus(&entry, job, target == .paused ? .paused : .stopped)
        case .active where entry.runState == .running && entry.unresolvedTrace != nil:
            setStatus(&entry, job, .restarting, trace: entry.unresolvedTrace)
        case .active: if let state = entry.runState { setStatus(&entry, job, state) }
        case .stopping where entry.isRestartRequested: setStatus(&entry, job, .restarting)
        case .failed(let failure, _): setStatus(&entry, job, .failed, trace: failure.trace)
        case .idle, .stopping: break
        }
    }

    private mutating func setStatus(
        _ entry: inout SupervisedJob, _ job: Job, _ state: ConnectorOrTaskStatus.State,
        trace: String? = nil
    ) {
        guard entry.reported?.state != state || entry.reported?.trace != trace else { return }
        entry.reported = (state, trace)
        effects.append(.report(job, state, trace: trace))
    }

    /// Sends a connector's task configurations to the leader if they or the connector's settings have changed. The
    /// connector's settings matter because they define the tasks' converters and transforms.
    private mutating func publishTasks(
        _ entry: inout SupervisedJob, _ name: String, _ connector: ClusterConfigState.Connector,
        _ target: TargetState, now: Instant
    ) {
        guard now >= entry.publishAt, let tasks = target == .stopped ? [] : entry.proposedTasks,
            tasks != connector.tasks
                || (!tasks.isEmpty && connector.appliedSettings != connector.settings)
        else { return }
        entry.publishAt = .distantFuture
        effects.append(.publishTasks(name, tasks))
    }
}
