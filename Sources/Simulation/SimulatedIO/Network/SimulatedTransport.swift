public import Model
public import Ports

/// One process's view of the simulated network.
public final class SimulatedTransport: Transport, @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.
    private let network: SimulatedNetwork
    private let process: SimulatedProcess

    public init(_ network: SimulatedNetwork, _ process: SimulatedProcess) {
        self.network = network
        self.process = process
    }

    public func listen(
        host: String, port: UInt16, options: SocketOptions, loops: [any EventLoop],
        accept: @escaping @Sendable (any Connection) -> (any ConnectionHandler)?
    ) throws(NetworkError) -> any Listener {
        let localHost = host.isEmpty || host == "0.0.0.0" ? process.host : host
        let address = SimulatedNetwork.Address(
            host: localHost, port: port == 0 ? network.allocatePort() : port)
        guard localHost == process.host else {
            throw NetworkError(
                .addressNotAvailable, operation: "listen", address: "\(address)",
                reason: "Cannot assign requested address")
        }
        let listener = SimulatedListener(
            address, network: network, process: process, options: options,
            loops: loops.map(Self.asSimulated), accept: accept)
        guard network.add(listener, at: address) else {
            throw NetworkError(
                .addressInUse, operation: "listen", address: "\(address)",
                reason: "Address already in use")
        }
        process.atEnd { listener.close() }
        return listener
    }

    public func connect(
        host: String, port: UInt16, options: SocketOptions, on loop: any EventLoop,
        handler: any ConnectionHandler
    ) -> any Connection {
        let address = SimulatedNetwork.Address(host: host, port: port)
        let connection = SimulatedConnection(
            network, process, on: Self.asSimulated(loop), options: options, remoteHost: host,
            peer: "\(address)", handler: handler)
        connection.beginConnecting(to: address, until: network.time.now + options.connectTimeout)
        return connection
    }

    /// Returns a context that leaves streams unencrypted. The simulation has no eavesdroppers, and its random network
    /// delays already cover the timing and ordering effects of TLS.
    public func makeTLSContext(_ settings: TLSSettings) throws(TLSError) -> any TLSContext {
        SimulatedTLSContext()
    }

    private final class SimulatedTLSContext: TLSContext {
        var subject: String? { nil }
        var expiresAt: Timestamp? { nil }
        var validFrom: Timestamp? { nil }
        var lifetime: Duration? { nil }

        func reload(
            _ settings: TLSSettings, validateOnly: Bool,
            done: @escaping @Sendable (TLSReloadResult) -> Void
        ) { done(.unchanged) }
    }

    private static func asSimulated(_ loop: any EventLoop) -> SimulatedLoop {
        guard let loop = loop as? SimulatedLoop else {
            preconditionFailure("a simulated transport requires a SimulatedLoop")
        }
        return loop
    }
}
