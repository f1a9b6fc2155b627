internal import Bytes
internal import Configuration
internal import HTTP
internal import LogManager
internal import Model
internal import Ports
internal import ServerCore

extension HTTPResponse {
    fileprivate init(_ status: Int, _ line: String) { self.init(status: status, text: line + "\n") }
}

/// The listener for `GET /metrics`, `/ready` and `/live`. It listens on `http.listener` and runs on
/// `NodeEnvironment.httpLoop`.
///
/// The listener only routes connections. It shows the first bytes of each connection to the web console, which takes
/// the connections that are meant for it. All other connections go to a separate HTTP server in this process. The
/// console and that server share no connections, so they cannot delay each other (docs/design/tools-and-console.md).
final class MetricsServer: Sendable {
    /// The maximum number of connections that have not yet sent the start of a request.
    private static let unreadConnectionsMax = 128

    typealias HandOff = @Sendable (_ prefix: [UInt8], _ descriptor: Int32) -> HandOffDecision

    /// The providers of the response bodies. The server calls them on its loop.
    struct ResponseProviders: Sendable {
        /// Returns nil if the node serves its clients, and otherwise the reason why the node does not serve them.
        let readinessProblem: @Sendable (Instant) -> String?
        let catchUp: ReplicaCatchUpCheck
        /// Returns the reason why the node needs a restart, or nil if it is healthy or will recover by itself.
        let livenessProblem: @Sendable (Instant) -> String?
        let metrics: MetricsEndpoint
    }

    private let listener: any Listener
    private let responder: LoopBound<ProbeResponder>

    /// Starts to listen. Throws a `NetworkError` if the address cannot be bound, or the error of `startHTTPServer`.
    init(
        _ address: HostAndPort, of node: Node,
        source: ResponseProviders, startHTTPServer: BrokerServer.HTTPServerStarter
    ) throws {
        let (loop, transport) = (node.httpLoop, node.world.transport)
        let responder = LoopBound(ProbeResponder(source, on: loop), on: loop)
        self.responder = responder
        let adopt = try startHTTPServer { request, send in
            responder.post { $0.respond(to: request, send) }
        }
        var options = UnreadConnections.socketOptions(bufferBytes: node.memory.socketBufferBytesMax)
        options.rejectionThreshold = .rejectingAllConnections
        options.handOff = { prefix, descriptor in
            switch responder.take().handOff?(prefix, descriptor) ?? .keep {
            case .handedOff: .handedOff
            case .needMoreBytes where prefix.count < HandOffDecision.prefixBytesMax: .needMoreBytes
            case .keep, .needMoreBytes: adopt(descriptor) ? .handedOff : .keep
            }
        }
        let unread = LoopBound(
            UnreadConnections(connectionsMax: Self.unreadConnectionsMax), on: loop)
        listener = try transport.listen(
            host: address.host, port: address.port, options: options, loops: [loop]
        ) { unread.take().accept($0) }
    }

    func close() { listener.close() }

    /// Offers every later connection to another server.
    func share(with handOff: @escaping HandOff) { responder.post { $0.handOff = handOff } }

    /// Responds to a request that another server has received.
    func respond(to request: HTTPRequest, _ send: @escaping @Sendable (HTTPResponse) -> Void) {
        responder.post { $0.respond(to: request, send) }
    }
}

/// The state of a `MetricsServer`, which is confined to its loop.
private final class ProbeResponder {
    private let source: MetricsServer.ResponseProviders
    private let loop: any EventLoop
    var handOff: MetricsServer.HandOff?

    init(_ source: MetricsServer.ResponseProviders, on loop: any EventLoop) {
        (self.source, self.loop) = (source, loop)
    }

    func respond(to request: HTTPRequest, _ send: @escaping (HTTPResponse) -> Void) {
        guard request.method == "GET" || request.method == "HEAD" else {
            return send(HTTPResponse(405, "use GET or HEAD"))
        }
        func probe(_ problem: String?, _ success: String) {
            send(HTTPResponse(problem == nil ? 200 : 503, problem ?? success))
        }
        switch request.segments {
        case ["metrics"]: source.metrics.respond(to: request, send)
        case ["ready"]:
            let problem = source.readinessProblem(loop.now)
            guard problem == nil, !request.query.contains(where: { $0 == ("exclude", "catch-up") })
            else { return probe(problem, "ready") }
            source.catchUp.run(on: loop) { probe($0, "ready") }
        case ["live"]: probe(source.livenessProblem(loop.now), "live")
        case [] where handOff != nil:
            send(HTTPResponse(503, "the console has a key store, so it requires https://"))
        default: send(HTTPResponse(404, "use /metrics, /ready or /live"))
        }
    }
}

extension MetricsServer.ResponseProviders {
    /// Returns the response providers that report the health and metrics of `node`.
    static func of(
        _ node: Node, _ storage: BrokerStorage, _ metrics: MetricsEndpoint,
        _ catchUp: ReplicaCatchUpCheck
    ) -> MetricsServer.ResponseProviders {
        let storageFailure: @Sendable () -> String? = {
            guard node.configuration.isBroker, storage.directories.allSatisfy(\.isOffline) else {
                return nil
            }
            return "all log directories have failed: repair the disks and restart the node"
        }
        return MetricsServer.ResponseProviders(
            readinessProblem: { now in
                if let problem = storageFailure() ?? node.health.readinessProblem(at: now) {
                    return problem
                }
                guard node.configuration.isBroker else {
                    return node.isOpen ? nil : "the metadata quorum has no leader yet"
                }
                return switch node.state {
                // Allow one second, because the lease lapses briefly during a controller failover.
                case .running where !node.lease.isRenewing(at: now - .seconds(1)):
                    "no controller responds: the quorum may have no leader"
                case .running: node.isOpen ? nil : "catching up with the metadata"
                case .starting where node.remainingLogCount == .max: "scanning the log directories"
                case .starting where node.remainingLogCount > 0:
                    "opening logs, \(node.remainingLogCount) left"
                case .notRunning, .starting: "not registered with a controller yet"
                case .recovery: "catching up with the metadata, or fenced"
                case .pendingControlledShutdown, .shuttingDown: "shutting down"
                }
            }, catchUp: catchUp,
            livenessProblem: { now in
                storageFailure() ?? node.health.livenessProblem(at: now)
            }, metrics: metrics)
    }
}
