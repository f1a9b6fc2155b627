public import Model

/// The leader's side of voter set changes (KIP-853). Each change adds or removes one voter, so that the old and new
/// majorities always overlap (Raft §6, and Ongaro's dissertation §4.1).
///
/// A change starts only after a record of this term and the previous voter set are both committed. Without the first
/// condition, two leaders could each append a voter set that the other has not seen.
extension Raft {
    mutating func additionRequested(
        _ add: Request.AddVoterRequest, token: RequestToken, now: Instant,
        _ effects: inout [Effect]
    ) {
        if let refusal = refusalAsLeader() ?? refusal(of: add) ?? refusalOfChange()
            ?? refusalOfNewcomer(add.voter)
        {
            effects.append(.reply(token, .change(refusal)))
            return
        }
        let peer = Peer.replica(add.voter.id)
        guard let address = defaultAddress(in: add.endpoints), links.inFlight(to: peer) == nil
        else {
            let refusal = changeRefusal(
                .requestTimedOut, "The leader cannot contact voter \(add.voter) yet. Retry later")
            effects.append(.reply(token, .change(refusal)))
            return
        }
        let patience = add.timeout > .zero ? add.timeout : requestTimeout
        begin(
            .asking(add.voter, endpoints: add.endpoints), token: token,
            waitsForCommit: add.waitsForCommit,
            deadline: now + min(patience, requestTimeout))
        send(.features, to: peer, at: address, now: now, &effects)
    }

    mutating func removalRequested(
        _ remove: Request.RemoveVoterRequest, token: RequestToken, now: Instant,
        _ effects: inout [Effect]
    ) {
        if let refusal = refusalAsLeader() ?? refusalOfKey(remove.voter) ?? refusalOfChange()
            ?? refusalOfRemoval(remove.voter)
        {
            effects.append(.reply(token, .change(refusal)))
            return
        }
        let record = VotersRecord(voters: voters.removing(remove.voter), kraftVersion: nil)
        begin(
            .proposed(record), token: token, waitsForCommit: true,
            deadline: now + requestTimeout)
    }

    mutating func updateRequested(
        _ update: Request.UpdateVoterRequest, token: RequestToken, now: Instant,
        _ effects: inout [Effect]
    ) {
        let error = errorOfLeaderRequest(term: update.term, sender: update.voter.key.id)
        let refusal =
            error.map { changeRefusal($0) } ?? refusalOfKey(update.voter.key)
            ?? refusalOfEarliness() ?? refusal(of: update.voter)
        if let refusal {
            effects.append(.reply(token, .change(refusal)))
            return
        }
        if log.voters.kraftVersion == 0 {
            changeLeader { $0.announced(update.voter) }
        } else if let updated = voters.updating(update.voter) {
            if let refusal = refusalOfChange() {
                effects.append(.reply(token, .change(refusal)))
                return
            }
            return begin(
                .proposed(VotersRecord(voters: updated, kraftVersion: nil)), token: token,
                waitsForCommit: false, deadline: now + requestTimeout)
        }
        effects.append(.reply(token, .change(.init(standing: standing))))
    }

    /// Handles the new voter's ApiVersions response, and proposes the new voter set if the remaining checks pass.
    mutating func featuresAnswered(
        _ answer: Response.FeaturesResponse, from peer: Peer, now: Instant,
        _ effects: inout [Effect]
    ) {
        guard case .leader(let state) = role, let change = state.change,
            case .asking(let newcomer, let endpoints) = change.step,
            peer == .replica(newcomer.id)
        else { return }
        guard answer.error == .none else {
            return endChange(
                .requestTimedOut, "Voter \(newcomer) responded to ApiVersions with \(answer.error)",
                &effects)
        }
        let level = log.voters.kraftVersion
        guard let levels = answer.kraftVersions, levels.contains(level), answer.takesVotes else {
            return endChange(
                .invalidRequest,
                "Voter \(newcomer) does not support kraft.version \(level) or is not a controller",
                &effects)
        }
        guard isCaughtUp(newcomer, now: now) else {
            return endChange(.requestTimedOut, "Voter \(newcomer) is lagging behind", &effects)
        }
        let voter = VoterSet.Voter(newcomer, endpoints: endpoints, supportedVersions: levels)
        let record = VotersRecord(voters: voters.adding(voter), kraftVersion: nil)
        changeLeader { $0.change?.step = .proposed(record) }
    }

    /// Returns whether the new voter has reached the log end offset at some point and has fetched recently. Such a
    /// voter will not delay the high watermark for long.
    private func isCaughtUp(_ newcomer: ReplicaKey, now: Instant) -> Bool {
        guard case .leader(let state) = role,
            let progress = state.replicas.first(where: { $0.key == newcomer })
        else { return false }
        return progress.lastCaughtUpTime != .none
            && progress.lastFetch > now - Limit.caughtUpAge
    }

    // MARK: Upgrade from static to dynamic voters

