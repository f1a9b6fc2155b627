internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

extension GroupCore {
    /// A classic member's state for one JoinGroup and SyncGroup round.
    struct Round {
        /// True if the member must rejoin after this round, because the group is rebalancing again or the subscription
        /// has changed.
        var isStale = false
        /// The group's members. Set only if this member is the group leader.
        var members: [GroupMember] = []
        var assignor: Assignor = .range
        var protocolName: Identifier = ""
        /// All topics that any member subscribes to. The group leader watches their metadata.
        var leaderTopics: [Identifier] = []
        /// The partition counts and replica racks on which the group leader based its assignment.
        var counts: [Identifier: Int32] = [:]
        var racks: [Identifier: [Set<Identifier>]] = [:]
        /// The topics that the subscription matched when this member joined.
        var matched: [Identifier] = []
    }

    mutating func advanceClassic(
        _ network: inout Network, _ metadata: MetadataCache, now: Instant
    ) {
        switch phase {
        case .waiting(let until):
            guard now >= until, case .known = coordinator else { return }
            if case .pattern = topics?.subscription, !metadata.isAllKnown { return }
            prepare()
            advanceClassic(&network, metadata, now: now)
        case .preparing:
            guard change == nil else { return heartbeat(&network, now: now) }
            join(&network, metadata, now: now)
        case .assigning:
            shareOut(&network, metadata, now: now)
        case .stable where round.isStale && change == nil:
            round.isStale = false
            prepare()
            advanceClassic(&network, metadata, now: now)
        case .stable:
            heartbeat(&network, now: now)
        case .out, .joining, .syncing, .overdue, .leaving, .failed:
            break
        }
    }

    /// Revokes partitions before a join. An eager member revokes all partitions. A cooperative member revokes only
    /// those of topics it no longer subscribes to.
    mutating func prepare() {
        phase = .preparing
        guard change == nil else { return }
        var target = owned
        if !isCooperative {
            target = []
        } else if case .topics(let names) = topics?.subscription {
            let wanted = Set(names)
            target = owned.filter { wanted.contains($0.topic) }
        }
        if target != owned { begin(Change(target: target)) }
    }

    // MARK: Joining

    private mutating func join(
        _ network: inout Network, _ metadata: MetadataCache, now: Instant
    ) {
        guard let topics, canAsk(.join) else { return }
        round = Round()
        round.matched = topics.names(metadata)
        var request = JoinGroupRequest()
        request.groupID = configuration.id
        request.sessionTimeoutMs = Int32(clamping: configuration.sessionTimeout.inMilliseconds)
        request.rebalanceTimeoutMs = Int32(clamping: configuration.maxPollInterval.inMilliseconds)
        request.memberID = memberID
        request.groupInstanceID = configuration.instanceID
        request.protocolType = "consumer"
        request.protocols = configuration.assignors.map { assignor in
            var entry = JoinGroupRequest.JoinGroupRequestProtocol()
            entry.name = Identifier(assignor.rawValue)
            entry.metadata = ConsumerProtocol.subscription(
                topics: round.matched, owned: owned, generation: epoch, rack: rack, for: assignor)
            return entry
        }
        phase = .joining
        let lowest: Int16 = configuration.instanceID == nil ? 2 : 5
        let limit = configuration.maxPollInterval + network.configuration.requestTimeout
        ask(
            OutgoingRequest(request, versions: lowest...9, answerLimit: limit), .join, &network,
            now: now)
    }

    mutating func joinAnswered(
        version: Int16, body: SharedBytes, network: inout Network, consumer: inout ConsumerCore,
        metadata: inout MetadataCache, now: Instant
    ) throws(DecodeError) {
        var reader = ByteReader(body)
        let answer = try JoinGroupResponse(from: &reader, version: version)
        if answer.errorCode == .memberIdRequired {
            memberID = answer.memberID
            phase = .preparing
            return
        }
        guard answer.errorCode == .none else {
            if !answer.memberID.isEmpty { memberID = answer.memberID }
            return classicRefused(
                answer.errorCode, nil, &network, &consumer, &metadata, now: now)
        }
        joinFailures = 0
        memberID = answer.memberID
        epoch = answer.generationID
        round.protocolName = answer.protocolName ?? ""
        guard answer.leader == memberID, !answer.skipAssignment else {
            sync([:], &network, now: now)
            return
        }
        try lead(answer, &metadata)
    }

    /// Decodes the members' subscriptions after this member was elected group leader.
    private mutating func lead(
        _ answer: JoinGroupResponse, _ metadata: inout MetadataCache
    ) throws(DecodeError) {
        guard let assignor = Assignor(rawValue: round.protocolName.text) else {
            failures.append(.refused(.inconsistentGroupProtocol, message: nil))
            return joinAgain(now: .zero)
        }
        round.assignor = assignor
        round.members = []
        for member in answer.members {
            round.members.append(
                try ConsumerProtocol.member(
                    id: member.memberID, instanceID: member.groupInstanceID,
                    metadata: member.metadata, assignor: assignor))
        }
        round.leaderTopics = Set(round.members.flatMap(\.topics)).sorted()
        for topic in round.leaderTopics { metadata.want(topic) }
        phase = .assigning
    }

    /// Computes and sends the leader's assignment once every subscribed topic has metadata or a topic error.
    private mutating func shareOut(
        _ network: inout Network, _ metadata: MetadataCache, now: Instant
    ) {
        guard canAsk(.sync) else { return }
        let isKnown = round.leaderTopics.allSatisfy {
            metadata.topics[$0] != nil || metadata.topicErrors[$0] != nil
        }
        guard isKnown else { return }
        round.counts = counts(metadata)
        round.racks = racks(metadata)
        let shares = round.assignor.assign(
            round.members, counts: round.counts, racks: round.racks)
        sync(shares, &network, now: now)
    }

