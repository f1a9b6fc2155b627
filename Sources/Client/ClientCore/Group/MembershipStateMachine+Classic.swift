internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

extension MembershipStateMachine {
    /// A classic member's state for one JoinGroup and SyncGroup round.
    struct ClassicRebalance {
        /// True if the member must rejoin after the current JoinGroup and SyncGroup round, because the group is
        /// rebalancing again or the subscription has changed.
        var isStale = false
        /// The group's members. Set only if this member is the group leader.
        var members: [MemberSubscription] = []
        var assignor: Assignor = .range
        var protocolName: Identifier = ""
        /// All topics that any member subscribes to. The group leader watches their metadata.
        var leaderTopics: [Identifier] = []
        /// The partition counts and replica racks on which the group leader based its assignment.
        var partitionCounts: [Identifier: Int32] = [:]
        var racks: [Identifier: [Set<Identifier>]] = [:]
        /// The topics that the subscription matched when this member joined the group.
        var matched: [Identifier] = []
    }

    mutating func advanceClassic(
        _ network: inout NetworkClient, _ metadata: MetadataCache, now: Instant
    ) {
        switch phase {
        case .waiting(let until):
            guard now >= until, case .known = coordinator else { return }
            if case .pattern = topics?.subscription, !metadata.hasAllTopics { return }
            prepareToJoin()
            advanceClassic(&network, metadata, now: now)
        case .preparing:
            guard reconciliation == nil else { return heartbeat(&network, now: now) }
            join(&network, metadata, now: now)
        case .assigning:
            performAssignment(&network, metadata, now: now)
        case .stable where rebalance.isStale && reconciliation == nil:
            rebalance.isStale = false
            prepareToJoin()
            advanceClassic(&network, metadata, now: now)
        case .stable:
            heartbeat(&network, now: now)
        case .unsubscribed, .joining, .syncing, .pollTimedOut, .leaving, .failed:
            break
        }
    }

    /// Revokes partitions before a join. An eager member revokes all partitions. A cooperative member revokes only
    /// those of topics it no longer subscribes to.
    mutating func prepareToJoin() {
        phase = .preparing
        guard reconciliation == nil else { return }
        var target = owned
        if !isCooperative {
            target = []
        } else if case .topics(let names) = topics?.subscription {
            let wanted = Set(names)
            target = owned.filter { wanted.contains($0.topic) }
        }
        if target != owned { beginReconciliation(Reconciliation(target: target)) }
    }

    // MARK: Joining

    private mutating func join(
        _ network: inout NetworkClient, _ metadata: MetadataCache, now: Instant
    ) {
        guard let topics, canSend(.join) else { return }
        rebalance = ClassicRebalance()
        rebalance.matched = topics.names(metadata)
        let protocols = configuration.assignors.map { assignor in
            let subscription = ConsumerProtocol.subscription(
                topics: rebalance.matched, owned: owned, generation: epoch, rack: rack,
                for: assignor)
            return (Identifier(assignor.rawValue), subscription)
        }
        let request = identity.joinRequest(
            protocolType: "consumer", protocols: protocols,
            sessionTimeout: configuration.sessionTimeout,
            rebalanceTimeout: configuration.maxPollInterval)
        phase = .joining
        let lowest: Int16 = configuration.instanceID == nil ? 2 : 5
        let limit = configuration.maxPollInterval + network.configuration.requestTimeout
        send(
            OutgoingRequest(request, versions: lowest...9, responseTimeout: limit), .join, &network,
            now: now)
    }

