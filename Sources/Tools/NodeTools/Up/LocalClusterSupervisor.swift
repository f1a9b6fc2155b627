internal import ClientRuntime
internal import Diagnostics
internal import Model
internal import Platform
internal import TextFormats
internal import ToolKit

/// The event loop of `martlet up`. It owns the node processes, and prints what happens in the cluster.
///
/// For a test fixture, the supervisor prints only one line of JSON, and it stops when its parent process exits.
struct LocalClusterSupervisor {
    private enum Event: Sendable {
        case interrupted
        case key(UInt8)
        case requested(NodeControlRequest, LocalClusterLayout.Node)
        case exited(LocalClusterLayout.Node, code: Int32)
        case probed(ClusterProbe.Outcome)
        case stopTimedOut
    }

    /// Transitions: running → killing → exited, running → exited, exited → running.
    private enum NodeState {
        case running(ChildProcess)
        /// SIGKILL was sent, and the process has not exited yet.
        case killing
        case exited(code: Int32)
    }

    /// How long `martlet up` waits for the cluster to start before it reports a problem.
    private static let startTimeout = Duration.seconds(60)
    /// The time after which a node that has not finished its controlled shutdown is killed.
    private static let stopTimeout = Duration.seconds(30)
    /// The interval between cluster probes until all nodes have started. `probeInterval` applies afterwards.
    private static let startProbeInterval = Duration.milliseconds(10)
    private static let probeInterval = Duration.milliseconds(200)
    /// The exit code of a process that received SIGKILL.
    private static let killedCode: Int32 = 137

    private let plan: LocalClusterLayout
    private let program: String
    /// The `property=value` pairs that override the nodes' configuration files.
    private let overrides: [String]
    private let host: ToolContext
    private let runtime: ClientRuntime
    private let registry: LocalSchemaRegistry
    private let events = AsyncStream.makeStream(of: Event.self)
    private let parent = HostProcess.parentID
    private let launched = SystemClock.monotonic()
    private var nodes: [Int32: NodeState] = [:]
    private var changes = ClusterChangeTracker()
    private var keyboard: KeyPressReader?
    private var clusterWatch: Task<Void, Never>?
    private var hasStarted = false
    private var hasReportedSlowStart = false
    private var isStopping = false
    private var exitCode = ExitCode.success

    init(
        plan: LocalClusterLayout, program: String, overrides: [String], host: ToolContext,
        runtime: ClientRuntime
    ) {
        self.plan = plan
        self.program = program
        self.overrides = overrides
        self.host = host
        self.runtime = runtime
        registry = LocalSchemaRegistry(plan)
    }

    /// Runs the local cluster until the user stops it or all nodes have exited on their own. A node that the user
    /// killed does not count as having exited on its own. A test fixture outlives its nodes, so that the test can read
    /// their logs.
    mutating func run() async -> Int32 {
        let feed = events.continuation
        InterruptHandler.onSignal { feed.yield(.interrupted) }
        if plan.isFixture { InterruptHandler.whenOutputCloses { feed.yield(.interrupted) } }
        do {
            for node in plan.nodes {
                for request in NodeControlRequest.allCases {
                    try NodeControlRequest.delete(request.path(in: node.directory), on: host)
                }
                try await start(node)
            }
            let count = plan.nodeCount
            show(["\(count) node\(count == 1 ? "" : "s") starting in \(plan.directory)"])
        } catch {
            report(error)
            stop()
        }
        openKeyboard()
        defer { keyboard?.restore() }
        clusterWatch = watchCluster()
        defer { clusterWatch?.cancel() }
        let requestWatch = watchRequests()
        defer { requestWatch.cancel() }
        var pending = events.stream.makeAsyncIterator()
        while !isFinished, let event = await pending.next() {
            do { try await handle(event) } catch { report(error) }
        }
        return exitCode
    }

    private mutating func report(_ failure: ToolFailure) {
        if case .failed(let reason) = failure { host.output.error(reason) }
        exitCode = ExitCode.failure
    }

    private var isFinished: Bool {
        nodes.values.allSatisfy { state in
            guard case .exited(let code) = state else { return false }
            return isStopping || (code != Self.killedCode && !plan.isFixture)
        }
    }

    private mutating func handle(_ event: Event) async throws(ToolFailure) {
        switch event {
        case .interrupted, .key(KeyPressReader.interrupt), .key(UInt8(ascii: "q")): stop()
        case .key(UInt8(ascii: "s")): show(table)
        case .key(let key):
            let id = Int32(key) - Int32(UInt8(ascii: "0"))
            guard !isStopping, let node = plan.nodes.first(where: { $0.id == id }) else { return }
            if case .exited = nodes[id] { try await restart(node) } else { try kill(node) }
        case .requested(let request, let node): try await perform(request, on: node)
        case .exited(let node, let code): exited(node, code: code)
        case .probed(let outcome): if !isStopping { probed(outcome) }
        case .stopTimedOut:
            host.output.error("A node did not shut down in time and is killed.")
            signalAll { process throws(Errno) in try process.kill() }
        }
    }

