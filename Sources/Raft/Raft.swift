public import Model

/// One replica of the metadata quorum: Kafka's pull-based Raft (KIP-595, 630, 853, 996) as a value.
///
/// Every event comes with the time and a list to which the value appends effects. It owns no clock, disk or
/// socket, and draws chance from a seed, so that the same events always bring the same effects.
///
/// Terms. The *term* is what the wire calls the leader epoch of `__cluster_metadata-0`. A *voter* votes and
/// counts for commit, an *observer* only fetches. *Position* is (last epoch, log end), by which votes compare
/// logs.
///
/// Promises, asserted where they could break:
/// - term, vote and known leader are durable before anything that follows from them leaves (`.persist`
///   comes first among the effects of an event);
/// - one vote for each term, and the term never falls;
/// - a voter's Fetch goes out only when its log is durable up to the offset it names;
/// - the leader counts itself only up to its durable end, commits only past the start of its own term, and
///   the high watermark never falls;
/// - nothing below the high watermark is truncated;
/// - observers neither stand nor lead, nor does, or votes, who has lost what it had on disk.
///
/// Departures from Kafka, all within the protocol: a replica that the newest set leaves out stands while that is not
/// committed; a lost connection to the leader shortens the follower's
/// fetch timer to a part of `connectionGrace`; the leader's own denial does too; a follower that was told
/// EndQuorumEpoch grants pre-votes; a Prospective that hears BeginQuorumEpoch of its leader follows it.
public struct Raft: Sendable {
    public let configuration: Configuration
    /// What the mind knows of the log on disk.
    public internal(set) var log: LogShape

    public internal(set) var term: Term
    /// Everything below is committed; nil until the first leader told. Never falls while the process runs.
    public internal(set) var highWatermark: Offset?

    var role: Role
    /// Who led last, as far as this replica was told.
    var lastLeader: LastLeader?
    var links = Links()
    var backoff = TimeoutBackoff()
    /// The latest term that `backoff` has counted.
    var countedTerm: Term
    var isShuttingDown = false
    /// Something that was durable here is lost, and not all of it is known to be here again.
    var hasForgotten: Bool
    /// When the next question for an unknown leader may go out.
    var discoveryNotBefore: Instant
    /// When the first of them went out since a leader has answered.
    var discoverySince: Instant?
    /// As last handed to the driver.
    var persisted: ElectionState
    var told: LeaderAndTerm
    /// A leader was told of without an address.
    var isToldUnreachable = false
    var random: PRNG

    /// A replica as it was found on disk (raft.md, Start-up). `start` must be the first event.
    ///
    /// - Parameters:
    ///   - stored: content of `quorum-state`, or `.initial`.
    ///   - log: the log and the newest snapshot, all durable.
    ///   - hasForgotten: the log was longer once, by damage. Others may count on what it held, so until it has again
    ///     all that is committed this replica votes for nobody, nor stands. `Effect.remembers` tells when.
    public init(
        configuration: Configuration, stored: ElectionState, log: LogShape,
        hasForgotten: Bool = false, now: Instant, seed: UInt64
    ) {
        precondition(log.isDurable, "a log is synced when it is opened")
        precondition(stored.voted == nil || configuration.id.rawValue >= 0, "who votes has an id")
        self.configuration = configuration
        self.log = log
        self.hasForgotten = hasForgotten
        persisted = stored
        random = PRNG(seed: seed)
        discoveryNotBefore = now
        let lastTerm = Term(log.lastEpoch.rawValue)
        term = max(stored.term, lastTerm)
        countedTerm = max(stored.term, lastTerm)
        role = .unattached(Unattached(electionDeadline: now))
        lastLeader = stored.leader.map { LastLeader(id: $0, term: stored.term) }
        told = LeaderAndTerm(leader: nil, term: .zero)
        let electionDeadline = now + random.jittered(configuration.electionTimeout)
        if stored.term < lastTerm {
            role = .unattached(Unattached(electionDeadline: electionDeadline))
        } else {
            role = Self.restored(
                stored, configuration: configuration, log: log,
                electionDeadline: electionDeadline, now: now)
        }
    }

    /// The first event.
    public mutating func start(now: Instant, _ effects: inout [Effect]) {
        defer { assertInvariants() }
        persist(&effects)
        announce(&effects)
        if canStand, voters.isOnly(key), !isLeader { settleAlone(now: now, &effects) }
        settle(now: now, &effects)
    }

    /// The earliest time at which `deadlineReached` has something to do.
    public func nextDeadline(after now: Instant) -> Instant {
        var next = links.nextDeadline(after: now)
        switch role {
        case .unattached(let state):
            if canStand { next = min(next, state.electionDeadline) }
            if discoveryNotBefore > now { next = min(next, discoveryNotBefore) }
        case .prospective(let state): next = min(next, state.electionDeadline)
        case .candidate(let state): next = min(next, state.electionDeadline)
        case .follower(let state):
            let isInstalling = state.isAppending || state.download?.isComplete == true
            if canStand && !isInstalling || state.fetchDeadline > now {
                next = min(next, state.fetchDeadline)
            }
            if discoveryNotBefore > now { next = min(next, discoveryNotBefore) }
        case .resigned(let state): next = min(next, state.electionDeadline)
        case .leader(let state):
            next = min(next, min(state.checkQuorumDeadline, state.beginDeadline))
            for fetch in state.parked { next = min(next, fetch.deadline) }
            if let change = state.change { next = min(next, change.deadline) }
        }
        return next
    }

