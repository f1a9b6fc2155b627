internal import ClientRuntime
internal import ConnectAPI
internal import ConnectCore
internal import HTTP
internal import Model
internal import Ports
internal import SimulatedIO
internal import Simulation
internal import Telemetry

/// A worker process in the simulator. It runs the production herder, and drives the production state machines of its
/// tasks on the same event loop.
final class SimulatedConnectWorker: ConnectorAndTaskRunner, @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    static let sessionTimeout = Duration.seconds(3)
    static let shutdownTimeout = Duration.seconds(2)
    static let offsetsTopic = InternalTopic("offsets", partitionCount: 2, replicationFactor: 3)

    unowned let scenario: ConnectPipelineScenario
    let host: String
    let process: SimulatedProcess
    let runtime: ClientRuntime
    let settings: HerderConfiguration.Cluster
    let offsetLog: CompactedTopic
    let deadLetterLog: CompactedTopic
    private(set) var offsets = OffsetTable()
    private(set) var sessionEndsAt = Instant.distantFuture
    /// True if the last call of `changeConfig` has succeeded.
    private(set) var hasChangedConfig = false
    private var tasks: [RunID: SimulatedTaskControl] = [:]
    private(set) lazy var herder = makeHerder()

    init(in scenario: ConnectPipelineScenario) {
        let machine = scenario.cluster.makeClient()
        (self.scenario, host) = (scenario, machine.host)
        (process, runtime) = scenario.cluster.startClientProcess(on: host)
        var membership = WorkerMembership.Configuration(url: "http://\(host)")
        (membership.sessionTimeout, membership.heartbeatInterval) = (
            Self.sessionTimeout, Self.sessionTimeout / 4
        )
        var settings = HerderConfiguration.Cluster(
            groupID: "workers", client: machine.configuration, membership: membership,
            configTopic: InternalTopic("configs", partitionCount: 1, replicationFactor: 3),
            statusTopic: InternalTopic("statuses", partitionCount: 1, replicationFactor: 3))
        settings.hasTransactionalLeader = scenario.boundary != nil
        self.settings = settings
        var offsetsTopic = Self.offsetsTopic
        offsetsTopic.isReadLazily = true
        offsetLog = CompactedTopic(
            offsetsTopic, client: settings.client, runtime: runtime, log: .discarding)
        deadLetterLog = CompactedTopic(
            ConnectPipelineScenario.deadLetterTopic, client: settings.client, runtime: runtime,
            log: .discarding)
        runtime.loop.post { [self] in
            // A worker that cannot start exits, and the scenario replaces it.
            offsetLog.start(receive: { [unowned self] entry, _ in offsets.apply(entry) }) {
                [self] error in
                guard error == nil else { return process.end() }
                herder.start { [self] error in if error != nil { process.end() } }
            }
        }
    }

    private func makeHerder() -> Herder {
        var configuration = HerderConfiguration(workerID: host, cluster: settings)
        (configuration.restartPolicy.backoff, configuration.restartPolicy.backoffMax) = (
            .milliseconds(200), .seconds(2)
        )
        let http = SimulatedHTTPClient(on: runtime.loop) { [unowned scenario] url in
            guard
                let peer = scenario.workers.first(where: {
                    url.hasPrefix($0.settings.membership.url + "/")
                }),
                peer.process.isAlive
            else { return nil }
            return (peer.settings.membership.url, peer.handle)
        }
        let herder = Herder(
            configuration, runner: self, runtime: runtime, http: http, log: .discarding)
        herder.onSessionRenewed = { [unowned self] in sessionEndsAt = $0 }
        return herder
    }

    private func handle(_ request: HTTPRequest, respond: @escaping @Sendable (HTTPResponse) -> Void)
    {
        runtime.loop.post { [self] in herder.handleInternal(request, respond: respond) }
    }

    var isLeader: Bool {
        process.isAlive && !process.isPaused && herder.membership?.isLeader == true
    }

    func changeConfig(_ records: [ConfigRecord]) {
        hasChangedConfig = false
        runtime.loop.post { [self] in
            herder.changeConfig({ _ in records }, then: { [self] in hasChangedConfig = $0 == nil })
        }
    }

    func shutDown() { runtime.loop.post { [self] in herder.stop { [process] in process.end() } } }

    // MARK: ConnectorAndTaskRunner

    func start(_ run: RunID, _ spec: ConnectorOrTaskSpec, isPaused: Bool) {
        herder.runChangedState(run, isPaused: isPaused)
        guard spec.job.isTask else {
            let count = spec.connectorSettings["tasks.max"].flatMap { Int($0) } ?? 1
            return herder.runGeneratedTasks(
                run, Array(repeating: ["task.count": "\(count)"], count: count))
        }
        scenario.record("\(spec.job) starts on \(host)")
        let control = SimulatedTaskControl(run, spec, isPaused: isPaused, on: self)
        tasks[run] = control
        if spec.job.connector == "source" {
            SimulatedSourceTask(control).advance()
        } else {
            SimulatedSinkTask(control).advance()
        }
    }

    func stop(_ run: RunID) {
        tasks[run]?.isStopRequested = true
        // A connector has no work to finish.
        let timeout = run.job.isTask ? Self.shutdownTimeout : .zero
        runtime.loop.scheduleTimer(at: runtime.loop.now + timeout) { [self] in
            guard !run.job.isTask || tasks[run] != nil else { return }
            tasks.removeValue(forKey: run)?.isAbandoned = true
            herder.runEnded(run, nil)
        }
    }

    func setPaused(_ run: RunID, _ isPaused: Bool) {
        tasks[run]?.isPaused = isPaused
        herder.runChangedState(run, isPaused: isPaused)
    }

    func pluginVersion(_ settings: JobSettings) -> String? { nil }

    func taskEnded(_ run: RunID, _ error: ConnectError?) {
        scenario.record("\(run.job) ends on \(host)\(error.map { ": \($0)" } ?? "")")
        guard tasks.removeValue(forKey: run) != nil else { return }
        herder.runEnded(
            run, error.map { ConnectorOrTaskFailure(trace: $0.description, isRestartable: true) })
    }
}

