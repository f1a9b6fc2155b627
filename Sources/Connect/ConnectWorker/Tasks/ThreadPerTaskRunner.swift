internal import ConnectAPI
internal import ConnectCore
internal import Model
internal import Platform
internal import Ports
internal import Telemetry

/// The `ConnectorAndTaskRunner` that gives each connector and task a thread of its own, because plug-ins block. The
/// runner is confined to the herder's event loop.
final class ThreadPerTaskRunner: ConnectorAndTaskRunner {
    /// The minimum time between two writes of a task's progress to the status topic.
    private static let activityInterval = Duration.seconds(2)

    private let worker: Worker
    private let loop: any EventLoop
    private let workerVersion: String
    weak var herder: Herder?
    private var runs: [RunID: TaskThreadControl] = [:]
    private var isActivityReportDue = false

    init(_ worker: Worker, on loop: any EventLoop, workerVersion: String) {
        (self.worker, self.loop, self.workerVersion) = (worker, loop, workerVersion)
    }

    func pluginVersion(_ settings: JobSettings) -> String? {
        // Ignore an unknown connector class here, because the connector reports that error when it starts.
        do { return try worker.plugin(for: settings).descriptor.version ?? workerVersion } catch {
            return nil
        }
    }

    func start(_ run: RunID, _ spec: ConnectorOrTaskSpec, isPaused: Bool) {
        guard let herder else { return }
        let control = TaskThreadControl(
            run, spec, isPaused: isPaused, herder: LoopBound(herder, on: loop),
            metrics: worker.metrics, session: worker.session)
        let runner = LoopBound(self, on: loop)
        runs[run] = control
        scheduleActivityReport()
        worker.log.info(spec.job.isTask ? "taskStarting" : "connectorStarting", spec.job.logFields)
        do {
            try SystemThread(name: spec.job.isTask ? "connect-task" : "connector") { [worker] in
                Signals.blockBrokenPipesOnCurrentThread()
                let failure = Self.runOnCurrentThread(control, worker)
                runner.post { $0.handleRunEnd(run, failure) }
            }.detach()
        } catch {
            handleRunEnd(
                run,
                ConnectorOrTaskFailure(
                    trace: "The worker could not start a thread: \(error)", isRestartable: true))
        }
    }

    func setPaused(_ run: RunID, _ isPaused: Bool) { runs[run]?.setPaused(isPaused) }

    func stop(_ run: RunID) {
        runs[run]?.stop()
        let timeout = worker.config[WorkerSetting.shutdownTimeout]
        loop.scheduleTimer(at: loop.now + timeout) { [self] in
            guard let control = runs[run] else { return }
            worker.log.error(
                "stopTimedOut", ["job": run.job, "task.shutdown.graceful.timeout.ms": timeout])
            control.abandon()
            handleRunEnd(run, nil)
        }
    }

    /// Passes the activity of all tasks to the herder at intervals, for as long as any connector or task is running.
    private func scheduleActivityReport() {
        guard !runs.isEmpty, !exchange(&isActivityReportDue, with: true) else { return }
        loop.scheduleTimer(at: loop.now + Self.activityInterval) { [self] in
            let tasks = worker.metrics.snapshot
            for run in runs.keys {
                herder?.runChangedActivity(run, tasks[run.job]?.activity ?? TaskActivity())
            }
            isActivityReportDue = false
            scheduleActivityReport()
        }
    }

    private func handleRunEnd(_ run: RunID, _ failure: ConnectorOrTaskFailure?) {
        guard let control = runs.removeValue(forKey: run), let herder else { return }
        var fields = run.job.logFields
        if let failure {
            fields.append("cause", failure.trace)
            worker.log.error(run.job.isTask ? "taskFailed" : "connectorFailed", fields)
            if !control.hasStarted { worker.metrics.countStartup(of: run.job, succeeded: false) }
            if run.job.isTask { worker.metrics.add(1, to: .failures, of: run.job) }
        } else {
            worker.log.info(run.job.isTask ? "taskStopped" : "connectorStopped", fields)
        }
        worker.metrics.runEnded(of: run.job)
        worker.metrics.removeMetrics(ofJobsNotIn: herder.assignedJobs)
        worker.pluginMetrics.set([], of: run.job)
        herder.runEnded(run, failure)
    }

    /// The maximum length of a trace in characters, which keeps a status record small.
    private static let traceLengthMax = 16_000

    /// Runs a connector or task on the calling thread until it is stopped or fails.
    private static func runOnCurrentThread(_ control: TaskThreadControl, _ worker: Worker)
        -> ConnectorOrTaskFailure?
    {
        var secrets: [String] = []
        do throws(ConnectError) {
            let setup = try worker.makeConnectorSetup(control.spec.connectorSettings)
            let services = PluginServices(
                control.id.job, setup, worker: worker, interruption: control.interruption)
            secrets = services.secrets
            guard control.id.job.isTask else {
                try WorkerConnector(control, services).run()
                return nil
            }
            let settings = try ResolvedSettings(
                control.spec.taskSettings, worker: worker.config.properties)
            secrets += settings.secrets(setup.plugin.descriptor.config)
            let config = try setup.plugin.descriptor.config.parse(settings.values)
            try control.waitUntilStartAllowed()
            switch setup.plugin.factory {
            case .source(let type): try WorkerSourceTask(control, services).run(type, config)
            case .sink(let type): try WorkerSinkTask(control, services).run(type, config)
            case .converter, .headerConverter, .transformation, .predicate: break
            }
            return nil
        } catch {
            if error.kind == .interrupted, control.interruption.isRequested { return nil }
            let trace = "\(error.javaClassName): \(error)".masking(secrets).prefix(traceLengthMax)
            let isRestartable =
                switch error.kind {
                // After a data error, a restart would fail on the same record.
                case .config, .data, .fatal: false
                case .retriable, .failed, .interrupted: true
                }
            return ConnectorOrTaskFailure(trace: String(trace), isRestartable: isRestartable)
        }
    }
}
