internal import Model
internal import Networking
public import Platform
public import Ports
public import Telemetry

/// The connection of a child process to the node that supervises it. It receives the configuration and the clients'
/// connections, sends heartbeats, and carries the console's queries. It is confined to one event loop.
public final class ParentConnection {
    /// A function that creates the services from the node's configuration. An error ends the child process.
    public typealias ServicesFactory =
        (ChildConfiguration, LoopBound<ParentConnection>) throws -> any HostedServices

    /// The receiver of the connections that the node has queued.
    private final class ConnectionReceiver: EventSource {
        private let socket: OwnedDescriptor
        private let services: any HostedServices
        private let log: Log

        init(_ descriptor: Int32, services: any HostedServices, log: Log) {
            socket = OwnedDescriptor(adopting: descriptor)
            self.services = services
            self.log = log
        }

        /// Receives one connection. The event loop calls this method again while further connections are waiting.
        func ready(_ readiness: Readiness) {
            var tag: UInt8 = 0
            do throws(Errno) {
                guard let connection = try socket.receiveDescriptor(tag: &tag) else { return }
                services.adopt(connection.raw, for: ChildService(tag: tag))
                _ = consume connection
            } catch {
                log.write(.warn, "childProcessConnectionRejected", peer: "", ["cause": error])
            }
        }

        func loopStopped() {}
    }

    private static let heartbeatInterval = Duration.milliseconds(500)
    /// The number of heartbeat intervals that `HostedServices.checkProgress` may take. Together they are one minute.
    private static let stalledIntervalsMax = 120

    private let loop: EpollLoop
    private let sockets: (channel: Int32, connections: Int32)
    private let logging: Logging
    private let log: Log
    private let metrics: Metrics
    private let channel = MessageChannel<ParentMessage, ChildMessage>()
    private var services: (any HostedServices)?
    private var schemaIndex: SchemaIndexPublisher?
    /// The queries without a result. Each query belongs to an HTTP request, whose number the servers limit.
    private var queries: [Int: (NodeQueryResult) -> Void] = [:]
    private var queryCount = 0
    private var changeLog = ClusterChangeLog()
    private var nextChangeSequence = 0
    private var changeLogWaiters: [(ClusterChangeLog) -> Void] = []
    /// The number of heartbeat intervals since the running progress check started, or nil if no check is running.
    private var stalledIntervals: Int?

    /// - Parameter sockets: The value of `HostProcess.inheritedSockets`.
    public init(sockets: (Int32, Int32), on loop: EpollLoop, logging: Logging, metrics: Metrics) {
        self.sockets = (channel: sockets.0, connections: sockets.1)
        self.loop = loop
        (self.logging, self.metrics) = (logging, metrics)
        log = logging.log(ChildSupervisor.loggerName)
    }

    /// Waits for the configuration, creates the services and serves the node's connections.
    ///
    /// - Parameter exit: Ends the process with an exit code. It is called when the node closes the channel or exits.
    public func start(makeServices: @escaping ServicesFactory, exit: @escaping (Int32) -> Void) {
        channel.onMessage = { [self] message in
            do {
                try handle(message, makeServices: makeServices)
            } catch {
                log.error("childProcessFailed", ["cause": "\(error)"])
                exit(1)
            }
        }
        channel.onClosed = { _ in exit(0) }
        channel.open(
            OwnedDescriptor(adopting: sockets.channel), messageBytesMax: 1 << 30, on: loop,
            transport: LinuxTransport())
    }

    /// Stops the schema registry, for a child process that has received SIGTERM.
    public func stopRegistry(completion: @escaping @Sendable () -> Void) {
        if let services { services.stopRegistry(completion: completion) } else { completion() }
    }

    // MARK: Queries

    /// Sends a query to the node. `completion` never runs if the node exits first.
    public func query(_ query: NodeQuery, completion: @escaping (NodeQueryResult) -> Void) {
        queryCount += 1
        queries[queryCount] = completion
        channel.send(.query(id: queryCount, query))
    }

    /// Brings the child's copy of the node's change log up to date, and passes it to `completion`. Concurrent calls
    /// share one query.
    public func recentChanges(completion: @escaping (ClusterChangeLog) -> Void) {
        changeLogWaiters.append(completion)
        guard changeLogWaiters.count == 1 else { return }
        query(.changes(from: nextChangeSequence)) { [self] result in
            if case .changes(let update) = result {
                update.apply(to: &changeLog)
                nextChangeSequence = update.nextSequence
            }
            for waiter in exchange(&changeLogWaiters, with: []) { waiter(changeLog) }
        }
    }

    // MARK: Messages

    private func handle(_ message: ParentMessage, makeServices: ServicesFactory) throws {
        switch message {
        case .configure(let configuration):
            try serve(try makeServices(configuration, LoopBound(self, on: loop)))
        case .setLogLevel(let logger, let level): logging.setLevel(logger, level)
        case .command(let id, .refreshSchemas):
            schemaIndex?.refresh { self.channel.send(.completed(commandID: id, failure: $0)) }
        case .command(let id, .stopRegistry):
            let connection = LoopBound(self, on: loop)
            stopRegistry {
                connection.post { $0.channel.send(.completed(commandID: id, failure: nil)) }
            }
        case .result(let id, let result): queries.removeValue(forKey: id)?(result)
        }
    }

    private func serve(_ services: any HostedServices) throws(Errno) {
        self.services = services
        schemaIndex = SchemaIndexPublisher(services, on: loop) { [channel] in
            channel.send(.schemaIndex($0))
        }
        let receiver = ConnectionReceiver(sockets.connections, services: services, log: log)
        _ = try loop.watchReading(sockets.connections, receiver)
        sendHeartbeat()
    }

    private func sendHeartbeat() {
        loop.scheduleTimer(at: loop.clock + Self.heartbeatInterval) { self.sendHeartbeat() }
        logging.reportSuppressed()
        guard isMakingProgress() else { return }
        let samples = metrics.snapshot(at: loop.now).compactMap { sample -> RelayedSample? in
            guard case .integer(let value) = sample.value else { return nil }
            return RelayedSample(metric: sample.metric.name, labels: sample.labels, value: value)
        }
        channel.send(.heartbeat(samples))
    }

    /// Starts a progress check unless a check is running. Returns false if the running check has taken too long.
    private func isMakingProgress() -> Bool {
        if let intervals = stalledIntervals {
            stalledIntervals = intervals + 1
            return intervals < Self.stalledIntervalsMax
        }
        stalledIntervals = 0
        let connection = LoopBound(self, on: loop)
        services?.checkProgress { connection.post { $0.stalledIntervals = nil } }
        return true
    }
}
