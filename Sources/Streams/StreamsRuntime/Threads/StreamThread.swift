internal import ClientRuntime
internal import Model
internal import Ports
internal import StreamsCore

/// A message from a processing thread to its instance.
enum ThreadReport: Sendable {
    /// The thread has applied the assignment with this version, and has closed all tasks that were revoked.
    case reconciled(version: Int)
    case tasksAbandoned
    /// The thread has failed to commit, and opens no task before the next heartbeat has confirmed its assignment.
    case needsHeartbeat
    /// A periodic report of metrics and task offsets. The report also shows that the thread is not blocked.
    case progress(ThreadMetrics, [TaskOffsets])
    /// The thread has closed its tasks because of an error, and waits for a call to `resume` or `stop`.
    case failed(any Error)
    case stopped
}

/// A processing thread, which runs the tasks of one group member on its own event loop (Kafka's `StreamThread`).
///
/// All work happens in `runLoopIteration`. Network callbacks only store their results and call `wake`. The event loop
/// also runs while a processor waits for the producer, so every callback and command that accesses a task must use
/// `betweenIterations`. Such code then never sees a task in the middle of a record or a commit.
final class StreamThread {
    /// The phase can change between `running` and `failed`. From either phase, it moves to `stopping`, then `stopped`.
    enum Phase { case running, failed, stopping, stopped }

    /// The longest time between two calls of `runLoopIteration`.
    private static let tickInterval = Duration.milliseconds(100)
    private static let reportInterval = Duration.milliseconds(500)
    private static let cleanupInterval = Duration.seconds(10)
    /// The time that a closing producer may take to abort its transaction or to deliver its buffered records.
    private static let producerCloseTimeout = Duration.seconds(5)

    let index: Int
    let context: InstanceContext
    let runtime: ClientRuntime
    let log: ThrottledLog
    let report: (ThreadReport) -> Void
    let cluster: LoopAdmin
    let states: TaskStateTable
    let cacheBudget = CacheBudget(limit: 0)
    private(set) lazy var inputs = InputReader(
        thread: index, settings: context.settings, runtime: runtime, log: log, wake: waker)
    /// The thread's state updater, or nil until a task has to read a changelog.
    var updater: StateUpdaterHandle?
    /// The thread's producer. The producer is nil after a failure, until the thread recovers.
    private(set) var producer: ThreadProducer?

    private(set) var phase = Phase.running
    var tasks: [ManagedTask] = []
    /// The closed tasks whose stores the state updater has not returned yet.
    var closingTasks: [ManagedTask] = []
    var global: ManagedGlobalTask?
    /// The last heartbeat result, or nil while the thread is not a confirmed member of the group.
    private(set) var membership: MembershipUpdate?
    var reconciledVersion: Int?
    var commit: CommitStateMachine
    var commitResult: Result<Void, ClientError>?
    var recovery: RecoveryPolicy
    var lookups = RequestSchedule()
    /// The last known offset of each partition that this thread has read. The brokers delete a topic's committed
    /// offsets with the topic, so only this copy shows the topic ID and the stream time before a deletion.
    var lastInputOffsets: [TopicPartition: InputOffset] = [:]
    var metrics: ThreadMetrics
    var rates = RateMeter()
    /// The summed record and byte counts of the tasks that this thread has closed.
    var closedTaskTotals = ProcessingTotals()
    /// The index in `tasks` at which the next loop iteration starts processing.
    var nextTask = 0
    /// An error from a network callback, which the next call of `runLoopIteration` handles.
    var pendingError: (any Error)?
    var isPaused = false { didSet { wake() } }
    /// The number of threads that share the instance's memory limits.
    var threadCount = 1 { didSet { cacheBudget.limit = options.cacheBytes / threadCount } }

    /// True while a call of `ThreadProducer.send` runs the event loop.
    var isWaitingForProducer = false
    /// True during a call of `runLoopIteration`.
    private(set) var isInIteration = false

