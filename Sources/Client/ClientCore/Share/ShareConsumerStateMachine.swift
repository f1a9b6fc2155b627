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
struct ShareConsumerStateMachine {
    ///     unsubscribed ────► waiting ──► member ──close──► closing ──sessions closed──► leaving ──► unsubscribed
    ///                          ▲            │ not polled in time
    ///                          └──poll── pollTimedOut       any ──► failed
    enum Phase: Hashable, Sendable {
        /// The consumer is not a member and is not trying to join.
        case unsubscribed
        /// The member joins at the given time.
        case waiting(until: Instant)
        case member
        /// The application exceeded `max.poll.interval.ms`. The member rejoins at the next poll.
        case pollTimedOut
        /// The member closes its share sessions, which releases the acquired records.
        case closing
        /// The member waits for the response to its leave heartbeat.
        case leaving
        /// A fatal error ended the membership. Only a new subscription makes the consumer join again.
        case failed
    }

    /// An assigned partition and its retry state.
    struct AssignedPartition: Hashable, Sendable {
        let partition: TopicPartition
        let topicID: TopicID
        /// The end of the retry backoff. A leader change ends the backoff early.
        var notBefore = Instant.zero
        var failures = 0
        var triedEpoch = LeaderEpoch.none
    }

    /// The share session and in-flight request of a broker that leads, or used to lead, an assigned partition.
    struct LeaderState: Sendable {
        let node: BrokerID
        var session = ShareSessionHandler()
        /// A counter that each new share session increments. Records acquired in an earlier session can no longer be
        /// acknowledged.
        var sessionCount = 0
        var inFlightRequest: InFlightRequest?
        var notBefore = Instant.zero
        var failures = 0
    }

    /// An in-flight request to a leader.
    struct InFlightRequest: Sendable {
        enum Kind: Hashable, Sendable {
            case fetch
            case acknowledge
            /// A ShareAcknowledge request that closes the session.
            case close
        }
        let kind: Kind
        let acknowledgements: [OutgoingAcknowledgements]
        /// The time at which the response becomes overdue and triggers a metadata refresh.
        let overdueAt: Instant
    }

    let configuration: ShareConfiguration
    let retry: ExponentialBackoff
    let slowResponseThreshold: Duration
    /// The timeout of acknowledgements that are not sent by an explicit commit.
    let operationTimeout: Duration
    var random: PRNG

    var discovery: CoordinatorDiscovery
    /// The in-flight coordinator requests and their send times.
    var inFlight: [ShareGroupRequestKind: Instant] = [:]
    var phase: Phase = .unsubscribed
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
    var confirmedTopics: [Identifier]?
    /// The subscription at the last heartbeat, or nil if the member has sent no heartbeat since it began to join.
    var sentTopics: [Identifier]?
    /// A received assignment with topic IDs that are not all resolved to names yet.
    var unresolved: [(topic: TopicID, partitions: [Int32])]?
    /// The earliest time at which unresolved topic IDs or an overdue response may trigger another metadata refresh.
    var nextMetadataRefresh = Instant.zero

    /// The assigned partitions, in ascending order.
    var assigned: [AssignedPartition] = []
    /// The share session state for each partition leader, in order of first use.
    var leaders: [LeaderState] = []
    /// The fetched records that have not been delivered to the application yet.
    var ready: [AcquiredPartitionRecords] = []
    /// The delivered records whose acknowledgements are missing or have not been queued for sending yet.
    var delivered: [AcquiredPartitionRecords] = []
    /// The acknowledgements that wait to be sent. In-flight acknowledgements are stored in their `InFlightRequest`.
    var outbox: [OutgoingAcknowledgements] = []
    var outgoingCount: UInt64 = 0
    var commits: [PendingShareCommit] = []

    var isPolling = false
    var lastPoll = Instant.zero
    var events: [ClientEffect] = []
    var failures: [ClientError] = []

    init(_ configuration: ShareConfiguration, client: ClientConfiguration, random: PRNG) {
        self.configuration = configuration
        self.random = random
        retry = ExponentialBackoff(initial: client.retryBackoff, maximum: client.retryBackoffMax)
        slowResponseThreshold = client.slowResponseThreshold
        operationTimeout = client.operationTimeout
        discovery = CoordinatorDiscovery(configuration.groupID, client: client)
    }

    var hasPollResult: Bool { !ready.isEmpty || !failures.isEmpty }

    /// Stores an error for the next poll, unless the same error is already pending.
    mutating func reportError(_ error: ClientError) {
        if !failures.contains(error) { failures.append(error) }
    }
}

// MARK: - Advancing the state machine

extension ShareConsumerStateMachine {
    mutating func advance(network: inout NetworkClient, metadata: inout MetadataCache, now: Instant)
    {
        if now >= pollDeadline { handlePollTimeout(&network, now: now) }
        // Keep refreshing, because access to an unauthorized topic may be granted at any time.
        if metadata.rejectedTopic != nil { metadata.requestUpdateWithBackoff() }
        findCoordinator(&network, now: now)
        advanceMembership(&network, &metadata, now: now)
        expireAcknowledgements(now: now)
        refreshMetadataIfOverdue(&metadata, now: now)
        advanceLeaders(&network, &metadata, now: now)
        leaveGroupIfReady(&network, now: now)
        finishCommits()
    }

    /// Returns the time at which `advance` must run if no event arrives first.
    func nextDeadline(_ network: NetworkClient, now: Instant) -> Instant {
        var next = min(pollDeadline, coordinatorDeadline(network, now: now))
        func consider(_ instant: Instant) {
            if instant > now { next = min(next, instant) }
        }
        if unresolved != nil { consider(nextMetadataRefresh) }
        if case .known = discovery.state, inFlight[.heartbeat] == nil {
            switch phase {
            case .waiting(let until): consider(until)
            case .member: consider(nextHeartbeat)
            case .unsubscribed, .pollTimedOut, .closing, .leaving, .failed: break
            }
        }
        for item in outbox { consider(item.deadline) }
        for leader in leaders {
            consider(leader.notBefore)
            if let inFlightRequest = leader.inFlightRequest {
                consider(max(inFlightRequest.overdueAt, nextMetadataRefresh))
            }
        }
        if isPolling { for item in assigned { consider(item.notBefore) } }
        return next
    }

    /// Stops the share consumer immediately. Pending commits complete with the results received so far, and a pending
    /// request to leave the group completes too.
    mutating func close() {
        for commit in commits {
            events.append(.shareCommitted(commit.operationID, commit.outcomes))
        }
        commits = []
        if phase == .closing || phase == .leaving { events.append(.left) }
        phase = .unsubscribed
    }
}
