internal import CPlatform
internal import Glibc
public import Model
public import Platform
public import Ports
internal import Synchronization

/// The `Transport` implementation backed by Linux sockets. Every loop passed to it must be an `EpollLoop`.
public final class LinuxTransport: Transport {
    private let services: SharedTransportState
    private let report: @Sendable (ListenerProblem) -> Void

    /// Creates the transport.
    ///
    /// - Parameter report: Called on an event loop when a listener cannot accept connections.
    public init(
        limits: TransportMemoryLimits = .unlimited,
        report: @escaping @Sendable (ListenerProblem) -> Void = { _ in }
    ) {
        services = SharedTransportState(limits: limits)
        self.report = report
    }

    // MARK: Connecting

    public func connect(
        host: String, port: UInt16, options: SocketOptions, on loop: any EventLoop,
        handler: any ConnectionHandler
    ) -> any Connection {
        precondition(loop.isCurrent, "connect must be called on the connection's event loop")
        let attempt = ConnectAttempt(
            host: host, port: port,
            deadline: loop.now + min(options.connectTimeout, TCPConnection.waitMax))
        let connection = TCPConnection(
            services.network(of: loop), services: services, options: options, peer: attempt.name,
            phase: .connecting(attempt))
        connection.beginConnecting(attempt, handler: handler)
        return connection
    }

    public func makeTLSContext(_ settings: TLSSettings) throws(TLSError) -> any TLSContext {
        try OpenSSLContext(settings)
    }

    public func addresses(of host: String) throws(NetworkError) -> [String] {
        try Resolver.addresses(of: host, port: 0, .names, operation: "resolve").compactMap(\.host)
    }

    public var descriptorPressure: FileDescriptorPressure { FileDescriptorCounter.pressure }

    // MARK: Listening

    /// Listens on every address of `host`. This method resolves the name synchronously and may block on DNS. It makes
    /// the process ignore SIGPIPE.
    public func listen(
        host: String, port: UInt16, options: SocketOptions, loops: [any EventLoop],
        accept: @escaping @Sendable (any Connection) -> (any ConnectionHandler)?
    ) throws(NetworkError) -> any Listener {
        precondition(!loops.isEmpty, "a listener requires at least one event loop")
        // `sendfile` has no flag that suppresses SIGPIPE when the peer has disconnected.
        Signals.ignoreBrokenPipes()
        let networks = loops.map(services.network(of:))
        let sockets = try bind(host: host, port: port, options)
        guard let chosen = sockets[0].port else {
            throw NetworkError(
                .failed, operation: "listen", address: "\(host):\(port)",
                reason: "The socket has no port")
        }
        let turn = Mutex(0)
        let services = services
        return TCPListener(
            sockets, port: chosen, options: options, on: networks[0].loop,
            report: report
        ) { accepted in
            let index = turn.withLock { turn in
                defer { turn = (turn + 1) % networks.count }
                return turn
            }
            let network = networks[index]
            let adopt: @Sendable () -> Void = {
                LinuxTransport.adopt(accepted, network, services, options, accept)
            }
            if network.loop.isCurrent { adopt() } else { network.loop.post(adopt) }
        }
    }

    /// Starts a connection on a connected, non-blocking socket, such as one end of a Unix socket pair.
    /// `accept` runs on `loop`, as it does for `listen`. Any thread may call this method.
    public func adopt(
        _ socket: consuming OwnedDescriptor, options: SocketOptions, on loop: any EventLoop,
        accept: @escaping @Sendable (any Connection) -> (any ConnectionHandler)?
    ) {
        let peer = SocketAddress.remote(of: socket.raw) ?? SocketAddress()
        let accepted = AcceptedSocket(socket, from: peer)
        let (network, services) = (services.network(of: loop), services)
        loop.post { LinuxTransport.adopt(accepted, network, services, options, accept) }
    }

    /// Starts an accepted connection on its assigned loop.
    private static func adopt(
        _ accepted: AcceptedSocket, _ network: EventLoopNetworkState,
        _ services: SharedTransportState,
        _ options: SocketOptions, _ accept: (any Connection) -> (any ConnectionHandler)?
    ) {
        guard let socket = accepted.take() else { return }
        let connection = TCPConnection(
            network, services: services, options: options, peer: accepted.peer.text, phase: .open)
        guard let handler = accept(connection) else { return }
        connection.begin(on: socket, handler: handler)
    }

    private func bind(
        host: String, port: UInt16, _ options: SocketOptions
    ) throws(NetworkError) -> [BoundSocket] {
        guard !host.isEmpty else { return [try bindAll(port: port, options, name: "*")] }
        var addresses = try Resolver.addresses(of: host, port: port, .names, operation: "listen")
        if options.wildcardIsDualStack, addresses.contains(where: \.isWildcard) {
            return [try bindAll(port: port, options, name: host)]
        }
        // A hosts file can list an address twice, and the second bind would fail.
        var seen = Set<String>()
        addresses.removeAll { !seen.insert($0.text).inserted }
        var sockets: [BoundSocket] = []
        var failure: Errno?
        for index in addresses.indices {
            // The addresses of one host share the port chosen for the first of them.
            if let chosen = sockets.first?.port { addresses[index].port = chosen }
            do throws(Errno) {
                sockets.append(try BoundSocket(addresses[index], options, isDualStack: false))
            } catch {
                failure = error
                // Skip addresses that this machine does not support, but stop on other errors such as a port in use.
                if error.code != EADDRNOTAVAIL, error.code != EAFNOSUPPORT { break }
            }
        }
        if let failure, sockets.isEmpty || failure.code == EADDRINUSE {
            throw NetworkError(failure, operation: "listen", address: "\(host):\(port)")
        }
        return sockets
    }

    /// Binds the wildcard address with one dual-stack socket, or with an IPv4 socket if IPv6 is unavailable.
    private func bindAll(
        port: UInt16, _ options: SocketOptions, name: String
    ) throws(NetworkError) -> BoundSocket {
        do throws(Errno) {
            return try BoundSocket(
                .any(family: AF_INET6, port: port), options, isDualStack: true)
        } catch {
            guard error.code == EAFNOSUPPORT || error.code == EADDRNOTAVAIL else {
                throw NetworkError(error, operation: "listen", address: "\(name):\(port)")
            }
        }
        do throws(Errno) {
            return try BoundSocket(
                .any(family: AF_INET, port: port), options, isDualStack: false)
        } catch {
            throw NetworkError(error, operation: "listen", address: "\(name):\(port)")
        }
    }
}
