internal import CPlatform
internal import Glibc
internal import Model
internal import Platform
internal import Ports

extension TCPConnection {
    /// Starts connecting. The handler is always notified asynchronously, even if the result is known immediately.
    func beginConnecting(_ attempt: ConnectAttempt, handler: any ConnectionHandler) {
        self.handler = handler
        attempt.arm(on: network.loop, at: attempt.deadline) { self.lookUpTimedOut(attempt) }
        do throws(NetworkError) {
            let found = try Resolver.addresses(
                of: attempt.host, port: attempt.port, .numeric, operation: "connect")
            resolved(attempt, .success(found))
        } catch {
            // The host is not an IP literal, so resolve it on a worker thread. The callback captures only the attempt's
            // identity, because only this loop may access the attempt.
            let id = ObjectIdentifier(attempt)
            services.resolver.resolve(attempt.host, port: attempt.port) { result in
                self.network.loop.post {
                    guard case .connecting(let current) = self.phase else { return }
                    guard ObjectIdentifier(current) == id else { return }
                    self.resolved(current, result)
                }
            }
        }
    }

    private func lookUpTimedOut(_ attempt: ConnectAttempt) {
        finish(
            .failed(
                NetworkError(
                    .timedOut, operation: "connect", address: attempt.name,
                    reason: "DNS resolution timed out")))
    }

    private func resolved(
        _ attempt: ConnectAttempt, _ result: Result<[SocketAddress], NetworkError>
    ) {
        switch result {
        case .success(let addresses):
            attempt.hasAlternatives = addresses.count > 1
            attempt.addresses = services.failedAddresses.ordered(addresses)[...]
            tryNextAddress(attempt)
        case .failure(let error): finish(.failed(error))
        }
    }

    /// Tries the remaining addresses until a connect is in progress. Each address gets an equal share of the remaining
    /// time, so an unresponsive address leaves time for the others.
    private func tryNextAddress(_ attempt: ConnectAttempt) {
        while let address = attempt.addresses.popFirst() {
            do throws(Errno) {
                let begun = try Self.beginConnect(address, options)
                let raw = begun.raw
                socket = consume begun
                if attempt.hasAlternatives { unconfirmedAddress = address.text }
                watch = try network.loop.watch(raw, self)
                let now = network.loop.now
                let share = (attempt.deadline - now) / (attempt.addresses.count + 1)
                return attempt.arm(on: network.loop, at: now + share) {
                    self.attemptFailed(attempt, Errno(ETIMEDOUT))
                }
            } catch {
                socket = nil
                attempt.recordFailure(error)
            }
        }
        let failure = attempt.failure
        finish(
            .failed(
                failure
                    ?? NetworkError(
                        .unresolvable, operation: "connect", address: attempt.name,
                        reason: "The host name resolves to no address")))
    }

    private static func beginConnect(
        _ address: SocketAddress, _ options: SocketOptions
    ) throws(Errno) -> OwnedDescriptor {
        let socket = try OwnedDescriptor(opening: martlet_socket(address.family))
        try socket.set(options)
        // Prevent this socket's ephemeral port from blocking a listener that later binds the same port.
        try socket.set(SOL_SOCKET, SO_REUSEADDR, 1)
        socket.sendWithoutPacing(to: address)
        let code = unsafe address.withPointer {
            unsafe connect(socket.raw, $0, $1) == 0 ? 0 : errno
        }
        guard code == 0 || code == EINPROGRESS || code == EINTR else { throw Errno(code) }
        return socket
    }

    /// Handles the result of the non-blocking connect to the current address.
    func attemptEnded(_ attempt: ConnectAttempt, _ readiness: Readiness) {
        guard readiness.has(.writable) || readiness.has(.broken) else { return }
        let code = socket?.pendingError ?? 0
        guard code == 0 else { return attemptFailed(attempt, Errno(code)) }
        guard let ends = socketAddresses(), !SocketAddress.areSame(ends.local, ends.remote) else {
            // TCP self-connection: the kernel can pick an unused local target port as the source port. No process
            // listens on that port, so treat the connection as refused.
            return attemptFailed(attempt, Errno(ECONNREFUSED))
        }
        attempt.end(on: network.loop)
        peer = ends.remote.text
        isWritable = true
        startIdleTimer()
        guard options.tls == nil else {
            return beginHandshake(as: .client(host: attempt.host), until: attempt.deadline)
        }
        phase = .open
        handler?.connected(self)
        guard !isClosed else { return }
        if !queue.isEmpty { scheduleFlush() }
        if readiness.has(.readable) { ready(readiness.subtracting(.writable)) }
    }

    private func socketAddresses() -> (local: SocketAddress, remote: SocketAddress)? {
        guard let raw = socket?.raw else { return nil }
        guard let local = SocketAddress.local(of: raw) else { return nil }
        guard let remote = SocketAddress.remote(of: raw) else { return nil }
        return (local, remote)
    }

    /// Records that the current IP address failed, so that later connections try the host's other addresses first. Does
    /// nothing if the address has been confirmed to work.
    func recordAddressFailure() {
        guard let address = unconfirmedAddress.take() else { return }
        services.failedAddresses.recordFailure(of: address)
    }

    /// Counts the frames received from the current IP address, which is confirmed to work after the second frame. The
    /// first frame proves nothing: it is the ApiVersions response, which any node sends.
    func countTowardsConfirmation(frames count: Int) {
        unconfirmedFrameCount += count
        if unconfirmedFrameCount > 1 { unconfirmedAddress = nil }
    }

    private func attemptFailed(_ attempt: ConnectAttempt, _ errno: Errno) {
        guard case .connecting = phase else { return }
        attempt.recordFailure(errno)
        recordAddressFailure()
        dropSocket()
        tryNextAddress(attempt)
    }
}
