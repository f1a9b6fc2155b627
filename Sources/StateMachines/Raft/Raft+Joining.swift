import Model

/// The follower's side of KIP-853 and KIP-1186. A voter reports its endpoints and supported versions to the leader, and
/// a controller with auto-join enabled asks to be added as a voter.
///
/// The follower sends at most one such request per fetch timeout, in place of a Fetch. A rejected or lost request is
/// retried at the same rate.
extension Raft {
    /// Sends an UpdateRaftVoter, AddRaftVoter or RemoveRaftVoter request if one is due. Returns true if it sent one.
    mutating func sendVoterRequest(
        to follower: Follower, now: Instant, _ effects: inout [Effect]
    ) -> Bool {
        // Fetch takes priority if the leader is suspected to have failed or has not responded yet.
        guard follower.voterRequestDue <= now, follower.hasLeaderContact,
            !follower.suspectsLeaderFailure,
            follower.download == nil, let request = voterRequest(to: follower)
        else { return false }
        let next = now + configuration.fetchTimeout
        withFollowerState { $0.voterRequestDue = next }
        send(request, to: .replica(follower.leader), at: follower.address, now: now, &effects)
        return true
    }

    private func voterRequest(to follower: Follower) -> Request? {
        guard configuration.isController, !isShuttingDown, !configuration.endpoints.isEmpty else {
            return nil
        }
        let isStatic = log.voters.kraftVersion == 0
        if isVoter {
            let needsUpdate =
                isStatic ? !follower.isVoterUpdateAcknowledged : votersWithLocalUpdate != nil
            return needsUpdate ? .updateVoter(.init(term: term, voter: localVoter)) : nil
        }
        guard configuration.isAutoJoinEnabled, !isStatic, log.isDurable else { return nil }
        if let former = voters[configuration.id] {
            // This node's disk was wiped or replaced. Remove the old replica, which will never return, from the voters.
            return .removeVoter(.init(voter: former.key))
        }
        return .addVoter(
            .init(
                voter: key, endpoints: configuration.endpoints,
                timeout: requestTimeout, waitsForCommit: false))
    }

    /// Handles the leader's response to UpdateRaftVoter.
    mutating func handleUpdateVoterResponse(
        _ response: Response.VoterChangeResponse, in requestTerm: Term, now: Instant
    ) {
        guard case .follower = role, requestTerm == term, response.error == .none else { return }
        withFollowerState { $0.isVoterUpdateAcknowledged = true }
    }

    /// Handles a request that failed or timed out. A failed ApiVersions request to a new voter aborts the voter change.
    /// Other requests are retried later.
    mutating func voterRequestFailed(
        _ request: Request, to peer: Peer, now: Instant, _ effects: inout [Effect]
    ) {
        guard request == .features, case .leader(let state) = role,
            case .awaitingApiVersions(let newVoter, _)? = state.change?.step,
            peer == .replica(newVoter.id)
        else { return }
        failVoterChange(
            .requestTimedOut, "Voter \(newVoter) did not respond to ApiVersions", &effects)
    }
}