    mutating func handleJoinGroupResponse(
        version: Int16, body: SharedBytes, network: inout NetworkClient,
        consumer: inout ConsumerStateMachine,
        metadata: inout MetadataCache, now: Instant
    ) throws(DecodeError) {
        var reader = ByteReader(body)
        let response = try JoinGroupResponse(from: &reader, version: version)
        if response.errorCode == .memberIdRequired {
            memberID = response.memberID
            phase = .preparing
            return
        }
        guard response.errorCode == .none else {
            if !response.memberID.isEmpty { memberID = response.memberID }
            return handleClassicError(
                response.errorCode, nil, &network, &consumer, &metadata, now: now)
        }
        joinFailures = 0
        memberID = response.memberID
        epoch = response.generationID
        rebalance.protocolName = response.protocolName ?? ""
        guard response.leader == memberID, !response.skipAssignment else {
            sync([:], &network, now: now)
            return
        }
        try becomeGroupLeader(response, &metadata)
    }

    /// Decodes the members' subscriptions after this member was elected group leader.
    private mutating func becomeGroupLeader(
        _ response: JoinGroupResponse, _ metadata: inout MetadataCache
    ) throws(DecodeError) {
        guard let assignor = Assignor(rawValue: rebalance.protocolName.text) else {
            failures.append(.rejected(.inconsistentGroupProtocol, message: nil))
            return rejoinWithBackoff(now: .zero)
        }
        rebalance.assignor = assignor
        rebalance.members = []
        for member in response.members {
            rebalance.members.append(
                try ConsumerProtocol.member(
                    id: member.memberID, instanceID: member.groupInstanceID,
                    metadata: member.metadata, assignor: assignor))
        }
        rebalance.leaderTopics = Set(rebalance.members.flatMap(\.topics)).sorted()
        for topic in rebalance.leaderTopics { metadata.addTopic(topic) }
        phase = .assigning
    }

    /// Computes and sends the leader's assignment once every subscribed topic has metadata or a topic error.
    private mutating func performAssignment(
        _ network: inout NetworkClient, _ metadata: MetadataCache, now: Instant
    ) {
        guard canSend(.sync) else { return }
        let isKnown = rebalance.leaderTopics.allSatisfy {
            metadata.topics[$0] != nil || metadata.topicErrors[$0] != nil
        }
        guard isKnown else { return }
        rebalance.partitionCounts = partitionCounts(metadata)
        rebalance.racks = racks(metadata)
        let assignments = rebalance.assignor.assign(
            rebalance.members, counts: rebalance.partitionCounts, racks: rebalance.racks)
        sync(assignments, &network, now: now)
    }

    private func partitionCounts(_ metadata: MetadataCache) -> [Identifier: Int32] {
        var partitionCounts: [Identifier: Int32] = [:]
        for topic in rebalance.leaderTopics {
            partitionCounts[topic] = Int32(clamping: metadata.topics[topic]?.partitions.count ?? 0)
        }
        return partitionCounts
    }

    /// Returns the replica racks of each partition, or an empty dictionary if no member reports a rack.
    private func racks(_ metadata: MetadataCache) -> [Identifier: [Set<Identifier>]] {
        guard rebalance.members.contains(where: { $0.rack != nil }) else { return [:] }
        var racks: [Identifier: [Set<Identifier>]] = [:]
        for topic in rebalance.leaderTopics {
            racks[topic] = metadata.topics[topic]?.partitions.map { partition in
                Set(partition.replicas.compactMap { metadata.racks[$0] })
            }
        }
        return racks
    }

    private mutating func sync(
        _ assignments: [Identifier: [TopicPartition]], _ network: inout NetworkClient, now: Instant
    ) {
        let request = identity.syncRequest(
            protocolType: "consumer", protocolName: rebalance.protocolName,
            assignments: assignments.sorted { $0.key < $1.key }.map {
                ($0, ConsumerProtocol.assignment($1))
            })
        phase = .syncing
        let lowest: Int16 = configuration.instanceID == nil ? 0 : 3
        let limit = configuration.maxPollInterval + network.configuration.requestTimeout
        send(
            OutgoingRequest(request, versions: lowest...5, responseTimeout: limit), .sync, &network,
            now: now)
    }

