public import ClientRuntime
public import Model
public import Ports
public import Telemetry

/// The driver of a worker's state machines. It replays the config and status topics, takes part in the worker group,
/// and starts and stops connectors and tasks through a `ConnectorAndTaskRunner`. It corresponds to Kafka's
/// `DistributedHerder` and `StandaloneHerder`.
///
/// A standalone worker acts as a cluster with a single member: it is always the leader, runs all connectors and tasks,
/// and keeps its logs in memory. The herder is confined to the event loop of its `ClientRuntime`.
public final class Herder {
    public typealias Completion = (RequestError?) -> Void

    /// The legal transitions are starting → running → stopping → leaving, and starting → stopping.
    private enum Phase {
        case starting
        case running
        /// The herder waits for its connectors and tasks to stop and for their statuses to be written.
        case stopping(then: () -> Void)
        case leaving
    }

    private static let activityWritesInFlightMax = 100

    public let configuration: HerderConfiguration
    public private(set) var config = ClusterConfigState()
    public private(set) var statuses = StatusTable()
    /// Called with a logger's name and level when a user changes the level on all workers (KIP-976).
    public var onLoggerLevel: (String, String) -> Void = { _, _ in }
    /// Called with the time at which the worker's group session expires. Until that time, the group assigns this
    /// worker's connectors and tasks to no other worker.
    public var onSessionRenewed: (Instant) -> Void = { _ in }

    let runtime: ClientRuntime
    let http: any HTTPTransport
    let log: Log
    let configLog: any RecordLog
    let group: GroupDriver?
    var leader = LeaderOperationQueue()
    private let statusLog: any RecordLog
    private let runner: any ConnectorAndTaskRunner
    private var supervisor: ConnectorAndTaskSupervisor
    private var phase = Phase.starting
    private var activities: [Job: TaskActivity] = [:]
    private var statusWritesInFlight = 0
    private var isAdvanceDue = false
    private var timer: TimerID?

    /// - Parameter http: The client for requests to the leader.
    public init(
        _ configuration: HerderConfiguration, runner: any ConnectorAndTaskRunner,
        runtime: ClientRuntime, http: any HTTPTransport, log: Log
    ) {
        (self.configuration, self.runner, self.runtime, self.http, self.log) = (
            configuration, runner, runtime, http, log
        )
        supervisor = ConnectorAndTaskSupervisor(configuration.restartPolicy)
        guard let cluster = configuration.cluster else {
            (configLog, statusLog, group) = (MemoryLog(), MemoryLog(), nil)
            return
        }
        var configTopic = cluster.configTopic
        configTopic.needsTotalOrder = true
        let leaderID =
            cluster.hasTransactionalLeader ? Identifier("connect-cluster-\(cluster.groupID)") : nil
        configLog = CompactedTopic(
            configTopic, client: cluster.client, runtime: runtime, log: log,
            transactionalID: leaderID)
        statusLog = CompactedTopic(
            cluster.statusTopic, client: cluster.client, runtime: runtime, log: log)
        group = GroupDriver(cluster, configLog: configLog, runtime: runtime, log: log)
        group?.onEvent = { [weak self] in self?.scheduleAdvance() }
    }

    var now: Instant { runtime.loop.now }

    /// The worker's group membership, or nil in standalone mode.
    public var membership: WorkerMembership? { group?.membership }

    /// The end time and the durations of this worker's rebalances, or nil before the first rebalance has completed.
    public var rebalanceTimes: RebalanceTimes? { group?.rebalanceTimes }

    /// True if the worker has read its topics and has an assignment.
    public var isReady: Bool {
        guard case .running = phase else { return false }
        return group == nil || membership?.assignment != nil
    }

    /// The error to report if the config topic or the status topic was deleted, or nil if both topics exist.
    public var topicDeletion: ClientError? { configLog.deletion ?? statusLog.deletion }

    /// The connectors and tasks that this worker should run.
    public var assignedJobs: Set<Job> {
        guard case .running = phase else { return [] }
        return membership?.jobs ?? Set(config.jobs)
    }

    // MARK: Lifecycle

