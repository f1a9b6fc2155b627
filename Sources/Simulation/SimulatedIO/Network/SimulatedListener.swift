internal import Ports

/// A listening port of a process.
final class SimulatedListener: Listener, @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.
    typealias Accept = @Sendable (any Connection) -> (any ConnectionHandler)?

    private let address: SimulatedNetwork.Address
    private let network: SimulatedNetwork
    private let process: SimulatedProcess
    private let options: SocketOptions
    private let loops: [SimulatedLoop]
    private let accept: Accept
    private var nextLoop = 0
    /// False while the port is only bound, so that connections to it are refused.
    private(set) var isListening: Bool

    init(
        _ address: SimulatedNetwork.Address, network: SimulatedNetwork, process: SimulatedProcess,
        options: SocketOptions, loops: [SimulatedLoop], accept: @escaping Accept
    ) {
        self.address = address
        self.network = network
        self.process = process
        self.options = options
        self.loops = loops
        self.accept = accept
        isListening = options.listenMode == .immediate
    }

    var port: UInt16 { address.port }

    func startListening() { if options.listenMode == .deferred { isListening = true } }

    func close() { network.remove(self, at: address) }

    /// Accepts a connection in the kernel. The process is notified on one of its loops.
    func acceptConnection(from client: SimulatedConnection, peer: String) -> SimulatedConnection {
        let connection = make(from: client, peer: peer)
        connection.accepted(from: client)
        return connection
    }

    /// Accepts a duplicate of the client's connection attempt.
    func acceptDuplicate(of client: SimulatedConnection) {
        make(from: client, peer: "\(client.process.host):\(network.allocatePort())")
            .acceptedDuplicate()
    }

    private func make(from client: SimulatedConnection, peer: String) -> SimulatedConnection {
        let loop = loops[nextLoop % loops.count]
        nextLoop += 1
        let connection = SimulatedConnection(
            network, process, on: loop, options: options, remoteHost: client.process.host,
            peer: peer, handler: nil)
        loop.deliver { [accept] in connection.begin(accept(connection)) }
        return connection
    }
}
