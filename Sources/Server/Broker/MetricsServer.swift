internal import Bytes
internal import Configuration
internal import HTTPRouting
internal import LogManager
internal import Model
internal import Ports
internal import ServerCore

extension HTTPResponse {
    fileprivate init(_ status: Int, _ line: String) { self.init(status: status, text: line + "\n") }
}

/// The HTTP server for `GET /metrics`, `/ready` and `/live`. It listens on `http.listener` and runs on
/// `NodeEnvironment.httpLoop`.
///
/// It implements only the subset of HTTP/1.1 that scrapers and probes need: a request line and headers of up to
/// `requestMax` bytes, no request body, and one request per connection. The web console takes its own connections over
/// before this server reads from them, so neither can delay the other. This server does not use `HTTPServer`, because
/// the probes must work without libmicrohttpd and in the simulator (decision 0121).
final class MetricsServer: Sendable {
    static let requestMax = 8 << 10
    static let idleTimeout = Duration.seconds(30)
    /// The maximum number of open connections. A further one closes the oldest, so that slow clients can neither block
    /// a probe nor take the file descriptors that Kafka clients need.
    static let connectionsMax = 128

    typealias HandOff = @Sendable (_ prefix: [UInt8], _ descriptor: Int32) -> HandOffDecision

    /// The providers of the response bodies. The server calls them on its loop.
    struct ResponseProviders: Sendable {
        /// Returns nil if the node is ready, or else the reason why it is not.
        let readinessProblem: @Sendable (Instant) -> String?
        /// Returns the reason why the node needs a restart, or nil if it is healthy or will recover by itself.
        let livenessProblem: @Sendable (Instant) -> String?
        let metrics: MetricsEndpoint
    }

    private let listener: any Listener
    private let responder: LoopBound<ProbeResponder>

    /// Starts to listen. Throws if the address cannot be bound.
    init(
        host: String, port: UInt16, on loop: any EventLoop, transport: any Transport,
        source: ResponseProviders
    ) throws(NetworkError) {
        let responder = LoopBound(ProbeResponder(source, on: loop), on: loop)
        self.responder = responder
        var options = SocketOptions(
            framing: .none, idleTimeout: Self.idleTimeout,
            rejectionThreshold: .rejectingAllConnections)
        options.handOff = { responder.take().handOff?($0, $1) ?? .keep }
        listener = try transport.listen(host: host, port: port, options: options, loops: [loop]) {
            responder.take().accept($0)
        }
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
    /// The open connections, oldest first.
    var connections: [any Connection] = []

    init(_ source: MetricsServer.ResponseProviders, on loop: any EventLoop) {
        (self.source, self.loop) = (source, loop)
    }

    func accept(_ connection: any Connection) -> any ConnectionHandler {
        if connections.count >= MetricsServer.connectionsMax {
            connections.removeFirst().close(discarding: true)
        }
        connections.append(connection)
        return MetricsConnection(self)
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
        case ["ready"]: probe(source.readinessProblem(loop.now), "ready")
        case ["live"]: probe(source.livenessProblem(loop.now), "live")
        case [] where handOff != nil:
            let cause =
                "the console requires https:// if it has a key store; otherwise the log has the cause"
            send(HTTPResponse(503, cause))
        default: send(HTTPResponse(404, "use /metrics, /ready or /live"))
        }
    }
}

/// The handler of one HTTP connection, which serves a single scrape or probe.
private final class MetricsConnection: ConnectionHandler {
    private static let reasons = [
        200: "OK", 400: "Bad Request", 404: "Not Found", 405: "Method Not Allowed",
        431: "Request Header Fields Too Large", 503: "Service Unavailable",
    ]

    private let responder: ProbeResponder
    private var request: [UInt8] = []
    private var hasResponded = false

    init(_ responder: ProbeResponder) { self.responder = responder }

    func connected(_ connection: any Connection) {}
    func drained(_ connection: any Connection) {}

    func closed(_ connection: any Connection, _ reason: CloseReason) {
        responder.connections.removeAll { $0 === connection }
    }

    func processEnded() { responder.connections = [] }

    func received(_ frames: [SharedBytes], on connection: any Connection) {
        guard !hasResponded else { return }
        // An empty line can start in the last two bytes of the previous read.
        let searchStart = max(0, request.count - 2)
        for frame in frames { request += frame.array }
        guard hasEmptyLine(from: searchStart) || request.count > MetricsServer.requestMax else {
            return
        }
        hasResponded = true
        let isHead = request.starts(with: "HEAD ".utf8)
        respond { response in
            // The body is not copied, so that slow clients of one large page share its memory.
            connection.send(
                [.bytes(Self.head(of: response))]
                    + (isHead ? [] : [.bytes(response.bytes ?? .empty)]))
            connection.close(discarding: false)
        }
    }

    private func hasEmptyLine(from start: Int) -> Bool {
        let unsearched = request[start...].prefix(MetricsServer.requestMax)
        return unsearched.contains("\n\r\n".utf8) || unsearched.contains("\n\n".utf8)
    }

    private func respond(_ send: @escaping (HTTPResponse) -> Void) {
        guard request.count <= MetricsServer.requestMax else {
            return send(HTTPResponse(431, "request too long"))
        }
        let line = String(decoding: request.prefix { $0 != 13 && $0 != 10 }, as: UTF8.self)
        let fields = line.split(separator: " ")
        guard fields.count == 3, fields[2].hasPrefix("HTTP/1."),
            let parsed = HTTPRequest(method: String(fields[0]), target: String(fields[1]))
        else {
            return send(HTTPResponse(400, "not an HTTP/1 request"))
        }
        responder.respond(to: parsed, send)
    }

    private static func head(of response: HTTPResponse) -> SharedBytes {
        var writer = ByteWriter(capacity: 256)
        writer.utf8("HTTP/1.1 \(response.status) \(reasons[response.status] ?? "")\r\n")
        for field in response.headers { writer.utf8("\(field.name): \(field.value)\r\n") }
        writer.utf8("Content-Length: \(response.bytes?.count ?? 0)\r\nConnection: close\r\n\r\n")
        return writer.finish()
    }
}

extension MetricsServer.ResponseProviders {
    /// Returns the response providers that report the health and metrics of `node`.
    static func of(_ node: Node, _ storage: BrokerStorage, _ metrics: MetricsEndpoint)
        -> MetricsServer.ResponseProviders
    {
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
                case .running: nil
                case .starting where node.remainingLogCount == .max: "scanning the log directories"
                case .starting where node.remainingLogCount > 0:
                    "opening logs, \(node.remainingLogCount) left"
                case .notRunning, .starting: "not registered with a controller yet"
                case .recovery: "catching up with the metadata, or fenced"
                case .pendingControlledShutdown, .shuttingDown: "shutting down"
                }
            },
            livenessProblem: { now in
                storageFailure() ?? node.health.livenessProblem(at: now)
            }, metrics: metrics)
    }
}
