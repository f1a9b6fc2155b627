internal import Bytes
internal import ClientRuntime
public import ClientSetup
internal import HTTP
internal import HTTPClient
internal import HTTPServer
internal import Model
internal import Networking
internal import Platform
internal import Ports
internal import RegistryCore
internal import Synchronization
public import Telemetry

/// A running schema registry: its HTTP servers, the event loop of its `RegistryService`, and the threads that parse
/// schemas. The instance connects to the cluster at the first request, or when `connect` is called.
public final class RegistryInstance: Sendable {
    private static let connectTimeout = Duration.seconds(300)

    /// The URL of each listener.
    public let urls: [String]
    let service: LoopBound<DeferredRegistryService>
    private let thread: ClientThread
    private let servers: [HTTPServer]

    /// Binds the listeners and starts to serve.
    ///
    /// - Parameter servesMetrics: Whether the listeners also serve `metrics` at `/metrics`.
    public convenience init(
        _ configuration: RegistryConfiguration, log: Log, metrics: Metrics, servesMetrics: Bool
    ) throws(ClientSetupError) {
        try self.init(
            configuration, store: SharedSchemaStore(), log: log, metrics: metrics,
            servesMetrics: servesMetrics)
    }

    init(
        _ configuration: RegistryConfiguration, store: SharedSchemaStore, log: Log,
        metrics: Metrics,
        servesMetrics: Bool
    ) throws(ClientSetupError) {
        thread = try ClientThread(name: "schema-registry") {
            log.write(.warn, "credentialRenewalFailed", peer: "", ["cause": $0])
        }
        let runtime = thread.runtime
        let service = LoopBound(DeferredRegistryService(), on: runtime.loop)
        self.service = service
        servers = try Self.bindListeners(configuration, log: log) { request, respond in
            if servesMetrics, request.segments == ["metrics"] {
                let page = PrometheusEncoder.render(metrics.snapshot(at: SystemClock.monotonic()))
                let type = HTTPHeaderField("Content-Type", PrometheusEncoder.contentType)
                return respond(HTTPResponse(status: 200, headers: [type], body: .bytes(page)))
            }
            service.post { $0.callWhenServiceIsReady { $0.handle(request, respond: respond) } }
        }
        let hostName = configuration.hostName ?? LocalHost.canonicalName
        urls = zip(configuration.listeners, servers).map {
            $0.url(host: $0.isWildcard ? hostName : $0.host, port: $1.port)
        }
        var settings = configuration.service
        if !servers.isEmpty {
            let index = configuration.advertisedListener
            settings.election.url = configuration.listeners[index].url(
                host: hostName, port: servers[index].port)
        }
        service.post { [settings] in
            let pool = BoundedWorkerPool(name: "schema-parser", threadsMax: 4, pendingMax: 1_024)
            $0.start(
                RegistryService(
                    settings, store: store, runtime: runtime,
                    http: CurlHTTPClient(concurrencyMax: 32),
                    telemetry: (log, metrics), offload: pool.submit))
        }
        for warning in configuration.warnings {
            log.warn("configurationWarning", ["message": warning])
        }
    }

    /// Creates the schemas topic if it is missing, reads it and joins the group. `then` receives any failure.
    public func connect(then: @escaping @Sendable (_ failure: String?) -> Void) {
        service.post {
            $0.callWhenServiceIsReady {
                $0.start(within: Self.connectTimeout) { then($0?.description) }
            }
        }
    }

    /// Serves a connection that a node has accepted on the given listener. See `HTTPServer.adopt`.
    func adopt(_ descriptor: Int32, listener index: Int) -> Bool {
        servers[index].adopt(descriptor)
    }

    /// Closes the listeners and leaves the group. `then` runs within about a second, on the instance's thread.
    public func stop(then: @escaping @Sendable () -> Void) {
        for server in servers { server.stop() }
        service.post { $0.callWhenServiceIsReady { $0.stop(then: then) } }
    }

    private static func bindListeners(
        _ configuration: RegistryConfiguration, log: Log, handler: @escaping HTTPHandler
    ) throws(ClientSetupError) -> [HTTPServer] {
        var limits = HTTPServer.Limits()
        // The body limit is high, so that the registry itself rejects most oversized schemas with Confluent's code.
        (limits.bodyBytesMax, limits.bufferedBytesMax) = (40 << 20, 128 << 20)
        if let memory = configuration.childMemoryBytesMax { limits.fit(into: memory) }
        let bindsPorts = configuration.childMemoryBytesMax == nil
        var servers: [HTTPServer] = []
        for listener in configuration.listeners {
            do {
                servers.append(
                    try HTTPServer(
                        host: bindsPorts ? listener.host : nil, port: listener.port,
                        tls: listener.isEncrypted ? configuration.tls : nil, log: log,
                        limits: limits,
                        onRejected: {
                            log.write(.warn, "requestRejected", peer: $0, ["cause": $1])
                        },
                        handler: configuration.originPolicy(of: listener).protecting(
                            handler, audit: RegistryService.auditLog(writingTo: log),
                            render: { RegistryService.response(to: $0) })))
            } catch {
                for server in servers { server.stop() }
                throw ClientSetupError(error.description)
            }
        }
        return servers
    }
}

/// A holder that queues calls until the `RegistryService` exists. The service is created after the listeners, because
/// its URL contains their ports. The holder is confined to one event loop.
final class DeferredRegistryService {
    private var service: RegistryService?
    /// The calls that arrived before the service was created. The connection limit bounds their number.
    private var earlyCalls: [(RegistryService) -> Void] = []

    func start(_ service: RegistryService) {
        self.service = service
        for call in exchange(&earlyCalls, with: []) { call(service) }
    }

    func callWhenServiceIsReady(_ call: @escaping (RegistryService) -> Void) {
        if let service { call(service) } else { earlyCalls.append(call) }
    }
}
