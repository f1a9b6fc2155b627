public import Model

/// The methods with which the Raft leader confirms that it is still the leader, without writing a record. The technique
/// resembles ReadIndex (Ongaro's dissertation §6.4). The leases that let brokers act as partition leaders depend on
/// this confirmation (decision 0010).
///
/// The leader sends BeginQuorumEpoch to the voters again. If a majority accepts the request, the sender was still the
/// leader when it sent the request.
///
/// As a side effect, each voter that accepts the request normally restarts its fetch timeout, which delays the next
/// election. See `postponeElection` for the exceptions.
extension Raft {
    /// The latest time for which a majority of the voters has confirmed that this replica was the leader.
    ///
    /// The value is `.distantFuture` if this leader is the only voter. The value is nil if this replica is not the
    /// leader, or if no majority has confirmed the leadership yet.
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

    /// Returns the voters that still have to confirm this node's leadership. A voter confirms it by accepting a
    /// BeginQuorumEpoch request after the latest call of `requestConfirmation`. The result is empty once a majority has
    /// confirmed the leadership.
    func unconfirmedVoters(of leader: Leader) -> [ReplicaKey] {
        guard let requested = leader.confirmationRequestedAt else { return [] }
        func isCurrent(_ time: Instant?) -> Bool { time.map { $0 >= requested } ?? false }
        guard !isCurrent(confirmedAt) else { return [] }
        return otherVoters.map(\.key).filter { !isCurrent(leader.confirmations[$0]) }
    }

    /// Restarts this follower's fetch timeout after the follower has accepted BeginQuorumEpoch. The follower starts no
    /// election until the timeout expires.
    ///
    /// The delay protects the brokers' leases. A newly elected controller could end a broker's leadership before its
    /// lease has expired.
    ///
    /// This method does not delay the election in two cases:
    ///
    /// - The follower has found that the quorum leader lacks committed records, so another leader must be elected.
    /// - The follower has lost its connection to the quorum leader. The leases are then protected in another way: if
    ///   this follower wins the election, it must wait for them to expire (docs/design/replication.md).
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