    /// The commands and callbacks that arrived during the current call of `runLoopIteration`.
    private var deferredWork: [() -> Void] = []
    private var timer: (id: TimerID, deadline: Instant)?
    private var resumeTime = Instant.zero
    private var nextTick = Instant.zero
    private var nextReport = Instant.zero
    private var nextCleanup = Instant.zero

    init(
        index: Int, context: InstanceContext, runtime: ClientRuntime,
        report: @escaping (ThreadReport) -> Void
    ) {
        let settings = context.settings
        self.index = index
        self.context = context
        self.runtime = runtime
        self.report = report
        log = ThrottledLog(settings, thread: index, loop: runtime.loop)
        cluster = .forStreams(
            settings.client(.admin, thread: index), runtime: runtime)
        states = TaskStateTable(thread: index, context: context, log: log)
        commit = CommitStateMachine(options: settings.runtime, now: runtime.loop.now)
        recovery = RecoveryPolicy(timeout: settings.runtime.taskTimeout)
        metrics = ThreadMetrics(index: index)
        cacheBudget.limit = settings.runtime.cacheBytes
        wake()
    }

    var options: RuntimeOptions { context.settings.runtime }
    var now: Instant { runtime.loop.now }
    var wallTime: Int64 { runtime.loop.wallTime.rawValue }

    // MARK: Commands from the instance

    func update(_ update: MembershipUpdate) {
        membership = update
        wake()
    }

    /// Closes all tasks without a commit, because the thread's group member no longer owns the tasks.
    func handleMembershipLost() {
        if phase != .stopped { abandonTasks()?.client.close() }
        report(.tasksAbandoned)
        wake()
    }

    /// Restarts a failed thread.
    func resume() {
        guard phase == .failed else { return }
        (phase, resumeTime, membership) = (.running, now + .seconds(1), nil)
        report(.needsHeartbeat)
    }

    /// Commits and closes all tasks, and then reports `stopped`.
    func stop() {
        guard phase == .running || phase == .failed else { return }
        phase = .stopping
        wake()
    }

    // MARK: Processing loop

    var waker: () -> Void { { [weak self] in self?.wake() } }

    /// Schedules `runLoopIteration` to run after the event loop has handled the pending network events.
    func wake() { schedule(at: now) }

    func schedule(at deadline: Instant) {
        guard phase != .stopped, deadline < timer?.deadline ?? .distantFuture else { return }
        if let timer { runtime.loop.cancelTimer(timer.id) }
        timer = (
            runtime.loop.scheduleTimer(at: deadline) { [weak self] in self?.runLoopIteration() },
            deadline
        )
    }

    /// Runs `work` now, or at the end of the current call of `runLoopIteration`.
    func betweenIterations(_ work: @escaping () -> Void) {
        if isInIteration { deferredWork.append(work) } else { work() }
    }

    private func runLoopIteration() {
        timer = nil
        guard !isInIteration else { return }
        isInIteration = true
        defer {
            isInIteration = false
            for work in exchange(&deferredWork, with: []) { work() }
        }
        let isTick = now >= nextTick
        if isTick { nextTick = now + Self.tickInterval }
        do {
            if let error = pendingError.take() { throw error }
            if phase == .stopping || (phase == .running && now >= resumeTime) {
                try advanceTasks(isTick: isTick)
            }
        } catch {
            // A task wraps the errors of its collector.
            handleThreadError(((error as? StreamsError)?.cause as? RecoverableError) ?? error)
        }
        if isTick { cleanUpTaskStates() }
        if now >= nextReport || metrics.isRunning != isRunning {
            nextReport = now + Self.reportInterval
            reportProgress()
        }
        if phase == .stopping, tasks.isEmpty, closingTasks.isEmpty { finishStopping() }
        schedule(at: nextTick)
    }

