internal import Model
internal import Ports

extension SimulatedConnection {
    /// Starts TCP keepalive probes if `SocketOptions.keepaliveTimeout` is set.
    func startKeepalive() {
        guard let limit = options.keepaliveTimeout else { return }
        scheduleKeepaliveProbe(limit, receivedAt: time.now)
    }

    private func scheduleKeepaliveProbe(_ limit: Duration, receivedAt: Instant) {
        time.schedule(after: .seconds(1)) { [self] in
            guard process.isAlive, !isClosed else { return }
            guard isPeerReachable else {
                guard time.now - receivedAt < limit else {
                    return failLater(.timedOut, "Connection timed out")
                }
                return scheduleKeepaliveProbe(limit, receivedAt: receivedAt)
            }
            // Reset the connection only if the peer has no FIN or RST still in flight.
            guard let remote, !remote.isDone else {
                return failLater(.reset, "Connection reset by peer")
            }
            scheduleKeepaliveProbe(limit, receivedAt: time.now)
        }
    }
}
