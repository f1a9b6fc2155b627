internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

extension MembershipStateMachine {
    /// The heartbeat state of a KIP-848 member. A heartbeat contains only the fields that have changed. The first
    /// heartbeat, at epoch 0, and the heartbeat after a lost response contain all fields.
    struct HeartbeatState {
        /// The subscription last reported to the coordinator.
        var subscription: Subscription?
        /// The owned partitions last reported to the coordinator.
        var owned: [TopicPartition]?
        /// True if a lost response may have contained an assignment. A full heartbeat makes the coordinator resend it.
        var needsFullHeartbeat = false
        /// The subscription that the in-flight heartbeat reports to the coordinator.
        var sentSubscription: Subscription?
        var sentOwned: [TopicPartition]?
        /// A received assignment with topic IDs that are not all resolved to names yet.
        var unresolved: [(topic: TopicID, partitions: [Int32])]?
        /// The earliest time at which unresolved topic IDs may trigger another metadata refresh.
        var nextMetadataRefresh = Instant.zero
        var interval: Duration = .seconds(5)
        /// The end of the backoff after a coordinator error. State changes trigger no heartbeat before then.
        var notBefore = Instant.zero
    }

    mutating func advanceHeartbeats(
        _ network: inout NetworkClient, _ metadata: inout MetadataCache, now: Instant
    ) {
        switch phase {
        case .waiting(let until):
            guard now >= until else { return }
            phase = .stable
            nextHeartbeat = now
        case .stable:
            break
        case .unsubscribed, .preparing, .joining, .assigning, .syncing, .pollTimedOut, .leaving,
            .failed:
            return
        }
        resolveAssignment(&metadata, now: now)
        if hasUnreportedChange {
            nextHeartbeat = min(nextHeartbeat, max(now, heartbeatState.notBefore))
        }
        guard now >= nextHeartbeat, canSend(.heartbeat) else { return }
        sendHeartbeat(&network, metadata, now: now)
    }

    /// True if the member must send a heartbeat immediately, because its subscription or owned partitions have changed.
    private var hasUnreportedChange: Bool {
        guard epoch > 0 else { return false }
        if heartbeatState.subscription != topics?.subscription { return true }
        return reconciliation == nil && heartbeatState.unresolved == nil
            && heartbeatState.owned != nil && heartbeatState.owned != owned
    }

    private mutating func sendHeartbeat(
        _ network: inout NetworkClient, _ metadata: MetadataCache, now: Instant
    ) {
        let isNew = epoch == 0
        let isFullHeartbeat = isNew || heartbeatState.needsFullHeartbeat
        var request = ConsumerGroupHeartbeatRequest()
        request.groupID = configuration.id
        request.memberID = memberID
        request.memberEpoch = epoch
        request.instanceID = configuration.instanceID
        if isFullHeartbeat || heartbeatState.subscription != topics?.subscription {
            switch topics?.subscription {
            case .topics(let names):
                request.subscribedTopicNames = names
                request.subscribedTopicRegex = isNew ? nil : ""
            case .pattern(let text):
                request.subscribedTopicRegex = text
                request.subscribedTopicNames = []
            case nil: break
            }
        }
        if isFullHeartbeat {
            request.rackID = rack.isEmpty ? nil : rack
            request.rebalanceTimeoutMs = Int32(
                clamping: configuration.maxPollInterval.inMilliseconds)
            request.serverAssignor = configuration.remoteAssignor
        }
        let partitions = isNew ? [] : owned
        let includesOwnedPartitions =
            isFullHeartbeat || (reconciliation == nil && heartbeatState.owned != partitions)
        if includesOwnedPartitions { request.topicPartitions = Self.byID(partitions, metadata) }
        heartbeatState.sentSubscription = topics?.subscription
        heartbeatState.sentOwned = includesOwnedPartitions ? partitions : nil
        send(OutgoingRequest(request, versions: 1...1), .heartbeat, &network, now: now)
    }

    private static func byID(
        _ partitions: [TopicPartition], _ metadata: MetadataCache
    ) -> [ConsumerGroupHeartbeatRequest.TopicPartitions] {
        ConsumerProtocol.byTopic(partitions).compactMap { topic, partitions in
            // Skip the partitions of a deleted topic.
            guard let id = metadata.topics[topic]?.id else { return nil }
            return ConsumerGroupHeartbeatRequest.TopicPartitions(
                topicID: id.uuid, partitions: partitions)
        }
    }

    mutating func handleHeartbeatResponse(
        version: Int16, body: SharedBytes, network: inout NetworkClient,
        consumer: inout ConsumerStateMachine,
        metadata: inout MetadataCache, now: Instant
    ) throws(DecodeError) {
        var reader = ByteReader(body)
        let response = try ConsumerGroupHeartbeatResponse(from: &reader, version: version)
        nextHeartbeat = now + heartbeatState.interval
        guard response.errorCode == .none else {
            return handleHeartbeatError(
                response.errorCode, response.errorMessage, &network, &consumer, &metadata, now: now)
        }
        joinFailures = 0
        memberID = response.memberID ?? memberID
        epoch = response.memberEpoch
        heartbeatState.interval = .milliseconds(Int64(max(response.heartbeatIntervalMs, 1)))
        heartbeatState.subscription = heartbeatState.sentSubscription
        heartbeatState.needsFullHeartbeat = false
        if let owned = heartbeatState.sentOwned { heartbeatState.owned = owned }
        nextHeartbeat = now + heartbeatState.interval
        guard let assignment = response.assignment else { return }
        heartbeatState.unresolved = assignment.topicPartitions.map {
            (TopicID($0.topicID), $0.partitions)
        }
        // Enable reporting of the owned partitions. That report acknowledges the assignment.
        heartbeatState.owned = heartbeatState.owned ?? []
        resolveAssignment(&metadata, now: now)
    }

    /// Resolves the assignment's topic IDs to names and starts reconciling. Refreshes the metadata while a name is
    /// missing.
    private mutating func resolveAssignment(_ metadata: inout MetadataCache, now: Instant) {
        guard let assignment = heartbeatState.unresolved else { return }
        var target: [TopicPartition] = []
        for entry in assignment {
            guard let name = metadata.names[entry.topic] else {
                guard now >= heartbeatState.nextMetadataRefresh else { return }
                heartbeatState.nextMetadataRefresh = now + slowResponseThreshold
                metadata.requestUpdate()
                return
            }
            target += entry.partitions.map { TopicPartition(name, $0) }
        }
        heartbeatState.unresolved = nil
        beginReconciliation(Reconciliation(target: target.sorted()))
    }

    mutating func handleHeartbeatError(
        _ code: ErrorCode, _ message: String?, _ network: inout NetworkClient,
        _ consumer: inout ConsumerStateMachine, _ metadata: inout MetadataCache, now: Instant
    ) {
        switch code {
        case .unknownMemberId, .fencedMemberEpoch:
            handleRemoval(code, &consumer, &metadata, now: now)
        case .groupIdNotFound where epoch > 0:
            // The session expired, and the group was then deleted or converted to a classic group. At epoch 0, the
            // same error means that the member cannot join the group, which is fatal.
            handleRemoval(.unknownMemberId, &consumer, &metadata, now: now)
        case _ where handleCoordinatorError(code, &network, now: now):
            heartbeatState.needsFullHeartbeat = true
            nextHeartbeat = now + retry.initial
            heartbeatState.notBefore = nextHeartbeat
        default:
            fail(.rejected(code, message: message), &consumer, &metadata)
        }
    }
}
