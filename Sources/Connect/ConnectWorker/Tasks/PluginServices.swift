internal import ConnectAPI
internal import ConnectCore
internal import Model
internal import Platform
internal import Telemetry

/// The worker's services for one instance of a plug-in. This object is confined to the plug-in's thread.
final class PluginServices: ConnectorContext {
    /// The maximum number of characters of a retriable error in a status.
    private static let retryCauseLengthMax = 2_000

    let worker: Worker
    let setup: ConnectorSetup
    let job: Job
    let log: PluginLog
    let interruption: Interruption
    /// The secret values that must be masked in log lines and error traces.
    let secrets: [String]
    var isReconfigurationRequested = false
    var isCommitRequested = false
    private var openedOffsets: ConnectorOffsets?

    init(_ job: Job, _ setup: ConnectorSetup, worker: Worker, interruption: Interruption) {
        (self.job, self.setup, self.worker, self.interruption) = (job, setup, worker, interruption)
        let (secrets, output) = (
            setup.secrets, worker.logging.log(setup.plugin.descriptor.className)
        )
        self.secrets = secrets
        log = PluginLog { level, event, fields in
            let level: LogLevel =
                switch level {
                case .debug: .debug
                case .info: .info
                case .warn: .warn
                case .error: .error
                }
            guard output.isEnabled(level) else { return }
            var line = job.logFields
            for (name, value) in fields() { line.append(name, value.description.masking(secrets)) }
            output.write(level, event, line)
        }
    }

    var connectorName: String { job.connector }
    var workerProperties: [String: String] { worker.config.properties }
    var currentTimeMillis: Int64 { SystemClock.wall().rawValue }
    var uptime: Duration { SystemClock.monotonic() - Instant.zero }

    func sleep(for duration: Duration) throws(ConnectError) {
        interruption.sleepUnlessInterrupted(for: duration)
        try interruption.check()
    }

    func requestTaskReconfiguration() { isReconfigurationRequested = true }

    func offsets(for partitions: [SourcePartition]) throws(ConnectError) -> [SourcePartition:
        SourceOffset]
    {
        let wanted = Set(partitions)
        return try storedOffsets().read(interruption).filter { wanted.contains($0.key) }
    }

    /// Returns the connector's source offsets, which are opened on first use.
    func storedOffsets() throws(ConnectError) -> ConnectorOffsets {
        if let openedOffsets { return openedOffsets }
        let offsets = try worker.openOffsets(of: setup, interruption)
        openedOffsets = offsets
        return offsets
    }

    func makeConnector() throws(ConnectError) -> any Connector {
        try setup.makeConnector(context: self)
    }

    func incrementCounter(_ counter: TaskCounter, _ amount: Int = 1) {
        worker.metrics.add(amount, to: counter, of: job)
    }

    func record(_ statistic: TaskStatistic, _ value: Int) {
        worker.metrics.record(Double(value), in: statistic, of: job)
    }

    /// Records the milliseconds that have passed since `start`, which is a value of `uptime`.
    func record(_ statistic: TaskStatistic, since start: Duration) {
        worker.metrics.record((uptime - start) / .milliseconds(1), in: statistic, of: job)
    }

    func set(_ gauge: TaskGauge, to value: Int) { worker.metrics.set(gauge, to: value, of: job) }

    func countRetry(after error: ConnectError) {
        incrementCounter(.retries)
        reportRetryCause(error)
    }

    /// Shows a retriable error in the task's status. Passing nil removes the error from the status.
    func reportRetryCause(_ error: ConnectError?) {
        let cause = error?.description.masking(secrets).prefix(Self.retryCauseLengthMax)
        worker.metrics.setRetryCause(cause.map(String.init), of: job)
    }

    /// Logs a rate-limited warning, for a problem that can repeat often.
    func warn(_ event: String, _ cause: any Error) {
        worker.log.write(
            .warn, event, peer: job.description, ["cause": "\(cause)".masking(secrets)])
    }
}

extension Job {
    var logFields: LogFields {
        task.map { ["connector": connector, "task": $0] } ?? ["connector": connector]
    }
}

/// A task context that delegates the methods common to sources and sinks to `PluginServices`.
protocol WorkerTaskContext: TaskContext {
    var services: PluginServices { get }
}

extension WorkerTaskContext {
    var connectorName: String { services.connectorName }
    var log: PluginLog { services.log }
    var interruption: Interruption { services.interruption }
    var workerProperties: [String: String] { services.workerProperties }
    var currentTimeMillis: Int64 { services.currentTimeMillis }
    var uptime: Duration { services.uptime }
    var taskID: Int { services.job.task ?? 0 }

    func sleep(for duration: Duration) throws(ConnectError) { try services.sleep(for: duration) }
    func reportProgress(_ progress: TaskProgress?) {
        services.worker.metrics.setProgress(progress, of: services.job)
    }
    func reportWarnings(_ warnings: [String]) { services.setWarnings(warnings, about: "plugin") }
    func requestCommit() { services.isCommitRequested = true }
}
