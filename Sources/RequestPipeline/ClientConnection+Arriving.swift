internal import Model
package import Ports
internal import ServerCore
internal import Telemetry

/// A large request frame that has been received only in part.
struct Arrival {
    /// The time after which a partial frame closes its connection if other requests are waiting for memory. A client's
    /// own request timeout has expired by then.
    static let patience = Duration.seconds(30)

    /// The largest frame that bypasses the budget on a connection that may be a node's but has not proven it.
    static let unprovenMax = 1 << 20

    let byteCount: Int
    let began: Instant
    /// True if the frame is charged to the budget. False while the connection is queued for memory.
    var isCounted = false
}

/// Memory accounting for partial frames, which have a separate `RequestBudget`. A frame that has been admitted can
/// always finish, unless it exceeds `Arrival.patience` while other connections wait for memory.
extension ClientConnection {
    package func began(frameOf byteCount: Int, on connection: any Connection) {
        guard !isClosed, !isExempt(frameOf: byteCount), let budget = server.arrivals else { return }
        arrival = Arrival(byteCount: byteCount, began: connection.loop.now)
        if !budget.isFull || !standInLine(for: budget) { countArrival(in: budget) }
        watchArrivals()
        regulate()
    }

    /// Whether a frame bypasses the budget. Any client can send a node's software name, which therefore exempts only
    /// small frames. Small frames on a controller listener never wait, so the quorum does not depend on the budget.
    private func isExempt(frameOf byteCount: Int) -> Bool {
        guard byteCount <= Arrival.unprovenMax else { return isNodes == true }
        return mayBeNodes || server.listener.kind == .controller
    }

    private func standInLine(for budget: RequestBudget) -> Bool {
        let bound = LoopBound(self, on: connection.loop)
        return budget.standInLine { bound.post { $0.letArrivalIn(by: budget) } }
    }

    private func countArrival(in budget: RequestBudget) {
        guard let arrival, !arrival.isCounted else { return }
        budget.take(arrival.byteCount)
        self.arrival?.isCounted = true
    }

    private func letArrivalIn(by budget: RequestBudget) {
        countArrival(in: budget)
        budget.letNextIn()
        regulate()
    }

    /// Releases the memory of the partial frame. Called when the frame is complete or the connection has closed.
    func arrivalEnded() {
        guard let arrival else { return }
        self.arrival = nil
        if arrival.isCounted { server.arrivals?.give(arrival.byteCount) }
    }

    /// Arms the timeout check. All frames of a connection share one timer, because most frames complete quickly.
    private func watchArrivals() {
        guard !isWatchingArrivals, let arrival else { return }
        isWatchingArrivals = true
        let end = max(
            arrival.began + Arrival.patience, connection.loop.now + Arrival.patience / 8)
        connection.loop.arm(at: end) { [weak self] in self?.lookAtArrival() }
    }

    private func lookAtArrival() {
        isWatchingArrivals = false
        guard !isClosed, let arrival else { return }
        let isOverdue = connection.loop.now - arrival.began >= Arrival.patience
        guard arrival.isCounted, isOverdue, server.arrivals?.isFull == true else {
            return watchArrivals()
        }
        server.connections.requestRefused()
        server.context.node.log.write(
            .warn, "partialRequestTimedOut", peer: PeerAddress.host(of: peer),
            [
                "peer": peer, "bytes": arrival.byteCount,
                "cause": "The client did not finish sending the request in time, and other "
                    + "requests are waiting for its memory.",
            ])
        close()
    }
}
