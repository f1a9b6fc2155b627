public import Ports

/// The event loop, transport and source of randomness that a client runs on. On Linux these are an epoll loop and real
/// sockets; the simulator supplies virtual ones.
public struct ClientRuntime: Sendable {
    /// The loop that owns the client. Several clients may share one.
    public let loop: any Loop
    public let transport: any Transport
    public let entropy: any Entropy

    public init(loop: any Loop, transport: any Transport, entropy: any Entropy) {
        self.loop = loop
        self.transport = transport
        self.entropy = entropy
    }
}