    private func advanceTasks(isTick: Bool) throws {
        if phase == .stopping, tasks.isEmpty { return }
        let producer = producer ?? makeProducer()
        try handleProducerResults(producer)
        try startRestorations()
        try updateGlobalTask()
        try pollInputs()
        try forwardAsyncResults()
        try advanceCommit(producer)
        if commit.step == nil {
            try reconcileAssignment(producer)
            try startRestoredTasks(producer)
            if isTick { try refreshInputs() }
            try processActiveTasks(producer)
            try handleProducerResults(producer)
            try beginCommitIfDue(producer)
        }
        try startAsyncCalls()
        try startLookups(producer)
        inputs.applyBackPressure(budget: options.inputBufferBytes / threadCount)
    }

    private func makeProducer() -> ThreadProducer {
        let counts = PartitionCountCache(
            cluster: cluster, loop: runtime.loop, settings: context.settings, wake: waker)
        let new = ThreadProducer(
            thread: index, context: context, runtime: runtime, partitionCounts: counts, wake: waker)
        new.onBacklogFull = { [weak self] in try self?.waitForBacklog(of: $0) }
        producer = new
        return new
    }

    private func cleanUpTaskStates() {
        states.closeIdleStates(now: now)
        guard now >= nextCleanup, isRunning else { return }
        nextCleanup = now + Self.cleanupInterval
        states.removeObsoleteDirectories(now: now)
    }

    // MARK: Failures

    private func handleThreadError(_ error: any Error) {
        let producer = abandonTasks()
        metrics.recoveries += 1
        var fatal: (any Error)? = error
        do {
            if try prepareRecovery(from: error) { fatal = nil }
        } catch {
            fatal = error
        }
        guard let fatal else {
            // The next producer aborts the open transaction when it initializes.
            if phase == .stopping { self.producer = producer } else { producer?.client.close() }
            log.write(
                .warning, .threadRecovering, about: LogFields(error: error),
                "The thread is restarting its tasks from their last commit. \(error)")
            return report(.needsHeartbeat)
        }
        closeGlobalTask()
        if phase == .running { phase = .failed }
        guard let producer, phase == .failed else {
            self.producer = producer
            return report(.failed(fatal))
        }
        producer.close(within: Self.producerCloseTimeout) { [report] in report(.failed(fatal)) }
    }

    /// Returns true if the thread can recover from `error`. If a store is corrupt, this method deletes local state.
    private func prepareRecovery(from error: any Error) throws -> Bool {
        if let error = error as? StreamsError, (error.cause as? StateStoreError)?.kind == .corrupt {
            let isGlobal = error.taskID.subtopology < 0
            // Also delete the global state, because a corrupt global store can be the cause of an active task's error.
            closeGlobalTask()
            try states.delete(states.globalID)
            if !isGlobal { try states.delete(error.taskID) }
        } else if !(error is RecoverableError) {
            return false
        }
        guard let backoff = recovery.failed(now: now) else {
            throw ApplicationError(
                .timedOut, "The thread has not committed within task.timeout.ms. \(error)")
        }
        resumeTime = now + backoff
        return true
    }

    /// Closes all tasks without a commit, and returns the producer, which the caller must close.
    private func abandonTasks() -> ThreadProducer? {
        for task in tasks {
            do {
                try closeTask(task)
            } catch {
                log.write(
                    .warning, .taskCloseFailed, about: LogFields(task: task.id),
                    "An abandoned task did not close cleanly. \(error)")
            }
        }
        (tasks, membership, reconciledVersion, commitResult) = ([], nil, nil, nil)
        inputs.assign([])
        commit.restartInterval(now: now)
        return producer.take()
    }

    private func finishStopping() {
        do {
            try global?.task.commit()
        } catch {
            report(.failed(error))
        }
        closeGlobalTask()
        states.closeAll()
        reportProgress()
        phase = .stopped
        inputs.close()
        updater.take()?.close()
        cluster.close()
        guard let producer = producer.take() else { return report(.stopped) }
        producer.close(within: Self.producerCloseTimeout) { [report] in report(.stopped) }
    }
}
