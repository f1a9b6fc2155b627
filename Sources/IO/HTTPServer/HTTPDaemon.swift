internal import CMicroHTTP
internal import HTTP
internal import Model
internal import Networking
internal import Platform
internal import Ports
internal import Telemetry

/// One libmicrohttpd instance. It runs on an event loop, which watches the library's own epoll descriptor.
@safe final class HTTPDaemon: EventSource {
    let loop: EpollLoop
    let limits: HTTPServer.Limits
    let handler: HTTPHandler
    let onRejected: @Sendable (String, String) -> Void
    private(set) var server: OpaquePointer?
    private(set) var requiresClientCertificate = false
    /// The total size of the bodies of all current requests.
    var bufferedBytes = 0
    /// The open connections. The library holds unretained pointers to them.
    var connections: [ObjectIdentifier: HTTPConnection] = [:]
    /// The logger for the result of each attempt to reload a changed key store or trust store.
    var log: Log?
    private var storeWatch: (any TLSContext)?
    private var renewedCredentials: RenewedCredentials?
    private var timer: TimerID?
    private var registration: EventRegistration?

    init(
        on loop: EpollLoop, _ limits: HTTPServer.Limits,
        onRejected: @escaping @Sendable (String, String) -> Void, handler: @escaping HTTPHandler
    ) {
        (self.loop, self.limits, self.onRejected, self.handler) = (
            loop, limits, onRejected, handler
        )
    }

    /// Creates the library's instance and returns its port. No callback runs before `start`.
    func bind(host: String?, port: UInt16, tls: TLSSettings?) throws -> UInt16 {
        let credentials = try tls.map(watchCredentials)
        requiresClientCertificate = tls?.clientCertificate == .required
        let trusted = requiresClientCertificate ? credentials?.trusted : nil
        var priorities = "NORMAL:-VERS-ALL"
        if tls?.versions.contains(.tls13) == true { priorities += ":+VERS-TLS1.3" }
        if tls?.versions.contains(.tls12) == true { priorities += ":+VERS-TLS1.2" }
        var cause = [UInt8](repeating: 0, count: 512)
        // SAFETY: The strings outlive the call, which copies them. `loopStopped` frees the instance while `self`
        // exists.
        func start(
            _ host: UnsafePointer<CChar>?, _ identity: UnsafePointer<CChar>?,
            _ trusted: UnsafePointer<CChar>?, _ priorities: UnsafePointer<CChar>
        ) {
            let options = unsafe chttpd_options(
                host: host, port: port, connections_max: UInt32(clamping: limits.connectionsMax),
                idle_seconds: UInt32(clamping: limits.clientTimeout.components.seconds + 1),
                buffer_bytes: limits.headerBytesMax, identity: identity, trusted: trusted,
                priorities: priorities)
            let (context, size) = unsafe (Unmanaged.passUnretained(self).toOpaque(), cause.count)
            unsafe server = chttpd_start(options, Self.callbacks, context, &cause, size)
        }
        unsafe start(host, credentials?.identity, trusted, priorities)
        guard let server = unsafe server else {
            let text = String(decoding: cause.prefix { $0 != 0 }, as: UTF8.self)
            throw HTTPServer.StartError(description: text)
        }
        return unsafe chttpd_port(server)
    }

    private func watchCredentials(_ tls: TLSSettings) throws(TLSError) -> PEMCredentials {
        guard tls.keyStore != nil else { throw TLSError("HTTPS requires ssl.keystore.location") }
        guard tls.cipherSuites.isEmpty else {
            throw TLSError("The HTTP server does not support ssl.cipher.suites")
        }
        guard tls.clientCertificate != .required || tls.trustStore != nil else {
            throw TLSError("ssl.client.auth=required needs ssl.truststore.location")
        }
        let me = LoopBound({ [weak self] in self?.renew($0) }, on: loop)
        let watched = try PEMCredentials.watching(tls) { result in me.post { $0(result) } }
        storeWatch = watched.watch
        return watched.current
    }

