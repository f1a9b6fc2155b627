public import Model

/// The entry points for requests and responses. They run the common checks and then dispatch by API.
extension Raft {
    /// Handles an inbound request.
    ///
    /// - Parameters:
    ///   - token: Returned with the response. It must differ from the tokens of all pending requests.
    ///   - clusterID: The cluster id in the request, if present.
    ///   - wallTime: The wall-clock time, used for the timestamps in DescribeQuorum.
    public mutating func requestReceived(
        _ request: Request, token: RequestToken, clusterID: String?, now: Instant,
        wallTime: Timestamp, _ effects: inout [Effect]
    ) {
        defer { assertInvariants() }
        if let clusterID, clusterID != configuration.clusterID {
            effects.append(.reply(token, errorResponse(to: request, .inconsistentClusterId)))
            return
        }
        guard isPlausibleTerm(request.term) else {
            effects.append(.reply(token, errorResponse(to: request, .invalidRequest)))
            return
        }
        if let sender = request.sender { peerRequests.messageReceived(.replica(sender)) }
        recordLogPosition(in: request, now: now)
        switch request {
        case .vote(let vote): handleVoteRequest(vote, token: token, now: now, &effects)
        case .beginEpoch(let begin):
            handleBeginQuorumEpochRequest(begin, token: token, now: now, &effects)
        case .endEpoch(let end): handleEndQuorumEpochRequest(end, token: token, now: now, &effects)
        case .fetch(let fetch):
            handleFetchRequest(fetch, token: token, now: now, wallTime: wallTime, &effects)
        case .fetchSnapshot(let fetch):
            handleFetchSnapshotRequest(fetch, token: token, now: now, &effects)
        case .addVoter(let add): handleAddVoterRequest(add, token: token, now: now, &effects)
        case .removeVoter(let remove):
            handleRemoveVoterRequest(remove, token: token, now: now, &effects)
        case .updateVoter(let update):
            handleUpdateVoterRequest(update, token: token, now: now, &effects)
        case .features:
            preconditionFailure("the driver must handle ApiVersions, not the state machine")
        }
        finishEvent(now: now, &effects)
    }

    /// Returns whether the sender's term is low enough to be the result of real elections.
    private func isPlausibleTerm(_ term: Term) -> Bool {
        let ahead = min(self.term.rawValue, Limit.lastTerm.rawValue - Limit.missedElectionsMax)
        return term <= max(Limit.term, Term(ahead + Limit.missedElectionsMax))
    }

    /// Builds an error response that carries only the error code and the current term and leader.
    func errorResponse(to request: Request, _ error: ErrorCode) -> Response {
        switch request {
        case .vote: .vote(Response.VoteResponse(error: error, knownLeader: knownLeader))
        case .beginEpoch:
            .beginEpoch(Response.EpochResponse(error: error, knownLeader: knownLeader))
        case .endEpoch: .endEpoch(Response.EpochResponse(error: error, knownLeader: knownLeader))
        case .fetch: .fetch(fetchErrorResponse(error))
        case .fetchSnapshot(let fetch):
            .fetchSnapshot(
                Response.FetchSnapshotResponse(error: error, knownLeader: knownLeader, id: fetch.id)
            )
        case .addVoter, .removeVoter, .updateVoter: .change(voterChangeError(error))
        case .features: .features(.init(error: error, kraftVersions: nil, supportsVoteAPI: false))
        }
    }

    func fetchErrorResponse(_ error: ErrorCode) -> Response.FetchResponse {
        Response.FetchResponse(error: error, knownLeader: knownLeader)
    }

    /// Validates a request that only voters send. Returns the error, or nil if the request is valid.
    func validateVoterRequest(term: Term, sender: BrokerID) -> ErrorCode? {
        if term < self.term { return .fencedLeaderEpoch }
        if sender.rawValue < 0 || sender == configuration.id { return .invalidRequest }
        return nil
    }

    /// Validates a request that only the leader serves. Returns the error, or nil if the request is valid.
    func validateLeaderRequest(term: Term, sender: BrokerID) -> ErrorCode? {
        if term < self.term { return .fencedLeaderEpoch }
        if term > self.term { return .unknownLeaderEpoch }
        if isShuttingDown { return .brokerNotAvailable }
        if !isLeader { return .notLeaderOrFollower }
        if sender == configuration.id { return .invalidRequest }
        return nil
    }

    /// Returns whether the request's voter key is absent or matches this replica.
    func matchesLocalVoterKey(_ voter: ReplicaKey?) -> Bool {
        guard let voter else { return true }
        guard voter.id == configuration.id else { return false }
        return voter.directoryID == .zero || voter.directoryID == configuration.directoryID
    }

    // MARK: Responses