    /// Reads the internal topics and starts to join the group. `then` receives only errors that retries cannot resolve,
    /// such as a missing ACL.
    public func start(then: @escaping Completion) {
        statusLog.start(receive: { [weak self] in self?.applyStatusRecord($0, at: $1) }) {
            [self] error in
            if let error { return then(.failed("open the status topic", error)) }
            configLog.start(receive: { [weak self] in self?.applyConfigRecord($0, at: $1) }) {
                [self] error in
                if error == nil, case .starting = phase { phase = .running }
                scheduleAdvance()
                then(error.map { .failed("open the config topic", $0) })
            }
        }
    }

    /// Stops all connectors and tasks, leaves the group and closes the clients. Call this method only once.
    public func stop(then: @escaping () -> Void) {
        phase = .stopping(then: then)
        scheduleAdvance()
    }

    // MARK: Events of connectors and tasks

    /// Records that a connector or task has started, paused or resumed.
    public func runChangedState(_ run: RunID, isPaused: Bool) {
        supervisor.stateChanged(run, isPaused: isPaused)
        scheduleAdvance()
    }

    public func runMadeProgress(_ run: RunID) {
        supervisor.runMadeProgress(run)
        scheduleAdvance()
    }

    public func runGeneratedTasks(_ run: RunID, _ tasks: [JobSettings]) {
        supervisor.tasksGenerated(run, tasks)
        scheduleAdvance()
    }

    public func runEnded(_ run: RunID, _ failure: ConnectorOrTaskFailure?) {
        activities[run.job] = nil
        supervisor.runEnded(run, failure, now: now)
        scheduleAdvance()
    }

    /// Adds a task's activity to its status, so that all workers can report it. Each change costs a write to the status
    /// topic, so the caller limits the rate of calls.
    public func runChangedActivity(_ run: RunID, _ activity: TaskActivity) {
        // Skip the write if too many writes are in flight. The next call reports the activity again.
        guard statusWritesInFlight < Self.activityWritesInFlightMax,
            activity != activities[run.job] ?? TaskActivity()
        else { return }
        activities[run.job] = activity
        supervisor.invalidateStatus(of: run.job)
        scheduleAdvance()
    }

    /// Restarts a connector or task. Returns false if the job is not assigned to this worker.
    public func restartLocally(_ job: Job) -> Bool {
        scheduleAdvance()
        return supervisor.restart(job)
    }

    /// Adds a topic to the list of topics that a task's connector has used (KIP-558).
    public func trackTopic(_ topic: String, usedBy job: Job) {
        guard config.contains(job), statuses.topics[job.connector]?.contains(topic) != true else {
            return
        }
        writeStatus([.topic(topic, job, discoveredAt: runtime.loop.wallTime)])
    }

    public func resetTopics(of connector: String, then: @escaping Completion) {
        writeStatus(statuses.topicResets(of: connector)) { [statusLog] error in
            guard error == nil else { return then(error) }
            statusLog.readToEnd { then($0.map { .failed("read the status topic", $0) }) }
        }
    }

    // MARK: Internal topics

    private func applyConfigRecord(_ entry: LogEntry, at offset: Int64) {
        let record = ConfigRecord(entry)
        config.apply(record, at: offset)
        if record == nil, entry.value != nil { log.warn("configRecordIgnored", ["offset": offset]) }
        guard case .running = phase else { return }
        switch record {
        case .restart(let name, let includesTasks, let onlyFailed):
            for job in config.jobs(of: name) where includesTasks || !job.isTask {
                supervisor.restart(job, onlyIfFailed: onlyFailed)
            }
        case .connector(let name, nil) where membership?.isLeader != false:
            // The leader deletes the connector's statuses too, because a task without a worker cannot delete its own
            // status.
            let jobs = statuses.jobs.keys.filter { $0.connector == name }.sorted()
            writeStatus(jobs.map { .job($0, nil) } + statuses.topicResets(of: name))
        case .loggerLevel(let name, let level): onLoggerLevel(name, level)
        case .connector, .task, .commit, .targetState, .fencing, .sessionKey, nil: break
        }
        scheduleAdvance()
    }

