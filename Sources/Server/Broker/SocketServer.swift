internal import Configuration
internal import Health
internal import KafkaAPIs
internal import Model
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Synchronization
internal import Telemetry

/// The manager of the node's broker and controller listeners, like Kafka's `SocketServer`. It binds the listeners at
/// startup. It also adds, moves and removes broker listeners when the dynamic config `listeners` changes.
///
/// The controller listeners accept connections immediately, because the quorum needs them. Those that
/// `early.start.listeners` omits wait for the ACLs. The broker listeners accept connections only after
/// `startListening`, so that no client connects before the broker can serve requests.
final class SocketServer: ListenerManager {
    /// The switch that stops a closed listener from admitting the connections that it has already accepted.
    private final class Admission: Sendable {
        let isOpen = Atomic<Bool>(true)
    }

    private struct BoundListener {
        let endpoint: Endpoint
        let kind: ListenerKind
        let socket: any Listener
        let admission: Admission

        func close() {
            admission.isOpen.store(false, ordering: .releasing)
            socket.close()
        }
    }

    /// The life cycle of the broker listeners. Transitions: starting → listening → stopped, starting → stopped.
    private enum Phase {
        case starting
        case listening
        case stopped
    }

    private struct State {
        var listeners: [BoundListener] = []
        /// The security protocols of the broker listeners that may have connections, even if they are not bound.
        var protocols: [String: SecurityProtocol] = [:]
        var phase = Phase.starting
    }

    private let node: Node
    private let shards: [LoopBound<Shard>]
    private let controllerShard: LoopBound<Shard>?
    private let state = Mutex(State())

    /// - Parameter controllerShard: The shard for the controller listeners, or nil if `shards` serve them.
    init(node: Node, shards: [LoopBound<Shard>], controllerShard: LoopBound<Shard>?) {
        self.node = node
        self.shards = shards
        self.controllerShard = controllerShard
    }

    /// Binds the listeners of `server.properties`. After an error, the caller must call `stop`.
    func start() throws(StartError) {
        let configuration = node.configuration
        do throws(NetworkError) {
            for endpoint in configuration.controllerListeners {
                try bind(endpoint, .controller, configuration)
            }
            for endpoint in configuration.brokerListeners {
                try bind(endpoint, .broker, configuration)
            }
        } catch {
            throw StartError(Self.message(for: error))
        }
    }

    /// Starts to accept connections on the broker listeners. After an error, the caller must stop the node.
    func startListening() throws(StartError) {
        do throws(NetworkError) {
            try state.withLock { state throws(NetworkError) in
                guard state.phase == .starting else { return }
                state.phase = .listening
                for listener in state.listeners where listener.kind == .broker {
                    try listener.socket.startListening()
                }
            }
        } catch {
            throw StartError(Self.message(for: error))
        }
    }

    /// Starts to accept connections on the controller listeners that have waited for the ACLs.
    ///
    /// - Parameter failed: Called with a message after an error. It must stop the node.
    func startControllerListeners(_ failed: (String) -> Void) {
        do throws(NetworkError) {
            try state.withLock { state throws(NetworkError) in
                guard state.phase != .stopped else { return }
                for listener in state.listeners where listener.kind == .controller {
                    try listener.socket.startListening()
                }
            }
        } catch {
            failed(Self.message(for: error))
        }
    }

    /// Closes all listeners. Established connections stay open.
    func stop() {
        state.withLock { state in
            state.phase = .stopped
            for listener in state.listeners { listener.socket.close() }
        }
    }

    // MARK: Dynamic changes

    func closeListeners(
        absentFrom configuration: NodeConfiguration, done: @escaping @Sendable () -> Void
    ) {
        let isObsolete = { (listener: BoundListener) in
            listener.kind == .broker && !configuration.brokerListeners.contains(listener.endpoint)
        }
        let (closed, removed) = state.withLock { state in
            let closed = state.listeners.filter(isObsolete)
            state.listeners.removeAll(where: isObsolete)
            let removed = state.protocols.filter {
                configuration.securityProtocols[$0.key] != $0.value
            }.keys
            for name in removed { state.protocols[name] = nil }
            return (closed, Set(removed))
        }
        guard !closed.isEmpty || !removed.isEmpty else { return done() }
        for listener in closed {
            listener.close()
            node.log.info(
                "listenerClosed",
                ["listener": listener.endpoint.listener, "port": Int(listener.socket.port)])
        }
        // The sockets close on the first shard's loop, so they are free when every shard has run this task.
        let remaining = Mutex(shards.count)
        for shard in shards {
            shard.post { shard in
                shard.connectionManager.closeConnections(toListeners: removed)
                let isLast = remaining.withLock { remaining in
                    remaining -= 1
                    return remaining == 0
                }
                if isLast { done() }
            }
        }
    }

