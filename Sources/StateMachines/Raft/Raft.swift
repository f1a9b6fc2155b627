public import Model

/// The state machine of one metadata quorum replica. It implements Kafka's pull-based Raft (KIP-595, 630, 853, 996) and
/// corresponds to `KafkaRaftClient`.
///
/// Each method that handles an event takes the current time, and appends *effects* (actions for the caller to perform)
/// to a list. The state machine uses no clock, disk or socket, and its randomness is seeded, so the same events always
/// produce the same effects.
///
/// Terminology: the *term* is the leader epoch of `__cluster_metadata-0`. A *voter* votes and counts towards commits,
/// while an *observer* only fetches. A log's *position* consists of its last epoch and its end offset. In an election,
/// the positions determine which log is more up to date.
///
/// Invariants, asserted where they could break:
/// - The term, vote and known leader are durable before any message that depends on them is sent (`.persist` comes
///   first among the effects of an event).
/// - A replica votes at most once per term, and the term never decreases.
/// - A voter sends a Fetch only when its log is durable up to the fetch offset.
/// - When the leader computes the high watermark, it counts only the durable part of its own log. It advances the high
///   watermark only once a majority has a record of the current term. The high watermark never decreases.
/// - The log is never truncated below the high watermark.
/// - Observers never become candidate or leader. A voter that lost log data neither campaigns nor votes until it has
///   caught up.
/// - A voter that started with an empty log has an extra restriction until it has caught up: it votes only for a
///   candidate whose log is as up to date as the logs of all other voters.
///
/// Differences from Kafka, all compatible with the protocol:
/// - A replica that is being removed from the voter set is allowed to campaign until the removal is committed.
/// - A follower shortens its fetch timeout to at most `connectionGrace` when it loses its connection to the leader, or
///   when the leader responds that it no longer leads.
/// - A follower that has received EndQuorumEpoch grants pre-votes.
/// - A replica in the pre-vote phase follows its previous leader again if it receives BeginQuorumEpoch from that
///   leader.
/// - The leader repeats BeginQuorumEpoch to confirm its leadership. Each such request restarts the follower's fetch
///   timeout.
public struct Raft: Sendable {
    public let configuration: Configuration
    /// The offsets, epochs, snapshots and voter records of the log on disk.
    public internal(set) var log: RaftLogState

    public internal(set) var term: Term
    /// The offset below which all records are committed, or nil until it is first learned. It never decreases while the
    /// process runs.
    public internal(set) var highWatermark: Offset?

    var role: Role
    /// The most recent leader known to this replica.
    var lastLeader: LastLeader?
    var peerRequests = PeerRequestManager()
    var backoff = TimeoutBackoff()
    /// The latest term that the timeout backoff has counted as an election round.
    var countedTerm: Term
    var isShuttingDown = false
    /// True while the application on top of Raft (the controller) is hung, so that this replica must not lead the
    /// quorum. See `setApplicationHung`.
    var isApplicationHung = false
    /// Whether this replica lost durable log data and has not yet caught up with everything committed.
    var hasLostLogData: Bool
    /// The other nodes' log positions, or nil unless this replica started with an empty log and has not caught up yet.
    var newVoter: NewVoterState?
    /// The earliest time at which the next leader discovery request may be sent.
    var discoveryNotBefore: Instant
    /// When leader discovery started. A successful response from a leader resets it to nil.
    var discoverySince: Instant?
    /// The election state in the most recent `persist` effect.
    var persisted: ElectionState
    var reportedLeadership: LeaderAndTerm
    /// Whether the last `leadershipChanged` effect reported a leader whose address was unknown.
    var wasLeaderAddressUnknown = false
    var random: PRNG

    /// Creates a replica from its state on disk. `start` must be the first event.
    ///
    /// - Parameters:
    ///   - stored: The contents of `quorum-state`, or `.initial`.
    ///   - log: The log and the latest snapshot, which must be durable.
    ///   - hasLostLogData: Whether the log was truncated because of corruption. Commits may have relied on the lost
    ///     records, so the replica neither votes nor campaigns until it has all committed records again.
    ///     `Effect.lostLogDataRecovered` signals that point.
    ///   - isNewVoter: Whether the replica is a controller that started with an empty log, in this process or an
    ///     earlier process, and has not received `Effect.newVoterCaughtUp` since.
    public init(
        configuration: Configuration, stored: ElectionState, log: RaftLogState,
        hasLostLogData: Bool = false, isNewVoter: Bool = false, now: Instant, seed: UInt64
    ) {
        precondition(log.isDurable, "the log must be durable at startup")
        precondition(
            stored.voted == nil || configuration.id.rawValue >= 0,
            "a replica with a stored vote must have a node id")
        self.configuration = configuration
        self.log = log
        self.hasLostLogData = hasLostLogData
        newVoter = isNewVoter ? NewVoterState(startedAt: now) : nil
        persisted = stored
        random = PRNG(seed: seed)
        discoveryNotBefore = now
        let lastTerm = Term(log.lastEpoch.rawValue)
        term = max(stored.term, lastTerm)
        countedTerm = max(stored.term, lastTerm)
        role = .unattached(Unattached(electionDeadline: now))
        lastLeader = stored.leader.map { LastLeader(id: $0, term: stored.term) }
        reportedLeadership = LeaderAndTerm(leader: nil, term: .zero)
        let electionDeadline = now + random.jittered(configuration.electionTimeout)
        if stored.term < lastTerm {
            role = .unattached(Unattached(electionDeadline: electionDeadline))
        } else {
            role = Self.restoredRole(
                stored, configuration: configuration, log: log,
                electionDeadline: electionDeadline, now: now)
        }
    }

