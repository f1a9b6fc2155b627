internal import Model
internal import Ports

extension SimulatedConnection {
    /// Starts TCP keepalive probes if `SocketOptions.silenceLimit` is set.
    func startAsking() {
        guard let limit = options.silenceLimit else { return }
        askAgain(limit, heardAt: time.now)
    }

    private func askAgain(_ limit: Duration, heardAt: Instant) {
        time.schedule(after: .seconds(1)) { [self] in
            guard process.isAlive, !isClosed else { return }
            guard isPeerReached else {
                guard time.now - heardAt < limit else {
                    return failLater(.timedOut, "Connection timed out")
                }
                return askAgain(limit, heardAt: heardAt)
            }
            // Reset the connection only if the peer has no FIN or RST still in flight.
            guard let remote, !remote.isDone else {
                return failLater(.reset, "Connection reset by peer")
            }
            askAgain(limit, heardAt: time.now)
        }
    }
}
