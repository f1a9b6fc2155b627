internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

/// The group membership state machine of a consumer. It handles coordinator discovery, joining, heartbeats, partition
/// ownership and offset commits. It corresponds to Kafka's `ConsumerCoordinator`.
///
/// Two protocols share the same `phase`: the classic protocol in `MembershipStateMachine+Classic` and KIP-848 in
/// `MembershipStateMachine+Heartbeats`. Both produce a target assignment, which `MembershipStateMachine+Ownership`
/// reconciles. To revoke a partition, the member stops fetching it, waits for the application to process the returned
/// records, commits the offset, notifies the listener and only then releases the partition.
///
/// Coordinator requests use a dedicated connection, because the coordinator may hold a JoinGroup request for minutes.
/// Each request is tagged with the current `membership`, and responses for an earlier membership are ignored.
struct MembershipStateMachine {
    ///     unsubscribed ────► joining ──► (assigning ──►) syncing ──► stable ──► preparing ──► joining
    ///                           │ failed                                │ (KIP-848 members go directly
    ///                           └──► waiting ──► joining                │  from waiting to stable)
    ///     pollTimedOut ──poll──► waiting     any ──unsubscribe──► leaving ──► unsubscribed     any ──► failed
    enum Phase: Hashable, Sendable {
        /// The consumer is not a member and is not trying to join.
        case unsubscribed
        /// The member joins, or sends its first KIP-848 heartbeat, at the given time.
        case waiting(until: Instant)
        /// The member revokes the partitions that it must not own while it rejoins.
        case preparing
        case joining
        /// The member is the group leader and waits for the metadata of all topics to compute the assignment.
        case assigning
        case syncing
        case stable
        /// The application exceeded `max.poll.interval.ms`. The member rejoins at the next poll.
        case pollTimedOut
        /// The member commits, revokes all partitions and then leaves the group.
        case leaving
        /// A fatal error ended the membership. Only a new subscription makes the consumer join again.
        case failed
    }

    let configuration: GroupConfiguration
    let rack: Identifier
    let isolationLevel: IsolationLevel
    let offsetReset: OffsetReset
    let retry: ExponentialBackoff
    let slowResponseThreshold: Duration
    var random: PRNG

    var discovery: CoordinatorDiscovery
    /// The in-flight coordinator requests and their send times.
    var inFlight: [CoordinatorRequestKind: Instant] = [:]
    /// True if the coordinator connection must be replaced, because an abandoned JoinGroup or SyncGroup request blocks
    /// it.
    var needsNewConnection = false

    var topics: SubscribedTopics?
    var phase: Phase = .unsubscribed
    /// A counter that is incremented when the member abandons its JoinGroup, SyncGroup and heartbeat requests, so that
    /// their responses are ignored.
    var membership = 0
    var memberID: Identifier = ""
    /// The generation or member epoch. It is -1 if there is none, and 0 while a KIP-848 member is joining.
    var epoch: Int32 = -1
    var joinFailures = 0
    var nextHeartbeat = Instant.zero

    /// The state of the current rebalance in the classic protocol.
    var rebalance = ClassicRebalance()
    /// The heartbeat state in the KIP-848 protocol.
    var heartbeatState = HeartbeatState()

    /// The partitions that this member owns, in ascending order.
    var owned: [TopicPartition] = []
    var reconciliation: Reconciliation?
    /// The owned partitions whose committed offsets have not been fetched yet.
    var uninitializedPartitions: Set<TopicPartition> = []
    /// True if the application has a rebalance listener. Revocation then waits for the listener.
    var isListening = false

    var isPolling = false
    var lastPoll = Instant.zero

    var commits: [PendingOffsetCommit] = []
    var commitCount: UInt64 = 0
    var nextAutoCommit = Instant.zero
    var committed: [TopicPartition: Offset] = [:]
    var offsetFetches: [PendingOffsetFetch] = []
    var events: [ClientEffect] = []
    /// Fatal group errors that have not been passed to the consumer's poll yet.
    var failures: [ClientError] = []

