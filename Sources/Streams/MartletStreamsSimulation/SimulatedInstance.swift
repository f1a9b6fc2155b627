internal import Bytes
internal import ClientRuntime
internal import Model
internal import Ports
internal import SimulatedIO
internal import Simulation
internal import StreamsCore
internal import StreamsRuntime
internal import Wire

/// A simulated host that runs one application instance at a time. The host's disk survives restarts.
final class SimulatedInstance: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    let name: String
    /// The error that stopped the instance, if any.
    private(set) var failure: (any Error)?
    /// The number of commit-related requests after which the process is killed, or nil.
    var requestsUntilCrash: Int?

    private let cluster: SimulatedCluster
    private let host: String
    private let plan: TopologyPlan
    let settings: InstanceSettings
    private var disk: SimulatedDisk
    private var backends = SimulatedBackends(memoryBytes: 0)
    private var process: SimulatedProcess?
    private var control: SimulatedLoop?
    private var instance: StreamsInstance?
    private var status: InstanceStatus?
    private var loopCount: UInt64 = 0

    init(
        name: String, cluster: SimulatedCluster, plan: TopologyPlan,
        settings: (ClientConfiguration) -> InstanceSettings
    ) {
        let machine = cluster.makeClient()
        self.name = name
        self.cluster = cluster
        self.plan = plan
        self.settings = settings(machine.configuration)
        host = machine.host
        disk = SimulatedDisk(time: cluster.time, seed: cluster.randomSeed())
    }

    var isAlive: Bool { process?.isAlive == true }
    var state: ApplicationState? { isAlive ? status?.current.metrics.state : nil }
    var hasWarmupTasks: Bool {
        isAlive && status?.current.metrics.tasks.contains { $0.role == .warmup } == true
    }
    /// True if the instance is running, and is not suspended, stopping or scheduled to crash.
    var isHealthy: Bool {
        (state == .running || state == .rebalancing) && process?.isPaused == false
            && requestsUntilCrash == nil
    }

    func start() {
        guard !isAlive else { return }
        let process = SimulatedProcess(host: host, time: cluster.time)
        let control = makeRuntime(process)
        let status = InstanceStatus(applicationID: settings.processing.applicationID)
        (self.process, self.control, self.status) = (
            process, control.loop as? SimulatedLoop, status
        )
        let environment = InstanceEnvironment(
            control: control, processingLoop: { [unowned self] _ in makeRuntime(process) },
            stateUpdaterLoop: { [unowned self] _ in makeRuntime(process) },
            fileSystem: SimulatedFileSystem(disk, process), backends: backends, hostName: host)
        control.loop.post { [self] in
            instance = StreamsInstance(
                plan: plan, settings: settings, environment: environment, status: status
            ) {
                [unowned self] error in
                // A shutdown can time out while the brokers are unavailable.
                if (error as? ApplicationError)?.kind != .timedOut { failure = error }
                cluster.time.schedule(after: .zero) { process.end() }
            }
            instance?.start()
        }
    }

    private func makeRuntime(_ process: SimulatedProcess) -> ClientRuntime {
        loopCount += 1
        return ClientRuntime(
            loop: SimulatedLoop(process, number: loopCount),
            transport: SimulatedTransport(cluster.network, process),
            entropy: SimulatedEntropy(seed: cluster.randomSeed()))
    }

    func kill(losesDisk: Bool = false) {
        process?.end()
        (instance, requestsUntilCrash) = (nil, nil)
        backends.loseNewestBatches(count: max(cluster.randomInt(-3...3), 0))
        guard losesDisk else { return }
        disk = SimulatedDisk(time: cluster.time, seed: cluster.randomSeed())
        backends = SimulatedBackends(memoryBytes: 0)
    }

    /// Counts down `requestsUntilCrash`, and returns true if the process must be killed now.
    func shouldCrash(afterSending request: SharedBytes, on connection: SimulatedConnection) -> Bool
    {
        guard let remaining = requestsUntilCrash, request.count >= 6,
            (connection.loop as? SimulatedLoop)?.process === process
        else { return false }
        let keys: [ApiKey] = [.produce, .txnOffsetCommit, .endTxn, .offsetCommit]
        guard keys.map(\.rawValue).contains(request.integer(at: 4)) else { return false }
        requestsUntilCrash = remaining - 1
        return remaining == 1
    }

    func corruptStores() { backends.markAllCorrupt() }

    func pause() { process?.pause() }

    func resume() { process?.resume() }

    func shutDown() { control?.post { [self] in instance?.close(CloseOptions()) } }

    /// Adds a processing thread if the instance has exactly one thread. Otherwise, removes a processing thread.
    func changeThreadCount() {
        control?.post { [self] in
            do {
                if status?.current.metrics.threads.count == 1 {
                    try instance?.addThread()
                } else {
                    try instance?.removeThread { _ in }
                }
            } catch {
                settings.log(
                    KafkaLogEvent(
                        .info, "threadChangeFailed",
                        "The instance could not add or remove a thread. \(error)"))
            }
        }
    }
}

extension SimulatedCluster {
    func randomSeed() -> UInt64 { UInt64(randomInt(0...Int.max)) }
}
