internal import Bytes
internal import Configuration
internal import Model
internal import Ports
internal import SASL
internal import Security
internal import Telemetry
internal import Wire

/// Who a client is, as long as its connection lives.
struct ClientIdentity {
    /// What it has proved; nil where nobody logs in.
    var login: ServerLogin?
    /// As `User:ann`; nil before anybody has asked.
    var principal: Identifier?
    /// It has logged in by a delegation token.
    var isByToken = false
    /// What ApiVersions told of its program (KIP-511).
    var software = ClientSoftware.unknown
    /// False for a connection that was accepted over the limit (`ProvisionalConnections`).
    var countsTowardsLimit = true
}

/// The login of a client, in front of all its requests.
extension ClientConnection {
    /// Who has not logged in by then goes: strangers shall not keep connections.
    static let loginLimit = Duration.seconds(30)

    /// Whether the client has still to log in.
    var isStranger: Bool {
        identity.login.map { $0.identity == nil } ?? false
    }

    /// The listener is one where clients log in.
    func awaitLogin() {
        connection.setFrameLimit(server.shard.node.logins.requestMaxBytes)
        connection.loop.arm(at: connection.loop.now + Self.loginLimit) { [weak self] in
            guard let self, self.isStranger else { return }
            self.endUnproven("no login within \(Self.loginLimit.inMilliseconds) ms")
        }
    }

    /// Whether a frame is a request that may be served. Others are dealt with here.
    func admits(_ frame: SharedBytes) -> Bool {
        guard !isRefused, let login = identity.login else { return false }
        guard !login.awaitsBareToken else {
            take(bareToken: frame)
            return false
        }
        switch login.verdict(on: ServerLogin.Question(frame), at: connection.loop.now) {
        case .served: return true
        case .expired:
            server.connections.sessionExpired()
            close()
        case .outOfTurn(let cause): endUnproven(cause)
        }
        return false
    }

    private func endUnproven(_ cause: String) {
        noteRefusal(cause)
        close()
    }

    private func noteRefusal(_ cause: String) {
        let host = PeerAddress.host(of: peer)
        let login = identity.login
        server.connections.loginFailed(isRenewal: login?.isRenewing ?? false)
        server.shard.node.log.write(
            .warn, "authenticationFailed", peer: host,
            [
                "peer": peer, "listener": server.listener.name,
                "mechanism": login?.mechanismName ?? "none", "cause": cause,
            ])
    }

    /// The client names its mechanism.
    func beginLogin(_ mechanism: String, isFramed: Bool) -> ErrorCode {
        let nonce = LoginNonce.make { server.shard.node.world.entropy.next() }
        let wasProved = identity.login?.identity != nil
        guard
            let error = identity.login?.handshake(
                mechanism, isFramed: isFramed, nonce: nonce, at: connection.loop.now)
        else { return .illegalSaslState }
        if error != .none, !wasProved { noteRefusal("SASL mechanism \(mechanism) is refused") }
        return error
    }

    /// The client sends a token; only while one is awaited.
    func received(token: SharedBytes) -> ServerLogin.Outcome {
        guard var login = identity.login,
            let door = server.shard.node.logins.door(of: server.listener.name)
        else { preconditionFailure("tokens come where clients log in") }
        let isRenewal = login.isRenewing
        let outcome = login.received(
            token, server.shard.knowledge(of: door), at: connection.loop.now)
        switch outcome {
        case .challenge: identity.login = login
        case .proved:
            identity.login = login
            guard let proven = login.identity else { preconditionFailure("it is proved") }
            identity.principal = proven.principal
            identity.isByToken = proven.isByToken
            connection.setFrameLimit(server.shard.node.configuration.requestMaxBytes)
            server.connections.loginSucceeded(isRenewal: isRenewal)
        case .refused(_, let cause): noteRefusal(cause)
        }
        return outcome
    }

    /// So clients send tokens after a handshake of version 0: without a header, and they are answered likewise. A
    /// refusal has no words there.
    private func take(bareToken token: SharedBytes) {
        switch received(token: token) {
        case .challenge(let answer), .proved(let answer, _):
            var writer = ByteWriter(capacity: answer.count + 4)
            writer.int32(Int32(answer.count))
            writer.bytes(answer)
            place(.pieces([.bytes(writer.finish())]))
        case .refused: endLate {}
        }
    }

    /// The login is refused: the client hears it late, so that guessing takes time, and the connection ends (KIP-306).
    func endLate(_ answer: @escaping () -> Void) {
        stopHearing()
        let delay = server.shard.node.logins.refusalDelay
        connection.loop.arm(at: connection.loop.now + delay) { [weak self] in
            answer()
            self?.place(.close)
        }
    }
}

extension ServerLogin.Question {
    /// A request begins with the number of its API.
    fileprivate init(_ frame: SharedBytes) {
        guard frame.count >= 2 else {
            self = .other
            return
        }
        switch ApiKey(rawValue: frame.integer(at: 0)) {
        case .apiVersions: self = .versions
        case .saslHandshake: self = .handshake
        case .saslAuthenticate: self = .token
        default: self = .other
        }
    }
}