    func openListeners(of configuration: NodeConfiguration) {
        let bound = state.withLock { $0.listeners.map(\.endpoint) }
        for endpoint in configuration.brokerListeners where !bound.contains(endpoint) {
            do throws(NetworkError) {
                let port = try bind(endpoint, .broker, configuration)
                node.log.info("listenerOpened", ["listener": endpoint.listener, "port": Int(port)])
            } catch {
                node.log.error(
                    "listenerFailed",
                    [
                        "listener": endpoint.listener, "cause": Self.message(for: error),
                        "remedy": Remedy.reopenListener,
                    ])
            }
        }
    }

    // MARK: Binding

    /// Binds one listener of `configuration` and returns its port.
    @discardableResult
    private func bind(
        _ endpoint: Endpoint, _ kind: ListenerKind, _ configuration: NodeConfiguration
    ) throws(NetworkError) -> UInt16 {
        let context = ListenerContext(name: endpoint.listener, kind: kind)
        let shards = (kind == .controller ? controllerShard : nil).map { [$0] } ?? shards
        var options = socketOptions(context, acceptor: shards[0])
        // Two listeners may share a port if each has an address family of its own (KIP-797).
        let endpoints = configuration.brokerListeners + configuration.controllerListeners
        options.wildcardIsDualStack =
            endpoint.port == 0 || endpoints.count { $0.port == endpoint.port } == 1
        let startsEarly = kind == .controller && configuration.startsEarly(endpoint.listener)
        options.listenMode = startsEarly ? .immediate : .deferred
        let admission = Admission()
        let socket = try node.world.transport.listen(
            host: endpoint.host, port: endpoint.port, options: options, loops: shards.map(\.loop)
        ) { connection in
            guard let bound = shards.first(where: { $0.loop === connection.loop }) else {
                preconditionFailure("A connection was accepted on a loop that has no shard.")
            }
            guard admission.isOpen.load(ordering: .acquiring) else { return nil }
            let shard = bound.take()
            return shard.connectionManager.admit(connection, to: context) {
                RequestDispatcher(listener: context, shard: shard, table: .supported)
            }
        }
        try state.withLock { state throws(NetworkError) in
            switch state.phase {
            case .starting: break
            case .listening: try socket.startListening()
            case .stopped: socket.close()
            }
            state.listeners.append(
                BoundListener(endpoint: endpoint, kind: kind, socket: socket, admission: admission))
            if kind == .broker { state.protocols[endpoint.listener] = endpoint.securityProtocol }
        }
        node.boundPorts.withLock { $0[endpoint.listener] = socket.port }
        if endpoint.port == 0 {
            node.log.info(
                "portAssigned", ["listener": endpoint.listener, "port": Int(socket.port)])
        }
        return socket.port
    }

    /// - Parameter acceptor: The shard on whose loop the listener accepts connections.
    private func socketOptions(_ context: ListenerContext, acceptor: LoopBound<Shard>)
        -> SocketOptions
    {
        let configuration = node.configuration
        let settings = configuration.settings
        let isLimited = configuration.limitsConnections(to: context)
        var options = SocketOptions(
            framing: .lengthPrefixed(limit: node.requestSizeMax),
            tls: node.security.tls(of: context.name),
            sendBufferBytes: node.socketBufferBytes("socket.send.buffer.bytes"),
            receiveBufferBytes: node.adaptsReceiveBuffers
                ? 0 : node.socketBufferBytes("socket.receive.buffer.bytes"),
            backlog: settings.int("socket.listen.backlog.size"),
            idleTimeout: configuration.connectionsMaxIdle,
            rejectionThreshold: isLimited ? .rejectingClients : .rejectingAllConnections)
        options.usesDescriptorReserve = {
            acceptor.take().connectionManager.expectsBrokers(on: context)
        }
        options.connectionRejected = {
            // The peer is reported as "unknown", because the listener closes the socket without reading the peer's
            // address.
            acceptor.take().connectionManager.recordRejection(
                .descriptors, of: "unknown", by: context)
        }
        options.acceptDelay = { [node] in
            let delay = node.connections.recordAccept(
                on: context.name, countsForBroker: node.limitsConnections(to: context),
                at: acceptor.loop.now)
            if delay > .zero { acceptor.take().connectionManager.recordDelay(delay, by: context) }
            return delay
        }
        return options
    }

    /// Returns the explanation and the remedy for an address that cannot be bound.
    static func message(for error: NetworkError) -> String {
        switch error.kind {
        case .addressInUse:
            "\(error.address) is in use by another process. Stop that process, or change "
                + "listeners (or http.listener) on this node."
        case .addressNotAvailable, .unresolvable:
            "\(error.address) is not an address of this machine. Correct listeners. If clients "
                + "use another host name, listen on 0.0.0.0 and set advertised.listeners."
        case .notPermitted:
            "\(error.address) cannot be bound by this user. Choose a port above 1023."
        default: error.description
        }
    }
}
