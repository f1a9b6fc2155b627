public import Model

/// BeginQuorumEpoch and EndQuorumEpoch, with which a leader notifies the voters of its election and its resignation.
extension Raft {
    mutating func handleBeginQuorumEpochRequest(
        _ begin: Request.BeginEpochRequest, token: RequestToken, now: Instant,
        _ effects: inout [Effect]
    ) {
        if let error = learnFromLeader(
            begin.leader, in: begin.term, endpoints: begin.endpoints, now: now, &effects)
        {
            effects.append(.reply(token, errorResponse(to: .beginEpoch(begin), error)))
            return
        }
        if case .prospective(let state) = role, state.leader == begin.leader,
            let address = state.leaderAddress
        {
            // The request comes from the leader itself, which proves that it is alive again.
            becomeFollower(of: begin.leader, at: address, in: term, now: now, &effects)
        }
        postponeElection(now: now)
        // The leader is accepted even if the request's voter key does not match this replica.
        let error = matchesLocalVoterKey(begin.voter) ? ErrorCode.none : .invalidVoterKey
        effects.append(
            .reply(
                token, .beginEpoch(Response.EpochResponse(error: error, knownLeader: knownLeader))))
    }

    mutating func handleEndQuorumEpochRequest(
        _ end: Request.EndEpochRequest, token: RequestToken, now: Instant,
        _ effects: inout [Effect]
    ) {
        if let error = learnFromLeader(
            end.leader, in: end.term, endpoints: end.endpoints, now: now, &effects)
        {
            effects.append(.reply(token, errorResponse(to: .endEpoch(end), error)))
            return
        }
        leaderSteppedDown(now: now)
        if case .follower(let state) = role, state.leader == end.leader {
            let delay = delayAsSuccessor(in: end.successors)
            withFollowerState { follower in
                follower.fetchDeadline = min(follower.fetchDeadline, now + delay)
                // The leader has resigned, so there is no longer a reason to reject pre-votes.
                follower.hasLeaderContact = false
            }
        }
        effects.append(
            .reply(token, .endEpoch(Response.EpochResponse(knownLeader: knownLeader))))
    }

    /// Records that the leader of this term has reported that it no longer leads.
    mutating func leaderSteppedDown(now: Instant) {
        if lastLeader?.steppedDownAt == nil { lastLeader?.steppedDownAt = now }
    }

    private mutating func learnFromLeader(
        _ sender: BrokerID, in senderTerm: Term, endpoints: [VoterSet.Endpoint], now: Instant,
        _ effects: inout [Effect]
    ) -> ErrorCode? {
        if let error = validateVoterRequest(term: senderTerm, sender: sender) { return error }
        let address = VoterSet.address(in: endpoints, listeners: configuration.listeners)
        updateTermAndLeader(
            Response.KnownLeader(term: senderTerm, leader: sender, address: address), now: now,
            &effects)
        return leader == sender ? nil : .invalidRequest
    }

    /// Returns the election delay after a resignation. The preferred successor starts immediately, and each later one
    /// waits twice as long as the one before it.
    func delayAsSuccessor(in successors: [ReplicaKey]) -> Duration {
        let longest = configuration.electionBackoffMax
        guard let rank = successors.firstIndex(where: { $0.id == configuration.id }) else {
            return longest
        }
        guard rank > 0, successors.count < 31 else { return rank == 0 ? .zero : longest }
        return min(longest, longest / (1 << (successors.count - 1)) * (1 << (rank - 1)))
    }

    mutating func handleBeginQuorumEpochResponse(
        _ response: Response.EpochResponse, to begin: Request.BeginEpochRequest, from peer: Peer,
        sentAt: Instant
    ) {
        // INVALID_VOTER_KEY counts as an acknowledgement: a different replica with that id has learned of the leader,
        // and an immediate retry would get the same error.
        guard response.error == .none || response.error == .invalidVoterKey, begin.term == term,
            isLeader
        else { return }
        guard case .replica(let id) = peer else { return }
        withLeaderState { leader in
            leader.unacknowledgedVoters.removeAll { $0 == id }
            if response.error == .none, let voter = begin.voter {
                leader.confirmations[voter] = sentAt
            }
        }
    }

    mutating func handleEndQuorumEpochResponse(
        _ response: Response.EpochResponse, to end: Request.EndEpochRequest, from peer: Peer
    ) {
        guard response.error == .none, end.term == term else { return }
        guard case .replica(let id) = peer, case .resigned(var state) = role else { return }
        state.unacknowledged.removeAll { $0 == id }
        role = .resigned(state)
    }

    mutating func sendBeginQuorumEpochRequests(now: Instant, _ effects: inout [Effect]) {
        guard case .leader(let state) = role else { return }
        let unconfirmed = unconfirmedVoters(of: state)
        for voter in otherVoters
        where state.unacknowledgedVoters.contains(voter.key.id) || unconfirmed.contains(voter.key) {
            let begin = Request.BeginEpochRequest(
                term: term, leader: configuration.id, voter: voter.key,
                endpoints: configuration.endpoints)
            send(.beginEpoch(begin), toVoter: voter, now: now, &effects)
        }
    }

    mutating func sendEndQuorumEpochRequests(now: Instant, _ effects: inout [Effect]) {
        guard case .resigned(let state) = role else { return }
        for voter in otherVoters where state.unacknowledged.contains(voter.key.id) {
            let end = Request.EndEpochRequest(
                term: term, leader: configuration.id, successors: state.successors,
                endpoints: configuration.endpoints)
            send(.endEpoch(end), toVoter: voter, now: now, &effects)
        }
    }

    // MARK: Stepping down

    /// Resigns if this replica is the leader. The application calls this when, for example, it cannot apply committed
    /// records.
    public mutating func resign(now: Instant, _ effects: inout [Effect]) {
        defer { assertInvariants() }
        guard isLeader else { return }
        becomeResigned(now: now, &effects)
        finishEvent(now: now, &effects)
    }

    /// Informs Raft whether the application on top of it (the controller) is hung. While the application is hung, the
    /// replica starts no elections, and a leader resigns. A sole voter keeps its role, because no other replica could
    /// take over.
    public mutating func setApplicationHung(_ isHung: Bool, now: Instant, _ effects: inout [Effect])
    {
        defer { assertInvariants() }
        isApplicationHung = isHung
        if isHung, isLeader, !voters.isOnly(key) { becomeResigned(now: now, &effects) }
        finishEvent(now: now, &effects)
    }

    /// Starts a graceful shutdown. The replica starts no further elections, and resigns if it is the leader.
    /// `hasHandedOver` becomes true once the other voters have acknowledged the resignation.
    public mutating func shutDown(now: Instant, _ effects: inout [Effect]) {
        defer { assertInvariants() }
        isShuttingDown = true
        switch role {
        case .leader: becomeResigned(now: now, &effects)
        case .prospective: losePreVote(now: now, &effects)
        case .candidate, .unattached, .follower, .resigned: break
        }
        finishEvent(now: now, &effects)
    }
}
