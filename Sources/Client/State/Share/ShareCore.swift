internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

/// A member of a share group (KIP-932): it is told by the coordinator which partitions to read, borrows records of
/// them from their leaders, and says what became of each.
///
/// Records are borrowed only while the application waits for some, for the lock on them runs from then on. Each leader
/// has one request under way, and one session, in which it knows what it has lent. When a session is lost, so are the
/// locks: acknowledgements that were not answered have failed, and others get the records.
///
/// `ShareCore+Membership` joins, stays and leaves; `ShareCore+Asking` decides what each leader is asked,
/// `ShareCore+Answers` reads what they say; `ShareCore+Acknowledging` keeps the books.
struct ShareCore {
    ///     out ──subscribe──► waiting ──► member ──close──► closing ──sessions are closed──► leaving ──► out
    ///                          ▲            │ not polled in time
    ///                          └──poll── overdue            any ──► failed
    enum Phase: Hashable, Sendable {
        /// No member, and not to be one.
        case out
        /// Joins then.
        case waiting(until: Instant)
        case member
        /// The application does not poll; joins again when it does.
        case overdue
        /// Gives back what it borrowed.
        case closing
        /// Says goodbye.
        case leaving
        /// The group does not take this member; only a new subscription changes that.
        case failed
    }

    /// A partition to read.
    struct Assigned: Hashable, Sendable {
        let partition: TopicPartition
        let topicID: TopicID
        /// Nothing is asked for before then, unless the leader has changed since.
        var notBefore = Instant.zero
        var failures = 0
        var triedEpoch = LeaderEpoch.none
    }

    /// A node that leads partitions of ours, or did.
    struct Leader: Sendable {
        let node: BrokerID
        var session = ShareSession()
        /// Raised with each session: what was lent in an older one is lost.
        var sessionCount = 0
        var flight: Flight?
        var notBefore = Instant.zero
        var failures = 0
    }

    /// A request under way.
    struct Flight: Sendable {
        enum Kind: Hashable, Sendable {
            case fetch
            case acknowledge
            /// Ends the session.
            case close
        }
        let kind: Kind
        let acknowledgements: [OutgoingAcknowledgements]
        /// When the answer is taken for overdue.
        let suspicion: Instant
    }

    let configuration: ShareConfiguration
    let retry: Backoff
    let patience: Duration
    /// How long acknowledgements are tried that nobody waits for.
    let operationTimeout: Duration
    var random: PRNG

    var search: CoordinatorSearch
    /// Questions to the coordinator that are under way, and since when.
    var underWay: [ShareQuestion: Instant] = [:]
    var phase: Phase = .out
    /// Ascending.
    var topics: [Identifier] = []
    /// Raised whenever answers to what was asked before do not count any more.
    var membership = 0
    var memberID: Identifier = ""
    /// 0 for a newcomer.
    var epoch: Int32 = 0
    var joinFailures = 0
    var heartbeatInterval = Duration.seconds(5)
    var nextHeartbeat = Instant.zero
    /// The subscription the coordinator knows; nil: it is to be told.
    var toldTopics: [Identifier]?
    /// What the last heartbeat told; nil while the coordinator has never heard of this membership.
    var sentTopics: [Identifier]?
    /// An assignment whose topics' names are not all known yet.
    var unresolved: [(topic: TopicID, partitions: [Int32])]?
    /// No new question about the layout before then, neither for those names nor for overdue answers.
    var nextLook = Instant.zero

    /// Ascending.
    var assigned: [Assigned] = []
    /// In the order of their first use.
    var leaders: [Leader] = []
    /// Fetched, and not handed out yet.
    var ready: [Holding] = []
    /// Handed out, and not acknowledged or not sent yet.
    var holdings: [Holding] = []
    /// To be sent; what is under way is its flight's.
    var outbox: [OutgoingAcknowledgements] = []
    var outgoingCount: UInt64 = 0
    var commits: [ShareCommit] = []

    var isPolling = false
    var lastPoll = Instant.zero
    var events: [ClientEffect] = []
    var failures: [ClientError] = []

    init(_ configuration: ShareConfiguration, client: ClientConfiguration, random: PRNG) {
        self.configuration = configuration
        self.random = random
        retry = Backoff(first: client.retryBackoff, most: client.retryBackoffMax)
        patience = client.patience
        operationTimeout = client.operationTimeout
        search = CoordinatorSearch(configuration.groupID, client: client)
    }

    var hasNews: Bool { !ready.isEmpty || !failures.isEmpty }

    /// Keeps a failure for whoever polls next, once.
    mutating func tell(_ error: ClientError) {
        if !failures.contains(error) { failures.append(error) }
    }
}

/// What the coordinator of a share group is asked.
enum ShareQuestion: Hashable, Sendable {
    /// Any broker, for the coordinator.
    case coordinator
    case heartbeat
    case leave

    /// Whether the answer still counts when the member has lost its place.
    var outlivesMembership: Bool {
        switch self {
        case .coordinator, .leave: true
        case .heartbeat: false
        }
    }
}

// MARK: - Turns

extension ShareCore {
    mutating func advance(network: inout Network, metadata: inout MetadataCache, now: Instant) {
        if now >= pollDeadline { becomeOverdue(&network, now: now) }
        // Who may not read a topic may be allowed to at any time.
        if metadata.refusedTopic != nil { metadata.requestMissing() }
        findCoordinator(&network, now: now)
        advanceMembership(&network, &metadata, now: now)
        expireAcknowledgements(now: now)
        suspect(&metadata, now: now)
        advanceLeaders(&network, &metadata, now: now)
        sayGoodbye(&network, now: now)
        finishCommits()
    }

    /// When `advance` is due without an event.
    func nextDeadline(_ network: Network, now: Instant) -> Instant {
        var next = min(pollDeadline, coordinatorDeadline(network, now: now))
        func consider(_ instant: Instant) {
            if instant > now { next = min(next, instant) }
        }
        if unresolved != nil { consider(nextLook) }
        if case .known = search.place, underWay[.heartbeat] == nil {
            switch phase {
            case .waiting(let until): consider(until)
            case .member: consider(nextHeartbeat)
            case .out, .overdue, .closing, .leaving, .failed: break
            }
        }
        for item in outbox { consider(item.deadline) }
        for leader in leaders {
            consider(leader.notBefore)
            if let flight = leader.flight { consider(max(flight.suspicion, nextLook)) }
        }
        if isPolling { for item in assigned { consider(item.notBefore) } }
        return next
    }

    /// Whoever waits is told that nothing will come.
    mutating func close() {
        for commit in commits { events.append(.shareCommitted(commit.wish, commit.outcomes)) }
        commits = []
        if phase == .closing || phase == .leaving { events.append(.left) }
        phase = .out
    }
}
