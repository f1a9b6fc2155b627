internal import Model
internal import Platform
internal import Ports

extension TCPConnection {
    /// Starts the TLS handshake, which must complete before any application data is exchanged.
    func beginHandshake(as role: TLSStream.Role, until deadline: Instant) {
        guard let context = options.tls as? OpenSSLContext, let raw = socket?.raw else {
            preconditionFailure("a TLS handshake requires an OpenSSLContext and a socket")
        }
        phase = .handshaking
        guard let stream = TLSStream(context.loaded, role, socket: raw) else {
            return finish(.failed(handshakeFailure(.failed, "OpenSSL is out of memory")))
        }
        tls = stream
        handshakeTimer = network.loop.scheduleTimer(at: deadline) { [self] in
            handshakeTimer = nil
            finish(.failed(handshakeFailure(.timedOut, "The handshake timed out")))
        }
        network.scheduleHandshakeStep(self)
    }

    private func handshakeFailure(_ kind: NetworkError.Kind, _ reason: String) -> NetworkError {
        NetworkError(kind, operation: "TLS handshake with", address: peer, reason: reason)
    }

    /// Runs the next step of the TLS handshake.
    func continueHandshake() {
        guard case .handshaking = phase, let tls else { return }
        switch tls.continueHandshake(with: peer) {
        case .proceed: completeHandshake()
        case .waitToRead, .waitToWrite: break
        case .ended: finish(handshakeCloseReason(nil))
        case .failed(let error): finish(handshakeCloseReason(error))
        }
    }

    /// Returns the close reason for a failed handshake. A server often disconnects without an alert when it cannot
    /// parse or rejects the handshake, so a client's error suggests a protocol mismatch.
    private func handshakeCloseReason(_ error: NetworkError?) -> CloseReason {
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

    private func completeHandshake() {
        if let handshakeTimer { network.loop.cancelTimer(handshakeTimer) }
        handshakeTimer = nil
        phase = .open
        if tls?.isServer == false { handler?.connected(self) }
        guard !isClosed else { return }
        if !queue.isEmpty { scheduleFlush() }
        // OpenSSL may have buffered application data that arrived together with the handshake.
        isReadable = true
        readAll()
    }
}
