public import Model

/// The leader's side of voter set changes (KIP-853). Each change adds or removes one voter, so that the old and new
/// majorities always overlap (Raft §6, and Ongaro's dissertation §4.1).
///
/// A change starts only after a record of this term and the previous voter set are both committed. Without the first
/// condition, two leaders could each append a voter set that the other has not seen.
extension Raft {
    mutating func handleAddVoterRequest(
        _ add: Request.AddVoterRequest, token: RequestToken, now: Instant,
        _ effects: inout [Effect]
    ) {
        if let rejection = rejectionIfNotLeader() ?? rejection(of: add) ?? rejectionOfVoterChange()
            ?? rejectionOfNewVoter(add.voter)
        {
            effects.append(.reply(token, .change(rejection)))
            return
        }
        let peer = Peer.replica(add.voter.id)
        guard let address = defaultAddress(in: add.endpoints),
            peerRequests.inFlight(to: peer) == nil
        else {
            let rejection = voterChangeError(
                .requestTimedOut, "The leader cannot contact voter \(add.voter) yet. Retry later")
            effects.append(.reply(token, .change(rejection)))
            return
        }
        let timeout = add.timeout > .zero ? add.timeout : requestTimeout
        beginVoterChange(
            .awaitingApiVersions(add.voter, endpoints: add.endpoints), token: token,
            waitsForCommit: add.waitsForCommit,
            deadline: now + min(timeout, requestTimeout))
        send(.features, to: peer, at: address, now: now, &effects)
    }

    mutating func handleRemoveVoterRequest(
        _ remove: Request.RemoveVoterRequest, token: RequestToken, now: Instant,
        _ effects: inout [Effect]
    ) {
        if let rejection = rejectionIfNotLeader() ?? rejectionIfKeyIsInvalid(remove.voter)
            ?? rejectionOfVoterChange()
            ?? rejectionOfRemoval(remove.voter, now: now)
        {
            effects.append(.reply(token, .change(rejection)))
            return
        }
        beginVoterChange(
            .awaitingFetches(removing: remove.voter, since: now), token: token,
            waitsForCommit: true, deadline: now + checkQuorumTimeout)
        // Respond to the parked Fetch requests now, so that the voters fetch again at once and thereby show that they
        // are alive.
        expireDelayedFetches(now: .distantFuture, &effects)
    }

    /// Proposes the requested removal of a voter once a majority of the remaining voters has fetched since the request.
    /// An earlier Fetch does not count, because its sender may have failed just before the request. This method runs
    /// after each event that the state machine handles.
    mutating func advanceVoterRemoval(now: Instant, _ effects: inout [Effect]) {
        guard case .leader(let state) = role, let change = state.change,
            case .awaitingFetches(let voter, let since) = change.step
        else { return }
        let remaining = voters.removing(voter)
        if let rejection = rejectionIfMajorityIsInactive(in: remaining, since: since) {
            guard change.deadline <= now else { return }
            return failVoterChange(rejection.error, rejection.message ?? "", &effects)
        }
        let deadline = now + requestTimeout
        withLeaderState { leader in
            leader.change?.step = .proposed(VotersRecord(voters: remaining, kraftVersion: nil))
            leader.change?.deadline = deadline
        }
    }

    mutating func handleUpdateVoterRequest(
        _ update: Request.UpdateVoterRequest, token: RequestToken, now: Instant,
        _ effects: inout [Effect]
    ) {
        let error = validateLeaderRequest(term: update.term, sender: update.voter.key.id)
        let rejection =
            error.map { voterChangeError($0) } ?? rejectionIfKeyIsInvalid(update.voter.key)
            ?? rejectionIfTermIsUncommitted() ?? rejection(of: update.voter)
        if let rejection {
            effects.append(.reply(token, .change(rejection)))
            return
        }
        if log.voters.kraftVersion == 0 {
            withLeaderState { $0.recordVoterUpdate(update.voter) }
        } else if let updated = voters.updating(update.voter) {
            if let rejection = rejectionOfVoterChange() {
                effects.append(.reply(token, .change(rejection)))
                return
            }
            return beginVoterChange(
                .proposed(VotersRecord(voters: updated, kraftVersion: nil)), token: token,
                waitsForCommit: false, deadline: now + requestTimeout)
        }
        effects.append(.reply(token, .change(.init(knownLeader: knownLeader))))
    }

