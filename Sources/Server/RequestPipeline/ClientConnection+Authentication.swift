package import Bytes
internal import Configuration
package import Model
internal import Ports
internal import SASL
package import ServerCore
internal import Telemetry
internal import Wire

/// The identity and authentication state of a client, kept for the lifetime of its connection.
package struct ClientIdentity {
    /// The SASL state machine. Nil if the listener does not use SASL.
    package var login: SASLServerAuthenticator?
    /// The principal, such as `User:ann`. Nil until authentication or the first request sets it.
    var principal: Identifier?
    /// True if the client authenticated with a delegation token.
    var isTokenAuthenticated = false
    /// The software name and version from the client's ApiVersions request (KIP-511).
    package var software = ClientSoftware.unknown
    /// False for a connection that was accepted over the limit (`ProvisionalConnections`).
    var countsTowardsLimit = true
    /// True if the broker-wide limits have admitted the connection. Its listener can become exempt from them later.
    var countsTowardsBrokerLimit = false
    /// The connection's place in the node's connection count or in a `PeerReserve`.
    var slot: ConnectionCounter.Slot?
    /// The version of the listener's TLS settings (`TLSAcceptance.generation`) at the time when the listener accepted
    /// the connection. Nil without TLS.
    var tlsGeneration: Int?
    /// True if the peer has sent a Fetch request with the current epoch of a registered broker.
    package var isVerifiedFollower = false
}

/// SASL authentication, which a client must complete before the node serves its other requests.
extension ClientConnection {
    /// The authentication timeout. It prevents unauthenticated clients from holding connections open.
    static let authenticationTimeout = Duration.seconds(30)

    /// True if the listener requires authentication and the client has not completed it.
    var isUnauthenticated: Bool {
        identity.login.map { $0.identity == nil } ?? false
    }

    /// Applies the request size limit and the timeout for unauthenticated clients. Called on SASL listeners only.
    func awaitAuthentication() {
        let node = server.context.node
        connection.setFrameLimit(min(node.authConfig.requestMaxBytes, node.requestSizeMax))
        connection.loop.scheduleTimer(at: connection.loop.now + Self.authenticationTimeout) {
            [weak self] in
            guard let self, self.isUnauthenticated else { return }
            self.closeUnauthenticated(
                "The client did not authenticate within \(Self.authenticationTimeout.inMilliseconds) ms."
            )
        }
    }

    /// Returns true if the authentication state allows the request in `frame`. Otherwise this method consumes the frame
    /// as a raw SASL token, ignores it, or closes the connection.
    func checkAuthenticationState(_ frame: SharedBytes) -> Bool {
        guard !hasFailedAuthentication, let login = identity.login else { return false }
        guard !login.awaitsRawToken else {
            process(rawToken: frame)
            return false
        }
        switch login.decision(
            on: SASLServerAuthenticator.RequestKind(frame), at: connection.loop.now)
        {
        case .allowed: return true
        case .expired:
            server.listenerMetrics.sessionExpired()
            close()
        case .illegalState(let cause): closeUnauthenticated(cause)
        }
        return false
    }

    private func closeUnauthenticated(_ cause: String) {
        recordAuthenticationFailure(cause)
        close()
    }

    private func recordAuthenticationFailure(_ cause: String) {
        let host = PeerAddress.host(of: peer)
        let login = identity.login
        server.listenerMetrics.authenticationFailed(
            isReauthentication: login?.isReauthenticating ?? false)
        server.context.node.log.write(
            .warn, "authenticationFailed", peer: host,
            [
                "peer": peer, "listener": server.listener.name,
                "mechanism": login?.mechanismName ?? "none", "cause": cause,
            ])
    }

    /// The current SASL settings of the connection's listener, or nil if it has none or has been removed.
    private var listenerAuthConfig: NodeAuthConfig.ListenerAuthConfig? {
        server.context.node.authConfig.serverConfig(of: server.listener.name)
    }

    /// Starts authentication with the mechanism from a SaslHandshake request, and returns the response's error code.
    package func beginAuthentication(_ mechanism: String, isFramed: Bool) -> ErrorCode {
        let nonce = SASLNonce.make { server.context.node.world.entropy.next() }
        let wasAuthenticated = identity.login?.identity != nil
        // Use the current settings, so that a client cannot renew its session with a revoked password or mechanism.
        guard let current = listenerAuthConfig else { return .illegalSaslState }
        identity.login?.config = current.saslSettings
        guard
            let error = identity.login?.handshake(
                mechanism, isFramed: isFramed, nonce: nonce, at: connection.loop.now)
        else { return .illegalSaslState }
        if error != .none, !wasAuthenticated {
            recordAuthenticationFailure("The broker rejected the SASL mechanism \(mechanism).")
        }
        return error
    }

