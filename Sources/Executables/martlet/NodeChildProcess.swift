internal import Broker
internal import ChildSupervision
internal import ClientSetup
internal import Configuration
internal import HTTP
internal import HTTPServer
internal import Model
internal import Networking
internal import Platform
internal import Ports
internal import RegistryServer
internal import ServerCore
internal import Telemetry
internal import TextFormats
internal import WebConsole

/// The broker process's side of the web console and the schema registry, which run in a child process (decision 0157).
///
/// The broker process only validates their settings, binds their ports and responds to the console's queries.
/// `ChildProcessMain` is the other side.
struct NodeChildProcess: Sendable {
    /// The memory limit of the child process if neither a setting nor a control group determines it.
    private static let memoryBytesDefault = 1 << 30
    private static let retryAfter = HTTPHeaderField("Retry-After", "5")

    let supervisor: ChildSupervisor
    private let logging: Logging
    private let console: (url: String, tls: TLSSettings?)?
    private let registry: RegistryListeners?

    /// Throws if the settings of the console or the registry are invalid.
    init(
        _ configuration: NodeConfiguration, properties: Properties, transport: LinuxTransport,
        logging: Logging, metrics: Metrics
    ) throws {
        self.logging = logging
        registry = try RegistryListeners(of: configuration)
        // These settings serve no request, so they need no access to the node.
        let settings = try ConsoleSettings(
            of: configuration, principal: { _ in nil }, brokerEndpoints: { [] },
            recentChanges: { ClusterChangeLog() })
        if let settings, let listener = configuration.httpListener {
            // An invalid key store must stop the start before the node changes its directories.
            if let tls = settings.tls {
                try HTTPServer(host: nil, port: 0, tls: tls, handler: { _, _ in }).stop()
            }
            console = (settings.url(port: listener.port), settings.tls)
        } else {
            console = nil
        }
        let memoryBytesMax =
            configuration.childProcessMemoryBytesMax
            ?? CgroupMemoryLimit.current?.childProcessBytes ?? Self.memoryBytesDefault
        supervisor = try ChildSupervisor(
            ChildConfiguration(
                properties: properties, hostName: configuration.resolvedHostName,
                memoryBytesMax: memoryBytesMax), transport: transport, logging: logging,
            metrics: metrics)
    }

    /// Starts to accept connections for the console and the registry. The first connection starts the child process.
    func start(serving server: BrokerServer) throws {
        try shareHTTPListener(of: server)
        try supervisor.start(registryPorts: bindRegistry()) { query, respond in
            Self.execute(query, from: server, respond)
        }
    }

    private func shareHTTPListener(of server: BrokerServer) throws {
        guard let (url, tls) = console else { return }
        let isShared = server.shareHTTPListener { [supervisor] prefix, descriptor in
            let decision = ConsoleServer.handOffDecision(for: prefix, usesTLS: tls != nil)
            if decision == .handedOff { supervisor.handOff(descriptor, to: .console) }
            return decision
        }
        guard isShared else { return }
        try supervisor.setFallback(for: .console, tls: tls) { request, respond in
            // Every HTTPS connection is meant for the child process, including the connection of a probe.
            guard ConsoleServer.serves(request) else {
                return server.respondToProbe(request, respond)
            }
            var response = HTTPResponse(status: 503, text: Self.unavailable("console") + "\n")
            response.headers.append(Self.retryAfter)
            respond(response)
        }
        logging.log("console").info("consoleAvailable", ["url": url])
    }

    /// Binds the registry's listeners and returns their ports. A failure is logged and does not stop the broker.
    private func bindRegistry() -> [UInt16] {
        guard let registry else { return [] }
        let log = logging.log("schemaRegistry")
        for warning in registry.warnings { log.warn("configurationWarning", ["message": warning]) }
        do {
            guard registry.addresses.count <= ChildService.registryListenersMax else {
                throw ClientSetupError("The schema registry has too many listeners.")
            }
            var ports: [UInt16] = []
            for (index, address) in registry.addresses.enumerated() {
                let service = ChildService.registry(listener: index)
                let tls = address.isEncrypted ? registry.tls : nil
                try supervisor.setFallback(for: service, tls: tls) {
                    _, respond in
                    var response = RegistryListeners.unavailableResponse(
                        Self.unavailable("schema registry"))
                    response.headers.append(Self.retryAfter)
                    respond(response)
                }
                ports.append(
                    try supervisor.listen(
                        for: service, host: address.host, port: address.port,
                        socketBufferBytes: MemoryPlan.ofCurrentCgroup.socketBufferBytesMax))
            }
            let urls = registry.urls(ports: ports)
            log.info("schemaRegistryListening", ["urls": urls.joined(separator: ",")])
            return ports
        } catch {
            supervisor.closeListeners()
            log.error(
                "schemaRegistryUnavailable",
                [
                    "cause": "\(error)",
                    "remedy": "Correct schema.registry.listeners, and restart the broker.",
                ])
            return []
        }
    }

    private static func unavailable(_ service: String) -> String {
        "The \(service) is unavailable, because its process is restarting or overloaded. The broker "
            + "is not affected. Retry in a few seconds. The node's log has the cause."
    }

    private static func execute(
        _ query: NodeQuery, from server: BrokerServer,
        _ respond: @escaping @Sendable (NodeQueryResult) -> Void
    ) {
        switch query {
        case .brokerEndpoints: server.brokerEndpoints { respond(.brokerEndpoints($0)) }
        case .changes(let sequence):
            server.recentChanges { respond(.changes(ChangeLogUpdate(of: $0, from: sequence))) }
        case .ownerOfDelegationToken(let id): server.owner(ofToken: id) { respond(.principal($0)) }
        case .principalOfCertificate(let subject, let listener):
            respond(.principal(server.principal(ofSubject: subject, on: listener)))
        case .probe(let request): server.respondToProbe(request) { respond(.probe($0)) }
        }
    }
}
