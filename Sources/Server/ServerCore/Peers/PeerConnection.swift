public import Bytes
public import Model
public import Ports
internal import SASL
public import Wire
internal import WireMessages

/// A client connection from this node to one other node. It connects on first use and reconnects on the next request
/// after a failure. Confined to one event loop.
///
/// Every connection starts with an ApiVersions request, because the peer may run a different build or may have been
/// upgraded since the last connection. Requests wait for the response and use the newest version that both sides
/// support.
///
/// If the listener requires SASL, the connection then authenticates, and re-authenticates before the session expires.
/// Requests are queued in the meantime.
///
/// Responses arrive in request order. When the connection closes, every request in flight fails with `.disconnected`.
/// The peer may have processed such a request, so callers retry only idempotent requests.
///
/// Connection setup (DNS, TCP, TLS, ApiVersions, SASL) is independent of request timeouts: a request that times out
/// before it was sent fails alone, and its retry finds the setup further along. While the peer has not responded, a
/// second, short-lived attempt runs beside the first, so that a healed partition or a new address is noticed within
/// about a second. The timeout of a sent request counts only time in which no bytes arrive, and backs off
/// (`PeerBackoff`).
public final class PeerConnection {
    /// The maximum number of requests that are queued or in flight.
    static let inFlightMax = 1_000
    /// The timeout for the whole connection setup, from the DNS lookup to SASL authentication.
    static let setupTimeout = Duration.seconds(60)
    /// The timeout for the DNS, TCP and TLS steps of the connection setup.
    static let connectTimeout = Duration.seconds(30)
    /// The interval between checks of a connection setup in progress. A second connection attempt starts at the first
    /// check.
    static let setupCheckInterval = Duration.seconds(1)
    /// How long a second, parallel connection attempt runs before a new attempt replaces it.
    static let secondAttemptTimeout = Duration.seconds(2)
    /// The overall timeout for a request whose response bytes are still arriving.
    public static let transferTimeout = Duration.seconds(600)

    public let host: String
    public let port: UInt16
    private let loop: any EventLoop
    private let transport: any Transport
    private let clientID: Identifier
    private let security: PeerSecurity
    private let options: SocketOptions
    public var backoff = PeerBackoff()
    /// The counters for this connection's requests and responses, if they are reported.
    public var traffic: PeerTraffic?
    /// Called when an established connection closes or a connection attempt fails.
    public var disconnected: ((CloseReason) -> Void)?
    /// Called with the peer's API versions when a connection's setup completes.
    public var negotiated: ((PeerAPIVersions) -> Void)?

    private enum State {
        case idle
        case connecting(any Connection)
        /// An ApiVersions request of `version` is in flight.
        case negotiating(any Connection, correlationID: Int32, version: Int16)
        case authenticating(any Connection, PeerAPIVersions, SASLClientAuthenticator)
        case open(any Connection, PeerAPIVersions)
    }
    /// The time at which the connection must re-authenticate.
    private var reauthenticateAt = Instant.distantFuture
    /// The source of the SASL tokens while the connection authenticates with Kerberos or a token endpoint.
    private var tokenExchange: (any ExternalSASLExchange<SASLClientToken>)?
    private var state = State.idle
    private var setupTimer: TimerID?
    private var secondAttempt: (connection: any Connection, began: Instant, correlationID: Int32)?
    /// When the latest complete frame arrived.
    private var lastFrameAt = Instant.zero
    /// The time at which the connection's ApiVersions request was sent, used to measure `roundTripTime`.
    private var handshakeSentAt = Instant.zero
    private var roundTripTime = Duration.zero
    private var waiting: [PeerRequest] = []
    private var nextCorrelationID: Int32 = 0

    public init(
        host: String, port: UInt16, clientID: Identifier, loop: any EventLoop,
        transport: any Transport,
        security: PeerSecurity = .none, frameLimit: Int = 128 << 20, receiveBufferBytes: Int = 0
    ) {
        self.host = host
        self.port = port
        self.clientID = clientID
        self.loop = loop
        self.transport = transport
        self.security = security
        options = SocketOptions(
            framing: .lengthPrefixed(limit: frameLimit), tls: security.tls,
            receiveBufferBytes: receiveBufferBytes)
    }

    var isOpen: Bool {
        if case .open = state { true } else { false }
    }

    /// True if the peer's kernel has accepted the connection. The peer's process may not have responded yet.
    public var isEstablished: Bool {
        switch state {
        case .idle, .connecting: false
        case .negotiating, .authenticating, .open: true
        }
    }

