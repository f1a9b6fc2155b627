internal import Broker
internal import ClusterHistory
internal import Configuration
internal import HTTPRouting
internal import HTTPServer
internal import Model
internal import Ports
internal import Synchronization
internal import Telemetry
internal import ToolKit
internal import WebConsole

/// Connects the web console to the node that serves it. The console and the server do not import each other.
struct NodeConsole {
    /// A reference to the node, which starts after the console's settings have been validated.
    private final class StartedNode: Sendable {
        let server = Mutex<BrokerServer?>(nil)

        func query<Value: Sendable>(
            _ request: (BrokerServer, @escaping @Sendable (Value) -> Void) -> Void
        ) async -> Value? {
            guard let server = server.withLock({ $0 }) else { return nil }
            return await withCheckedContinuation { result in
                request(server) { result.resume(returning: $0) }
            }
        }

        @Sendable func principal(of credential: LoginCredential) async -> Identifier? {
            switch credential {
            case .delegationToken(let id): await query { $0.owner(ofToken: id, $1) } ?? nil
            case .certificate(let subject, let listener):
                server.withLock { $0 }?.principal(ofSubject: subject, on: listener)
            }
        }
    }

    private let console: ConsoleServer
    private let node: StartedNode
    private let log: Log
    private let url: String

    /// Returns nil if the console is disabled.
    ///
    /// - Throws: An error in the console's TLS settings.
    init?(_ configuration: NodeConfiguration, log: Log) throws {
        let node = StartedNode()
        let settings = try ConsoleSettings(
            of: configuration, principal: node.principal,
            brokerEndpoints: { await node.query { $0.brokerEndpoints($1) } ?? [] },
            recentChanges: { await node.query { $0.recentChanges($1) } ?? ClusterChangeLog() })
        guard var settings, let listener = configuration.httpListener else { return nil }
        settings.version = ProductVersion.martlet
        (self.node, self.log, url) = (node, log, settings.url(port: listener.port))
        // A proxy may reuse a console connection for a probe, and HTTPS connections always reach the console.
        console = ConsoleServer(settings, log: log) { request, respond in
            node.server.withLock { $0 }?.respondToProbe(request, respond)
        }
        // Without TLS there is nothing to validate, and the server starts when the first browser connects.
        if settings.tls != nil { try console.start() }
    }

    /// Lets the console share the node's HTTP listener.
    func attach(to server: BrokerServer) {
        node.server.withLock { $0 = server }
        guard server.shareHTTPListener({ [console] in console.handOff($0, $1) }) else { return }
        log.info("consoleAvailable", ["url": url])
    }
}