/// The link between a simulated worker and one of its tasks, and the task's means of waiting.
final class SimulatedTaskControl {
    /// The function that ends a step. The error is nil if the step succeeded.
    typealias StepCompletion = (ConnectError?) -> Void

    let id: RunID
    let spec: ConnectorOrTaskSpec
    let worker: SimulatedConnectWorker
    var isPaused: Bool
    var isStopRequested = false
    var isAbandoned = false

    init(
        _ id: RunID, _ spec: ConnectorOrTaskSpec, isPaused: Bool, on worker: SimulatedConnectWorker
    ) {
        (self.id, self.spec, self.isPaused, self.worker) = (id, spec, isPaused, worker)
    }

    var scenario: ConnectPipelineScenario { worker.scenario }
    var now: Instant { worker.runtime.loop.now }

    var stopSignals: TaskStopSignals {
        TaskStopSignals(
            isStopRequested: isStopRequested, hasSessionExpired: now >= worker.sessionEndsAt,
            isAbandoned: isAbandoned
                || now - SimulatedConnectWorker.shutdownTimeout >= worker.sessionEndsAt)
    }

    func after(_ delay: Duration, _ work: @escaping () -> Void) {
        worker.runtime.loop.scheduleTimer(at: now + delay, work)
    }

    /// Calls `then` when `condition` holds or `limit` has passed.
    func wait(
        atMost limit: Duration, until condition: @escaping () -> Bool, then: @escaping () -> Void
    ) {
        guard limit > .zero, !condition() else { return then() }
        let interval = min(limit, .milliseconds(20))
        after(interval) { [self] in wait(atMost: limit - interval, until: condition, then: then) }
    }

    func sleep(for delay: Duration, _ done: @escaping StepCompletion) {
        wait(atMost: delay, until: { [self] in isStopRequested }, then: { done(nil) })
    }

    /// Returns the error of a call to the external system, which is usually nil, and more often retriable than not.
    func injectedError(oneIn odds: Int) -> ConnectError? {
        guard scenario.injectsError(oneIn: odds) else { return nil }
        return ConnectError(
            scenario.injectsError(oneIn: 4) ? .failed : .retriable,
            "The simulator injected an error.")
    }
}

extension ConnectError {
    /// Returns the error of a step that failed because of `cause`, or nil if there is no cause.
    static func stepFailure(_ cause: (any Error)?) -> ConnectError? {
        cause.map { ConnectError(.failed, "\($0)") }
    }
}