    /// Sends `request` in the newest of `versions` that the peer supports. `completion` runs exactly once, on this
    /// loop.
    public func send<Request: RequestMessage>(
        _ request: Request, versions: ClosedRange<Int16>, timeout: Duration,
        completion: @escaping (Result<Request.Response, PeerError>) -> Void
    ) {
        guard waiting.count < Self.inFlightMax else {
            completion(.failure(.tooManyRequests))
            return
        }
        let correlationID = takeCorrelationID()
        let timer = loop.scheduleTimer(at: loop.now + backoff.timeout(timeout)) {
            self.timedOut(correlationID)
        }
        let clientID = clientID
        waiting.append(
            PeerRequest(
                correlationID: correlationID, key: Request.apiKey, versions: versions,
                timeout: timeout, timer: timer
            ) { (version) throws(EncodeError) in
                try encodeRequest(
                    request, version: version, correlationID: correlationID, clientID: clientID)
            } finish: { result, version in
                completion(result.flatMap { Self.decode($0, version) })
            })
        switch state {
        case .idle:
            state = .connecting(connect(timeout: Self.connectTimeout))
            watchSetup(since: loop.now)
        case .connecting, .negotiating, .authenticating: break
        case .open(let connection, let offered):
            if loop.now < reauthenticateAt {
                sendWaiting(on: connection, offered)
            } else {
                watchSetup(since: loop.now)
                authenticate(on: connection, offered)
            }
        }
    }

    private static func decode<Response: ResponseMessage>(
        _ frame: SharedBytes, _ version: Int16
    ) -> Result<Response, PeerError> {
        do throws(DecodeError) {
            return .success(
                try decodeResponse(Response.self, version: version, from: frame).message)
        } catch {
            return .failure(.undecodable(error))
        }
    }

    private func takeCorrelationID() -> Int32 {
        defer { nextCorrelationID &+= 1 }
        return nextCorrelationID
    }

    /// Sends the queued requests. A request that has no supported version or cannot be encoded fails and is removed.
    private func sendWaiting(on connection: any Connection, _ offered: PeerAPIVersions) {
        var frames: [OutgoingChunk] = []
        var failures: [(request: PeerRequest, error: PeerError)] = []
        // The requests that were already sent are at the front of the list.
        var index = (waiting.lastIndex { $0.sentVersion != nil } ?? -1) + 1
        while index < waiting.count {
            switch waiting[index].frame(for: offered) {
            case .success(let (frame, version)):
                waiting[index].sentVersion = version
                waiting[index].sentAt = loop.now
                frames.append(.bytes(frame))
                traffic?.requestSent(bytes: frame.count)
                index += 1
            case .failure(let error):
                failures.append((waiting.remove(at: index), error))
            }
        }
        if !frames.isEmpty { connection.send(frames) }
        for (request, error) in failures {
            loop.cancelTimer(request.timer)
            request.finish(.failure(error), request.versions.lowerBound)
        }
    }

    private func timedOut(_ correlationID: Int32) {
        guard let index = waiting.firstIndex(where: { $0.correlationID == correlationID }) else {
            return
        }
        let request = waiting[index]
        guard request.sentVersion != nil else {
            waiting.remove(at: index)
            return request.finish(.failure(.timedOut), request.versions.lowerBound)
        }
        let deadline = min(
            max(request.sentAt, lastReceiveTime()) + backoff.timeout(request.timeout),
            request.sentAt + max(request.timeout, Self.transferTimeout))
        guard deadline <= loop.now else {
            waiting[index].timer = loop.scheduleTimer(at: deadline) { self.timedOut(correlationID) }
            return
        }
        backoff.requestTimedOut()
        // Responses arrive in order, so a missing one blocks all later ones. Close the connection.
        abandon(.timedOut)
    }

    private func lastReceiveTime() -> Instant {
        max(lastFrameAt, current?.lastReceiveTime() ?? .zero)
    }

    /// Returns the progress of the oldest request in flight, or nil if no request is in flight. `expectedAt` is one
    /// round trip after the request was sent. `receivedAt` is the last time that bytes arrived since it was sent, if
    /// any did.
    public func progress() -> (expectedAt: Instant, receivedAt: Instant?)? {
        guard let request = waiting.first, request.sentVersion != nil else { return nil }
        let receivedAt = lastReceiveTime()
        return (request.sentAt + roundTripTime, receivedAt > request.sentAt ? receivedAt : nil)
    }

    /// Fails all requests. Closes the connection only if a request was sent on it, so that a slow setup continues.
    public func cancelRequests() {
        if waiting.first?.sentVersion != nil { close() } else { failAll(.timedOut) }
    }

