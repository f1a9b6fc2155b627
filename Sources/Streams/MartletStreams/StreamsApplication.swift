internal import ClientRuntime
internal import ClientSetup
internal import MartletClient
internal import Model
internal import Observability
internal import Platform
internal import Ports
public import StreamsCore
public import StreamsRuntime
private import Synchronization

/// One instance of a stream processing application (Kafka's `KafkaStreams`).
///
/// ```swift
/// let application = try StreamsApplication(topology, configuration: configuration)
/// try application.shutDownOnSignals()
/// try await application.run()
/// ```
///
/// Instances with the same application ID share the topology's tasks. Processors run on the application's own threads
/// and may block. Any task or thread can call the methods of this class.
public final class StreamsApplication: Sendable {
    /// The mutable state of the application, which only the control event loop may access.
    final class Control {
        var instance: StreamsInstance?
        var isPaused = false
        /// The options of a shutdown that was requested before `run` was called, or nil if there was no such request.
        var earlyClose: CloseOptions?
        /// The adapter to the application's metrics recorder. It exists only while the application runs.
        var metricsPublisher: MetricsPublisher?
    }

    let plan: TopologyPlan
    let status: InstanceStatus
    let control: LoopBound<Control>
    private let settings: InstanceSettings
    private let environment: InstanceEnvironment
    private let shutdownTimeout: Duration
    /// The thread that runs the control event loop. The thread stops when this object is released.
    private let controlThread: ClientThread

    /// Validates the topology and the configuration. The application does not connect before ``run()``.
    ///
    /// - Throws: `TopologyError`, `ApplicationError` of the kind `invalidConfiguration`, or `ClientSetupError` if the
    ///   application's control thread cannot start.
    public init(_ topology: Topology, configuration: StreamsConfiguration) throws {
        let backends: RocksDBBackendFactory
        let instrumentation: Instrumentation
        do {
            var resolved: InstanceSettings
            (resolved, instrumentation) = try configuration.resolve()
            if resolved.runtime.sendsTopologyDescription {
                resolved.topologyDescription = topology.describe()
            }
            settings = resolved
            backends = try RocksDBBackendFactory(memoryBytes: settings.runtime.storeMemoryBytes)
        } catch {
            throw ApplicationError(.invalidConfiguration, "\(error)")
        }
        plan = try TopologyPlan(topology, applicationID: settings.processing.applicationID)
        status = InstanceStatus(applicationID: settings.processing.applicationID)
        shutdownTimeout = max(configuration.kafka.shutdownTimeout, .zero)
        controlThread = try ClientThread(name: "streams-control", instrumentation: instrumentation)
        control = LoopBound(Control(), on: controlThread.runtime.loop)
        let threads = ProcessingThreads()
        var environment = InstanceEnvironment(
            control: controlThread.runtime,
            processingLoop: {
                try threads.clientRuntime(named: "streams-\($0)", instrumentation: instrumentation)
            },
            stateUpdaterLoop: {
                try threads.clientRuntime(named: "updater-\($0)", instrumentation: instrumentation)
            },
            fileSystem: LinuxFileSystem(), backends: backends, hostName: HostProcess.hostName)
        environment.runNestedIteration = { EpollLoop.runNestedIteration(waitingAtMost: $0) }
        environment.startOperation = { operation, then in
            let task = Task.detached { then(await operation()) }
            return { task.cancel() }
        }
        self.environment = environment
    }

    /// Runs the application until ``shutDown(_:)`` is called, the calling task is cancelled or an error stops it.
    ///
    /// A cancellation is a graceful shutdown: the application commits, leaves its group and returns normally. An
    /// application runs only once.
    ///
    /// - Throws: `StreamsError` if a record caused the failure, and otherwise `ApplicationError`.
    public func run() async throws {
        try await withTaskCancellationHandler {
            try await onControlLoop(isCancellable: false) { [self] control, done in
                guard control.instance == nil else {
                    throw ApplicationError(
                        .invalidState,
                        "run() can be called only once. Create a new StreamsApplication to run again."
                    )
                }
                let instance = StreamsInstance(
                    plan: plan, settings: settings, environment: environment, status: status
                ) { [weak self, unowned control] in
                    if let self { control.metricsPublisher?.finish(metrics.samples) }
                    control.metricsPublisher = nil
                    done($0.map(Result.failure) ?? .success(()))
                }
                control.instance = instance
                control.metricsPublisher = environment.control.instrumentation.metrics.map(
                    MetricsPublisher.init)
                publishMetricsPeriodically(control)
                instance.setPaused(control.isPaused)
                if let options = control.earlyClose {
                    instance.close(options)
                } else {
                    instance.start()
                }
            }
        } onCancel: {
            shutDown()
        }
    }

