package import Bytes
internal import Configuration
package import Model
internal import Ports
internal import SASL
package import Security
internal import ServerCore
internal import Telemetry
internal import Wire

/// The identity and authentication state of a client, kept for the lifetime of its connection.
package struct ClientIdentity {
    /// The SASL state machine. Nil if the listener does not use SASL.
    package var login: ServerLogin?
    /// The principal, such as `User:ann`. Nil until authentication or the first request sets it.
    var principal: Identifier?
    /// True if the client authenticated with a delegation token.
    var isByToken = false
    /// The software name and version from the client's ApiVersions request (KIP-511).
    package var software = ClientSoftware.unknown
    /// False for a connection that was accepted over the limit (`ProvisionalConnections`).
    var countsTowardsLimit = true
}

/// SASL authentication, which a client must complete before the node serves its other requests.
extension ClientConnection {
    /// The authentication timeout. It prevents unauthenticated clients from holding connections open.
    static let loginLimit = Duration.seconds(30)

    /// True if the listener requires authentication and the client has not completed it.
    var isStranger: Bool {
        identity.login.map { $0.identity == nil } ?? false
    }

    /// Applies the request size limit and the timeout for unauthenticated clients. Called on SASL listeners only.
    func awaitLogin() {
        connection.setFrameLimit(server.context.node.logins.requestMaxBytes)
        connection.loop.arm(at: connection.loop.now + Self.loginLimit) { [weak self] in
            guard let self, self.isStranger else { return }
            self.endUnproven(
                "The client did not authenticate within \(Self.loginLimit.inMilliseconds) ms.")
        }
    }

    /// Returns true if the authentication state allows the request in `frame`. Otherwise this method consumes the frame
    /// as a raw SASL token, ignores it, or closes the connection.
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
        server.context.node.log.write(
            .warn, "authenticationFailed", peer: host,
            [
                "peer": peer, "listener": server.listener.name,
                "mechanism": login?.mechanismName ?? "none", "cause": cause,
            ])
    }

    /// Starts authentication with the mechanism from a SaslHandshake request, and returns the response's error code.
    package func beginLogin(_ mechanism: String, isFramed: Bool) -> ErrorCode {
        let nonce = LoginNonce.make { server.context.node.world.entropy.next() }
        let wasProved = identity.login?.identity != nil
        guard
            let error = identity.login?.handshake(
                mechanism, isFramed: isFramed, nonce: nonce, at: connection.loop.now)
        else { return .illegalSaslState }
        if error != .none, !wasProved {
            noteRefusal("The broker rejected the SASL mechanism \(mechanism).")
        }
        return error
    }

    /// Processes a SASL token from the client. Call this only while the state machine expects a token.
    package func received(token: SharedBytes) -> ServerLogin.Outcome {
        guard var login = identity.login,
            let door = server.context.node.logins.door(of: server.listener.name)
        else { preconditionFailure("A SASL token arrived on a listener without SASL.") }
        let isRenewal = login.isRenewing
        let outcome = login.received(
            token, server.connectionManager.knowledge(of: door), at: connection.loop.now)
        switch outcome {
        case .challenge: identity.login = login
        case .proved:
            identity.login = login
            guard let proven = login.identity else {
                preconditionFailure("An authenticated client must have an identity.")
            }
            identity.principal = proven.principal
            identity.isByToken = proven.isByToken
            connection.setFrameLimit(server.context.node.configuration.requestMaxBytes)
            server.connections.loginSucceeded(isRenewal: isRenewal)
        case .refused(_, let cause): noteRefusal(cause)
        }
        return outcome
    }

    /// Processes a SASL token that follows SaslHandshake v0. Tokens in both directions have no Kafka header, so a
    /// failure closes the connection without an error message.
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

    /// Sends the response to a failed authentication after a delay, and then closes the connection. The delay slows
    /// down password guessing (KIP-306).
    package func endLate(_ answer: @escaping () -> Void) {
        stopHearing()
        let delay = server.context.node.logins.refusalDelay
        connection.loop.arm(at: connection.loop.now + delay) { [weak self] in
            answer()
            self?.place(.close)
        }
    }
}

extension ServerLogin.Question {
    /// Classifies a request by the API key in the first two bytes of its frame.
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