    // MARK: Setup

    private func connect(timeout: Duration) -> any Connection {
        var options = options
        options.connectTimeout = timeout
        options.keepaliveTimeout = backoff.silenceLimit
        return transport.connect(host: host, port: port, options: options, on: loop, handler: self)
    }

    private func watchSetup(since began: Instant) {
        setupTimer = loop.scheduleTimer(at: loop.now + Self.setupCheckInterval) { [weak self] in
            self?.checkSetup(since: began)
        }
    }

    private func checkSetup(since began: Instant) {
        setupTimer = nil
        guard loop.now - began < Self.setupTimeout else { return abandon(.timedOut) }
        watchSetup(since: began)
        switch state {
        case .connecting, .negotiating:
            if let secondAttempt, loop.now - secondAttempt.began < Self.secondAttemptTimeout {
                return
            }
            endSecondAttempt()
            secondAttempt = (
                connect(timeout: Self.secondAttemptTimeout), loop.now, takeCorrelationID()
            )
        case .idle, .authenticating, .open: break
        }
    }

    /// Continues the connection setup on the second, parallel connection attempt, which received a response before the
    /// first.
    private func adoptSecondAttempt() {
        guard let attempt = secondAttempt else { return }
        secondAttempt = nil
        handshakeSentAt = attempt.began
        let first = current
        state = .negotiating(
            attempt.connection, correlationID: attempt.correlationID,
            version: PeerAPIVersions.latestRequestVersion)
        first?.close(discarding: true)
    }

    private func endSecondAttempt() {
        let attempt = secondAttempt
        secondAttempt = nil
        attempt?.connection.close(discarding: true)
    }

    private func endSetup() {
        if let setupTimer { loop.cancelTimer(setupTimer) }
        setupTimer = nil
        tokenExchange = nil
        endSecondAttempt()
    }

    /// Closes the connection and fails all pending requests.
    public func close() { abandon(.disconnected(.closedLocally)) }

    private func abandon(_ error: PeerError) {
        endSetup()
        current?.close(discarding: true)
        state = .idle
        failAll(error)
    }

    private func failAll(_ error: PeerError) {
        let failed = waiting
        waiting = []
        for request in failed {
            loop.cancelTimer(request.timer)
            request.finish(.failure(error), request.versions.lowerBound)
        }
    }

    private var current: (any Connection)? {
        switch state {
        case .idle: nil
        case .connecting(let own), .negotiating(let own, _, _), .authenticating(let own, _, _),
            .open(let own, _):
            own
        }
    }

    private func owns(_ connection: any Connection) -> Bool { current === connection }
}

extension PeerConnection: ConnectionHandler {
    public func connected(_ connection: any Connection) {
        if let secondAttempt, secondAttempt.connection === connection {
            let request = PeerAPIVersions.encodedRequest(
                PeerAPIVersions.latestRequestVersion, correlationID: secondAttempt.correlationID,
                clientID: clientID)
            return connection.send([.bytes(request)])
        }
        guard owns(connection) else { return }
        sendApiVersions(connection, PeerAPIVersions.latestRequestVersion)
    }

    private func sendApiVersions(_ connection: any Connection, _ version: Int16) {
        let correlationID = takeCorrelationID()
        state = .negotiating(connection, correlationID: correlationID, version: version)
        handshakeSentAt = loop.now
        connection.send([
            .bytes(
                PeerAPIVersions.encodedRequest(
                    version, correlationID: correlationID, clientID: clientID))
        ])
    }

    public func received(_ frames: [SharedBytes], on connection: any Connection) {
        if secondAttempt?.connection === connection { adoptSecondAttempt() }
        for frame in frames where owns(connection) {
            lastFrameAt = loop.now
            guard frame.count >= 4 else {
                abandon(.undecodable(.invalidValue("correlationID")))
                return
            }
            let correlationID = frame.integer(at: 0, as: Int32.self)
            if case .negotiating(_, let expectedID, let version) = state,
                correlationID == expectedID
            {
                handleApiVersions(PeerAPIVersions.read(frame, to: version), on: connection)
            } else if case .authenticating(_, let offered, let login) = state,
                correlationID == login.correlationID
            {
                continueAuthentication(login, frame, on: connection, offered)
            } else {
                finish(frame, correlationID)
            }
        }
    }

