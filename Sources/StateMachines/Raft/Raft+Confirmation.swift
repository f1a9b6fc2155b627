public import Model

/// The methods with which the Raft leader confirms that it is still the leader, without writing a record. The technique
/// resembles ReadIndex (Ongaro's dissertation §6.4). The brokers' leadership leases depend on this confirmation
/// (decision 0010).
///
/// The leader sends BeginQuorumEpoch to the voters again. If a majority accepts the request, no newer leader had been
/// elected at the time when the request was sent.
///
/// A voter that accepts the request also restarts its fetch timeout, which delays the next election. The voter does not
/// restart the timeout if it has lost its connection to the leader, or if the leader lacks committed records (see
/// `postponeElection`).
extension Raft {
    /// The latest time at which this replica is known to have been the leader, according to the confirmations of a
    /// majority of the voters. The value is `.distantFuture` for a sole voter, and nil if this replica is not the
    /// leader or a majority has not confirmed its leadership yet.
    public var confirmedAt: Instant? {
        guard case .leader(let state) = role else { return nil }
        let times = voters.voters.compactMap { voter in
            voter.matches(key) ? .distantFuture : state.confirmations[voter.key]
        }
        return times.count < voters.majority ? nil : times.sorted(by: >)[voters.majority - 1]
    }

    /// Requests that the voters confirm that this replica is still the leader. The leader keeps sending
    /// BeginQuorumEpoch until a majority of the voters has accepted a request that was sent at or after `now`. A
    /// replica that is not the leader ignores the call.
    public mutating func requestConfirmation(now: Instant, _ effects: inout [Effect]) {
        defer { assertInvariants() }
        guard isLeader else { return }
        withLeaderState { $0.confirmationRequestedAt = now }
        finishEvent(now: now, &effects)
    }

    /// Returns the voters that have not yet accepted a BeginQuorumEpoch since the latest call of `requestConfirmation`.
    /// The result is empty once a majority has accepted such a request.
    func unconfirmedVoters(of leader: Leader) -> [ReplicaKey] {
        guard let requested = leader.confirmationRequestedAt else { return [] }
        func isCurrent(_ time: Instant?) -> Bool { time.map { $0 >= requested } ?? false }
        guard !isCurrent(confirmedAt) else { return [] }
        return otherVoters.map(\.key).filter { !isCurrent(leader.confirmations[$0]) }
    }

    /// Restarts this follower's fetch timeout after the follower has accepted BeginQuorumEpoch. The follower starts no
    /// election until the timeout expires.
    ///
    /// Postponing the election protects the brokers' leases. A lease is the active controller's promise that a broker
    /// remains the leader of its partitions for a short time. A newly elected controller could break that promise.
    ///
    /// This method does nothing in two cases:
    ///
    /// - The follower has found that the quorum leader lacks committed records, so another leader must be elected.
    /// - The follower has lost its connection to the quorum leader. If this follower becomes the active controller, it
    ///   must wait for the leases to expire (docs/design/replication.md).
    mutating func postponeElection(now: Instant) {
        guard case .follower(let state) = role, !state.suspectsLeaderFailure,
            !state.isLeaderRejected
        else { return }
        let deadline = now + fetchTimeout
        withFollowerState { follower in
            follower.fetchDeadline = max(follower.fetchDeadline, deadline)
            follower.hasLeaderContact = true
        }
    }
}