    /// Returns the reason why `kraft.version` cannot be raised to `level` now, or nil if it can.
    public func refusalOfUpgrade(to level: Int16) -> Response.ChangeResponse? {
        if let refusal = refusalAsLeader() ?? refusalOfEarliness() ?? refusalOfConcurrency() {
            return refusal
        }
        guard level == log.voters.kraftVersion + 1, Limit.kraftVersions.contains(level) else {
            return changeRefusal(.invalidUpdateVersion, "kraft.version cannot become \(level)")
        }
        let missing = voters.voters.filter { announcement(of: $0, supporting: level) == nil }
        guard missing.isEmpty else {
            let names = missing.map { "\($0.key.id.rawValue)" }.joined(separator: ", ")
            return changeRefusal(
                .invalidUpdateVersion,
                "kraft.version cannot become \(level): these voters have not reported "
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
        guard refusalOfUpgrade(to: level) == nil else { return }
        let known = voters.voters.compactMap { announcement(of: $0, supporting: level) }
        precondition(known.count == voters.voters.count, "every voter must have sent UpdateRaftVoter")
        begin(
            .proposed(VotersRecord(voters: VoterSet(known), kraftVersion: level)), token: nil,
            waitsForCommit: false, deadline: .distantFuture)
        settle(now: now, &effects)
    }

    /// Returns the details that a static voter last sent in UpdateRaftVoter, provided that they support `level` and
    /// match the directory id with which the voter now fetches.
    private func announcement(of voter: VoterSet.Voter, supporting level: Int16) -> VoterSet.Voter?
    {
        guard case .leader(let state) = role else { return nil }
        if voter.matches(key) { return ownVoter }
        guard let told = state.announced.first(where: { $0.key.id == voter.key.id }),
            told.supportedVersions.contains(level)
        else { return nil }
        return state.progress(of: voter)?.key == told.key ? told : nil
    }

    /// This replica's voter set entry, built from its configuration.
    var ownVoter: VoterSet.Voter {
        VoterSet.Voter(
            key, endpoints: configuration.endpoints, supportedVersions: Limit.kraftVersions)
    }

    /// The voter set with this replica's entry updated, or nil if the entry needs no update.
    var setWithOwnNews: VoterSet? {
        guard log.voters.kraftVersion > 0, !configuration.endpoints.isEmpty else { return nil }
        return voters.updating(ownVoter)
    }

    // MARK: Appending voter sets

    private mutating func begin(
        _ step: VoterChange.Step, token: RequestToken?, waitsForCommit: Bool, deadline: Instant
    ) {
        changeLeader { leader in
            precondition(leader.change == nil, "only one voter change may be in progress")
            leader.change = VoterChange(
                token: token, waitsForCommit: waitsForCommit, step: step, deadline: deadline)
        }
    }

    /// Asks the driver to append the proposed voter set if this replica is still the leader. Runs at the end of an
    /// event.
    mutating func proposeVoters(now: Instant, _ effects: inout [Effect]) {
        guard case .leader(let state) = role else { return }
        if state.change == nil, let updated = setWithOwnNews, refusalOfChange() == nil {
            begin(
                .proposed(VotersRecord(voters: updated, kraftVersion: nil)), token: nil,
                waitsForCommit: false, deadline: .distantFuture)
        }
        guard case .leader(let state) = role, case .proposed(let record)? = state.change?.step
        else { return }
        precondition(
            log.voters.latestOffset < highWatermark ?? .none,
            "the previous voter set must be committed first")
        changeLeader { $0.change?.step = .writing }
        effects.append(.appendVoters(record))
    }

    /// Handles an appended voter set, which takes effect immediately.
    mutating func votersWritten(now: Instant, _ effects: inout [Effect]) {
        let isAlone = voters.isOnly(key)
        let members = voters
        let (patience, at) = (now + checkQuorumTimeout, log.voters.latestOffset)
        changeLeader { leader in
            let wasAlone = leader.checkQuorumDeadline == .distantFuture
            if isAlone {
                leader.checkQuorumDeadline = .distantFuture
                leader.beginDeadline = .distantFuture
            } else if wasAlone {
                leader.checkQuorumDeadline = patience
                leader.beginDeadline = now
            }
            leader.untold.removeAll { members[$0] == nil }
            leader.recentFetchers.removeAll { members[$0] == nil }
        }
        guard case .leader(let state) = role, let change = state.change,
            case .writing = change.step
        else { return }
        changeLeader { $0.change = change.waitsForCommit ? $0.change?.written(at: at) : nil }
        if !change.waitsForCommit, let token = change.token {
            effects.append(.reply(token, .change(.init(standing: standing))))
        }
    }

    /// Reports that the voter set was not appended because the disk is full. The log is unchanged.
    public mutating func votersNotAppended(now: Instant, _ effects: inout [Effect]) {
        defer { assertInvariants() }
        guard isLeader else { return }
        endChange(.kafkaStorageError, "The leader cannot append to its metadata log", &effects)
        settle(now: now, &effects)
    }

    /// Completes the pending change if the high watermark has passed its record.
    mutating func changeCommitted(_ effects: inout [Effect]) {
        guard case .leader(let state) = role, let change = state.change,
            case .written(let at) = change.step, at < highWatermark ?? .none
        else { return }
        changeLeader { $0.change = nil }
        guard let token = change.token else { return }
        effects.append(.reply(token, .change(.init(standing: standing))))
    }

    /// Fails the pending change. A record that was already appended stays in the log and may still be committed.
    mutating func endChange(_ error: ErrorCode, _ message: String, _ effects: inout [Effect]) {
        guard case .leader(let state) = role, let change = state.change else { return }
        changeLeader { $0.change = nil }
        guard let token = change.token else { return }
        effects.append(.reply(token, .change(changeRefusal(error, message))))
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
    /// Stores the details that a static voter sent in UpdateRaftVoter.
    fileprivate mutating func announced(_ voter: VoterSet.Voter) {
        announced.removeAll { $0.key.id == voter.key.id }
        let at = announced.firstIndex { $0.key.id > voter.key.id } ?? announced.endIndex
        announced.insert(voter, at: at)
    }
}