    /// Handles the new voter's ApiVersions response, and proposes the new voter set if the remaining checks pass.
    mutating func handleApiVersionsResponse(
        _ response: Response.FeaturesResponse, from peer: Peer, now: Instant,
        _ effects: inout [Effect]
    ) {
        guard case .leader(let state) = role, let change = state.change,
            case .awaitingApiVersions(let newVoter, let endpoints) = change.step,
            peer == .replica(newVoter.id)
        else { return }
        guard response.error == .none else {
            return failVoterChange(
                .requestTimedOut,
                "Voter \(newVoter) responded to ApiVersions with \(response.error)",
                &effects)
        }
        let level = log.voters.kraftVersion
        guard let levels = response.kraftVersions, levels.contains(level), response.supportsVoteAPI
        else {
            return failVoterChange(
                .invalidRequest,
                "Voter \(newVoter) does not support kraft.version \(level) or is not a controller",
                &effects)
        }
        if let replacement = replacement(of: newVoter) {
            return failVoterChange(
                .requestTimedOut,
                "Voter \(newVoter) no longer fetches, and the node now fetches as \(replacement). "
                    + "Use the node's current directory id", &effects)
        }
        guard isCaughtUp(newVoter, now: now) else {
            return failVoterChange(
                .requestTimedOut, "Voter \(newVoter) is lagging behind", &effects)
        }
        let voter = VoterSet.Voter(newVoter, endpoints: endpoints, supportedVersions: levels)
        let record = VotersRecord(voters: voters.adding(voter), kraftVersion: nil)
        withLeaderState { $0.change?.step = .proposed(record) }
    }

    /// Returns the replica that has replaced `newVoter`, or nil if there is no such replica.
    ///
    /// A replica has replaced `newVoter` if it has the same node id, another directory id and a more recent Fetch. The
    /// node then has a new disk, so `newVoter` would increase the size of the quorum but could never vote.
    private func replacement(of newVoter: ReplicaKey) -> ReplicaKey? {
        guard case .leader(let state) = role,
            let progress = state.replicas.first(where: { $0.key == newVoter })
        else { return nil }
        let newer = state.replicas.first {
            $0.key.id == newVoter.id && $0.lastFetch > progress.lastFetch
        }
        return newer?.key
    }

    /// Returns whether the new voter has reached the log end offset at some point and has fetched recently. Such a
    /// voter will not delay the high watermark for long.
    private func isCaughtUp(_ newVoter: ReplicaKey, now: Instant) -> Bool {
        guard case .leader(let state) = role,
            let progress = state.replicas.first(where: { $0.key == newVoter })
        else { return false }
        return progress.lastCaughtUpTime != .none
            && progress.lastFetch > now - Limit.caughtUpAge
    }

    // MARK: Upgrade from static to dynamic voters

    /// Returns the reason why `kraft.version` cannot be raised to `level` now, or nil if it can.
    public func rejectionOfUpgrade(to level: Int16) -> Response.VoterChangeResponse? {
        if let rejection = rejectionIfNotLeader() ?? rejectionIfTermIsUncommitted()
            ?? rejectionIfChangeIsPending()
        {
            return rejection
        }
        guard level == log.voters.kraftVersion + 1, Limit.kraftVersions.contains(level) else {
            return voterChangeError(
                .invalidUpdateVersion,
                "Cannot set kraft.version to \(level). Only the next supported level is allowed")
        }
        let missing = voters.voters.filter { reportedVoter(of: $0, supporting: level) == nil }
        guard missing.isEmpty else {
            let names = missing.map { "\($0.key.id.rawValue)" }.joined(separator: ", ")
            return voterChangeError(
                .invalidUpdateVersion,
                "Cannot upgrade kraft.version to \(level). These voters have not reported "
                    + "their endpoints and support for this version to the leader: \(names)")
        }
        return nil
    }

    /// Appends the new `kraft.version` level together with the voter set, now including directory ids (KIP-853). The
    /// upgrade cannot be reverted.
    public mutating func raiseKRaftVersion(
        to level: Int16, now: Instant, _ effects: inout [Effect]
    ) {
        defer { assertInvariants() }
        guard rejectionOfUpgrade(to: level) == nil else { return }
        let known = voters.voters.compactMap { reportedVoter(of: $0, supporting: level) }
        precondition(
            known.count == voters.voters.count, "every voter must have sent UpdateRaftVoter")
        beginVoterChange(
            .proposed(VotersRecord(voters: VoterSet(known), kraftVersion: level)), token: nil,
            waitsForCommit: false, deadline: .distantFuture)
        finishEvent(now: now, &effects)
    }

    /// Returns the voter information that a static voter last sent in UpdateRaftVoter. Returns nil if the voter does
    /// not support `level` or now fetches with a different directory id.
    private func reportedVoter(of voter: VoterSet.Voter, supporting level: Int16) -> VoterSet.Voter?
    {
        guard case .leader(let state) = role else { return nil }
        if voter.matches(key) { return localVoter }
        guard let reported = state.voterUpdates.first(where: { $0.key.id == voter.key.id }),
            reported.supportedVersions.contains(level)
        else { return nil }
        return state.progress(of: voter)?.key == reported.key ? reported : nil
    }

    /// This replica's voter set entry, built from its configuration.
    var localVoter: VoterSet.Voter {
        VoterSet.Voter(
            key, endpoints: configuration.endpoints, supportedVersions: Limit.kraftVersions)
    }