    /// The time has come. Harmless when nothing is due.
    public mutating func deadlineReached(now: Instant, _ effects: inout [Effect]) {
        defer { assertInvariants() }
        for overdue in links.takeOverdue(now: now) {
            effects.append(.cancel(overdue.inFlight.id, to: overdue.peer))
            links.rest(overdue.peer, until: now + configuration.retryBackoff)
            voterRequestFailed(overdue.inFlight.request, to: overdue.peer, now: now, &effects)
        }
        expireParked(now: now, &effects)
        settle(now: now, &effects)
    }

    // MARK: Questions

    /// The set in force.
    public var voters: VoterSet { log.voters.voters }

    /// What others know this replica by.
    public var key: ReplicaKey { ReplicaKey(configuration.id, configuration.directoryID) }

    public var isVoter: Bool { voters.contains(key) }

    public var roleName: RoleName { role.name }

    public var isLeader: Bool { role.name == .leader }

    /// Whether this replica leads, and a majority has fetched so lately that it will not miss a leader for another
    /// quarter of the fetch timeout.
    public func isFollowed(at now: Instant) -> Bool {
        guard case .leader(let state) = role else { return false }
        let since = now - configuration.fetchTimeout * 3 / 4
        let following = voters.voters.count { voter in
            voter.key.id == leader || state.progress(of: voter).map { $0.lastFetch > since } == true
        }
        return following >= voters.majority
    }

    /// Who leads the present term, as far as is known.
    public var leadership: LeaderAndTerm { LeaderAndTerm(leader: leader, term: term) }

    /// Whether this replica leads and its high watermark speaks for its term.
    public var hasCommittedInTerm: Bool {
        guard case .leader(let state) = role else { return false }
        return state.hasCommitted
    }

    /// Log end when the present leadership of this replica began; nil if it does not lead.
    public var epochStart: Offset? {
        guard case .leader(let state) = role else { return nil }
        return state.epochStart
    }

    /// When the leader before this one stepped down, as far as this replica knows: up to then it led, so that nobody
    /// had to fall silent before this one was elected. Nil if it was lost, or if this replica does not lead.
    public var predecessorSteppedDownAt: Instant? {
        guard case .leader(let state) = role else { return nil }
        return state.predecessorSteppedDownAt
    }

    /// After `shutDown`: whether nobody needs this replica any more.
    public var hasHandedOver: Bool {
        switch role {
        case .leader: false
        case .resigned(let state): state.unacknowledged.isEmpty
        case .unattached, .prospective, .candidate, .follower: true
        }
    }

    /// What must be on disk for the present state.
    public var electionState: ElectionState {
        switch role {
        case .unattached(let state):
            ElectionState(term: term, leader: state.leader, voted: state.voted)
        case .prospective(let state):
            ElectionState(term: term, leader: state.leader, voted: state.voted)
        case .candidate: ElectionState(term: term, leader: nil, voted: key)
        case .follower(let state):
            ElectionState(term: term, leader: state.leader, voted: state.voted)
        case .leader, .resigned:
            ElectionState(term: term, leader: configuration.id, voted: nil)
        }
    }

    var leader: BrokerID? {
        switch role {
        case .unattached(let state): state.leader
        case .prospective(let state): state.leader
        case .candidate: nil
        case .follower(let state): state.leader
        case .leader, .resigned: configuration.id
        }
    }

    /// Where the leader of this term can be reached, if that is known.
    public var leaderAddress: QuorumAddress? {
        switch role {
        case .unattached, .candidate: nil
        case .prospective(let state): state.leaderAddress
        case .follower(let state): state.address
        case .leader, .resigned:
            VoterSet.address(in: configuration.endpoints, listeners: configuration.listeners)
                ?? voters.address(of: configuration.id, listeners: configuration.listeners)
        }
    }

    /// What every answer says.
    var standing: Response.Standing {
        Response.Standing(term: term, leader: leader, address: leaderAddress)
    }

    var canStand: Bool {
        configuration.isController && !isShuttingDown && !hasForgotten
            && (isVoter || isStillNeeded)
    }

    /// Whether the newest set leaves this replica out and is not known to be committed. It may be the only one that
    /// has it, so that those of the set before cannot win its vote, nor one another's: it stands, without counting
    /// itself (Ongaro's dissertation §4.2.2).
    private var isStillNeeded: Bool {
        !isVoter && log.voters.latestOffset >= highWatermark ?? .zero
            && log.voters.votersBefore.contains(key)
    }

    /// Other voters, in ascending order of id.
    var otherVoters: [VoterSet.Voter] { voters.voters.filter { $0.key.id != configuration.id } }

    func assertInvariants() {
        log.assertInvariants()
        precondition(term >= persisted.term, "the term never falls")
        precondition(
            electionState == persisted, "what a state stands on was handed out to be written")
        if let highWatermark {
            precondition(highWatermark <= log.end, "the high watermark lies inside the log")
        }
        switch role {
        case .prospective, .candidate, .leader:
            precondition(configuration.isController, "only controllers stand and lead")
        case .unattached, .follower, .resigned: break
        }
    }
}