    /// Starts the replica. This must be the first event.
    public mutating func start(now: Instant, _ effects: inout [Effect]) {
        defer { assertInvariants() }
        persist(&effects)
        reportLeadershipChange(&effects)
        if canBecomeCandidate, voters.isOnly(key), !isLeader { electSoleVoter(now: now, &effects) }
        finishEvent(now: now, &effects)
    }

    /// Returns the earliest time at which a timer, request timeout or retry backoff expires.
    public func nextDeadline(after now: Instant) -> Instant {
        var next = peerRequests.nextDeadline(after: now)
        if case .waitingForBrokers(let deadline)? = newVoter?.phase { next = min(next, deadline) }
        switch role {
        case .unattached(let state):
            if canBecomeCandidate { next = min(next, state.electionDeadline) }
            if discoveryNotBefore > now { next = min(next, discoveryNotBefore) }
        case .prospective(let state): next = min(next, state.electionDeadline)
        case .candidate(let state): next = min(next, state.electionDeadline)
        case .follower(let state):
            let isInstalling = state.isAppending || state.download?.isComplete == true
            if canBecomeCandidate && !isInstalling || state.fetchDeadline > now {
                next = min(next, state.fetchDeadline)
            }
            if discoveryNotBefore > now { next = min(next, discoveryNotBefore) }
        case .resigned(let state): next = min(next, state.electionDeadline)
        case .leader(let state):
            next = min(next, min(state.checkQuorumDeadline, state.beginDeadline))
            for fetch in state.delayedFetches { next = min(next, fetch.deadline) }
            if let change = state.change { next = min(next, change.deadline) }
        }
        return next
    }

    /// Processes expired timers and request timeouts. It is safe to call when nothing is due.
    public mutating func deadlineReached(now: Instant, _ effects: inout [Effect]) {
        defer { assertInvariants() }
        for overdue in peerRequests.removeTimedOutRequests(now: now) {
            effects.append(.cancel(overdue.inFlight.id, to: overdue.peer))
            peerRequests.backOff(overdue.peer, until: now + configuration.retryBackoff)
            voterRequestFailed(overdue.inFlight.request, to: overdue.peer, now: now, &effects)
        }
        expireDelayedFetches(now: now, &effects)
        finishEvent(now: now, &effects)
    }

    // MARK: Queries

    /// The current voter set.
    public var voters: VoterSet { log.voters.voters }

    /// This replica's node id and directory id.
    public var key: ReplicaKey { ReplicaKey(configuration.id, configuration.directoryID) }

    public var isVoter: Bool { voters.contains(key) }

    public var roleName: RoleName { role.name }

    public var isLeader: Bool { role.name == .leader }

    /// The current term and its leader, if known.
    public var leadership: LeaderAndTerm { LeaderAndTerm(leader: leader, term: term) }

    /// Whether this replica is the leader and has committed a record of its term, which makes its high watermark
    /// current.
    public var hasCommittedInTerm: Bool {
        guard case .leader(let state) = role else { return false }
        return state.hasCommitted
    }

    /// The log end offset at the time this replica became leader, or nil if it is not the leader.
    public var epochStart: Offset? {
        guard case .leader(let state) = role else { return nil }
        return state.epochStart
    }

    /// When the previous leader stepped down voluntarily. That leader was active until then, so this election did not
    /// follow a timeout. Nil if the previous leader may have failed, or if this replica is not the leader.
    public var predecessorSteppedDownAt: Instant? {
        guard case .leader(let state) = role else { return nil }
        return state.predecessorSteppedDownAt
    }

    /// Whether the replica can stop after `shutDown`: it is not the leader, and all voters have acknowledged any
    /// resignation.
    public var hasHandedOver: Bool {
        switch role {
        case .leader: false
        case .resigned(let state): state.unacknowledged.isEmpty
        case .unattached, .prospective, .candidate, .follower: true
        }
    }

    /// The term, leader and vote that must be persisted for the current role.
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

    /// The address of the current leader, if known.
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

    /// The current term and leader, as included in every response.
    var knownLeader: Response.KnownLeader {
        Response.KnownLeader(term: term, leader: leader, address: leaderAddress)
    }

    var canBecomeCandidate: Bool {
        configuration.isController && !isShuttingDown && !hasLostLogData
            && (!isApplicationHung || voters.isOnly(key))
            && (isVoter || isRemovalUncommitted)
            && maySupportCandidate(at: log.position, after: term)
    }

    /// Whether this replica's removal from the voter set is in its log but not known to be committed. The replica then
    /// still starts elections, without counting its own vote (Ongaro's dissertation §4.2.2). It may have the only copy
    /// of that record, so it would deny its vote to the other voters, which might be unable to elect a leader.
    private var isRemovalUncommitted: Bool {
        !isVoter && log.voters.latestOffset >= highWatermark ?? .zero
            && log.voters.previousVoters.contains(key)
    }

    /// Other voters, in ascending order of id.
    var otherVoters: [VoterSet.Voter] { voters.voters.filter { $0.key.id != configuration.id } }

    func assertInvariants() {
        log.assertInvariants()
        precondition(term >= persisted.term, "the term must not decrease")
        precondition(
            electionState == persisted, "every election state change must emit a persist effect")
        if let highWatermark {
            precondition(
                highWatermark <= log.end, "the high watermark must not exceed the log end offset")
        }
        switch role {
        case .prospective, .candidate, .leader:
            precondition(configuration.isController, "only a controller can be candidate or leader")
        case .unattached, .follower, .resigned: break
        }
    }
}
