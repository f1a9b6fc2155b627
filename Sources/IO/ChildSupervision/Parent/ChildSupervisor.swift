public import HTTP
public import HTTPServer
public import Model
public import Networking
public import Platform
public import Ports
private import Synchronization
public import Telemetry

/// The supervisor of a node's child process, which runs the web console and the schema registry (decision 0157).
///
/// The supervisor starts the child process on first use, limits its memory, and restarts it with backoff after a crash
/// or a freeze. The node keeps all listening sockets, and passes accepted connections to the child process unread. The
/// supervisor is also the broker's `SchemaDirectory`. All methods are thread-safe, and only `stop` blocks.
public final class ChildSupervisor: SchemaDirectory {
    /// A function that responds to the console's queries. It must not block, and may respond on any thread.
    public typealias QueryHandler =
        @Sendable (NodeQuery, _ respond: @escaping @Sendable (NodeQueryResult) -> Void) -> Void

    /// The only argument of the child process.
    public static let childArgument = "console-and-registry"
    public static let loggerName = "childProcess"
    /// The time for which a Produce request with an unknown schema ID waits for the child process. It exceeds the
    /// child's own timeout for the schemas topic, whose error message is more precise.
    private static let refreshTimeout = Duration.seconds(7)
    private static let registryStopTimeout = Duration.seconds(2)

    private let loop: EpollLoop
    private let transport: LinuxTransport
    private let connections: ConnectionQueue
    private let schemaIndex: SchemaIndex
    private let driver: LoopBound<ChildDriver>
    private let listeners = Mutex<[any Listener]>([])

    public init(
        _ configuration: ChildConfiguration, transport: LinuxTransport, logging: Logging,
        metrics: Metrics
    ) throws(Errno) {
        let loop = try EpollLoop(name: "supervisor")
        let shared = ChildDriver.SharedState(
            transport: transport,
            connections: try ConnectionQueue(log: logging.log(Self.loggerName)),
            schemaIndex: SchemaIndex())
        (self.loop, self.transport) = (loop, transport)
        (connections, schemaIndex) = (shared.connections, shared.schemaIndex)
        driver = LoopBound(
            ChildDriver(
                configuration, shared: shared, on: loop, logging: logging, metrics: metrics),
            on: loop)
    }

    /// Starts the supervisor's thread. Call this method before the broker's event loops start.
    ///
    /// - Parameter registryPorts: The ports that `listen` has bound for the schema registry.
    public func start(registryPorts: [UInt16], queryHandler: @escaping QueryHandler) throws(Errno) {
        driver.post {
            $0.configuration.registryPorts = registryPorts
            $0.queryHandler = queryHandler
        }
        try loop.start()
    }

    // MARK: Connections

    /// Starts the server with which the node itself responds to a service's requests while the child process is down.
    public func setFallback(
        for service: ChildService, tls: TLSSettings?, handler: @escaping HTTPHandler
    ) throws(HTTPServer.StartError) {
        var limits = HTTPLimits()
        // The server must be able to take all queued connections at once.
        (limits.connectionsMax, limits.headerBytesMax) = (384, 16 << 10)
        // No handler reads a body, so the server discards a large body and responds with 503. The client's next request
        // needs a new connection, which may reach the child process.
        (limits.bodyBytesMax, limits.bufferedBytesMax) = (64 << 20, 1 << 20)
        limits.allowsKeepAlive = false
        connections.setFallback(
            try HTTPServer(host: nil, port: 0, tls: tls, limits: limits, handler: handler),
            for: service)
    }

    /// Binds a port whose connections all belong to one service, and returns the port.
    public func listen(
        for service: ChildService, host: String, port: UInt16, socketBufferBytes: Int? = nil
    ) throws(NetworkError)
        -> UInt16
    {
        let unread = LoopBound(UnreadConnections(connectionsMax: 1_024), on: loop)
        var options = UnreadConnections.socketOptions(bufferBytes: socketBufferBytes)
        options.rejectionThreshold = .rejectingClients
        options.handOff = { [self] _, descriptor in
            handOff(descriptor, to: service)
            return .handedOff
        }
        let listener = try transport.listen(host: host, port: port, options: options, loops: [loop])
        { unread.take().accept($0) }
        listeners.withLock { $0.append(listener) }
        return listener.port
    }

    /// Closes the ports that `listen` has bound.
    public func closeListeners() {
        for listener in listeners.withLock({ exchange(&$0, with: []) }) { listener.close() }
    }

    /// Passes an unread connection to the child process, and starts that process if necessary. The caller still owns
    /// `descriptor`.
    public func handOff(_ descriptor: Int32, to service: ChildService) {
        connections.add(descriptor, for: service)
        driver.post { $0.connectionQueued() }
    }

    // MARK: SchemaDirectory

    public func contains(id: Int32, under subjects: SubjectPattern) -> Bool {
        schemaIndex.contains(id: id, under: subjects)
    }

    public func contains(guid: UUID, under subjects: SubjectPattern) -> Bool {
        schemaIndex.contains(guid: guid, under: subjects)
    }

    public func refresh(completion: @escaping @Sendable (_ failure: String?) -> Void) {
        driver.post { $0.refreshSchemas(within: Self.refreshTimeout, completion: completion) }
    }

    // MARK: Stopping

    /// Stops the schema registry, which needs the broker to leave its group. `completion` runs within two seconds. The
    /// console keeps running during the broker's controlled shutdown.
    public func prepareToStop(completion: @escaping @Sendable () -> Void) {
        closeListeners()
        driver.post { $0.prepareToStop(within: Self.registryStopTimeout, completion: completion) }
    }

    /// Ends the child process and the supervisor's thread. The method blocks for about a second at most.
    public func stop() {
        driver.post { $0.stop() }
        loop.stop()
        loop.join()
    }
}
