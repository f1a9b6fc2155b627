internal import Bytes
internal import Ports
internal import ServerCore
package import Wire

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

    /// Returns the budget to which the request in `frame` is charged.
    ///
    /// On a controller listener the API selects the budget, because a broker sends both its own requests and the
    /// requests of its clients.
    func requestBudget(for frame: SharedBytes) -> RequestBudget {
        guard server.listener.kind == .controller else {
            return peerReserve?.requests ?? server.budget
        }
        let isInternal =
            frame.count >= 2 && ApiKey(rawValue: frame.integer(at: 0)).isInternalControllerRequest
        return isInternal ? server.context.node.controllerPeerRequestBudget : server.budget
    }

    /// Returns a copy of `frame` if the frame may be a slice of the loop's read buffer.
    static func detachedIfSmall(_ frame: SharedBytes) -> SharedBytes {
        frame.count <= Framing.largeFrameThreshold ? frame.detached() : frame
    }

    /// Returns true if the budget allows the request in `frame` to start.
    func hasRequestMemory(for frame: SharedBytes, inFlight: Int) -> Bool {
        (frame.count <= Self.smallRequestBytesMax && inFlight < Self.smallRequestsMax)
            || !requestBudget(for: frame).isFull
    }

    /// Returns true if the budgets allow the connection to read. Otherwise queues the connection for memory.
    ///
    /// The connection of another node is read even if its budget is full, so that its small requests can start. So is
    /// every connection to a controller listener, because only a complete request shows which budget applies.
    func hasMemoryToRead() -> Bool {
        if partialFrame?.isCharged == true { return true }
        let readsWhileFull = mayBeFromNode || server.listener.kind == .controller
        return (readsWhileFull || !waitForMemory(in: server.budget)) && admitPartialFrame()
    }

    /// Queues the connection for memory and returns true, or returns false if the budget has memory now.
    func waitForMemory(in budget: RequestBudget) -> Bool {
        guard !isWaitingForMemory else { return true }
        guard !isClosed, budget.isFull else { return false }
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

extension ApiKey {
    /// True for the APIs with which the quorum and the brokers use a controller on their own behalf.
    package var isInternalControllerRequest: Bool {
        switch self {
        case .fetch, .fetchSnapshot, .vote, .beginQuorumEpoch, .endQuorumEpoch, .updateRaftVoter,
            .brokerRegistration, .brokerHeartbeat, .controllerRegistration, .alterPartition,
            .allocateProducerIds, .assignReplicasToDirs, .reportDeletedTopics, .commitMirrorChange:
            true
        default: false
        }
    }
}