    /// The voter set with this replica's entry updated, or nil if the entry needs no update.
    var votersWithLocalUpdate: VoterSet? {
        guard log.voters.kraftVersion > 0, !configuration.endpoints.isEmpty else { return nil }
        return voters.updating(localVoter)
    }

    // MARK: Appending voter sets

    private mutating func beginVoterChange(
        _ step: VoterChange.Step, token: RequestToken?, waitsForCommit: Bool, deadline: Instant
    ) {
        withLeaderState { leader in
            precondition(leader.change == nil, "only one voter change may be in progress")
            leader.change = VoterChange(
                token: token, waitsForCommit: waitsForCommit, step: step, deadline: deadline)
        }
    }

    /// Asks the driver to append the proposed voter set if this replica is still the leader. Runs at the end of an
    /// event.
    mutating func proposeVoters(now: Instant, _ effects: inout [Effect]) {
        guard case .leader(let state) = role else { return }
        if state.change == nil, let updated = votersWithLocalUpdate, rejectionOfVoterChange() == nil
        {
            beginVoterChange(
                .proposed(VotersRecord(voters: updated, kraftVersion: nil)), token: nil,
                waitsForCommit: false, deadline: .distantFuture)
        }
        guard case .leader(let state) = role, case .proposed(let record)? = state.change?.step
        else { return }
        precondition(
            log.voters.latestOffset < highWatermark ?? .none,
            "the previous voter set must be committed first")
        withLeaderState { $0.change?.step = .writing }
        effects.append(.appendVoters(record))
    }

    /// Handles an appended voter set, which takes effect immediately.
    mutating func votersWritten(now: Instant, _ effects: inout [Effect]) {
        let isAlone = voters.isOnly(key)
        let members = voters
        let (quorumDeadline, at) = (now + checkQuorumTimeout, log.voters.latestOffset)
        withLeaderState { leader in
            let wasAlone = leader.checkQuorumDeadline == .distantFuture
            if isAlone {
                leader.checkQuorumDeadline = .distantFuture
                leader.beginDeadline = .distantFuture
            } else if wasAlone {
                leader.checkQuorumDeadline = quorumDeadline
                leader.beginDeadline = now
            }
            leader.unacknowledgedVoters.removeAll { members[$0] == nil }
            leader.recentFetchers.removeAll { members[$0] == nil }
        }
        guard case .leader(let state) = role, let change = state.change,
            case .writing = change.step
        else { return }
        withLeaderState { $0.change = change.waitsForCommit ? $0.change?.written(at: at) : nil }
        if !change.waitsForCommit, let token = change.token {
            effects.append(.reply(token, .change(.init(knownLeader: knownLeader))))
        }
    }

    /// Reports that the voter set was not appended because the disk is full. The log is unchanged.
    public mutating func votersNotAppended(now: Instant, _ effects: inout [Effect]) {
        defer { assertInvariants() }
        guard isLeader else { return }
        failVoterChange(
            .kafkaStorageError, "The leader cannot append to its metadata log", &effects)
        finishEvent(now: now, &effects)
    }

    /// Completes the pending voter set change if the high watermark has passed its record.
    mutating func completeVoterChangeIfCommitted(_ effects: inout [Effect]) {
        guard case .leader(let state) = role, let change = state.change,
            case .written(let at) = change.step, at < highWatermark ?? .none
        else { return }
        withLeaderState { $0.change = nil }
        guard let token = change.token else { return }
        effects.append(.reply(token, .change(.init(knownLeader: knownLeader))))
    }

    /// Fails the pending voter set change. A record that was already appended stays in the log and may still be
    /// committed.
    mutating func failVoterChange(_ error: ErrorCode, _ message: String, _ effects: inout [Effect])
    {
        guard case .leader(let state) = role, let change = state.change else { return }
        withLeaderState { $0.change = nil }
        guard let token = change.token else { return }
        effects.append(.reply(token, .change(voterChangeError(error, message))))
    }

    /// Whether this leader's removal from the voter set is committed. It then resigns, and the remaining voters elect a
    /// new leader.
    var isRemoved: Bool {
        guard case .leader(let state) = role, state.hasCommitted, !isVoter else { return false }
        return log.voters.latestOffset < highWatermark ?? .none
    }
}

extension VoterChange {
    fileprivate func written(at offset: Offset) -> VoterChange {
        var written = self
        written.step = .written(at: offset)
        return written
    }
}

extension Leader {
    /// Stores the endpoints and supported versions that a static voter sent in UpdateRaftVoter.
    fileprivate mutating func recordVoterUpdate(_ voter: VoterSet.Voter) {
        voterUpdates.removeAll { $0.key.id == voter.key.id }
        let at = voterUpdates.firstIndex { $0.key.id > voter.key.id } ?? voterUpdates.endIndex
        voterUpdates.insert(voter, at: at)
    }
}
