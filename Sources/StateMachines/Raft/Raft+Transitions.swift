import Model

/// Role transitions, as in Kafka's `QuorumState`. Each goes through `enter`, which checks the transition against the
/// table in `Role`, persists the election state and reports any leader change.
extension Raft {
    /// Returns the role in which a replica starts, given its persisted election state.
    static func restoredRole(
        _ stored: ElectionState, configuration: Configuration, log: RaftLogState,
        electionDeadline: Instant, now: Instant
    ) -> Role {
        let voters = log.voters.voters
        let lastTerm = Term(log.lastEpoch.rawValue)
        let own = ReplicaKey(configuration.id, configuration.directoryID)
        if stored.leader == configuration.id {
            // A restarted leader may have lost the tail of its log, so it neither votes nor appends in this term again.
            return .resigned(
                Resigned(successors: [], unacknowledged: [], electionDeadline: electionDeadline))
        }
        if let leader = stored.leader {
            if let address = voters.address(of: leader, listeners: configuration.listeners) {
                return .follower(
                    Follower(
                        leader: leader, address: address, voted: stored.voted,
                        fetchDeadline: now + configuration.fetchTimeout,
                        voterRequestDue: now + configuration.fetchTimeout))
            }
        } else if let voted = stored.voted, voted.id == own.id,
            voted.directoryID == own.directoryID || voted.directoryID == .zero,
            configuration.isController, voters.contains(own), lastTerm < stored.term
        {
            return .candidate(
                Candidate(tally: VoteTally(own: own), electionDeadline: electionDeadline))
        }
        return .unattached(
            Unattached(
                leader: stored.leader, voted: stored.voted, electionDeadline: electionDeadline))
    }

    /// Returns a random election deadline. Each role transition picks a new one, so that split votes do not repeat.
    mutating func randomElectionDeadline(now: Instant) -> Instant {
        let timeout = electionTimeout
        return now + random.jittered(timeout)
    }

    /// Transitions to the role `next` in `newTerm`.
    mutating func enter(_ next: Role, in newTerm: Term, _ effects: inout [Effect]) {
        precondition(newTerm >= term, "the term must not decrease")
        precondition(
            Role.isLegal(from: role.name, to: next.name, termRises: newTerm > term),
            "illegal role transition")
        let before = role
        role = next
        if let leader, lastLeader?.term != newTerm {
            lastLeader = LastLeader(id: leader, term: newTerm)
        }
        term = newTerm
        persist(&effects)
        cleanUpRole(before, &effects)
        if before.name != next.name {
            effects.append(.report(.roleChanged(from: before.name, to: next.name, term)))
        }
        reportLeadershipChange(&effects)
    }

    /// Emits a `persist` effect if the term, vote or leader differs from the persisted state.
    mutating func persist(_ effects: inout [Effect]) {
        let state = electionState
        guard state != persisted else { return }
        if state.term == persisted.term, let voted = persisted.voted, let now = state.voted {
            precondition(voted.id == now.id, "a replica must vote at most once per term")
        }
        persisted = state
        // If no effect since the previous `persist` depends on it, merge the two writes. A vote in a new term then
        // costs one fsync instead of two.
        for index in effects.indices.reversed() {
            switch effects[index] {
            case .persist:
                effects[index] = .persist(state)
                return
            case .report, .leadershipChanged: continue
            default:
                effects.append(.persist(state))
                return
            }
        }
        effects.append(.persist(state))
    }

    /// Cleans up the previous role: fails a leader's pending requests, or abandons a follower's snapshot download.
    private mutating func cleanUpRole(_ before: Role, _ effects: inout [Effect]) {
        switch before {
        case .leader(let leader):
            for fetch in leader.delayedFetches {
                effects.append(
                    .reply(fetch.token, .fetch(fetchErrorResponse(.notLeaderOrFollower))))
            }
            if let token = leader.change?.token {
                effects.append(.reply(token, .change(voterChangeError(.notLeaderOrFollower))))
            }
        case .follower(let follower):
            guard let download = follower.download, !download.isComplete else { return }
            effects.append(.abandonSnapshot(download.id))
        case .unattached, .prospective, .candidate, .resigned: break
        }
    }