    private func handleApiVersions(
        _ result: PeerAPIVersions.NegotiationResult, on connection: any Connection
    ) {
        endSecondAttempt()
        // A peer that was paused during the handshake must not be mistaken for a very slow network.
        roundTripTime = min(loop.now - handshakeSentAt, PeerBackoff.silenceLimit)
        switch result {
        case .versions(let offered):
            if let mismatch = security.verify(offered.identity, host: host, port: port) {
                // The next request resolves the name again.
                abandon(.wrongPeer(mismatch))
                disconnected?(.closedLocally)
                return
            }
            guard security.login == nil else { return authenticate(on: connection, offered) }
            opened(connection, offered)
        case .retry(let version): sendApiVersions(connection, version)
        case .invalid(let error): abandon(.undecodable(error))
        }
    }

    private func opened(_ connection: any Connection, _ offered: PeerAPIVersions) {
        endSetup()
        state = .open(connection, offered)
        // A response holds at least one whole batch, and only the leader's settings limit the size of a batch.
        connection.setFrameLimit(Int(Int32.max))
        negotiated?(offered)
        sendWaiting(on: connection, offered)
    }

    // MARK: Authentication

    private func authenticate(on connection: any Connection, _ offered: PeerAPIVersions) {
        guard let login = security.login else {
            preconditionFailure("Authentication requires a SASL client configuration.")
        }
        do throws(ClientAuthenticationError) {
            var attempt = try login.begin(
                clientID: clientID, offered: offered[.saslAuthenticate], on: loop)
            let frame = try attempt.begin(correlationID: takeCorrelationID())
            state = .authenticating(connection, offered, attempt)
            connection.send([.bytes(frame)])
        } catch {
            failAuthentication(error)
        }
    }

    private func continueAuthentication(
        _ login: SASLClientAuthenticator, _ frame: SharedBytes, on connection: any Connection,
        _ offered: PeerAPIVersions
    ) {
        var login = login
        do throws(ClientAuthenticationError) {
            switch try login.received(frame, next: takeCorrelationID()) {
            case .send(let next):
                state = .authenticating(connection, offered, login)
                connection.send([.bytes(next)])
            case .requestToken(let request):
                state = .authenticating(connection, offered, login)
                try requestToken(request)
            case .authenticated(let renewal):
                reauthenticateAt = renewal.map { loop.now + $0 } ?? .distantFuture
                opened(connection, offered)
            }
        } catch {
            failAuthentication(error)
        }
    }

    private func requestToken(_ request: SASLTokenRequest) throws(ClientAuthenticationError) {
        if request.challenge == nil {
            tokenExchange = try security.login?.makeExchange(request.login, host: host)
        }
        guard let exchange = tokenExchange else { return }
        let peer = LoopBound(self, on: loop)
        exchange.evaluate(request.challenge ?? .empty) { [weak exchange] result in
            peer.post { [exchange] peer in
                // The connection may have closed, and another may be authenticating.
                if let exchange, peer.tokenExchange === exchange { peer.sendToken(result) }
            }
        }
    }

    private func sendToken(_ result: Result<SASLClientToken, LoginError>) {
        guard case .authenticating(let connection, let offered, var login) = state else { return }
        do throws(ClientAuthenticationError) {
            let token = try result.mapError { ClientAuthenticationError($0.description) }.get()
            let frame = try login.resume(
                with: token.bytes, isLast: token.isLast, next: takeCorrelationID())
            state = .authenticating(connection, offered, login)
            connection.send([.bytes(frame)])
        } catch {
            failAuthentication(error)
        }
    }

    private func failAuthentication(_ failure: ClientAuthenticationError) {
        security.login?.logFailure(failure, at: "\(host):\(port)")
        abandon(.authenticationFailed(failure))
        disconnected?(.closedLocally)
    }

    private func finish(_ frame: SharedBytes, _ correlationID: Int32) {
        guard let request = waiting.first, request.correlationID == correlationID,
            let version = request.sentVersion
        else {
            abandon(.undecodable(.invalidValue("correlationID")))
            return
        }
        waiting.removeFirst()
        traffic?.responseReceived(bytes: frame.count)
        backoff.responseReceived(after: loop.now - request.sentAt, requested: request.timeout)
        loop.cancelTimer(request.timer)
        request.finish(.success(frame), version)
    }

    public func drained(_ connection: any Connection) {}

    public func closed(_ connection: any Connection, _ reason: CloseReason) {
        if secondAttempt?.connection === connection { secondAttempt = nil }
        guard owns(connection) else { return }
        if isOpen, case .failed(let error) = reason, error.kind == .timedOut {
            backoff.connectionTimedOut()
        }
        endSetup()
        state = .idle
        security.logSecurityFailure(reason, to: host)
        failAll(.disconnected(reason))
        disconnected?(reason)
    }
}
