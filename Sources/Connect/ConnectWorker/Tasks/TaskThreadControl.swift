internal import ConnectAPI
internal import ConnectCore
internal import Model
internal import Platform
internal import Ports

/// The thread-safe link between the herder and the thread of one connector or task.
final class TaskThreadControl: Sendable {
    private struct State {
        var isPaused: Bool
        var reportedPause: Bool?
        var isStopping = false
        var isAbandoned = false
        var hasReportedProgress = false
    }

    let id: RunID
    let spec: ConnectorOrTaskSpec
    let herder: LoopBound<Herder>
    let interruption = Interruption()
    private let metrics: WorkerMetrics
    private let session: WorkerSessionDeadline
    private let state: ConditionMonitor<State>

    init(
        _ id: RunID, _ spec: ConnectorOrTaskSpec, isPaused: Bool, herder: LoopBound<Herder>,
        metrics: WorkerMetrics, session: WorkerSessionDeadline
    ) {
        (self.id, self.spec, self.herder, self.metrics) = (id, spec, herder, metrics)
        self.session = session
        state = ConditionMonitor(State(isPaused: isPaused))
    }

    // MARK: The herder's side

    func setPaused(_ isPaused: Bool) { state.changeAndWakeAll { $0.isPaused = isPaused } }

    func stop() {
        interruption.request()
        state.changeAndWakeAll { $0.isStopping = true }
    }

    /// True if the connector or task has reported that it is running or paused.
    var hasStarted: Bool { state.withLock { $0.reportedPause != nil } }

    /// Marks a task that did not stop in time. Another task may replace the abandoned task, which therefore must not
    /// commit offsets any more.
    func abandon() { state.withLock { $0.isAbandoned = true } }

    // MARK: The run's side

    var stopSignals: TaskStopSignals {
        TaskStopSignals(
            isStopRequested: interruption.isRequested, hasSessionExpired: session.hasEnded,
            isAbandoned: state.withLock { $0.isAbandoned } || session.isPastShutdownTimeout)
    }

    /// Returns true if the connector or task must pause, and reports any change of the pause state to the herder. Call
    /// this method only between batches.
    func confirmPauseState() -> Bool {
        let (isPaused, previous) = state.withLock {
            ($0.isPaused, exchange(&$0.reportedPause, with: $0.isPaused))
        }
        if previous == nil { metrics.countStartup(of: id.job, succeeded: true) }
        if isPaused != previous {
            metrics.setState(isPaused ? .paused : .running, of: id.job)
            herder.post { [id] in $0.runChangedState(id, isPaused: isPaused) }
        }
        return isPaused
    }

    /// Reports that the task has delivered records. Only the first call after a failure has an effect.
    func confirmProgress() {
        guard id.followsFailure, state.withLock({ !exchange(&$0.hasReportedProgress, with: true) })
        else { return }
        herder.post { [id] in $0.runMadeProgress(id) }
    }

    /// Blocks until the connector or task is resumed or stopped, or until `timeout` has passed.
    func waitWhilePaused(for timeout: Duration) {
        _ = state.wait(before: SystemClock.monotonic() + timeout) {
            $0.isPaused && !$0.isStopping ? nil : true
        }
    }

    /// Blocks while a new task is paused, so that the task does not connect to its external system before it resumes.
    func waitUntilStartAllowed() throws(ConnectError) {
        while state.withLock({ $0.isPaused }), confirmPauseState() {
            try interruption.check()
            waitWhilePaused(for: .seconds(60))
        }
        try interruption.check()
    }

    func trackTopic(_ topic: String) {
        herder.post { [id] in $0.trackTopic(topic, usedBy: id.job) }
    }
}
