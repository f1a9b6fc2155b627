import Model

/// Validation of voter set changes. The checks run in the same order as Kafka's.
extension Raft {
    func voterChangeError(_ error: ErrorCode, _ message: String? = nil)
        -> Response.VoterChangeResponse
    {
        Response.VoterChangeResponse(error: error, message: message, knownLeader: knownLeader)
    }

    func rejectionIfNotLeader() -> Response.VoterChangeResponse? {
        if isShuttingDown { return voterChangeError(.brokerNotAvailable) }
        if !isLeader { return voterChangeError(.notLeaderOrFollower) }
        return nil
    }

    func rejectionIfKeyIsInvalid(_ voter: ReplicaKey) -> Response.VoterChangeResponse? {
        guard voter.id.rawValue >= 0, voter.directoryID != .zero else {
            return voterChangeError(
                .invalidRequest, "The request must specify the voter's id and directory id")
        }
        return nil
    }

    func rejection(of add: Request.AddVoterRequest) -> Response.VoterChangeResponse? {
        if let rejection = rejectionIfKeyIsInvalid(add.voter) { return rejection }
        return rejection(ofEndpoints: add.endpoints)
    }

    func rejection(of voter: VoterSet.Voter) -> Response.VoterChangeResponse? {
        if let rejection = rejection(ofEndpoints: voter.endpoints) { return rejection }
        let level = log.voters.kraftVersion
        guard voter.supportedVersions.contains(level) else {
            return voterChangeError(
                .invalidRequest, "The voter does not support the current kraft.version \(level)")
        }
        guard voters.contains(voter.key) else {
            return voterChangeError(
                .voterNotFound, "\(voter.key) is not among the voters \(voterNames)")
        }
        return nil
    }

    private func rejection(ofEndpoints endpoints: [VoterSet.Endpoint]) -> Response
        .VoterChangeResponse?
    {
        guard endpoints.count <= Limit.endpoints, defaultAddress(in: endpoints) != nil,
            endpoints.allSatisfy({
                (1...Limit.nameBytes).contains($0.address.host.utf8.count)
                    && $0.listener.utf8.count <= Limit.nameBytes && $0.address.port > 0
            })
        else {
            let listener = configuration.listeners.first ?? ""
            return voterChangeError(
                .invalidRequest, "The voter has no valid endpoint for the listener \(listener)")
        }
        return nil
    }

    /// Returns the address on the first controller listener, which the quorum uses.
    func defaultAddress(in endpoints: [VoterSet.Endpoint]) -> QuorumAddress? {
        guard let listener = configuration.listeners.first else { return endpoints.first?.address }
        return endpoints.first { $0.listener == listener }?.address
    }

    /// Rejects a voter set change until a record of the current term is committed. Before that, a change by an earlier
    /// leader could still take effect.
    func rejectionIfTermIsUncommitted() -> Response.VoterChangeResponse? {
        guard hasCommittedInTerm else {
            return voterChangeError(
                .requestTimedOut,
                "The leader has not committed a record in its epoch yet. Retry later")
        }
        return nil
    }

    func rejectionOfVoterChange() -> Response.VoterChangeResponse? {
        if let rejection = rejectionIfTermIsUncommitted() { return rejection }
        guard log.voters.kraftVersion > 0 else {
            return voterChangeError(
                .unsupportedVersion,
                "The quorum is static because kraft.version is 0. Upgrade it to change voters")
        }
        return rejectionIfChangeIsPending()
    }

    /// Rejects a voter set change while another is pending. Consecutive voter sets must differ by one voter so that
    /// their majorities overlap, and concurrent changes would break that.
    func rejectionIfChangeIsPending() -> Response.VoterChangeResponse? {
        guard case .leader(let state) = role, state.change == nil else {
            return voterChangeError(
                .requestTimedOut, "Another voter change is in progress. Retry later")
        }
        let at = log.voters.latestOffset
        guard at < highWatermark ?? .none else {
            return voterChangeError(
                .requestTimedOut,
                "The voter change at offset \(at.rawValue) is not committed yet. Retry later")
        }
        return nil
    }

    func rejectionOfNewVoter(_ newVoter: ReplicaKey) -> Response.VoterChangeResponse? {
        guard voters[newVoter.id] == nil, newVoter.id != configuration.id else {
            return voterChangeError(
                .duplicateVoter, "The id of \(newVoter) is already among the voters \(voterNames)")
        }
        return nil
    }

    func rejectionOfRemoval(_ voter: ReplicaKey, now: Instant) -> Response.VoterChangeResponse? {
        guard voters.voters.contains(where: { $0.key == voter }) else {
            return voterChangeError(
                .voterNotFound, "\(voter) is not among the voters \(voterNames)")
        }
        guard voters.voters.count > 1 else {
            // Kafka returns the same code as for a replica that is not a voter.
            return voterChangeError(.voterNotFound, "\(voter) is the only voter")
        }
        return rejectionIfMajorityIsInactive(
            in: voters.removing(voter), since: now - checkQuorumTimeout)
    }

    /// Checks that the quorum stays available after the removal of a voter. Returns an error response unless a majority
    /// of the `remaining` voters has fetched since the time `since`.
    ///
    /// A new voter set takes effect as soon as it is appended to the log. Without an active majority of the new set,
    /// the quorum could neither commit the removal nor undo it. Apache Kafka has no such check.
    func rejectionIfMajorityIsInactive(in remaining: VoterSet, since: Instant)
        -> Response.VoterChangeResponse?
    {
        guard case .leader(let state) = role else { return rejectionIfNotLeader() }
        let inactive = remaining.voters.filter { voter in
            guard !voter.matches(key) else { return false }
            guard let progress = state.progress(of: voter) else { return true }
            // Also count a voter as inactive if it fetches but does not catch up, as a voter with a full disk does.
            return progress.lastFetch < since
                || progress.lastCaughtUpTime + checkQuorumTimeout < progress.lastFetchTime
        }
        guard remaining.voters.count - inactive.count < remaining.majority else { return nil }
        let names = inactive.map { "\($0.key.id.rawValue)" }.joined(separator: ", ")
        return voterChangeError(
            .requestTimedOut,
            "The removal would stop the quorum, because these remaining voters are not fetching "
                + "or cannot catch up: \(names). Start or remove those voters first")
    }

    private var voterNames: String {
        "[" + voters.voters.map { "\($0.key)" }.joined(separator: ", ") + "]"
    }
}
