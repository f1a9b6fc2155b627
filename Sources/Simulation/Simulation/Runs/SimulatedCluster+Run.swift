internal import Model
internal import SimulatedIO

// Code shared by the runs that have a single workload.

extension SimulatedCluster {
    /// The maximum number of events in one simulation. It is ten times what a long simulation needs.
    private static let eventsMax = 4_000_000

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
}
