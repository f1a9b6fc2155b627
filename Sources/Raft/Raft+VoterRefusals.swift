import Model

/// Validation of voter set changes. The checks run in the same order as Kafka's.
extension Raft {
    func changeRefusal(_ error: ErrorCode, _ message: String? = nil) -> Response.ChangeResponse {
        Response.ChangeResponse(error: error, message: message, standing: standing)
    }

    func refusalAsLeader() -> Response.ChangeResponse? {
        if isShuttingDown { return changeRefusal(.brokerNotAvailable) }
        if !isLeader { return changeRefusal(.notLeaderOrFollower) }
        return nil
    }

    func refusalOfKey(_ voter: ReplicaKey) -> Response.ChangeResponse? {
        guard voter.id.rawValue >= 0, voter.directoryID != .unassigned else {
            return changeRefusal(
                .invalidRequest, "The request must specify the voter's id and directory id")
        }
        return nil
    }

    func refusal(of add: Request.AddVoterRequest) -> Response.ChangeResponse? {
        if let refusal = refusalOfKey(add.voter) { return refusal }
        return refusal(ofEndpoints: add.endpoints)
    }

    func refusal(of voter: VoterSet.Voter) -> Response.ChangeResponse? {
        if let refusal = refusal(ofEndpoints: voter.endpoints) { return refusal }
        let level = log.voters.kraftVersion
        guard voter.supportedVersions.contains(level) else {
            return changeRefusal(.invalidRequest, "The voter does not support the current kraft.version \(level)")
        }
        guard voters.contains(voter.key) else {
            return changeRefusal(.voterNotFound, "\(voter.key) is not among the voters \(names)")
        }
        return nil
    }

    private func refusal(ofEndpoints endpoints: [VoterSet.Endpoint]) -> Response.ChangeResponse? {
        guard endpoints.count <= Limit.endpoints, defaultAddress(in: endpoints) != nil,
            endpoints.allSatisfy({
                (1...Limit.nameBytes).contains($0.address.host.utf8.count)
                    && $0.listener.utf8.count <= Limit.nameBytes && $0.address.port > 0
            })
        else {
            let listener = configuration.listeners.first ?? ""
            return changeRefusal(
                .invalidRequest, "The voter has no valid endpoint for the listener \(listener)")
        }
        return nil
    }

    /// Returns the address on the first controller listener, which the quorum uses.
    func defaultAddress(in endpoints: [VoterSet.Endpoint]) -> QuorumAddress? {
        guard let listener = configuration.listeners.first else { return endpoints.first?.address }
        return endpoints.first { $0.listener == listener }?.address
    }

    /// Rejects a change until a record of this term is committed, because an earlier leader's change may still surface.
    func refusalOfEarliness() -> Response.ChangeResponse? {
        guard hasCommittedInTerm else {
            return changeRefusal(
                .requestTimedOut, "The leader has not committed a record in its epoch yet. Retry later")
        }
        return nil
    }

    func refusalOfChange() -> Response.ChangeResponse? {
        if let refusal = refusalOfEarliness() { return refusal }
        guard log.voters.kraftVersion > 0 else {
            return changeRefusal(
                .unsupportedVersion,
                "The quorum is static because kraft.version is 0. Upgrade it to change voters")
        }
        return refusalOfConcurrency()
    }

    /// Rejects a change while another is pending. Consecutive voter sets must differ by one voter so that their
    /// majorities overlap, and concurrent changes would break that.
    func refusalOfConcurrency() -> Response.ChangeResponse? {
        guard case .leader(let state) = role, state.change == nil else {
            return changeRefusal(
                .requestTimedOut, "Another voter change is in progress. Retry later")
        }
        let at = log.voters.latestOffset
        guard at < highWatermark ?? .none else {
            return changeRefusal(
                .requestTimedOut, "The voter change at offset \(at.rawValue) is not committed yet. Retry later")
        }
        return nil
    }

    func refusalOfNewcomer(_ newcomer: ReplicaKey) -> Response.ChangeResponse? {
        guard voters[newcomer.id] == nil, newcomer.id != configuration.id else {
            return changeRefusal(
                .duplicateVoter, "The id of \(newcomer) is already among the voters \(names)")
        }
        return nil
    }

    func refusalOfRemoval(_ voter: ReplicaKey) -> Response.ChangeResponse? {
        guard voters.voters.contains(where: { $0.key == voter }) else {
            return changeRefusal(.voterNotFound, "\(voter) is not among the voters \(names)")
        }
        guard voters.voters.count > 1 else {
            return changeRefusal(.invalidRequest, "\(voter) is the only voter")
        }
        return nil
    }

    private var names: String {
        "[" + voters.voters.map { "\($0.key)" }.joined(separator: ", ") + "]"
    }
}
