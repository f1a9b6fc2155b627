internal import CMicroHTTP
public import HTTP
public import Model
internal import Platform
internal import Ports
public import Telemetry

/// An HTTP server that passes each complete request to a handler. The handler runs on the server's own thread.
public final class HTTPServer: Sendable {
    public typealias Limits = HTTPLimits

    /// A failure to start a server.
    public struct StartError: Error, Hashable, Sendable, CustomStringConvertible {
        public let description: String
    }

    /// The port that the server is bound to.
    public let port: UInt16
    private let loop: EpollLoop
    private let daemon: LoopBound<HTTPDaemon>

    /// Binds the port and starts to serve. The server runs until `stop` is called.
    ///
    /// - Parameters:
    ///   - host: A host name or numeric address. The empty string means all IPv4 interfaces. With nil, the server
    ///     binds no port and serves only the connections that are passed to `adopt`.
    ///   - port: The port, or 0 for any free port.
    ///   - tls: The TLS settings, or nil for plain HTTP.
    ///   - log: Receives the result of each reload of the key store and trust store, whose files the server watches.
    ///   - onRejected: Receives the peer and the cause when the server itself rejects a request.
    public init(
        host: String?, port: UInt16, tls: TLSSettings? = nil, log: Log? = nil,
        limits: Limits = Limits(),
        onRejected: @escaping @Sendable (_ peer: String, _ cause: String) -> Void = { _, _ in },
        handler: @escaping HTTPHandler
    ) throws(StartError) {
        do {
            loop = try EpollLoop(name: "http-server")
            let daemon = HTTPDaemon(on: loop, limits, onRejected: onRejected, handler: handler)
            daemon.log = log
            self.port = try daemon.bind(host: host, port: port, tls: tls)
            self.daemon = LoopBound(daemon, on: loop)
            self.daemon.post { $0.start() }
            try loop.start()
        } catch {
            let address = host.map { " on \($0):\(port)" } ?? ""
            throw StartError(description: "Cannot serve HTTP\(address): \(error).")
        }
    }

    /// Serves a connection that another listener accepted and has not read from. The caller still owns `descriptor`.
    ///
    /// - Returns: False if the process has no descriptor left.
    public func adopt(_ descriptor: Int32) -> Bool {
        let duplicate = chttpd_duplicate(descriptor)
        guard duplicate >= 0 else { return false }
        let counted = CountedDescriptor()
        daemon.post { daemon in withExtendedLifetime(counted) { daemon.adopt(duplicate) } }
        return true
    }

    /// Closes the port and all connections, and waits for the thread to exit. Do not call it from a handler.
    public func stop() {
        loop.stop()
        loop.join()
    }
}
