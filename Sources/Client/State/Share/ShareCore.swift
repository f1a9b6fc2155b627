internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

/// The state machine of a share consumer (KIP-932). It receives an assignment from the coordinator, acquires records
/// from the partition leaders and acknowledges them.
///
/// The consumer fetches only during a poll, because the acquisition lock starts at the fetch. Each leader has at most
/// one in-flight request and one share session, which tracks the acquired records. Losing a session releases its locks:
/// pending acknowledgements fail and the records are redelivered.
///
/// The extension in `+Membership` handles joining, heartbeats and leaving. `+Requests` builds the requests to leaders,
/// `+Responses` handles their responses, and `+Acknowledging` tracks acknowledgements.
struct ShareCore {
    ///     unsubscribed ────► waiting ──► member ──close──► closing ──sessions closed──► leaving ──► unsubscribed
    ///                          ▲            │ not polled in time
    ///                          └──poll── pollTimedOut       any ──► failed
    enum Phase: Hashable, Sendable {
        /// The consumer is not a member and is not trying to join.
        case out
        /// The member joins at the given time.
        case waiting(until: Instant)
        case member
        /// The application exceeded `max.poll.interval.ms`. The member rejoins at the next poll.
        case overdue
        /// The member closes its share sessions, which releases the acquired records.
        case closing
        /// The member waits for the response to its leave heartbeat.
        case leaving
        /// A fatal error ended the membership. Only a new subscription makes the consumer join again.
        case failed
    }

    /// An assigned partition and its retry state.
    struct Assigned: Hashable, Sendable {
        let partition: TopicPartition
        let topicID: TopicID
        /// The end of the retry backoff. A leader change ends the backoff early.
        var notBefore = Instant.zero
        var failures = 0
        var triedEpoch = LeaderEpoch.none
    }

    /// The state for a broker that leads, or used to lead, an assigned partition.
    struct Leader: Sendable {
        let node: BrokerID
        var session = ShareSession()
        /// A counter that each new session increments. Records acquired in an earlier session can no longer be
        /// acknowledged.
        var sessionCount = 0
        var flight: Flight?
        var notBefore = Instant.zero
        var failures = 0
    }

    /// An in-flight request to a leader.
    struct Flight: Sendable {
        enum Kind: Hashable, Sendable {
            case fetch
            case acknowledge
            /// A ShareAcknowledge request that closes the session.
            case close
        }
        let kind: Kind
        let acknowledgements: [OutgoingAcknowledgements]
        /// The time at which the response becomes overdue and triggers a metadata refresh.
        let suspicion: Instant
    }

    let configuration: ShareConfiguration
    let retry: Backoff
    let patience: Duration
    /// The timeout of acknowledgements that are not sent by an explicit commit.
    let operationTimeout: Duration
    var random: PRNG

    var search: CoordinatorSearch
    /// The in-flight coordinator requests and their send times.
    var underWay: [ShareQuestion: Instant] = [:]
    var phase: Phase = .out
    /// The subscribed topics, in ascending order.
    var topics: [Identifier] = []
    /// A counter that is incremented to invalidate the responses to earlier heartbeats.
    var membership = 0
    var memberID: Identifier = ""
    /// The member epoch, or 0 while the member is joining.
    var epoch: Int32 = 0
    var joinFailures = 0
    var heartbeatInterval = Duration.seconds(5)
    var nextHeartbeat = Instant.zero
    /// The subscription last confirmed by the coordinator. If nil, the next heartbeat includes the subscription.
    var toldTopics: [Identifier]?
    /// The subscription at the last heartbeat, or nil if this membership has not sent a heartbeat yet.
    var sentTopics: [Identifier]?
    /// A received assignment with topic IDs that are not all resolved to names yet.
    var unresolved: [(topic: TopicID, partitions: [Int32])]?
    /// The earliest time at which unresolved topic IDs or an overdue response may trigger another metadata refresh.
    var nextLook = Instant.zero

    /// The assigned partitions, in ascending order.
    var assigned: [Assigned] = []
    /// The leaders, in order of first use.
    var leaders: [Leader] = []
    /// The fetched records that have not been delivered to the application yet.
    var ready: [Holding] = []
    /// The delivered records whose acknowledgements are missing or have not been moved to `outbox` yet.
    var holdings: [Holding] = []
    /// The acknowledgements that wait to be sent. In-flight acknowledgements are stored in their `Flight`.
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

    /// Stores an error for the next poll, unless the same error is already pending.
    mutating func tell(_ error: ClientError) {
        if !failures.contains(error) { failures.append(error) }
    }
}

/// The kind of a group request that a share group member sends.
enum ShareQuestion: Hashable, Sendable {
    /// FindCoordinator, which goes to any broker.
    case coordinator
    case heartbeat
    case leave

    /// True if the response is still handled after the membership has been reset.
    var outlivesMembership: Bool {
        switch self {
        case .coordinator, .leave: true
        case .heartbeat: false
        }
    }
}

// MARK: - Advancing the state machine

extension ShareCore {
    mutating func advance(network: inout Network, metadata: inout MetadataCache, now: Instant) {
        if now >= pollDeadline { becomeOverdue(&network, now: now) }
        // Keep refreshing, because access to an unauthorized topic may be granted at any time.
        if metadata.refusedTopic != nil { metadata.requestMissing() }
        findCoordinator(&network, now: now)
        advanceMembership(&network, &metadata, now: now)
        expireAcknowledgements(now: now)
        suspect(&metadata, now: now)
        advanceLeaders(&network, &metadata, now: now)
        sayGoodbye(&network, now: now)
        finishCommits()
    }

    /// Returns the time at which `advance` must run if no event arrives first.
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

    /// Stops immediately. Completes pending commits with the results so far, and completes a pending leave.
    mutating func close() {
        for commit in commits { events.append(.shareCommitted(commit.wish, commit.outcomes)) }
        commits = []
        if phase == .closing || phase == .leaving { events.append(.left) }
        phase = .out
    }
}