    private func applyStatusRecord(_ entry: LogEntry, at offset: Int64) {
        guard let record = StatusRecord(entry) else {
            return log.write(.warn, "statusRecordIgnored", peer: "", ["offset": offset])
        }
        statuses.apply(record)
        guard case .job(let job, let status) = record else { return }
        // Detect a late status from the previous worker of a connector or task, which would hide the current status.
        // Such a status has an older generation, or is UNASSIGNED in this generation after a switch to the eager
        // protocol.
        let isStale =
            status.map {
                $0.workerID != configuration.workerID
                    && ($0.generation < generation
                        || ($0.generation == generation && $0.state == .unassigned))
            } ?? true
        guard isStale else { return }
        supervisor.invalidateStatus(of: job)
        scheduleAdvance()
    }

    private var generation: Int32 { membership?.generation ?? 0 }

    private func reportStatus(_ job: Job, _ state: ConnectorOrTaskStatus.State?, trace: String?) {
        let previous = statuses.jobs[job]
        if state == .unassigned, let previous, previous.generation > generation { return }
        let version = config.connectors[job.connector].flatMap { runner.pluginVersion($0.settings) }
        var status = state.map {
            ConnectorOrTaskStatus(
                $0, trace: trace, workerID: configuration.workerID, generation: generation,
                version: version)
        }
        status?.activity = activities[job] ?? TaskActivity()
        writeStatus([.job(job, status)]) { [self] error in
            guard error != nil else { return }
            runtime.loop.scheduleTimer(at: now + .seconds(1)) { [self] in
                supervisor.invalidateStatus(of: job)
                scheduleAdvance()
            }
        }
    }

    private func writeStatus(_ records: [StatusRecord], then: @escaping Completion = { _ in }) {
        statusWritesInFlight += 1
        statusLog.write(records.map(\.entry)) { [self] error in
            if let error { log.write(.warn, "statusWriteFailed", peer: "", ["cause": error]) }
            statusWritesInFlight -= 1
            if case .stopping = phase { scheduleAdvance() }
            then(error.map { .failed("write to the status topic", $0) })
        }
    }

    // MARK: Event loop iterations

    func scheduleAdvance() {
        guard !isAdvanceDue else { return }
        isAdvanceDue = true
        runtime.loop.atEndOfIteration { [self] in
            isAdvanceDue = false
            advance()
        }
    }

    private func advance() {
        if let timer = timer.take() { runtime.loop.cancelTimer(timer) }
        if let membership, membership.assignment != nil {
            onSessionRenewed(membership.sessionEndsAt)
        }
        advanceLeaderOperations()
        switch phase {
        case .starting: break
        case .running:
            let assigned = superviseJobs()
            group?.advance(config, hasReleasedJobs: supervisor.hasStoppedAllJobs(except: assigned))
        case .stopping(let then):
            superviseJobs()
            if supervisor.hasStoppedAllJobs(except: []), statusWritesInFlight == 0 {
                return closeLogsAndLeaveGroup(then: then)
            }
            group?.advance(config, hasReleasedJobs: false)
        case .leaving: return
        }
        let deadline = min(
            supervisor.nextDeadline(now: now), membership?.nextDeadline(now: now) ?? .distantFuture,
            leader.operations.first?.deadline ?? .distantFuture)
        guard deadline != .distantFuture else { return }
        timer = runtime.loop.scheduleTimer(at: deadline) { [weak self] in self?.scheduleAdvance() }
    }

    @discardableResult private func superviseJobs() -> Set<Job> {
        let assigned = assignedJobs
        let mayStart = config.offset >= membership?.assignment?.configOffset ?? -1
        for effect in supervisor.reconcile(assigned, config, mayStart: mayStart, now: now) {
            switch effect {
            case .start(let run, let spec, let isPaused):
                runner.start(run, spec, isPaused: isPaused)
            case .stop(let run): runner.stop(run)
            case .setPaused(let run, let isPaused): runner.setPaused(run, isPaused)
            case .report(let job, let state, let trace): reportStatus(job, state, trace: trace)
            case .publishTasks(let name, let tasks):
                publishTasks(tasks, of: name) { [self] error in
                    if let error {
                        log.write(.warn, "taskConfigsNotWritten", peer: name, ["cause": error])
                    }
                    supervisor.publicationEnded(of: name, succeeded: error == nil, now: now)
                    scheduleAdvance()
                }
            }
        }
        return assigned
    }

    private func closeLogsAndLeaveGroup(then: @escaping () -> Void) {
        phase = .leaving
        configLog.close()
        statusLog.close()
        if let group { group.leave(then: then) } else { then() }
    }
}
