internal import StreamsCore

extension TopologyTestDriver {
    /// Runs the calls of the topology's asynchronous processors, and returns after processing all their results.
    ///
    ///     try orders.pipe(key: "a", value: order)
    ///     try await driver.completeAsyncCalls()
    ///     let priced = try output.readValues()
    ///
    /// No call starts outside this method, and input that exceeds a processor's limits waits until this method runs.
    /// The calls run concurrently, as in an application. Their timeouts use real time, not ``wallClockTime``.
    ///
    /// - Throws: `StreamsError` if a call fails or times out and the processing error handler does not skip the
    ///   record. `CancellationError` if the calling task is cancelled. The driver then rejects all further input.
    public nonisolated(nonsending) func completeAsyncCalls() async throws {
        if let failure { throw failure }
        let (outcomes, reporter) = AsyncStream.makeStream(of: (Int, AsyncCall.Outcome).self)
        var running: [Int: (call: AsyncCall, cancel: () -> Void)] = [:]
        var callCount = 0
        defer { for entry in running.values { entry.cancel() } }
        func startCalls() {
            for call in task.takeStartableAsyncCalls() {
                callCount += 1
                let cancel = Self.start(call) { [callCount] in reporter.yield((callCount, $0)) }
                running[callCount] = (call, cancel)
            }
            if running.isEmpty { reporter.finish() }
        }
        startCalls()
        for await (number, outcome) in outcomes {
            guard let (call, cancel) = running.removeValue(forKey: number) else { continue }
            cancel()
            call.finish(outcome)
            try runAndCommit {
                if try task.forwardAsyncResults(now: wallClockTime) {
                    try task.advanceWallClock(to: wallClockTime)
                    try commitTasks()
                }
            }
            startCalls()
        }
        guard !running.isEmpty else { return }
        failure = CancellationError()
        throw CancellationError()
    }

    /// Starts a call and the timer of its timeout, and returns a function that cancels both. `report` receives the
    /// outcome of whichever ends first, and can then receive a second outcome.
    private static func start(
        _ call: AsyncCall, report: @escaping @Sendable (AsyncCall.Outcome) -> Void
    ) -> () -> Void {
        let (operation, timeout, timeoutOutcome) = (
            call.operation, call.timeout, call.timeoutOutcome
        )
        let work = Task { report(await operation()) }
        let timer = Task {
            try await Task.sleep(for: timeout)
            report(timeoutOutcome)
        }
        return {
            work.cancel()
            timer.cancel()
        }
    }
}