    /// Handles an inbound response. A response to a request that is no longer in flight is ignored.
    public mutating func responseReceived(
        _ response: Response, to id: RequestID, now: Instant, _ effects: inout [Effect]
    ) {
        defer { assertInvariants() }
        guard let (peer, inFlight) = peerRequests.completeRequest(id) else { return }
        let request = inFlight.request
        recordLatency(inFlight, response, from: peer, now: now)
        peerRequests.messageReceived(peer)
        if response.error != .none {
            peerRequests.backOff(peer, until: now + configuration.retryBackoff)
        }
        updateTermAndLeader(response.knownLeader, now: now, &effects)
        switch (request, response) {
        case (.vote(let vote), .vote(let response)):
            handleVoteResponse(response, to: vote, from: peer, now: now, &effects)
        case (.beginEpoch(let begin), .beginEpoch(let response)):
            handleBeginQuorumEpochResponse(response, to: begin, from: peer, sentAt: inFlight.sentAt)
        case (.endEpoch(let end), .endEpoch(let response)):
            handleEndQuorumEpochResponse(response, to: end, from: peer)
        case (.fetch(let fetch), .fetch(let response)):
            handleFetchResponse(response, to: fetch, from: peer, now: now, &effects)
        case (.fetchSnapshot(let fetch), .fetchSnapshot(let response)):
            handleFetchSnapshotResponse(response, to: fetch, from: peer, now: now, &effects)
        case (.features, .features(let response)):
            handleApiVersionsResponse(response, from: peer, now: now, &effects)
        case (.updateVoter(let update), .change(let response)):
            handleUpdateVoterResponse(response, in: update.term, now: now)
        case (.addVoter, .change), (.removeVoter, .change): break  // retried when next due
        default: peerRequests.backOff(peer, until: now + configuration.retryBackoff)
        }
        finishEvent(now: now, &effects)
    }

    /// Handles a transport failure: the connection was refused or reset, the host could not be resolved, or the
    /// response could not be decoded.
    public mutating func requestFailed(
        _ id: RequestID, now: Instant, _ effects: inout [Effect]
    ) {
        defer { assertInvariants() }
        guard let (peer, inFlight) = peerRequests.completeRequest(id) else { return }
        peerRequests.requestFailed(peer, now: now, backoff: configuration.retryBackoff)
        voterRequestFailed(inFlight.request, to: peer, now: now, &effects)
        finishEvent(now: now, &effects)
    }

    /// Handles the loss of an established connection to `peer`. If the peer is the leader, this can reveal its failure
    /// before any timeout does.
    public mutating func connectionLost(
        to peer: Peer, now: Instant, _ effects: inout [Effect]
    ) {
        defer { assertInvariants() }
        if case .follower(let follower) = role, peer == .replica(follower.leader) {
            suspectLeaderFailure(now: now)
        }
        finishEvent(now: now, &effects)
    }

    /// Shortens the fetch timeout, so that this voter starts an election soon unless the leader responds to a Fetch.
    /// The new timeout is a random value between half of `connectionGrace` and all of it. Without this jitter, all
    /// followers would start an election together and split the vote.
    mutating func suspectLeaderFailure(now: Instant) {
        let timeout = random.jittered(configuration.connectionGrace / 2)
        withFollowerState { follower in
            guard !follower.suspectsLeaderFailure else { return }
            follower.suspectsLeaderFailure = true
            follower.fetchDeadline = min(follower.fetchDeadline, now + timeout)
        }
    }

    /// Updates the local term and leader from those reported by a peer (KIP-595, KIP-853).
    mutating func updateTermAndLeader(
        _ knownLeader: Response.KnownLeader, now: Instant, _ effects: inout [Effect]
    ) {
        guard knownLeader.term >= term, knownLeader.term <= Limit.lastTerm else { return }
        let claimed = knownLeader.leader.flatMap { $0.rawValue >= 0 ? $0 : nil }
        let address =
            knownLeader.address
            ?? claimed.flatMap { voters.address(of: $0, listeners: configuration.listeners) }
        if knownLeader.term > term {
            if let claimed, claimed != configuration.id, let address {
                becomeFollower(of: claimed, at: address, in: knownLeader.term, now: now, &effects)
            } else {
                becomeUnattached(in: knownLeader.term, leader: claimed, now: now, &effects)
            }
        } else if let claimed {
            learnLeaderOfTerm(claimed, at: address, now: now, &effects)
        }
    }

    private mutating func learnLeaderOfTerm(
        _ claimed: BrokerID, at address: QuorumAddress?, now: Instant, _ effects: inout [Effect]
    ) {
        if let leader, leader != claimed {
            effects.append(
                .report(.conflictingLeaders(term: term, known: leader, claimed: claimed)))
            return
        }
        switch role {
        case .leader, .resigned: break
        case .unattached(var state):
            if claimed != configuration.id, let address {
                becomeFollower(of: claimed, at: address, in: term, now: now, &effects)
            } else if state.leader == nil {
                // The term has a leader, so this replica must not grant a vote in it, even if the leader is
                // unreachable.
                state.leader = claimed
                role = .unattached(state)
                persist(&effects)
                reportLeadershipChange(&effects)
            }
        case .candidate:
            guard claimed != configuration.id, let address else { return }
            becomeFollower(of: claimed, at: address, in: term, now: now, &effects)
        case .prospective(let state):
            // A replica that timed out on this leader does not follow it again on a third party's report.
            guard state.leader == nil, claimed != configuration.id, let address else { return }
            becomeFollower(of: claimed, at: address, in: term, now: now, &effects)
        case .follower:
            guard let address else { return }
            withFollowerState { $0.address = address }
        }
    }
}
