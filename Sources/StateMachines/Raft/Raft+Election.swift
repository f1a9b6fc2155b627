import Model

/// Votes and pre-votes (Raft §5.2, §5.4.1; KIP-996).
extension Raft {
    mutating func handleVoteRequest(
        _ vote: Request.VoteRequest, token: RequestToken, now: Instant, _ effects: inout [Effect]
    ) {
        if let error = validateVoterRequest(term: vote.term, sender: vote.candidate.id)
            ?? validateLogPosition(vote)
        {
            effects.append(.reply(token, errorResponse(to: .vote(vote), error)))
            return
        }
        if vote.term > term { becomeUnattached(in: vote.term, now: now, &effects) }
        guard matchesLocalVoterKey(vote.voter) else {
            effects.append(.reply(token, errorResponse(to: .vote(vote), .invalidVoterKey)))
            return
        }
        let previousTerm = vote.isPreVote ? vote.term : Term(vote.term.rawValue - 1)
        let isGranted =
            !hasLostLogData && maySupportCandidate(at: vote.position, after: previousTerm)
            && canGrant(to: vote)
        if isGranted, !vote.isPreVote { recordVote(for: vote.candidate, now: now, &effects) }
        let response = Response.VoteResponse(knownLeader: knownLeader, isGranted: isGranted)
        effects.append(.reply(token, .vote(response)))
    }

    private func validateLogPosition(_ vote: Request.VoteRequest) -> ErrorCode? {
        guard vote.position.offset >= .zero, vote.position.epoch >= .zero else {
            return .invalidRequest
        }
        let lastEpoch = vote.position.epoch.rawValue
        let isPossible =
            vote.isPreVote ? lastEpoch <= vote.term.rawValue : lastEpoch < vote.term.rawValue
        return isPossible ? nil : .invalidRequest
    }

    private func canGrant(to vote: Request.VoteRequest) -> Bool {
        guard vote.position >= log.position else { return false }
        switch role {
        case .unattached(let state):
            return vote.isPreVote
                || isVoteAvailable(voted: state.voted, leader: state.leader, for: vote.candidate)
        case .prospective(let state):
            return vote.isPreVote
                || isVoteAvailable(voted: state.voted, leader: state.leader, for: vote.candidate)
        case .follower(let state):
            return vote.isPreVote && (!state.hasLeaderContact || state.isLeaderRejected)
        case .candidate, .resigned: return vote.isPreVote
        case .leader: return false
        }
    }

    private func isVoteAvailable(
        voted: ReplicaKey?, leader: BrokerID?, for candidate: ReplicaKey
    ) -> Bool {
        guard let voted else { return leader == nil }
        // A static quorum persists the vote without a directory id.
        return voted.id == candidate.id
            && (voted.directoryID == .zero || voted.directoryID == candidate.directoryID)
    }

    private mutating func recordVote(
        for candidate: ReplicaKey, now: Instant, _ effects: inout [Effect]
    ) {
        let deadline = randomElectionDeadline(now: now)
        switch role {
        case .unattached(var state):
            state.voted = candidate
            state.electionDeadline = deadline
            role = .unattached(state)
        case .prospective(var state):
            state.voted = candidate
            state.electionDeadline = deadline
            role = .prospective(state)
        case .candidate, .leader, .follower, .resigned:
            preconditionFailure("only an unattached or prospective replica can grant a vote")
        }
        persist(&effects)
    }

    mutating func handleVoteResponse(
        _ response: Response.VoteResponse, to vote: Request.VoteRequest, from peer: Peer,
        now: Instant, _ effects: inout [Effect]
    ) {
        guard vote.term == term else { return }
        guard let voter = vote.voter else { return }
        switch role {
        case .prospective(var state):
            // A new voter abandons its pre-vote if another node has reported a longer log in the meantime.
            guard vote.isPreVote, canBecomeCandidate else { return }
            if response.error == .unsupportedVersion {
                // The peer does not support pre-vote, so fall back to a standard election.
                return becomeCandidate(now: now, &effects)
            }
            guard response.error == .none else { return }
            state.tally.count(voter, isGranted: response.isGranted)
            role = .prospective(state)
            if state.tally.isWon(in: voters) {
                becomeCandidate(now: now, &effects)
            } else if state.tally.isLost(in: voters) {
                losePreVote(now: now, &effects)
            }
        case .candidate(var state):
            guard !vote.isPreVote, response.error == .none else { return }
            state.tally.count(voter, isGranted: response.isGranted)
            role = .candidate(state)
            // A candidate that is shutting down must not become leader.
            if state.tally.isWon(in: voters), canBecomeCandidate {
                becomeLeader(grantedBy: state.tally.granted, now: now, &effects)
            }
        case .unattached, .leader, .follower, .resigned: return
        }
    }

    /// Handles a pre-vote that was rejected or timed out.
    mutating func losePreVote(now: Instant, _ effects: inout [Effect]) {
        guard case .prospective(let state) = role else {
            preconditionFailure("only a prospective replica can lose a pre-vote")
        }
        if let leader = state.leader, leader != configuration.id,
            let address = state.leaderAddress
        {
            becomeFollower(of: leader, at: address, in: term, now: now, &effects)
        } else {
            becomeUnattached(
                in: term, leader: state.leader, voted: state.voted, now: now, &effects)
        }
    }

    /// Sends Vote requests to the voters that have not responded yet.
    mutating func sendVoteRequests(now: Instant, _ effects: inout [Effect]) {
        let tally: VoteTally
        let isPreVote: Bool
        switch role {
        case .prospective(let state): (tally, isPreVote) = (state.tally, true)
        case .candidate(let state): (tally, isPreVote) = (state.tally, false)
        case .unattached, .leader, .follower, .resigned: return
        }
        guard !tally.isLost(in: voters) else { return }
        for voter in otherVoters where !tally.hasResponse(from: voter.key.id) {
            let vote = Request.VoteRequest(
                term: term, candidate: key, voter: voter.key, position: log.position,
                isPreVote: isPreVote)
            send(.vote(vote), toVoter: voter, now: now, &effects)
        }
    }
}
