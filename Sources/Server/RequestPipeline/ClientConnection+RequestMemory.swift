internal import Bytes
internal import Ports
internal import ServerCore

/// The admission of a connection's requests to a `RequestBudget`.
extension ClientConnection {
    /// The size in bytes up to which a request may start although the budget is full. Handshakes, heartbeats and the
    /// fetches of idle followers are smaller.
    static let smallRequestBytesMax = 1 << 10
    /// The number of requests in flight below which a small request may start although the budget is full. A follower
    /// has up to two fetches in flight.
    static let smallRequestsMax = 2

    /// True if the peer is another node or claims to be one.
    var mayBeFromNode: Bool {
        isFromNode ?? (identity.software.name == PeerAPIVersions.softwareName)
    }

    /// The reserve that this connection uses instead of the clients' budgets, or nil if the peer is a client.
    var peerReserve: PeerReserve? {
        mayBeFromNode
            ? server.context.node.peerReserve(isVerified: identity.isVerifiedFollower) : nil
    }

    /// The budget to which this connection's requests are charged, or nil on a controller listener.
    var requestBudget: RequestBudget? {
        guard let clientBudget = server.budget else { return nil }
        return peerReserve?.requests ?? clientBudget
    }

    /// Returns a copy of `frame` if the frame may be a slice of the loop's read buffer.
    static func detachedIfSmall(_ frame: SharedBytes) -> SharedBytes {
        frame.count <= Framing.largeFrameThreshold ? frame.detached() : frame
    }

    /// Returns true if the budget allows the request in `frame` to start.
    func hasRequestMemory(for frame: SharedBytes, inFlight: Int) -> Bool {
        (frame.count <= Self.smallRequestBytesMax && inFlight < Self.smallRequestsMax)
            || requestBudget?.isFull != true
    }

    /// Returns true if the budgets allow the connection to read. Otherwise queues the connection for memory.
    ///
    /// The connection of another node is read even if its budget is full, so that its small requests can start.
    func hasMemoryToRead() -> Bool {
        if partialFrame?.isCharged == true { return true }
        return (mayBeFromNode || !waitForRequestMemory()) && admitPartialFrame()
    }

    /// Queues the connection for memory and returns true, or returns false if the budget has memory now.
    func waitForRequestMemory() -> Bool {
        guard !isWaitingForMemory else { return true }
        guard !isClosed, let budget = requestBudget, budget.isFull else { return false }
        let bound = LoopBound(self, on: connection.loop)
        isWaitingForMemory = budget.enqueueWaiter {
            bound.post { client in
                client.resumeAfterWaitingForMemory()
                // Resume the next connection only after the read that this connection may have started.
                client.connection.loop.post { budget.resumeNextWaiter() }
            }
        }
        return isWaitingForMemory
    }

    /// Releases the request memory of a closed connection.
    ///
    /// A budget's queue retains a waiting connection. Such a connection keeps its slot until the queue releases it, so
    /// that the connection limit also bounds the queue.
    func releaseRequestMemory() {
        if !isWaitingForMemory, partialFrame?.state != .waiting { identity.slot = nil }
        partialFrameCompleted()
        releaseCompletedFrame()
    }
}