    private func publishMetricsPeriodically(_ control: Control) {
        guard control.metricsPublisher != nil else { return }
        control.metricsPublisher?.publish(metrics.samples)
        let runtime = environment.control
        runtime.loop.scheduleTimer(at: runtime.loop.now + runtime.instrumentation.metricsInterval) {
            [weak self] in self?.publishMetricsPeriodically(control)
        }
    }

    /// Starts a graceful shutdown, after which ``run()`` returns. This method does not wait, so a shutdown handler of a
    /// service framework can call it.
    ///
    /// - Parameter options: The options, or nil to leave the group and to stop within the configuration's
    ///   `kafka.shutdownTimeout`.
    public func shutDown(_ options: CloseOptions? = nil) {
        let options = options ?? CloseOptions(timeout: shutdownTimeout)
        control.post { control in
            if let instance = control.instance {
                instance.close(options)
            } else {
                control.earlyClose = options
            }
        }
    }

    /// Calls ``shutDown(_:)`` when the process receives SIGTERM or SIGINT. This method replaces the process's handlers
    /// of these signals, so call it at most once, and only if no service framework handles these signals.
    /// - Throws: A system error if the signal handlers cannot be installed.
    public func shutDownOnSignals(_ options: CloseOptions? = nil) throws {
        try Signals.watch([.terminate, .interrupt]) { [weak self] _ in self?.shutDown(options) }
    }

    var localHost: HostInfo? { settings.runtime.applicationServer }

    /// The current life cycle state. `RuntimeOptions.onEvent` reports its changes.
    public var state: ApplicationState { status.current.metrics.state }

    /// The latest metrics, including the lag of each local task. Reading them never waits for a processing thread.
    public var metrics: StreamsMetrics { status.metrics(backends: environment.backends) }

    /// Suspends processing and punctuation (KIP-834). Commits, restoration and queries continue.
    public func pause() { setPaused(true) }

    /// Resumes processing and punctuation after ``pause()``.
    public func resume() { setPaused(false) }

    private func setPaused(_ isPaused: Bool) {
        control.post { control in
            control.isPaused = isPaused
            control.instance?.setPaused(isPaused)
        }
    }

    /// Starts another processing thread, and returns its index (KIP-663).
    ///
    /// - Throws: `ApplicationError` of the kind `invalidState` if the application is not running or has 1,000 threads,
    ///   `ClientSetupError` if the thread cannot start, or `CancellationError`.
    @discardableResult
    public func addThread() async throws -> Int {
        try await onControlLoop { control, done in
            done(.success(try Self.runningInstance(in: control).addThread()))
        }
    }

    /// Stops the processing thread with the highest index, and returns that index once its tasks are released.
    ///
    /// - Throws: `ApplicationError` of the kind `invalidState` if the application is not running or has one thread,
    ///   `ApplicationError` of the kind `timedOut` if a shutdown ends before the thread stops, or `CancellationError`.
    @discardableResult
    public func removeThread() async throws -> Int {
        try await onControlLoop { control, done in
            try Self.runningInstance(in: control).removeThread(then: done)
        }
    }

    /// Deletes the instance's local state, which the next start restores from the changelogs. Call it before or after
    /// ``run()``.
    ///
    /// - Throws: `ApplicationError` of the kind `stateDirectory`, for example if an instance is using the directory.
    public func cleanUp() throws {
        let directory = try StateDirectory(settings, fileSystem: environment.fileSystem)
        defer { directory.unlock() }
        try directory.removeState()
    }

    private static func runningInstance(in control: Control) throws -> StreamsInstance {
        guard let instance = control.instance else {
            throw ApplicationError(
                .invalidState, "The application is not running. Call run() first.")
        }
        return instance
    }

    /// Runs `body` on the control loop. `body` must either throw, or call its completion handler exactly once. If
    /// `isCancellable` is true, a cancelled caller stops waiting, but the operation continues.
    func onControlLoop<Value: Sendable>(
        isCancellable: Bool = true,
        _ body:
            @escaping @Sendable (Control, @escaping (Result<Value, any Error>) -> Void) throws ->
            Void
    ) async throws -> Value {
        // The event loops stop when this object is released.
        defer { withExtendedLifetime(self) {} }
        if isCancellable { try Task.checkCancellation() }
        let result = OperationResult<Result<Value, any Error>>()
        control.post { control in
            do {
                try body(control, result.resolve)
            } catch {
                result.resolve(.failure(error))
            }
        }
        return try await result.value {
            if isCancellable { result.resolve(.failure(CancellationError())) }
        }.get()
    }
}

/// The event loops of the processing threads and their state updaters. A removed thread's loops stay idle until another
/// thread reuses them.
private final class ProcessingThreads: Sendable {
    private let threads = Mutex<[String: ClientThread]>([:])

    func clientRuntime(named name: String, instrumentation: Instrumentation) throws
        -> ClientRuntime
    {
        try threads.withLock { threads in
            let thread =
                try threads[name] ?? ClientThread(name: name, instrumentation: instrumentation)
            threads[name] = thread
            return thread.runtime
        }
    }
}