    // MARK: Event sources

    private mutating func openKeyboard() {
        guard !plan.isFixture, KeyPressReader.isAvailable else { return }
        let feed = events.continuation
        do { keyboard = try KeyPressReader { feed.yield(.key($0)) } } catch {
            host.output.error("Keyboard input is disabled by a terminal error: \(error.reason)")
        }
    }

    private func watchCluster() -> Task<Void, Never> {
        let probe = ClusterProbe(
            ClientConfiguration(bootstrapServers: plan.servers), runtime: runtime, topics: .all)
        return Task { [feed = events.continuation, count = plan.nodeCount] in
            var interval = Self.startProbeInterval
            repeat {
                let outcome = await probe.run()
                feed.yield(.probed(outcome))
                if case .snapshot(let snapshot) = outcome, snapshot.unfencedBrokers.count >= count {
                    interval = Self.probeInterval + outcome.extraDelay
                }
            } while await pause(for: interval)
            await probe.close()
        }
    }

    /// Polls for request files, and for the exit of a test fixture's parent process.
    private func watchRequests() -> Task<Void, Never> {
        Task { [feed = events.continuation, plan, host, parent] in
            while await pause(for: NodeControlRequest.pollInterval) {
                if plan.isFixture, HostProcess.parentID != parent { feed.yield(.interrupted) }
                for node in plan.nodes {
                    for request in NodeControlRequest.allCases
                    where host.fileSystem.exists(request.path(in: node.directory)) {
                        feed.yield(.requested(request, node))
                    }
                }
            }
        }
    }

    // MARK: Processes

    @discardableResult
    private mutating func start(
        _ node: LocalClusterLayout.Node
    ) async throws(ToolFailure) -> ChildProcess {
        let feed = events.continuation
        do {
            let process = try await ChildProcess.start(node, program: program, overrides: overrides)
            {
                feed.yield(.exited(node, code: $0))
            }
            nodes[node.id] = .running(process)
            return process
        } catch {
            throw .failed("Node \(node.id) cannot be started: \(error.reason)")
        }
    }

    private mutating func restart(_ node: LocalClusterLayout.Node) async throws(ToolFailure) {
        let process = try await start(node)
        log(["node \(node.id) is starting (pid \(process.id))"])
    }

    private mutating func kill(_ node: LocalClusterLayout.Node) throws(ToolFailure) {
        guard case .running(let process) = nodes[node.id] else { return }
        do { try process.kill() } catch {
            throw .failed("Node \(node.id) cannot be killed: \(error.reason)")
        }
        nodes[node.id] = .killing
    }

    /// Handles a request for a node. The request file is kept until the node is in the requested state.
    private mutating func perform(
        _ request: NodeControlRequest, on node: LocalClusterLayout.Node
    ) async throws(ToolFailure) {
        let path = request.path(in: node.directory)
        guard !isStopping, host.fileSystem.exists(path), let state = nodes[node.id] else { return }
        switch (request, state) {
        case (_, .killing): return
        case (.kill, .running): return try kill(node)
        case (.start, .exited): try await restart(node)
        case (.freeze, .running(let process)), (.resume, .running(let process)):
            do { try request == .freeze ? process.freeze() : process.resume() } catch {
                throw .failed("Node \(node.id) cannot be signalled: \(error.reason)")
            }
        case (.kill, .exited), (.freeze, .exited), (.resume, .exited), (.start, .running): break
        }
        try NodeControlRequest.delete(path, on: host)
    }

    private mutating func exited(_ node: LocalClusterLayout.Node, code: Int32) {
        let wasKilledHere = if case .killing = nodes[node.id] { true } else { false }
        nodes[node.id] = .exited(code: code)
        let isKilled = code == Self.killedCode && (!isStopping || wasKilledHere)
        if code != 0, !isKilled {
            exitCode = ExitCode.failure
            host.output.error("node \(node.id) ended with code \(code), see \(node.log)")
        }
        guard !isStopping, !isFinished else { return }
        if plan.isFixture, !hasStarted {
            return abortStart("Node \(node.id) exited during the start.")
        }
        let action =
            keyboard == nil
            ? "run: \(command(.start, node: String(node.id)))" : "press \(node.id)"
        log(["node \(node.id) \(isKilled ? "was killed" : "has stopped"). To restart it, \(action)"]
        )
    }

