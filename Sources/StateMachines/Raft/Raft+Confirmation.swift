public import Model

/// The confirmation of the leadership without a write, like ReadIndex (Ongaro's dissertation §6.4). Broker leases
/// depend on it (decision 0010).
///
/// The leader repeats BeginQuorumEpoch. If a majority of the voters accepts the request, no later term had a leader at
/// the time of sending, and these voters start no election for a fetch timeout.
extension Raft {
    /// The latest time for which a majority of the voters has confirmed this replica's leadership. The value is
    /// `.distantFuture` for a sole voter, and nil if this replica is not the leader or has no confirmation yet.
    public var confirmedAt: Instant? {
        guard case .leader(let state) = role else { return nil }
        let times = voters.voters.compactMap { voter in
            voter.matches(key) ? .distantFuture : state.confirmations[voter.key]
        }
        return times.count < voters.majority ? nil : times.sorted(by: >)[voters.majority - 1]
    }

    /// Makes the leader send BeginQuorumEpoch until `confirmedAt` has reached `now`. Other replicas ignore the call.
    public mutating func requestConfirmation(now: Instant, _ effects: inout [Effect]) {
        defer { assertInvariants() }
        guard isLeader else { return }
        withLeaderState { $0.confirmationRequestedAt = now }
        finishEvent(now: now, &effects)
    }

    /// Returns the voters that have not accepted the latest confirmation request, or no voters once a majority has.
    func unconfirmedVoters(of leader: Leader) -> [ReplicaKey] {
        guard let requested = leader.confirmationRequestedAt else { return [] }
        func isCurrent(_ time: Instant?) -> Bool { time.map { $0 >= requested } ?? false }
        guard !isCurrent(confirmedAt) else { return [] }
        return otherVoters.map(\.key).filter { !isCurrent(leader.confirmations[$0]) }
    }

    /// Restarts a follower's fetch timeout after it has accepted BeginQuorumEpoch, because the leader may now grant
    /// leases. A follower that has lost its connection keeps its short timeout. If that follower is elected, it waits
    /// for these leases (docs/design/replication.md).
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
