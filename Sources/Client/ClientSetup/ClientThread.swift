public import ClientRuntime
internal import HTTPClient
internal import IdentityProviders
internal import Networking
package import Observability
internal import Platform
public import Ports

/// An event loop thread with Linux sockets, on which any number of clients can run.
///
/// The thread changes no process-wide state. It exits, and closes its sockets, when this object is deallocated. Work
/// that is posted to the loop after that never runs, so every user of `runtime` must keep this object alive.
public final class ClientThread: Sendable {
    public let runtime: ClientRuntime
    private let loop: EpollLoop

    /// Starts the thread. Linux shows the first 15 bytes of `name`.
    ///
    /// - Parameter warn: Called on any thread when a Kerberos ticket or an OAuth token cannot be renewed.
    public convenience init(name: String, warn: @escaping @Sendable (String) -> Void)
        throws(ClientSetupError)
    {
        try self.init(name: name, instrumentation: Instrumentation(), warn: warn)
    }

    /// Starts a thread whose clients report log events and metrics.
    package convenience init(name: String, instrumentation: Instrumentation)
        throws(ClientSetupError)
    {
        try self.init(name: name, instrumentation: instrumentation) {
            instrumentation.logger?.log(KafkaLogEvent(.warning, "loginRenewalFailed", $0))
        }
    }

    private init(
        name: String, instrumentation: Instrumentation, warn: @escaping @Sendable (String) -> Void
    ) throws(ClientSetupError) {
        // An application's settings all come from its operator, so they may name any OAuth endpoint.
        let identityProvider = LinuxIdentityProvider(allowedURLs: .all, warn: warn)
        var started = try Self.start(name: name, identityProvider: identityProvider)
        started.runtime.instrumentation = instrumentation
        (loop, runtime) = started
    }

    deinit {
        loop.stop()
        loop.detach()
    }

    /// Starts a thread that runs until the process exits, and returns its runtime.
    public static func startPermanently(name: String, identityProvider: any IdentityProvider)
        throws(ClientSetupError) -> ClientRuntime
    {
        try start(name: name, identityProvider: identityProvider).runtime
    }

    private static func start(
        name: String, identityProvider: any IdentityProvider
    ) throws(ClientSetupError) -> (loop: EpollLoop, runtime: ClientRuntime) {
        do {
            let loop = try EpollLoop(name: name)
            // OpenSSL writes to sockets without MSG_NOSIGNAL.
            loop.post { Signals.blockBrokenPipesOnCurrentThread() }
            try loop.start()
            return (
                loop,
                ClientRuntime(
                    loop: loop, transport: LinuxTransport(), entropy: LinuxEntropy(),
                    identityProvider: identityProvider)
            )
        } catch {
            throw ClientSetupError("The network client could not be started: \(error.reason)")
        }
    }
}