    init(
        _ configuration: GroupConfiguration, consumer: ConsumerConfiguration,
        client: ClientConfiguration, random: PRNG
    ) {
        self.configuration = configuration
        self.random = random
        rack = consumer.rack
        isolationLevel = consumer.isolationLevel
        offsetReset = consumer.offsetReset
        retry = ExponentialBackoff(initial: client.retryBackoff, maximum: client.retryBackoffMax)
        slowResponseThreshold = client.slowResponseThreshold
        discovery = CoordinatorDiscovery(configuration.id, client: client)
    }

    var coordinator: CoordinatorDiscovery.State { discovery.state }

    var identity: ConsumerGroupMetadata {
        ConsumerGroupMetadata(
            groupID: configuration.id, memberID: memberID, epoch: epoch,
            instanceID: configuration.instanceID)
    }

    var isClassic: Bool { configuration.groupProtocol == .classic }

    /// True if members keep their partitions while the group rebalances.
    var isCooperative: Bool {
        !isClassic || configuration.assignors.allSatisfy(\.isCooperative)
    }
}

// MARK: - Application operations

extension MembershipStateMachine {
    /// Joins the group with this subscription, or replaces the current subscription.
    mutating func subscribe(
        _ topics: SubscribedTopics, metadata: inout MetadataCache, now: Instant
    ) {
        removeTopics(metadata: &metadata)
        self.topics = topics
        addTopics(&metadata)
        heartbeatState.subscription = nil
        switch phase {
        case .unsubscribed, .failed:
            memberID = isClassic ? "" : MemberIDGenerator.make(&random)
            lastPoll = now
            nextAutoCommit = now + configuration.autoCommitInterval
            joinFailures = 0
            restart(at: now)
        case .stable:
            if isClassic { prepareToJoin() } else { nextHeartbeat = now }
        case .joining, .assigning, .syncing:
            rebalance.isStale = true
        case .waiting, .preparing, .pollTimedOut:
            break
        case .leaving:
            // Rejoin once the leave has completed.
            rebalance.isStale = true
        }
    }

    /// Revokes all partitions and leaves the group, then emits `left`.
    mutating func leave(metadata: inout MetadataCache, now: Instant) {
        removeTopics(metadata: &metadata)
        topics = nil
        switch phase {
        case .unsubscribed, .failed, .pollTimedOut:
            phase = .unsubscribed
            events.append(.left)
        case .leaving:
            break
        case .waiting, .preparing, .joining, .assigning, .syncing, .stable:
            // An in-flight request may still add this member to the group. Ignore its response.
            abandonRequests()
            phase = .leaving
            rebalance.isStale = false
            beginReconciliation(Reconciliation(target: [], isFinal: true))
        }
    }

    /// Registers the subscribed topics with the metadata cache, so that their metadata stays current.
    func addTopics(_ metadata: inout MetadataCache) {
        switch topics?.subscription {
        case .topics(let names): for name in names { metadata.addTopic(name) }
        case .pattern: metadata.needsAllTopics = true
        case nil: break
        }
        for topic in rebalance.leaderTopics { metadata.addTopic(topic) }
    }

    private func removeTopics(metadata: inout MetadataCache) {
        let used = Set(owned.map(\.topic))
        switch topics?.subscription {
        case .topics(let names):
            for name in names where !used.contains(name) { metadata.removeTopic(name) }
        case .pattern: metadata.needsAllTopics = false
        case nil: break
        }
    }

    /// Handles the start of a poll. A member that exceeded `max.poll.interval.ms` rejoins the group.
    mutating func pollStarted(now: Instant) {
        isPolling = true
        lastPoll = now
        if phase == .pollTimedOut { restart(at: now) }
    }

    mutating func pollEnded(now: Instant) {
        isPolling = false
        lastPoll = now
    }

    var pollDeadline: Instant {
        guard !isPolling else { return .distantFuture }
        switch phase {
        case .unsubscribed, .pollTimedOut, .leaving, .failed: return .distantFuture
        case .waiting, .preparing, .joining, .assigning, .syncing, .stable:
            return lastPoll + configuration.maxPollInterval
        }
    }
}

// MARK: - Advancing the state machine

