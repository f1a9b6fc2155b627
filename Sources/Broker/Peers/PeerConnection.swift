internal import Bytes
internal import Model
internal import Ports
internal import SASL
internal import Wire
internal import WireMessages

/// Why a request to another node has no answer.
enum PeerError: Error, Equatable {
    case disconnected(CloseReason)
    case timedOut
    case undecodable(DecodeError)
    case unencodable(EncodeError)
    /// The other node offers none of the versions that this one can use.
    case unsupportedVersion(ApiKey)
    /// The other node does not let this one in.
    case notLoggedIn(LoginFailure)
    /// The address leads to another node or cluster than the expected one.
    case wrongPeer(NodeIdentity.Mismatch)
    /// `inFlightMax` requests wait already.
    case tooManyRequests
}

/// This node's requests to one other node, over one connection that is made when first needed and made
/// anew after it broke. Lives on one loop.
///
/// The first question on each connection is which versions the other side speaks: it may be of another build,
/// and may have become one since the last connection. Requests wait for that answer and go out in the newest
/// version both sides have.
///
/// Where the other side wants to know who comes, the connection logs in then, and anew before its session ends;
/// requests wait meanwhile.
///
/// Requests are answered in order. When the connection ends, every request in flight fails with
/// `.disconnected`; whether the peer acted on it is unknown, so callers retry only what may be repeated.
final class PeerConnection {
    /// Requests that may wait for an answer at once.
    static let inFlightMax = 1_000
    /// A link that was cut for longer has cost its connections, so that nobody waits, when it is healed,
    /// for a kernel that sends again ever more rarely, or for an answer that is lost.
    static let silenceLimit = Duration.seconds(5)

    let host: String
    let port: UInt16
    private let loop: any Loop
    private let transport: any Transport
    private let clientID: String
    private let security: PeerSecurity
    private let options: SocketOptions
    /// Called when an established connection, or an attempt, ends.
    var disconnected: ((CloseReason) -> Void)?
    /// Called when a connection has told what the other side speaks.
    var negotiated: ((PeerVersions) -> Void)?

    private enum State {
        case idle
        case connecting(any Connection)
        /// Asked in this version what the other side speaks.
        case asking(any Connection, correlationID: Int32, version: Int16)
        case loggingIn(any Connection, PeerVersions, ClientLogin)
        case open(any Connection, PeerVersions)
    }
    /// When the session is to be renewed.
    private var renewalAt = Instant.distantFuture
    private var state = State.idle
    private var waiting: [InFlight] = []
    private var nextCorrelationID: Int32 = 0

    private struct InFlight {
        let correlationID: Int32
        let key: ApiKey
        let versions: ClosedRange<Int16>
        let timer: TimerID
        let encode: (Int16) throws(EncodeError) -> SharedBytes
        let finish: (Result<SharedBytes, PeerError>, Int16) -> Void
        /// In which version it was sent; nil while it waits.
        var sentIn: Int16?
    }

