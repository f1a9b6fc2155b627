internal import ChildSupervision
internal import ClientSetup
internal import Configuration
internal import HTTP
internal import HTTPServer
internal import Model
internal import Platform
internal import Ports
internal import RegistryServer
internal import Telemetry
internal import ToolKit
internal import WebConsole

/// The entry point of a node's child process, which runs the web console and the schema registry (decision 0157).
enum ChildProcessMain {
    /// Serves the node until the node closes the channel or exits. Returns an exit code only if the start fails.
    static func run() -> Int32 {
        guard let sockets = HostProcess.inheritedSockets else {
            HostProcess.writeError(
                "Only a node can start this command. Use martlet console or martlet schema-registry-start.\n"
            )
            return 1
        }
        do {
            try serve(sockets)
        } catch {
            HostProcess.writeError("cannot start the child process: \(error)\n")
        }
        return 1
    }

    private static func serve(_ sockets: (Int32, Int32)) throws {
        // If the node has exited before this call, the channel is already closed, which ends this process too.
        try HostProcess.endWithParent()
        HostProcess.setName("martlet-child")
        HostProcess.releaseFreedMemory()
        Signals.ignoreBrokenPipes()
        let writer = try ServerStart.makeLogWriter(lineDropped: {})
        LogWriter.flushOnCrash()
        let logging = Logging(clock: { SystemClock.wall() }, sink: { writer.write($0) })
        do {
            try HostProcess.volunteerForOOMKill()
        } catch {
            logging.log(ChildSupervisor.loggerName).warn(
                "oomScoreNotAdjusted", ["cause": error])
        }
        let (loop, metrics) = (try EpollLoop(name: "parent"), Metrics())
        let parent = LoopBound(
            ParentConnection(sockets: sockets, on: loop, logging: logging, metrics: metrics),
            on: loop)
        parent.post {
            $0.start(
                makeServices: {
                    try ConsoleAndRegistry($0, parent: $1, logging: logging, metrics: metrics)
                }, exit: exit)
        }
        // A terminal sends SIGINT and SIGHUP to the node as well, and the node then ends this process.
        try Signals.watch([.terminate, .interrupt, .hangUp]) { signal in
            guard signal == .terminate else { return }
            parent.post { $0.stopRegistry { exit(0) } }
        }
        try loop.start()
        loop.join()
    }

    private static func exit(_ code: Int32) {
        LogWriter.flush()
        HostProcess.exit(code)
    }
}

/// The services of a node's child process. Each service starts its threads when it is first used.
private final class ConsoleAndRegistry: HostedServices {
    private let console: ConsoleServer?
    private let consoleLog: Log
    private let registry: BrokerHostedRegistry

    init(
        _ configuration: ChildConfiguration, parent: LoopBound<ParentConnection>, logging: Logging,
        metrics: Metrics
    ) throws {
        let node = try NodeConfiguration.parse(
            configuration.properties, hostName: configuration.hostName ?? "localhost")
        let log = logging.log("console")
        consoleLog = log
        registry = BrokerHostedRegistry(
            node, ports: configuration.registryPorts, memoryBytesMax: configuration.memoryBytesMax,
            log: logging.log("schemaRegistry"), metrics: metrics)
        var settings = try ConsoleSettings(
            of: node, principal: { await parent.principal(of: $0) },
            brokerEndpoints: { await parent.brokerEndpoints() },
            recentChanges: { await parent.recentChanges() })
        settings?.version = ProductVersion.martlet
        settings?.memoryBytesMax = configuration.memoryBytesMax
        // A proxy may reuse a console connection for a probe, and HTTPS connections always reach the console.
        console = settings.map { settings in
            ConsoleServer(settings, log: log) { request, respond in
                parent.post {
                    $0.query(.probe(request)) { result in
                        if case .probe(let response) = result { respond(response) }
                    }
                }
            }
        }
    }

    func adopt(_ descriptor: Int32, for service: ChildService) {
        if let listener = service.registryListener {
            return registry.adopt(descriptor, listener: listener)
        }
        let cause: String
        do {
            guard try console?.start().adopt(descriptor) == false else { return }
            cause = "The process has no file descriptor left."
        } catch {
            cause = error.description
        }
        consoleLog.write(.warn, "consoleUnavailable", peer: "", ["cause": cause])
    }

    func refreshSchemas(completion: @escaping @Sendable (String?) -> Void) {
        registry.refresh(completion: completion)
    }

    var schemaRevision: Int { registry.revision }

    func schemaIndexEntries() -> Set<SchemaIndexEntry> {
        var entries: Set<SchemaIndexEntry> = []
        registry.forEachRegistration { id, guid, subject in
            entries.insert(SchemaIndexEntry(id: id, guid: guid, subject: subject))
        }
        return entries
    }

    func stopRegistry(completion: @escaping @Sendable () -> Void) {
        registry.stop(then: completion)
    }

    /// The console handles its requests in tasks, and the registry handles its requests on an event loop.
    func checkProgress(completion: @escaping @Sendable () -> Void) {
        registry.pingEventLoop { Task { completion() } }
    }
}

/// The console's queries to the node.
extension LoopBound<ParentConnection> {
    fileprivate func principal(of credential: LoginCredential) async -> Identifier? {
        let query: NodeQuery =
            switch credential {
            case .delegationToken(let id): .ownerOfDelegationToken(id: id)
            case .certificate(let subject, let listener):
                .principalOfCertificate(subject: subject, listener: listener)
            }
        guard case .principal(let principal) = await result(of: query) else { return nil }
        return principal
    }

    fileprivate func brokerEndpoints() async -> [Endpoint] {
        guard case .brokerEndpoints(let endpoints) = await result(of: .brokerEndpoints) else {
            return []
        }
        return endpoints
    }

    fileprivate func recentChanges() async -> ClusterChangeLog {
        await withCheckedContinuation { continuation in
            post { $0.recentChanges { continuation.resume(returning: $0) } }
        }
    }

    private func result(of query: NodeQuery) async -> NodeQueryResult {
        await withCheckedContinuation { continuation in
            post { $0.query(query) { continuation.resume(returning: $0) } }
        }
    }
}