    /// Processes a SASL token from the client. Call this only while the state machine expects a token.
    ///
    /// `completion` runs once, on this loop. It runs later if the token needs Kerberos or unknown signing keys.
    package func process(
        token: SharedBytes, completion: @escaping (SASLServerAuthenticator.Outcome) -> Void
    ) {
        guard let authConfig = listenerAuthConfig else {
            let cause = "The listener has been removed."
            return completion(.rejected(clientMessage: cause, cause: cause))
        }
        let mechanism = identity.login?.pendingMechanism
        if mechanism == .gssapi, let kerberos = authConfig.kerberos {
            return process(token: token, with: kerberos, completion: completion)
        }
        let verify = { [self] in
            let context = server.connectionManager.authenticationContext(of: authConfig)
            completion(advanceAuthentication { $0.received(token, context, at: $1) })
        }
        guard mechanism == .oauthBearer, let keys = authConfig.keys else { return verify() }
        let resume = LoopBound({ [self] in resumeAfterToken(verify) }, on: connection.loop)
        isProcessingToken = keys.refreshIfKeyIsUnknown(in: token, at: connection.loop.now) {
            resume.post { $0() }
        }
        if !isProcessingToken { verify() }
    }

    private func process(
        token: SharedBytes, with kerberos: KerberosServerConfig,
        completion: @escaping (SASLServerAuthenticator.Outcome) -> Void
    ) {
        let finish = { [self] (result: Result<KerberosServerStep, LoginError>) in
            // Clients do not retry a failed authentication, so an overloaded node disconnects them instead.
            if case .failure(let error) = result, error.isRetriable { close() }
            let (step, wallTime) = (kerberos.step(for: result), connection.loop.wallTime)
            resumeAfterToken {
                completion(advanceAuthentication { $0.evaluated(step, wallTime: wallTime, at: $1) })
            }
        }
        let resume = LoopBound(finish, on: connection.loop)
        isProcessingToken = true
        kerberosExchange = kerberosExchange ?? kerberos.makeExchange()
        kerberosExchange?.evaluate(token) { result in resume.post { $0(result) } }
    }

    private func resumeAfterToken(_ finish: () -> Void) {
        isProcessingToken = false
        finish()
        if !isClosed { updateFlowControl() }
    }

    /// Passes one event to the SASL state machine and applies the outcome to the connection.
    private func advanceAuthentication(
        _ event: (inout SASLServerAuthenticator, Instant) -> SASLServerAuthenticator.Outcome
    ) -> SASLServerAuthenticator.Outcome {
        guard var login = identity.login else {
            preconditionFailure("A SASL token arrived on a listener without SASL.")
        }
        let isReauthentication = login.isReauthenticating
        let outcome = event(&login, connection.loop.now)
        switch outcome {
        case .challenge: identity.login = login
        case .authenticated:
            kerberosExchange = nil
            identity.login = login
            guard let authenticated = login.identity else {
                preconditionFailure("An authenticated client must have an identity.")
            }
            identity.principal = authenticated.principal
            identity.isTokenAuthenticated = authenticated.isTokenAuthenticated
            connection.setFrameLimit(server.context.node.requestSizeMax)
            server.listenerMetrics.authenticationSucceeded(isReauthentication: isReauthentication)
        case .rejected(_, let cause): recordAuthenticationFailure(cause)
        }
        return outcome
    }

    /// Processes a SASL token that follows SaslHandshake v0. Tokens in both directions have no Kafka header, so a
    /// failure closes the connection without an error message.
    private func process(rawToken token: SharedBytes) {
        process(token: token) { [self] outcome in
            switch outcome {
            case .challenge(let reply), .authenticated(let reply, _):
                // As in Kafka, GSSAPI has no final server message without a Kafka header.
                if case .authenticated = outcome,
                    identity.login?.mechanismName == SASLMechanism.gssapi.name
                {
                    return
                }
                var writer = ByteWriter(capacity: reply.count + 4)
                writer.int32(Int32(reply.count))
                writer.bytes(reply)
                enqueueOutput(.pieces([.bytes(writer.finish())]))
            case .rejected: closeAfterAuthenticationDelay {}
            }
        }
    }

    /// Sends the response to a failed authentication after a delay, and then closes the connection. The delay slows
    /// down password guessing (KIP-306).
    package func closeAfterAuthenticationDelay(_ reply: @escaping () -> Void) {
        stopReading()
        let delay = server.context.node.authConfig.failedAuthenticationDelay
        connection.loop.scheduleTimer(at: connection.loop.now + delay) { [weak self] in
            reply()
            self?.enqueueOutput(.close)
        }
    }
}

extension SASLServerAuthenticator.RequestKind {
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
