public import Model

/// The timeouts in effect, and the measurements that extend them (`TimeoutBackoff`).
///
/// Timeouts only ever become longer than configured. Broker leases rely on that: a follower never campaigns sooner
/// than the configured fetch timeout allows.
extension Raft {
    /// Returns true if this node is a follower and its fetch timeout has expired.
    ///
    /// An observer cannot react to the timeout by starting an election. For an observer, the result can therefore stay
    /// true until it discovers another leader.
    public func hasFetchTimedOut(at now: Instant) -> Bool {
        guard case .follower(let state) = role else { return false }
        return state.fetchDeadline <= now
    }

    /// The time currently added to the configured timeouts. Zero in a healthy quorum.
    public var timeoutExtension: Duration { backoff.timeoutExtension }

    var electionTimeout: Duration { configuration.electionTimeout + timeoutExtension }
    var fetchTimeout: Duration { configuration.fetchTimeout + timeoutExtension }
    var requestTimeout: Duration { configuration.requestTimeout + timeoutExtension }

    /// True if the Raft timeouts are currently extended because recent disk syncs were slow. The value stays true until
    /// faster syncs are reported through `logSyncTook` or `persistTook`.
    public var hasSlowSyncs: Bool { backoff.hasSlowSyncs }

    /// Records how long a sync of the log took.
    public mutating func logSyncTook(_ duration: Duration) { backoff.syncCompleted(in: duration) }

    /// Extends the replica's deadlines by the time that it took to fsync `quorum-state` (the `.persist` effect),
    /// because the replica could not send or receive meanwhile. Unlike event methods, this method may be called while
    /// effects are pending.
    public mutating func persistTook(_ duration: Duration) {
        // The file and its directory are synced one after the other.
        backoff.syncCompleted(in: duration / 2)
        guard duration > TimeoutBackoff.toleratedLatency else { return }
        peerRequests.postpone(by: duration)
        switch role {
        case .unattached(var state):
            state.electionDeadline = state.electionDeadline + duration
            role = .unattached(state)
        case .prospective(var state):
            state.electionDeadline = state.electionDeadline + duration
            role = .prospective(state)
        case .candidate(var state):
            state.electionDeadline = state.electionDeadline + duration
            role = .candidate(state)
        case .follower: withFollowerState { $0.fetchDeadline = $0.fetchDeadline + duration }
        case .leader(let state):
            guard state.checkQuorumDeadline != .distantFuture else { return }
            withLeaderState { $0.checkQuorumDeadline = $0.checkQuorumDeadline + duration }
        case .resigned: break
        }
    }

    /// Reports progress of the request in flight to `peer`, which restarts its timeout. Call this before
    /// `deadlineReached`, so that connection setup or the transfer of a large response does not cause a timeout.
    ///
    /// - Parameters:
    ///   - expectedAt: One round trip after the request was written to an established connection.
    ///   - receivedAt: When bytes of the response last arrived, or nil if none have.
    public mutating func requestProgressed(to peer: Peer, expectedAt: Instant, receivedAt: Instant?)
    {
        peerRequests.requestProgressed(peer, at: receivedAt ?? expectedAt)
        guard let receivedAt, case .follower(let state) = role, peer == .replica(state.leader)
        else { return }
        let deadline = receivedAt + fetchTimeout
        withFollowerState { $0.fetchDeadline = max($0.fetchDeadline, deadline) }
    }

    /// Updates the adaptive timeouts (`TimeoutBackoff`) with the latency of a response.
    mutating func recordLatency(
        _ inFlight: PeerRequestManager.InFlightRequest, _ response: Response, from peer: Peer,
        now: Instant
    ) {
        let latency = now - inFlight.sentAt
        if latency <= timeout(of: inFlight.request) { peerRequests.respondedInTime(peer) }
        switch inFlight.request {
        case .vote:
            // A round may need three round trips: a request still in flight, the pre-vote and the vote.
            guard latency * 3 > electionTimeout else { return }
            backoff.roundFailed(now: now, step: configuration.electionTimeout)
        case .fetch(let fetch):
            if response.error == .none { backoff.fetchCompleted(delay: latency - fetch.maxWait) }
        case .fetchSnapshot:
            if response.error == .none { backoff.fetchCompleted(delay: latency) }
        case .beginEpoch, .endEpoch, .addVoter, .removeVoter, .updateVoter, .features: break
        }
    }

    /// Counts a new term as a failed election round for the timeout backoff. A long-lasting term resets the count.
    mutating func countNewTerm(now: Instant) {
        guard term > countedTerm else { return }
        countedTerm = term
        backoff.roundFailed(now: now, step: configuration.electionTimeout)
    }
}
