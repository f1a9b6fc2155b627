internal import ClientRuntime
internal import Model
internal import Ports

/// A transport that connects to a node's own listeners directly, instead of through their advertised addresses.
final class LocalTransport: Transport {
    private let base: any Transport
    private let localAddresses: [ServerAddress: ServerAddress]

    init(_ base: any Transport, localAddresses: [ServerAddress: ServerAddress]) {
        (self.base, self.localAddresses) = (base, localAddresses)
    }

    func connect(
        host: String, port: UInt16, options: SocketOptions, on loop: any EventLoop,
        handler: any ConnectionHandler
    ) -> any Connection {
        let advertised = ServerAddress(host: host, port: port)
        let address = localAddresses[advertised] ?? advertised
        return base.connect(
            host: address.host, port: address.port, options: options, on: loop, handler: handler)
    }

    func listen(
        host: String, port: UInt16, options: SocketOptions, loops: [any EventLoop],
        accept: @escaping @Sendable (any Connection) -> (any ConnectionHandler)?
    ) throws(NetworkError) -> any Listener {
        try base.listen(host: host, port: port, options: options, loops: loops, accept: accept)
    }

    func makeTLSContext(_ settings: TLSSettings) throws(TLSError) -> any TLSContext {
        try base.makeTLSContext(settings)
    }
}
