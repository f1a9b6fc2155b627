internal import Model
internal import Platform
internal import Ports

extension TCPConnection {
    /// Starts the TLS handshake, which must complete before any application data is exchanged.
    func beginHandshake(as role: TLSStream.Role, until deadline: Instant) {
        guard let context = options.tls as? OpenSSLContext, let raw = socket?.raw else {
            preconditionFailure("a TLS handshake requires an OpenSSLContext and a socket")
        }
        phase = .shakingHands
        guard let stream = TLSStream(context.loaded, role, socket: raw) else {
            return finish(.failed(handshakeFailure(.failed, "OpenSSL is out of memory")))
        }
        tls = stream
        handshakeTimer = network.loop.arm(at: deadline) { [self] in
            handshakeTimer = nil
            finish(.failed(handshakeFailure(.timedOut, "The handshake timed out")))
        }
        network.shakeHands(self)
    }

    private func handshakeFailure(_ kind: NetworkError.Kind, _ reason: String) -> NetworkError {
        NetworkError(kind, operation: "TLS handshake with", address: peer, reason: reason)
    }

    /// Takes the next step of the handshake.
    func shakeHands() {
        guard case .shakingHands = phase, let tls else { return }
        switch tls.shakeHands(with: peer) {
        case .goOn: becomeEncrypted()
        case .waitToRead, .waitToWrite: break
        case .ended: finish(reasonOfEnd(nil))
        case .failed(let error): finish(reasonOfEnd(error))
        }
    }

    /// Returns the close reason for a failed handshake. A server often disconnects without an alert when it cannot
    /// parse or rejects the handshake, so a client's error suggests a protocol mismatch.
    private func reasonOfEnd(_ error: NetworkError?) -> CloseReason {
        let isReset = error.map { $0.kind == .reset } ?? true
        guard isReset, tls?.isServer == false else {
            return error.map { .failed($0) } ?? .closedByPeer
        }
        return .failed(
            handshakeFailure(
                .reset,
                "The server closed the connection. If its listener is plaintext, set "
                    + "security.protocol to PLAINTEXT or SASL_PLAINTEXT"))
    }

    private func becomeEncrypted() {
        if let handshakeTimer { network.loop.disarm(handshakeTimer) }
        handshakeTimer = nil
        phase = .open
        if tls?.isServer == false { handler?.connected(self) }
        guard !isClosed else { return }
        if !queue.isEmpty { planFlush() }
        // OpenSSL may have buffered application data that arrived together with the handshake.
        isReadable = true
        readAll()
    }
}
