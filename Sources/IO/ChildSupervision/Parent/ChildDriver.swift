internal import Model
internal import Networking
internal import Platform
internal import Ports
internal import Telemetry

/// The driver of `ChildLifecycle`. It starts, checks and kills the child process, and exchanges messages with it. The
/// driver is confined to the supervisor's event loop, and never waits for the child process while the node is serving.
final class ChildDriver {
    /// The parts of a `ChildSupervisor` that other threads use too.
    struct SharedState {
        let transport: LinuxTransport
        let connections: ConnectionQueue
        let schemaIndex: SchemaIndex
    }

    private struct PendingCommand {
        let command: ParentMessage.Command
        let timer: TimerID
        let completion: (_ failure: String?) -> Void
    }

    private static let unavailable =
        "the child process that reads the schemas is not running. The node restarts it"
    /// The time that a stopping node waits for the child's exit, after SIGTERM and again after SIGKILL.
    private static let exitTimeout = Duration.milliseconds(500)

    var configuration: ChildConfiguration
    var queryHandler: ChildSupervisor.QueryHandler?

    private let loop: any EventLoop
    private let shared: SharedState
    private let log: Log
    /// The node's instances of the child's loggers. Their levels can change at run time (KIP-412).
    private let childLogs: [Log]
    private let metrics: ChildMetrics
    private var lifecycle: ChildLifecycle
    private var process: ChildProcess?
    private var channel: MessageChannel<ChildMessage, ParentMessage>?
    private var timer: TimerID?
    private var sentLogLevels: [String: LogLevel] = [:]
    private var commands: [Int: PendingCommand] = [:]
    private var commandCount = 0
    /// Whether the broker has validated a schema ID, so that every child process must keep the schema index current.
    private var usesSchemaIndex = false
    private var isStopping = false

    init(
        _ configuration: ChildConfiguration, shared: SharedState, on loop: any EventLoop,
        logging: Logging, metrics: Metrics
    ) {
        (self.configuration, self.shared, self.loop) = (configuration, shared, loop)
        log = logging.log(ChildSupervisor.loggerName)
        childLogs = [ChildSupervisor.loggerName, "console", "schemaRegistry"].map(logging.log)
        self.metrics = ChildMetrics(metrics, memoryBytesMax: configuration.memoryBytesMax)
        lifecycle = ChildLifecycle(memoryBytesMax: configuration.memoryBytesMax)
    }

    private var isAvailable: Bool { lifecycle.isAvailable && (process != nil || !isStopping) }

    // MARK: Demand

    func connectionQueued() {
        if lifecycle.phase == .unused { start() }
        giveUpWaitingIfUnavailable()
    }

    func refreshSchemas(within timeout: Duration, completion: @escaping (String?) -> Void) {
        if lifecycle.phase == .unused { start() }
        usesSchemaIndex = true
        guard isAvailable else { return completion(Self.unavailable) }
        send(.refreshSchemas, timeout: timeout, completion: completion)
    }

    /// Responds to the connections and fails the commands that would otherwise wait for a long time.
    private func giveUpWaitingIfUnavailable() {
        guard !isAvailable else { return }
        metrics.heartbeatsStopped()
        shared.connections.drainToFallbacks()
        for id in commands.keys.sorted() { complete(id, failure: Self.unavailable) }
    }

    // MARK: The process

    private func start() {
        guard !isStopping else { return }
        lifecycle.started(at: loop.clock)
        do throws(Errno) {
            try spawn()
        } catch {
            return restartLater("It could not be started: \(error).")
        }
        channel?.send(.configure(configuration))
        sentLogLevels = [:]
        sendLogLevels()
        // The previous child process has not completed these commands.
        for (id, pending) in commands.sorted(by: { $0.key < $1.key }) {
            channel?.send(.command(id: id, pending.command))
        }
        // No pending command has the ID 0, so the result of this refresh is only the updated index.
        if usesSchemaIndex { channel?.send(.command(id: 0, .refreshSchemas)) }
        schedule(after: ChildLifecycle.checkIntervals.lowerBound) { $0.check() }
    }

    private func spawn() throws(Errno) {
        let ends = try OwnedDescriptor.socketPair(hasMessages: false)
        let ownEnd = OwnedDescriptor(adopting: ends.0)
        let childEnd = OwnedDescriptor(adopting: ends.1)
        var environment = HostProcess.environment
        // Swift's backtracer is a further process that needs far more memory than the child's limit allows.
        environment["SWIFT_BACKTRACE"] = environment["SWIFT_BACKTRACE"] ?? "enable=no"
        let process = try ChildProcess.spawnOwnExecutable(
            arguments: ["martlet", ChildSupervisor.childArgument], environment: environment,
            sockets: (ends.1, shared.connections.receivingDescriptor))
        _ = consume childEnd
        let channel = MessageChannel<ChildMessage, ParentMessage>()
        channel.onMessage = { self.handle($0) }
        channel.onClosed = { self.channelClosed($0) }
        channel.open(
            ownEnd, messageBytesMax: min(configuration.memoryBytesMax, 1 << 30), on: loop,
            transport: shared.transport)
        (self.process, self.channel) = (process, channel)
        log.info(
            "childProcessStarted",
            ["pid": process.id, "memoryBytesMax": configuration.memoryBytesMax])
    }