    /// Stops a test fixture that did not start, so that the test does not wait for it.
    private mutating func abortStart(_ reason: String) {
        report(.failed(([reason] + plan.logTails(host)).joined(separator: "\n")))
        stop()
    }

    /// Shuts the nodes down gracefully. A second call kills them. A test fixture's nodes are killed at once, because
    /// their data is deleted.
    private mutating func stop() {
        guard !isStopping else { return signalAll { process throws(Errno) in try process.kill() } }
        isStopping = true
        guard !plan.isFixture else {
            for node in plan.nodes {
                do { try kill(node) } catch { report(error) }
            }
            return
        }
        host.output.error("stopping")
        signalAll { process throws(Errno) in
            try process.resume()
            try process.terminate()
        }
        Task { [feed = events.continuation] in
            if await pause(for: Self.stopTimeout) { feed.yield(.stopTimedOut) }
        }
    }

    private func signalAll(_ signal: (ChildProcess) throws(Errno) -> Void) {
        for node in plan.nodes {
            guard case .running(let process) = nodes[node.id] else { continue }
            do { try signal(process) } catch {
                host.output.error("node \(node.id) cannot be stopped: \(error.reason)")
            }
        }
    }

    // MARK: Output

    private mutating func probed(_ outcome: ClusterProbe.Outcome) {
        let lines: [String]
        switch outcome {
        case .snapshot(let snapshot): lines = changes.record(snapshot)
        case .unreachable, .rejected: lines = changes.recordOutage()
        }
        guard !hasStarted else { return log(lines) }
        let elapsed = SystemClock.monotonic() - launched
        if changes.serving.count >= plan.nodeCount, changes.controller != nil {
            hasStarted = true
            guard !plan.isFixture else { return announceFixture() }
            let servers = plan.bootstrapServers
            let started = "started in \(elapsed.inMilliseconds) ms: --bootstrap-server \(servers)"
            let export = "export \(BootstrapServers.variable)=\(servers)"
            let urls = plan.nodes.map(plan.httpURL)
            let console = "Web console, on any node: \(urls.joined(separator: " "))"
            show(
                [started, "In other terminals, run: \(export)", console, registry.summary] + table)
        } else if elapsed > Self.startTimeout, !hasReportedSlowStart {
            hasReportedSlowStart = true
            let problem = "Only \(changes.serving.count) of \(plan.nodeCount) nodes have started."
            guard !plan.isFixture else { return abortStart(problem) }
            host.output.error("\(problem) See the logs in \(plan.directory)/node-*/server.log.")
        }
    }

    /// Prints one line of JSON, from which a test reads the addresses of the ready cluster. This method also stops the
    /// periodic health probes, so that the nodes receive only the test's requests.
    private func announceFixture() {
        clusterWatch?.cancel()
        if registry.instance == nil { host.output.error(registry.summary) }
        host.output.progress([plan.fixtureDocument(hasRegistry: registry.instance != nil).rendered])
    }

    /// Prints lines for a user. The standard output of a test fixture is reserved for its line of JSON.
    private func show(_ lines: [String]) {
        if !plan.isFixture { host.output.progress(lines) }
    }

    /// Prints events with the time of day in UTC, which the nodes' logs also use.
    private func log(_ lines: [String]) {
        let clock = TimestampFormat.render(SystemClock.wall()).suffix(12)
        show(lines.map { "\(clock.prefix(8)).\(clock.suffix(3))  \($0)" })
    }

    private func command(_ request: NodeControlRequest, node: String) -> String {
        request.command(node: node, program: program, directory: plan.directory)
    }

    /// The table of nodes, followed by the keys or commands that control them.
    private var table: [String] {
        let rows = plan.nodes.map { node in
            let id = BrokerID(node.id)
            var pid = "-"
            var state = "stopped"
            if case .running(let process) = nodes[node.id] {
                (pid, state) = (String(process.id), "not serving")
            }
            if changes.serving.contains(id) { state = "up" }
            return [
                String(node.id), "localhost:\(node.clientPort)", pid,
                state + (changes.controller == id ? ", controller" : ""),
                String(changes.leaderCount(of: id)), node.log,
            ]
        }
        let keys = plan.nodeCount == 1 ? "1" : "1-\(plan.nodeCount)"
        let help =
            keyboard == nil
            ? [
                "Kill node N:     \(command(.kill, node: "N"))",
                "Restart node N:  \(command(.start, node: "N"))",
            ] : ["Keys: \(keys) kill or restart that node, s show the nodes, q or Ctrl-C stop"]
        let header = ["NODE", "ADDRESS", "PID", "STATE", "LEADERS", "LOG"]
        return [""] + TextFormatting.aligned([header] + rows) + [""] + help + [""]
    }
}