    mutating func handleSyncGroupResponse(
        version: Int16, body: SharedBytes, network: inout NetworkClient,
        consumer: inout ConsumerStateMachine,
        metadata: inout MetadataCache, now: Instant
    ) throws(DecodeError) {
        var reader = ByteReader(body)
        let response = try SyncGroupResponse(from: &reader, version: version)
        guard response.errorCode == .none else {
            return handleClassicError(
                response.errorCode, nil, &network, &consumer, &metadata, now: now)
        }
        let target = try ConsumerProtocol.partitions(response.assignment)
        phase = .stable
        nextHeartbeat = now + configuration.heartbeatInterval
        // A member that revokes partitions rejoins immediately, so that they can be assigned to new owners (KIP-429).
        let revokesPartitions = owned.contains { !target.contains($0) }
        if revokesPartitions && isCooperative { rebalance.isStale = true }
        // The metadata may have changed while the JoinGroup or SyncGroup request was in flight.
        metadataChanged(metadata)
        beginReconciliation(Reconciliation(target: target))
    }

    // MARK: Heartbeats and errors

    private mutating func heartbeat(_ network: inout NetworkClient, now: Instant) {
        guard now >= nextHeartbeat, canSend(.heartbeat), epoch >= 0 else { return }
        let request = identity.heartbeatRequest
        let lowest: Int16 = configuration.instanceID == nil ? 0 : 3
        send(OutgoingRequest(request, versions: lowest...4), .heartbeat, &network, now: now)
    }

    mutating func handleClassicHeartbeatResponse(
        version: Int16, body: SharedBytes, network: inout NetworkClient,
        consumer: inout ConsumerStateMachine,
        metadata: inout MetadataCache, now: Instant
    ) throws(DecodeError) {
        var reader = ByteReader(body)
        let response = try HeartbeatResponse(from: &reader, version: version)
        nextHeartbeat = now + configuration.heartbeatInterval
        guard response.errorCode != .none else { return }
        handleClassicError(response.errorCode, nil, &network, &consumer, &metadata, now: now)
    }

    /// Handles an error code in any response of the classic group protocol.
    mutating func handleClassicError(
        _ code: ErrorCode, _ message: String?, _ network: inout NetworkClient,
        _ consumer: inout ConsumerStateMachine, _ metadata: inout MetadataCache, now: Instant
    ) {
        switch code {
        case .rebalanceInProgress:
            switch phase {
            case .stable:
                if reconciliation == nil { prepareToJoin() } else { rebalance.isStale = true }
            case .joining, .syncing, .assigning: rejoinWithBackoff(now: now)
            case .unsubscribed, .waiting, .preparing, .pollTimedOut, .leaving, .failed: break
            }
        case .unknownMemberId, .illegalGeneration:
            if code == .unknownMemberId { memberID = "" }
            handleRemoval(code, &consumer, &metadata, now: now)
        case _ where handleCoordinatorError(code, &network, now: now):
            switch phase {
            case .stable, .preparing: nextHeartbeat = now + retry.initial
            case .joining, .syncing, .assigning: rejoinWithBackoff(now: now)
            case .unsubscribed, .waiting, .pollTimedOut, .leaving, .failed: break
            }
        default:
            fail(.rejected(code, message: message), &consumer, &metadata)
        }
    }

    /// Triggers a rejoin if new metadata changes the topics that the pattern matches or, on the group leader, the
    /// partition counts or replica racks.
    mutating func metadataChanged(_ metadata: MetadataCache) {
        guard isClassic, phase == .stable, let topics else { return }
        var isChanged = false
        if case .pattern = topics.subscription {
            isChanged = topics.names(metadata) != rebalance.matched
        }
        if !rebalance.members.isEmpty, !isChanged {
            isChanged =
                partitionCounts(metadata) != rebalance.partitionCounts
                || racks(metadata) != rebalance.racks
        }
        if isChanged { rebalance.isStale = true }
    }
}