    private func check() {
        guard let process else { return }
        if let description = exitDescription(of: process) { return restartLater(description) }
        var memoryBytes = 0
        do throws(Errno) {
            memoryBytes = try process.anonymousBytes()
        } catch {
            log.write(.warn, "childProcessMemoryUnknown", peer: "", ["cause": error])
        }
        if lifecycle.check(memoryBytes: memoryBytes, at: loop.clock) != nil { kill() }
        metrics.setMemory(bytes: memoryBytes)
        sendLogLevels()
        giveUpWaitingIfUnavailable()
        schedule(after: lifecycle.checkInterval(memoryBytes: memoryBytes)) { $0.check() }
    }

    /// Returns nil while the process runs. Otherwise it reaps the process and describes its exit.
    private func exitDescription(of process: ChildProcess) -> String? {
        do throws(Errno) {
            return try process.pollExit().map {
                $0 > 128 ? "It was ended by signal \($0 - 128)." : "It exited with code \($0)."
            }
        } catch {
            // The kernel discards the exit code if the node was started with SIGCHLD ignored.
            return "It exited, and its exit code is unknown: \(error)."
        }
    }

    private func channelClosed(_ cause: String) {
        log.debug("childProcessChannelClosed", ["cause": cause])
        kill()
        schedule(after: ChildLifecycle.checkIntervals.lowerBound) { $0.check() }
    }

    private func kill() {
        channel.take()?.close()
        do throws(Errno) {
            try process?.kill()
        } catch {
            log.debug("childProcessNotKilled", ["cause": error])
        }
    }

    private func restartLater(_ exitDescription: String) {
        process = nil
        channel.take()?.close()
        metrics.heartbeatsStopped()
        metrics.setMemory(bytes: 0)
        let (cause, delay) = lifecycle.exited(at: loop.clock)
        giveUpWaitingIfUnavailable()
        guard !isStopping else { return }
        let explanation =
            switch cause {
            case .exited: exitDescription
            case .unresponsive: "It sent no heartbeats, so the node killed it."
            case .memory:
                "It used more than \(configuration.memoryBytesMax) bytes of memory, so the node "
                    + "killed it. If this happens in normal use, raise child.process.memory.max.bytes."
            }
        metrics.countRestart(cause)
        log.warn(
            "childProcessRestarting",
            [
                "cause": cause.rawValue, "backoff": delay,
                "message":
                    "The child process for the console and the schema registry is down. \(explanation)",
            ])
        schedule(after: delay) { $0.start() }
    }

    private func schedule(after delay: Duration, _ work: @escaping (ChildDriver) -> Void) {
        if let timer { loop.cancelTimer(timer) }
        timer = loop.scheduleTimer(at: loop.clock + delay) { work(self) }
    }

    // MARK: Messages

    private func handle(_ message: ChildMessage) {
        switch message {
        case .heartbeat(let samples):
            lifecycle.heartbeatReceived()
            metrics.heartbeatReceived(samples)
        case .query(let id, let query):
            // The result must not reach a later child process, which uses the same query IDs.
            let send = LoopBound<(NodeQueryResult) -> Void>(
                { [weak channel] in channel?.send(.result(queryID: id, $0)) }, on: loop)
            queryHandler?(query) { result in send.post { $0(result) } }
        case .schemaIndex(let update): shared.schemaIndex.apply(update)
        case .completed(let id, let failure): complete(id, failure: failure)
        }
    }

    private func sendLogLevels() {
        for log in childLogs {
            let level = log.level
            guard sentLogLevels.updateValue(level, forKey: log.name) != level else { continue }
            channel?.send(.setLogLevel(logger: log.name, level))
        }
    }

    private func send(
        _ command: ParentMessage.Command, timeout: Duration, completion: @escaping (String?) -> Void
    ) {
        commandCount += 1
        let id = commandCount
        let timer = loop.scheduleTimer(at: loop.clock + timeout) {
            self.complete(id, failure: "the child process did not respond in time")
        }
        commands[id] = PendingCommand(command: command, timer: timer, completion: completion)
        channel?.send(.command(id: id, command))
    }

    private func complete(_ id: Int, failure: String?) {
        guard let pending = commands.removeValue(forKey: id) else { return }
        loop.cancelTimer(pending.timer)
        pending.completion(failure)
    }

    // MARK: Stopping

    /// Stops the schema registry, and prevents further restarts. The console keeps running.
    func prepareToStop(within timeout: Duration, completion: @escaping () -> Void) {
        let wasStopping = exchange(&isStopping, with: true)
        giveUpWaitingIfUnavailable()
        guard !wasStopping, isAvailable, !configuration.registryPorts.isEmpty else {
            return completion()
        }
        send(.stopRegistry, timeout: timeout) { _ in completion() }
    }

    /// Ends the child process and reaps it. The method blocks the loop for a second at most.
    func stop() {
        isStopping = true
        guard let process else { return }
        // The child process writes its queued log lines and exits when its channel closes.
        channel.take()?.close()
        if !waitForExit(of: process) {
            kill()
            _ = waitForExit(of: process)
        }
        self.process = nil
    }

    private func waitForExit(of process: ChildProcess) -> Bool {
        let deadline = loop.clock + Self.exitTimeout
        while exitDescription(of: process) == nil {
            guard loop.clock < deadline else { return false }
            SystemThread.sleep(for: .milliseconds(2))
        }
        return true
    }
}