    mutating func reportLeadershipChange(_ effects: inout [Effect]) {
        // A resigned leader still names itself in responses, but the application must not treat it as the leader.
        // The same applies to a former leader that has lost its disk, which other replicas still name as the leader.
        let isFormerLeader = leader == configuration.id && !isLeader
        let now = LeaderAndTerm(leader: isFormerLeader ? nil : leader, term: term)
        // A restarted replica may know the leader's id before its address. Report again once the address is known.
        let isFound = wasLeaderAddressUnknown && leaderAddress != nil
        guard now != reportedLeadership || isFound else { return }
        reportedLeadership = now
        let isOther = now.leader != nil && now.leader != configuration.id
        wasLeaderAddressUnknown = isOther && leaderAddress == nil
        effects.append(.leadershipChanged(now))
    }

    // MARK: Transitions

    mutating func becomeUnattached(
        in newTerm: Term, leader: BrokerID? = nil, voted: ReplicaKey? = nil, now: Instant,
        _ effects: inout [Effect]
    ) {
        let deadline = randomElectionDeadline(now: now)
        discoveryNotBefore = max(discoveryNotBefore, now)
        enter(
            .unattached(Unattached(leader: leader, voted: voted, electionDeadline: deadline)),
            in: newTerm, &effects)
    }

    mutating func becomeFollower(
        of leader: BrokerID, at address: QuorumAddress, in newTerm: Term, now: Instant,
        _ effects: inout [Effect]
    ) {
        precondition(leader != configuration.id, "a replica must not follow itself")
        let voted = newTerm == term ? electionState.voted : nil
        let follower = Follower(
            leader: leader, address: address, voted: voted,
            fetchDeadline: now + fetchTimeout,
            voterRequestDue: now + configuration.fetchTimeout)
        enter(.follower(follower), in: newTerm, &effects)
    }

    mutating func becomeProspective(now: Instant, _ effects: inout [Effect]) {
        precondition(canBecomeCandidate, "only an eligible voter can start an election")
        let prospective = Prospective(
            leader: leader, leaderAddress: leaderAddress, voted: electionState.voted,
            tally: VoteTally(own: key), electionDeadline: randomElectionDeadline(now: now))
        enter(.prospective(prospective), in: term, &effects)
        if voters.isOnly(key) { becomeCandidate(now: now, &effects) }
    }

    mutating func becomeCandidate(now: Instant, _ effects: inout [Effect]) {
        precondition(canBecomeCandidate, "only an eligible voter can start an election")
        // Only a malicious peer can have driven the term this high.
        guard term < Limit.lastTerm else { return }
        let candidate = Candidate(
            tally: VoteTally(own: key), electionDeadline: randomElectionDeadline(now: now))
        enter(.candidate(candidate), in: term.next, &effects)
        if voters.isOnly(key) { becomeLeader(grantedBy: [key], now: now, &effects) }
    }

    mutating func becomeLeader(
        grantedBy: [ReplicaKey], now: Instant, _ effects: inout [Effect]
    ) {
        precondition(canBecomeCandidate, "only an eligible voter can become leader")
        precondition(
            log.lastEpoch.rawValue < term.rawValue, "the log must have no record of the new term")
        let isAlone = voters.isOnly(key)
        let leader = Leader(
            epochStart: log.end, grantedBy: grantedBy,
            predecessorSteppedDownAt: stepDownTime(whenElectedBy: grantedBy, at: now),
            checkQuorumDeadline: isAlone ? .distantFuture : now + checkQuorumTimeout,
            beginDeadline: isAlone ? .distantFuture : now + beginInterval,
            unacknowledgedVoters: otherVoters.map(\.key.id))
        enter(.leader(leader), in: term, &effects)
        let bootstrap = LeaderChange.Bootstrap(
            kraftVersion: log.voters.kraftVersion, voters: voters)
        effects.append(
            .appendLeaderChange(
                LeaderChange(
                    term: term, leader: configuration.id, voters: voters.voters.map(\.key),
                    grantedBy: grantedBy, bootstrap: log.voters.isBootstrap ? bootstrap : nil)))
    }

    mutating func becomeResigned(now: Instant, _ effects: inout [Effect]) {
        guard case .leader(let leader) = role else {
            preconditionFailure("only a leader resigns")
        }
        let others = otherVoters
        let byProgress = others.map { voter in
            (key: voter.key, end: leader.progress(of: voter)?.logEnd ?? .none)
        }
        let successors = byProgress.sorted {
            $0.end != $1.end ? $0.end > $1.end : $0.key.id < $1.key.id
        }
        let resigned = Resigned(
            successors: successors.map(\.key), unacknowledged: others.map(\.key.id),
            electionDeadline: randomElectionDeadline(now: now))
        enter(.resigned(resigned), in: term, &effects)
        lastLeader?.steppedDownAt = now
    }

