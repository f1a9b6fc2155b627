package import Observability
public import Ports

/// The event loop, transport and source of randomness that a client runs on. On Linux these are an epoll loop and real
/// sockets; the simulator supplies virtual ones.
public struct ClientRuntime: Sendable {
    /// The event loop that runs the client. Several clients may share one event loop.
    public let loop: any EventLoop
    public let transport: any Transport
    public let entropy: any RandomSource
    /// The source of Kerberos tickets and OAuth tokens. Only `ClientCredentials.external` needs it.
    public let identityProvider: (any IdentityProvider)?
    /// The logger and the metrics recorder of all clients on this runtime.
    package var instrumentation = Instrumentation()

    public init(
        loop: any EventLoop, transport: any Transport, entropy: any RandomSource,
        identityProvider: (any IdentityProvider)? = nil
    ) {
        self.loop = loop
        self.transport = transport
        self.entropy = entropy
        self.identityProvider = identityProvider
    }
}
