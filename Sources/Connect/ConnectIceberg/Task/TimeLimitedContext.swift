internal import ConnectAPI
internal import Model
internal import Platform

/// A context that a timer interrupts instead of the worker, so that a task that is stopping can still perform I/O.
final class TimeLimitedContext: PluginContext {
    let interruption = Interruption()
    private let base: any PluginContext

    private init(_ base: any PluginContext) { self.base = base }

    /// Calls `body` with a context that is interrupted after `limit`.
    static func run(
        for limit: Duration, basedOn base: any PluginContext,
        _ body: (TimeLimitedContext) throws -> Void
    ) throws {
        let context = TimeLimitedContext(base)
        let (hasEnded, interruption) = (Interruption(), context.interruption)
        let timer = try SystemThread(name: "iceberg-timer") {
            hasEnded.sleep(for: limit)
            interruption.request()
        }
        defer {
            hasEnded.request()
            timer.join()
        }
        try body(context)
    }

    var connectorName: String { base.connectorName }
    var log: PluginLog { base.log }
    var workerProperties: [String: String] { base.workerProperties }
    var currentTimeMillis: Int64 { base.currentTimeMillis }
    var uptime: Duration { base.uptime }

    func sleep(for duration: Duration) throws(ConnectError) {
        interruption.sleep(for: duration)
        try interruption.check()
    }
}

extension Interruption {
    /// Blocks for `duration`, or until the interruption is requested.
    fileprivate func sleep(for duration: Duration) {
        let isRequested = ConditionMonitor(false)
        withHandler({ isRequested.changeAndWakeAll { $0 = true } }) {
            _ = isRequested.wait(before: SystemClock.monotonic() + duration) { $0 ? true : nil }
        }
    }
}