    /// Returns when the previous leader stepped down, or nil if it may have failed. A leader is known to have stepped
    /// down if it reported so or voted for its successor.
    private func stepDownTime(whenElectedBy voters: [ReplicaKey], at now: Instant) -> Instant? {
        guard let lastLeader else { return nil }
        if let known = lastLeader.steppedDownAt { return known }
        let isVoter = voters.contains { $0.id == lastLeader.id && $0.id != configuration.id }
        return isVoter ? now : nil
    }

    // MARK: Timers

    var checkQuorumTimeout: Duration { fetchTimeout * 3 / 2 }
    var beginInterval: Duration { configuration.fetchTimeout / 2 }

    /// Runs at the end of every event: fires expired timers, proposes a pending voter change and sends due requests.
    mutating func finishEvent(now: Instant, _ effects: inout [Effect]) {
        advanceNewVoterWait(now: now)
        advanceVoterRemoval(now: now, &effects)
        runTimers(now: now, &effects)
        countNewTerm(now: now)
        proposeVoters(now: now, &effects)
        sendDueRequests(now: now, &effects)
    }

    private mutating func runTimers(now: Instant, _ effects: inout [Effect]) {
        switch role {
        case .unattached(let state):
            guard canBecomeCandidate, state.electionDeadline <= now else { return }
            becomeProspective(now: now, &effects)
        case .follower(let state):
            guard state.fetchDeadline <= now else { return }
            // The fetch timeout has expired, but this voter cannot start an election. Clear `hasLeaderContact` anyway,
            // so that this voter grants the pre-votes of other voters.
            guard canBecomeCandidate else {
                return withFollowerState { $0.hasLeaderContact = false }
            }
            // A pending append or snapshot installation belongs to this leader's term. Let it finish first.
            guard !state.isAppending, state.download?.isComplete != true else { return }
            becomeProspective(now: now, &effects)
        case .prospective(let state):
            guard state.electionDeadline <= now else { return }
            losePreVote(now: now, &effects)
        case .candidate(let state):
            guard state.electionDeadline <= now else { return }
            guard canBecomeCandidate else {
                return becomeUnattached(in: term.next, now: now, &effects)
            }
            becomeProspective(now: now, &effects)
        case .leader(let state): runLeaderTimers(state, now: now, &effects)
        case .resigned(let state):
            guard state.electionDeadline <= now else { return }
            becomeUnattached(in: term.next, now: now, &effects)
        }
    }

    private mutating func runLeaderTimers(
        _ state: Leader, now: Instant, _ effects: inout [Effect]
    ) {
        if state.checkQuorumDeadline <= now {
            effects.append(.report(.quorumLost(term)))
            return becomeResigned(now: now, &effects)
        }
        if isRemoved { return becomeResigned(now: now, &effects) }
        if let change = state.change, change.deadline <= now {
            failVoterChange(
                .requestTimedOut, "The voter change was not committed before the timeout", &effects)
        }
        guard state.beginDeadline <= now else { return }
        let silentSince = now - beginInterval
        let silent = otherVoters.filter { voter in
            state.progress(of: voter).map { $0.lastFetch <= silentSince } ?? true
        }
        let next = now + beginInterval
        withLeaderState { leader in
            leader.unacknowledgedVoters = silent.map(\.key.id)
            leader.beginDeadline = next
        }
    }

    /// Elects the only voter of a quorum immediately, without waiting for a timeout.
    mutating func electSoleVoter(now: Instant, _ effects: inout [Effect]) {
        switch role {
        case .unattached, .follower: becomeProspective(now: now, &effects)
        case .candidate: becomeLeader(grantedBy: [key], now: now, &effects)
        case .resigned:
            becomeUnattached(in: term.next, now: now, &effects)
            becomeProspective(now: now, &effects)
        case .prospective, .leader: break
        }
    }

    // MARK: In-place mutation

    mutating func withLeaderState<R>(_ body: (inout Leader) -> R) -> R {
        guard case .leader(var leader) = role else {
            preconditionFailure("the replica is not the leader")
        }
        role = .unattached(Unattached(electionDeadline: .zero))  // avoids copy-on-write
        defer { role = .leader(leader) }
        return body(&leader)
    }

    mutating func withFollowerState<R>(_ body: (inout Follower) -> R) -> R {
        guard case .follower(var follower) = role else {
            preconditionFailure("the replica is not a follower")
        }
        defer { role = .follower(follower) }
        return body(&follower)
    }
}
