internal import InvariantChecking
internal import Model
internal import SimulatedIO

// Code shared by the runs that have a single workload.

extension SimulatedCluster {
    /// The maximum number of events in one simulation. It is ten times what a long simulation needs.
    private static let eventsMax = 4_000_000
    /// The time within which `recoverAndCheck` expects the cluster to become healthy.
    private static let recoveryTimeout = Duration.seconds(90)

    /// Configures the simulation to halt at the first invariant violation or when it exceeds its event limit.
    func beginRun(recordsTimeline: Bool) {
        timeline.isRecording = recordsTimeline
        time.eventsMax = Self.eventsMax
        checker.onViolation = { [time] in time.halt() }
    }

    /// The outcome of the simulation: `ok`, or `FAILED` followed by the first violated invariant.
    var verdict: String { checker.violations.first.map { "FAILED \($0.rule)" } ?? "ok" }

    /// Runs a simulation scenario until it completes or an invariant is violated.
    ///
    /// - Parameters:
    ///   - begin: Called once the workload's topic exists.
    ///   - injectFault: Called repeatedly during `faultTime`, after random delays from `faultIntervals` in
    ///     milliseconds.
    ///   - recover: Heals all faults and verifies the result.
    func runScenario(
        _ workload: Workload, faultTime: Duration, faultIntervals: ClosedRange<Int>,
        begin: () -> Void,
        injectFault: () -> Void, recover: () -> Void
    ) {
        start()
        guard waitUntilAllServing(within: .seconds(10)), workload.createTopic() else {
            checker.report(.clusterRecovers, "the nodes did not start serving in time")
            return
        }
        begin()
        let end = time.now + faultTime
        while time.now < end, !time.isHalted {
            time.advance(.milliseconds(randomInt(faultIntervals)))
            injectFault()
        }
        recover()
        if time.hasExceededEventLimit {
            checker.report(.noBusyLoop, "the event limit was exceeded, which indicates a busy loop")
        }
    }

    /// Heals all faults, waits until the cluster is healthy, and verifies the records of `workload`.
    func recoverAndCheck(_ workload: Workload) {
        healAllFaults()
        let isHealthy = time.advance(atMost: Self.recoveryTimeout) {
            nodes.allSatisfy(\.isServing) && checker.unhealthyReason == nil
        }
        guard !time.isHalted else { return }
        guard isHealthy, workload.stop() else {
            let reason = checker.unhealthyReason ?? "a node or a producer did not recover"
            return checker.report(.clusterRecovers, reason)
        }
        workload.check()
    }
}
