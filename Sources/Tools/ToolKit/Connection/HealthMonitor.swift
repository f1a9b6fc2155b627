internal import ClientRuntime
internal import Diagnostics
internal import Health
internal import Model
internal import Platform

/// A background task that runs beside every tool that connects to a cluster. It prints the root cause of an
/// outage, and its remedy, on standard error. It prints nothing while the cluster is healthy.
package actor HealthMonitor {
    /// The environment variable that disables the monitor if its value is `off`.
    static let environmentSwitch = "MARTLET_HEALTH_CHECK"
    /// The interval between health checks.
    static let interval = Duration.milliseconds(750)
    /// How long the monitor waits for the first response from the cluster. The tool itself gives up after
    /// `ToolContext.bootstrapTimeout`. The monitor's timeout is shorter, so that the monitor can report an unresponsive
    /// cluster before the tool exits.
    private static let responseTimeout = Duration.seconds(7)

    /// Transitions: idle → checking → monitoring → stopped, and any state → stopped.
    private enum State {
        case idle
        /// The first health check has no confirmed result yet. `waiters` are the tasks that wait for that result.
        case checking(waiters: [CheckedContinuation<Void, Never>])
        case monitoring
        case stopped
    }

    private var state = State.idle
    private var task: Task<Void, Never>?
    private var hasLostQuorum = false

    /// Starts monitoring. Only the first call has an effect.
    func start(_ configuration: ClientConfiguration, topics: WatchedTopics, on host: ToolContext) {
        guard case .idle = state, HostProcess.environment[Self.environmentSwitch] != "off" else {
            return
        }
        var configuration = configuration
        configuration.operationTimeout = Self.responseTimeout
        do {
            let probe = ClusterProbe(configuration, runtime: try host.runtime(), topics: topics)
            state = .checking(waiters: [])
            task = Task { await monitor(probe, output: host.output) }
        } catch {
            state = .stopped
            host.output.diagnostic(["warning: The cluster's health is not checked: \(error)"])
        }
    }

    /// Waits for the first confirmed health check result, and returns whether the metadata quorum has no leader.
    package func isQuorumLost() async -> Bool {
        await firstResult()
        return hasLostQuorum
    }

    /// Stops monitoring when a tool has finished. A tool can finish on stale metadata without noticing an
    /// outage, so this method first waits for one confirmed result, unless the user has interrupted the tool.
    func finish() async {
        if !InterruptHandler.isInterrupted { await firstResult() }
        stop()
    }

    /// Stops monitoring immediately.
    func stop() {
        task?.cancel()
        transition(to: .stopped)
    }

    private func firstResult() async {
        guard case .checking(let waiters) = state else { return }
        await withCheckedContinuation { state = .checking(waiters: waiters + [$0]) }
    }

    private func transition(to next: State) {
        if case .checking(let waiters) = state {
            for waiter in waiters { waiter.resume() }
        }
        state = next
    }

    private func monitor(_ probe: ClusterProbe, output: ToolOutput) async {
        var tracker = HealthTracker(started: SystemClock.monotonic())
        var isFirst = true
        while !Task.isCancelled {
            let start = SystemClock.monotonic()
            let outcome = await probe.run(isQuick: isFirst)
            let end = SystemClock.monotonic()
            isFirst = false
            // The tool reports a failed authentication itself, and retries could lock the account.
            if case .rejected = outcome { stop() }
            if Task.isCancelled { break }
            let assessment = HealthAssessment(outcome)
            output.diagnostic(tracker.record(assessment, from: start, to: end))
            if !tracker.isConfirming {
                hasLostQuorum = assessment.isQuorumLost
                transition(to: .monitoring)
            }
            let interval = tracker.isConfirming ? ClusterProbe.confirmationInterval : Self.interval
            await pause(for: interval + outcome.extraDelay)
        }
        await probe.close()
    }
}