extension MembershipStateMachine {
    mutating func advance(
        network: inout NetworkClient, metadata: inout MetadataCache,
        consumer: inout ConsumerStateMachine,
        now: Instant
    ) {
        if now >= pollDeadline { handlePollTimeout(&network, &consumer, &metadata, now: now) }
        if needsNewConnection {
            needsNewConnection = false
            network.reconnectToCoordinator(now: now)
        }
        findCoordinator(&network, &metadata, now: now)
        autoCommit(consumer, now: now)
        advanceReconciliation(&consumer, &metadata, now: now)
        if isClassic {
            advanceClassic(&network, metadata, now: now)
        } else {
            advanceHeartbeats(&network, &metadata, now: now)
        }
        leaveGroupIfReady(&network, now: now)
        sendCommits(&network, consumer, now: now)
        fetchOffsets(&network, now: now)
        failures.removeAll { failure in
            consumer.reportError(failure)
            return true
        }
    }

    /// Invalidates the in-flight JoinGroup, SyncGroup and heartbeat requests, so that their responses are ignored.
    private mutating func abandonRequests() {
        membership += 1
        needsNewConnection = inFlight[.join] != nil || inFlight[.sync] != nil
        inFlight = inFlight.filter { $0.key.outlivesMembership }
    }

    /// Resets the membership state and rejoins at `instant` as a member without partitions.
    mutating func restart(at instant: Instant) {
        abandonRequests()
        epoch = isClassic ? -1 : 0
        heartbeatState = HeartbeatState()
        rebalance = ClassicRebalance()
        phase = .waiting(until: instant)
    }

    /// Gives up all partitions and leaves the group, because the application exceeded `max.poll.interval.ms`.
    private mutating func handlePollTimeout(
        _ network: inout NetworkClient, _ consumer: inout ConsumerStateMachine,
        _ metadata: inout MetadataCache,
        now: Instant
    ) {
        consumer.report(
            .leftGroup(configuration.id, .pollIntervalExceeded(configuration.maxPollInterval)))
        loseAllPartitions(&consumer, &metadata)
        sendLeaveRequest(&network, now: now)
        restart(at: now)
        if isClassic, configuration.instanceID == nil { memberID = "" }
        phase = .pollTimedOut
    }

    /// Gives up all partitions and rejoins, because the coordinator has rejected the member ID or the epoch.
    mutating func handleRemoval(
        _ code: ErrorCode, _ consumer: inout ConsumerStateMachine, _ metadata: inout MetadataCache,
        now: Instant
    ) {
        loseAllPartitions(&consumer, &metadata)
        guard phase != .leaving else { return }
        if epoch > 0 {
            consumer.report(
                .leftGroup(configuration.id, code == .unknownMemberId ? .sessionExpired : .fenced))
        }
        restart(at: now)
    }

    /// Ends the membership with a fatal error, which the next poll throws.
    mutating func fail(
        _ error: ClientError, _ consumer: inout ConsumerStateMachine,
        _ metadata: inout MetadataCache
    ) {
        loseAllPartitions(&consumer, &metadata)
        abandonRequests()
        let wasLeaving = phase == .leaving
        phase = .failed
        failures.append(error)
        if wasLeaving { events.append(.left) }
    }

    /// Returns the time at which `advance` must run if no event arrives first.
    func nextDeadline(_ network: NetworkClient, now: Instant) -> Instant {
        var next = min(pollDeadline, reconciliationDeadline)
        next = min(next, coordinatorDeadline(network, now: now))
        next = min(next, commitDeadline(now: now))
        if heartbeatState.unresolved != nil, heartbeatState.nextMetadataRefresh > now {
            next = min(next, heartbeatState.nextMetadataRefresh)
        }
        for kind in offsetFetches {
            next = min(next, kind.deadline ?? .distantFuture)
            if kind.notBefore > now { next = min(next, kind.notBefore) }
        }
        guard case .known = coordinator else { return next }
        switch phase {
        case .waiting(let until):
            if until > now { next = min(next, until) }
        case .stable, .preparing:
            if epoch >= 0, inFlight[.heartbeat] == nil { next = min(next, nextHeartbeat) }
        case .unsubscribed, .joining, .assigning, .syncing, .pollTimedOut, .leaving, .failed:
            break
        }
        return next
    }
}