    init(
        host: String, port: UInt16, clientID: String, loop: any Loop, transport: any Transport,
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
            receiveBufferBytes: receiveBufferBytes, silenceLimit: Self.silenceLimit,
            connectTimeout: .seconds(2))
    }

    var isOpen: Bool {
        if case .open = state { true } else { false }
    }

    /// Sends `request` in the newest of `versions` that the other side offers; `completion` runs on this loop
    /// exactly once.
    func send<Request: RequestMessage>(
        _ request: Request, versions: ClosedRange<Int16>, timeout: Duration,
        completion: @escaping (Result<Request.Response, PeerError>) -> Void
    ) {
        guard waiting.count < Self.inFlightMax else {
            completion(.failure(.tooManyRequests))
            return
        }
        let correlationID = takeCorrelationID()
        let timer = loop.arm(at: loop.now + timeout) { self.timedOut(correlationID) }
        let clientID = clientID
        waiting.append(
            InFlight(
                correlationID: correlationID, key: Request.apiKey, versions: versions, timer: timer
            ) { (version) throws(EncodeError) in
                try encodeRequest(
                    request, version: version, correlationID: correlationID, clientID: clientID)
            } finish: { result, version in
                completion(result.flatMap { Self.decode($0, version) })
            })
        switch state {
        case .idle:
            state = .connecting(
                transport.connect(host: host, port: port, options: options, on: loop, handler: self)
            )
        case .connecting, .asking, .loggingIn: break
        case .open(let connection, let offered):
            if loop.now < renewalAt {
                sendWaiting(on: connection, offered)
            } else {
                logIn(on: connection, offered)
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

    /// Sends what waits for the versions; what cannot be sent fails and is gone.
    private func sendWaiting(on connection: any Connection, _ offered: PeerVersions) {
        var frames: [OutgoingPiece] = []
        var refused: [(request: InFlight, error: PeerError)] = []
        // What was sent before stands in front.
        var index = (waiting.lastIndex { $0.sentIn != nil } ?? -1) + 1
        while index < waiting.count {
            switch Self.frame(of: waiting[index], offered) {
            case .success(let (frame, version)):
                waiting[index].sentIn = version
                frames.append(.bytes(frame))
                index += 1
            case .failure(let error):
                refused.append((waiting.remove(at: index), error))
            }
        }
        if !frames.isEmpty { connection.send(frames) }
        for (request, error) in refused {
            loop.disarm(request.timer)
            request.finish(.failure(error), request.versions.lowerBound)
        }
    }

    private static func frame(
        of request: InFlight, _ offered: PeerVersions
    ) -> Result<(SharedBytes, Int16), PeerError> {
        guard let version = offered.best(of: request.versions, for: request.key) else {
            return .failure(.unsupportedVersion(request.key))
        }
        do throws(EncodeError) {
            return .success((try request.encode(version), version))
        } catch {
            return .failure(.unencodable(error))
        }
    }

    private func timedOut(_ correlationID: Int32) {
        guard waiting.contains(where: { $0.correlationID == correlationID }) else { return }
        // Answers come in order: one that does not come blocks all behind it, so the connection goes.
        abandon(.timedOut)
    }

    /// Fails what is in flight and forgets the connection.
    func close() { abandon(.disconnected(.closedLocally)) }

    private func abandon(_ error: PeerError) {
        current?.close(discarding: true)
        state = .idle
        failAll(error)
    }

    private func failAll(_ error: PeerError) {
        let failed = waiting
        waiting = []
        for request in failed {
            loop.disarm(request.timer)
            request.finish(.failure(error), request.versions.lowerBound)
        }
    }

    private var current: (any Connection)? {
        switch state {
        case .idle: nil
        case .connecting(let own), .asking(let own, _, _), .loggingIn(let own, _, _),
            .open(let own, _):
            own
        }
    }

    private func owns(_ connection: any Connection) -> Bool { current === connection }
}

extension PeerConnection: ConnectionHandler {
    func connected(_ connection: any Connection) {
        guard owns(connection) else { return }
        ask(connection, PeerVersions.newestQuestion)
    }

    private func ask(_ connection: any Connection, _ version: Int16) {
        let correlationID = takeCorrelationID()
        state = .asking(connection, correlationID: correlationID, version: version)
        connection.send([
            .bytes(
                PeerVersions.question(
                    version, correlationID: correlationID, clientID: clientID))
        ])
    }

    func received(_ frames: [SharedBytes], on connection: any Connection) {
        for frame in frames where owns(connection) {
            guard frame.count >= 4 else {
                abandon(.undecodable(.invalidValue("correlationID")))
                return
            }
            let correlationID = frame.integer(at: 0, as: Int32.self)
            if case .asking(_, let asked, let version) = state, correlationID == asked {
                answered(PeerVersions.read(frame, to: version), on: connection)
            } else if case .loggingIn(_, let offered, let login) = state,
                correlationID == login.correlationID
            {
                goOn(login, frame, on: connection, offered)
            } else {
                finish(frame, correlationID)
            }
        }
    }

    private func answered(_ answer: PeerVersions.Answer, on connection: any Connection) {
        switch answer {
        case .versions(let offered):
            if let mismatch = security.verify(offered.identity, host: host, port: port) {
                // The next request resolves the name again.
                abandon(.wrongPeer(mismatch))
                disconnected?(.closedLocally)
                return
            }
            guard security.login == nil else { return logIn(on: connection, offered) }
            opened(connection, offered)
        case .askAgain(let version): ask(connection, version)
        case .unusable(let error): abandon(.undecodable(error))
        }
    }

    private func opened(_ connection: any Connection, _ offered: PeerVersions) {
        state = .open(connection, offered)
        // A response holds at least one whole batch, and only the leader's settings limit the size of a batch.
        connection.setFrameLimit(Int(Int32.max))
        negotiated?(offered)
        sendWaiting(on: connection, offered)
    }

    // MARK: Logging in

    private func logIn(on connection: any Connection, _ offered: PeerVersions) {
        guard let login = security.login else {
            preconditionFailure("only who may log in does")
        }
        do throws(LoginFailure) {
            var attempt = try login.begin(
                clientID: clientID, offered: offered[.saslAuthenticate], on: loop)
            let frame = try attempt.begin(correlationID: takeCorrelationID())
            state = .loggingIn(connection, offered, attempt)
            connection.send([.bytes(frame)])
        } catch {
            notLetIn(error)
        }
    }

    private func goOn(
        _ login: ClientLogin, _ frame: SharedBytes, on connection: any Connection,
        _ offered: PeerVersions
    ) {
        var login = login
        do throws(LoginFailure) {
            switch try login.received(frame, next: takeCorrelationID()) {
            case .send(let next):
                state = .loggingIn(connection, offered, login)
                connection.send([.bytes(next)])
            case .proved(let renewal):
                renewalAt = renewal.map { loop.now + $0 } ?? .distantFuture
                opened(connection, offered)
            }
        } catch {
            notLetIn(error)
        }
    }

    private func notLetIn(_ failure: LoginFailure) {
        security.login?.failed(failure, at: "\(host):\(port)")
        abandon(.notLoggedIn(failure))
        disconnected?(.closedLocally)
    }

    private func finish(_ frame: SharedBytes, _ correlationID: Int32) {
        guard let request = waiting.first, request.correlationID == correlationID,
            let version = request.sentIn
        else {
            abandon(.undecodable(.invalidValue("correlationID")))
            return
        }
        waiting.removeFirst()
        loop.disarm(request.timer)
        request.finish(.success(frame), version)
    }

    func drained(_ connection: any Connection) {}

    func closed(_ connection: any Connection, _ reason: CloseReason) {
        guard owns(connection) else { return }
        state = .idle
        security.ended(reason, to: host)
        failAll(.disconnected(reason))
        disconnected?(reason)
    }
}