    private func renew(_ result: Result<PEMCredentials, TLSError>) {
        do throws(TLSError) {
            renewedCredentials = try RenewedCredentials(
                result.get(), verifiesClients: requiresClientCertificate)
            log?.info("certificatesReloaded", ["listener": "HTTPS"])
        } catch {
            log?.error(
                "certificateReloadFailed", ["listener": "HTTPS", "cause": error.description])
        }
    }

    private static var callbacks: chttpd_callbacks {
        unsafe chttpd_callbacks(
            opened: { context, handle in
                let daemon = unsafe Unmanaged<HTTPDaemon>.fromOpaque(context!).takeUnretainedValue()
                let connection = unsafe HTTPConnection(handle!, of: daemon)
                if let renewed = daemon.renewedCredentials, unsafe renewed.apply(to: handle!) {
                    connection.credentials = renewed
                }
                daemon.add(connection)
                return unsafe Unmanaged.passUnretained(connection).toOpaque()
            },
            began: { unsafe HTTPConnection.from($0).began(target: String(cString: $1!)) },
            received: { owner, method, bytes, size in
                let part = unsafe UnsafeRawBufferPointer(start: bytes, count: size)
                return unsafe HTTPConnection.from(owner).received(String(cString: method!), part)
                    ? 1 : 0
            },
            read: { unsafe HTTPConnection.from($0).read(into: .init(start: $1, count: $2)) },
            completed: { unsafe HTTPConnection.from($0).completed() },
            closed: { unsafe HTTPConnection.from($0).closed() })
    }

    func start() {
        Signals.blockBrokenPipesOnCurrentThread()
        do {
            registration = try loop.watchReading(unsafe chttpd_descriptor(server), self)
        } catch {
            onRejected("", "the server cannot accept connections: \(error)")
            loopStopped()
        }
    }

    /// Serves a socket that another listener accepted, and takes ownership of its descriptor.
    func adopt(_ descriptor: Int32) {
        if unsafe chttpd_adopt(server, descriptor) == 0 {
            onRejected("", "the connection was closed, or the server has too many connections")
        }
        run()
    }

    /// Registers a new connection. Once seven eighths of the limit are in use, each new connection replaces the one
    /// that has waited longest for its client, so that idle and slow clients cannot keep others out.
    private func add(_ connection: HTTPConnection) {
        if connections.count >= limits.connectionsMax - limits.connectionsMax / 8 {
            longestWaiting { _ in true }?.disconnect()
        }
        connections[ObjectIdentifier(connection)] = connection
    }

    /// Disconnects the clients that have taken longest to read a response, until `unsentBytesMax` holds again.
    func limitUnsentBytes(sparing newest: HTTPConnection) {
        // Small responses are bounded by the number of connections, and do not pay for the search.
        guard newest.unsentBytes > limits.unsentBytesMax / max(1, limits.connectionsMax) else {
            return
        }
        var total = connections.values.reduce(0) { $0 + $1.unsentBytes }
        while total > limits.unsentBytesMax,
            let slowest = longestWaiting(where: { $0 !== newest && $0.unsentBytes > 0 })
        {
            total -= slowest.unsentBytes
            slowest.disconnect()
        }
    }

    private func longestWaiting(where isCandidate: (HTTPConnection) -> Bool) -> HTTPConnection? {
        var longest: (connection: HTTPConnection, since: Instant)?
        for connection in connections.values where isCandidate(connection) {
            guard let since = connection.waitingSince, since <= longest?.since ?? since else {
                continue
            }
            longest = (connection, since)
        }
        return longest?.connection
    }

    func ready(_ readiness: Readiness) { run() }

    /// Lets the library perform its I/O at `deadline`.
    func scheduleRun(at deadline: Instant) {
        guard registration != nil else { return }
        if let timer { loop.cancelTimer(timer) }
        timer = loop.scheduleTimer(at: deadline) { [weak self] in self?.run() }
    }

    private func run() {
        guard let server = unsafe server else { return }
        let delay = unsafe chttpd_run(server)
        if delay >= 0 { scheduleRun(at: loop.now + .milliseconds(delay)) }
    }

    func loopStopped() {
        guard let server = unsafe server else { return }
        (registration, storeWatch) = (nil, nil)
        for connection in connections.values { connection.resume() }
        unsafe chttpd_stop(server)
        unsafe self.server = nil
    }
}
