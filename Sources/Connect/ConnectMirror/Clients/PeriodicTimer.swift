internal import ConnectAPI
internal import ConnectWorker

/// The timer of work that a connector or task repeats, such as looking for new topics.
struct PeriodicTimer {
    /// The delay before failed work is retried. If the regular interval is shorter, that interval is used instead.
    private static let retryBackoff = Duration.seconds(10)

    private let name: String
    private let interval: Duration?
    /// The uptime at which the work is due, or nil if it is disabled.
    private(set) var due: Duration?

    /// Creates a timer that is first due at the uptime `first`. A nil interval disables the work.
    init(_ name: String, every interval: Duration?, firstAt first: Duration) {
        (self.name, self.interval, due) = (name, interval, interval == nil ? nil : first)
    }

    /// Runs `body` if the work is due. After a failure, the status shows the cause, and the timer schedules an
    /// early retry.
    ///
    /// - Parameter body: Returns a warning for each part of the work that failed.
    mutating func runIfDue(
        _ context: any PluginContext, _ body: () throws(ConnectError) -> [String]
    ) throws(ConnectError) {
        guard let interval, let due, context.uptime >= due else { return }
        let warnings: [String]
        do { warnings = try body() } catch {
            guard error.kind == .failed || error.isRetriable else { throw error }
            context.log.warn(name + "Failed", ["cause": error])
            warnings = ["\(error) MirrorMaker keeps retrying."]
        }
        try publishWarnings(warnings, context)
        self.due = context.uptime + (warnings.isEmpty ? interval : min(interval, Self.retryBackoff))
    }

    /// Replaces the warnings about this timer's work in the status of the connector or task.
    func publishWarnings(_ warnings: [String], _ context: any PluginContext) throws(ConnectError) {
        try context.workerServices().setWarnings(warnings.sorted(), about: name)
    }

    /// Returns the time until the first of the timers is due, or nil if all timers are disabled.
    static func timeUntilNextRun(of work: PeriodicTimer..., now: Duration) -> Duration? {
        work.compactMap(\.due).min().map { max($0 - now, .zero) }
    }
}