    private func counts(_ metadata: MetadataCache) -> [Identifier: Int32] {
        var counts: [Identifier: Int32] = [:]
        for topic in round.leaderTopics {
            counts[topic] = Int32(clamping: metadata.topics[topic]?.partitions.count ?? 0)
        }
        return counts
    }

    /// Returns the replica racks of each partition, or an empty dictionary if no member reports a rack.
    private func racks(_ metadata: MetadataCache) -> [Identifier: [Set<Identifier>]] {
        guard round.members.contains(where: { $0.rack != nil }) else { return [:] }
        var racks: [Identifier: [Set<Identifier>]] = [:]
        for topic in round.leaderTopics {
            racks[topic] = metadata.topics[topic]?.partitions.map { partition in
                Set(partition.replicas.compactMap { metadata.racks[$0] })
            }
        }
        return racks
    }

    private mutating func sync(
        _ shares: [Identifier: [TopicPartition]], _ network: inout Network, now: Instant
    ) {
        var request = SyncGroupRequest()
        request.groupID = configuration.id
        request.generationID = epoch
        request.memberID = memberID
        request.groupInstanceID = configuration.instanceID
        request.protocolType = "consumer"
        request.protocolName = round.protocolName
        request.assignments = shares.sorted { $0.key < $1.key }.map { member, partitions in
            var entry = SyncGroupRequest.SyncGroupRequestAssignment()
            entry.memberID = member
            entry.assignment = ConsumerProtocol.assignment(partitions)
            return entry
        }
        phase = .syncing
        let lowest: Int16 = configuration.instanceID == nil ? 0 : 3
        let limit = configuration.maxPollInterval + network.configuration.requestTimeout
        ask(
            OutgoingRequest(request, versions: lowest...5, answerLimit: limit), .sync, &network,
            now: now)
    }

    mutating func syncAnswered(
        version: Int16, body: SharedBytes, network: inout Network, consumer: inout ConsumerCore,
        metadata: inout MetadataCache, now: Instant
    ) throws(DecodeError) {
        var reader = ByteReader(body)
        let answer = try SyncGroupResponse(from: &reader, version: version)
        guard answer.errorCode == .none else {
            return classicRefused(
                answer.errorCode, nil, &network, &consumer, &metadata, now: now)
        }
        let target = try ConsumerProtocol.partitions(answer.assignment)
        phase = .stable
        nextHeartbeat = now + configuration.heartbeatInterval
        // A member that revokes partitions rejoins immediately, so that they can be assigned to new owners (KIP-429).
        let givesUp = owned.contains { !target.contains($0) }
        if round.isStale || (givesUp && isCooperative) { round.isStale = true }
        begin(Change(target: target))
    }

    // MARK: Heartbeats and errors

    private mutating func heartbeat(_ network: inout Network, now: Instant) {
        guard now >= nextHeartbeat, canAsk(.heartbeat), epoch >= 0 else { return }
        var request = HeartbeatRequest()
        request.groupID = configuration.id
        request.generationID = epoch
        request.memberID = memberID
        request.groupInstanceID = configuration.instanceID
        let lowest: Int16 = configuration.instanceID == nil ? 0 : 3
        ask(OutgoingRequest(request, versions: lowest...4), .heartbeat, &network, now: now)
    }

    mutating func classicHeartbeatAnswered(
        version: Int16, body: SharedBytes, network: inout Network, consumer: inout ConsumerCore,
        metadata: inout MetadataCache, now: Instant
    ) throws(DecodeError) {
        var reader = ByteReader(body)
        let answer = try HeartbeatResponse(from: &reader, version: version)
        nextHeartbeat = now + configuration.heartbeatInterval
        guard answer.errorCode != .none else { return }
        classicRefused(answer.errorCode, nil, &network, &consumer, &metadata, now: now)
    }

    /// Handles an error code in any response of the classic group protocol.
    mutating func classicRefused(
        _ code: ErrorCode, _ message: String?, _ network: inout Network,
        _ consumer: inout ConsumerCore, _ metadata: inout MetadataCache, now: Instant
    ) {
        switch code {
        case .rebalanceInProgress:
            switch phase {
            case .stable: if change == nil { prepare() } else { round.isStale = true }
            case .joining, .syncing, .assigning: joinAgain(now: now)
            case .out, .waiting, .preparing, .overdue, .leaving, .failed: break
            }
        case .unknownMemberId, .illegalGeneration:
            lose(&consumer, &metadata)
            if code == .unknownMemberId { memberID = "" }
            guard phase != .leaving else { return }
            restart(at: now)
        case _ where isAboutCoordinator(code, &network, now: now):
            switch phase {
            case .stable, .preparing: nextHeartbeat = now + retry.first
            case .joining, .syncing, .assigning: joinAgain(now: now)
            case .out, .waiting, .overdue, .leaving, .failed: break
            }
        default:
            fail(.refused(code, message: message), &consumer, &metadata)
        }
    }

    /// Triggers a rejoin if new metadata changes the topics that the pattern matches or, on the group leader, the
    /// partition counts or replica racks.
    mutating func layoutChanged(_ metadata: MetadataCache) {
        guard isClassic, phase == .stable, let topics else { return }
        var isChanged = false
        if case .pattern = topics.subscription {
            isChanged = topics.names(metadata) != round.matched
        }
        if !round.members.isEmpty, !isChanged {
            isChanged = counts(metadata) != round.counts || racks(metadata) != round.racks
        }
        if isChanged { round.isStale = true }
    }
}
