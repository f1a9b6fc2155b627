internal import InternalRecords
internal import Metadata
internal import Model

/// The topics that a regex subscription matched when it was last resolved.
struct ResolvedRegularExpression: Equatable, Sendable {
    let topics: Set<Identifier>
    /// The metadata offset at which the pattern was resolved.
    let version: Int64
    let timestamp: Timestamp
}

/// A group that uses the consumer protocol (KIP-848). The coordinator computes the assignment and moves partitions
/// incrementally. Kafka's class has the same name.
///
/// - The **group epoch** increases with every change of members, subscriptions or topics.
/// - The **target assignment** is the desired assignment. Its epoch is the group epoch it was computed for.
/// - Each member reconciles independently: it revokes partitions, advances to the target epoch, and then receives
///   partitions as they are released. Only the partitions that move stop being consumed.
///
/// ```
///   empty ─► assigning (group epoch > target epoch) ─► reconciling (a member is not at its target) ─► stable
/// ```
///
/// Invariant: a partition has at most one owner. A member remains the owner until it confirms the revocation.
///
/// The coordinator makes every change on a working copy of the group, and the cost of copying does not depend on the
/// number of members (see `ConsumerGroupDraft`).
struct ConsumerGroup: ReconcilingGroup {
    typealias RecordFactory = ConsumerGroupRecordFactory

    let id: Identifier
    /// The group epoch. As in Kafka, a new group has epoch 1 with an empty target assignment. A member that waits for
    /// its first assignment thus never receives epoch 0, which is reserved for joining the group.
    var epoch: Int32 = 1
    /// The hash of the subscribed topics' metadata at this epoch.
    var metadataHash: Int64 = 0
    private(set) var members = PersistentMap<Identifier, ConsumerMember>()
    var staticMembers = PersistentMap<Identifier, Identifier>()
    var targetEpoch: Int32 = 1
    /// The time at which the target assignment was computed.
    var targetTime: Timestamp?
    var target = PersistentMap<Identifier, PartitionSet>()
    var patterns: [Identifier: ResolvedRegularExpression] = [:]
    /// The member that owns each partition, including partitions pending revocation.
    private(set) var owners = PersistentMap<PartitionKey, Identifier>()
    /// The number of members that subscribe to each topic by name.
    private(set) var subscribers = MemberCounts<Identifier>()
    /// The number of members that subscribe to each regex.
    private(set) var patternSubscribers = MemberCounts<Identifier>()
    private(set) var settledEpochs = MemberCounts<Int32>()
    /// The number of members that use the classic protocol.
    private(set) var classicCount = 0

    init(id: Identifier) { self.id = id }

    // MARK: Queries

    /// Kafka's name for the group state, such as `Reconciling` or `Stable`.
    var state: String {
        if members.isEmpty { return "Empty" }
        if epoch > targetEpoch { return "Assigning" }
        // As in Kafka, a group is not stable while a static member is away.
        return settledEpochs[targetEpoch] == members.count ? "Stable" : "Reconciling"
    }

    /// True if no member that is present has to change its assignment.
    var isRebalanced: Bool {
        members.isEmpty || epoch <= targetEpoch && areAllReconciled
    }

    /// Returns true if a heartbeat can skip reconciliation, because its sender is stable at the current group epoch.
    /// The method is `mutating` only to avoid copying the group and the member.
    mutating func canUseFastPath(_ request: ConsumerHeartbeat) -> Bool {
        guard epoch == targetEpoch, epoch == request.epoch else { return false }
        // Capture only the compared fields, because a closure copies everything that it refers to.
        let (epoch, client, instance) = (request.epoch, request.client, request.instanceID)
        return members.modify(request.memberID) {
            $0.isStable(at: epoch, as: client, instance)
        } ?? false
    }

    /// True if all members use the classic protocol. Their heartbeats neither bump the group epoch nor compute a target
    /// assignment, so the coordinator must do that itself.
    var hasOnlyClassicMembers: Bool { classicCount > 0 && classicCount == members.count }

    func owner(of key: PartitionKey) -> Identifier? { owners[key] }

    /// Whether any member has a regex subscription.
    var hasPatterns: Bool { !patterns.isEmpty || !patternSubscribers.isEmpty }

    /// Returns the sorted topics that a member subscribes to, by name or by regex.
    func topics(of member: ConsumerMember) -> [Identifier] {
        guard let pattern = member.pattern, let resolved = patterns[pattern] else {
            return member.topics
        }
        return resolved.topics.union(member.topics).sorted()
    }

    /// The sorted names of the topics that any member subscribes to.
    var subscribedTopics: [Identifier] {
        var topics = subscribers.values
        for (pattern, resolved) in patterns where patternSubscribers[pattern] > 0 {
            topics.formUnion(resolved.topics)
        }
        return topics.sorted()
    }

    func isSubscribed(to topic: Identifier) -> Bool {
        subscribers[topic] > 0
            || patterns.contains {
                patternSubscribers[$0.key] > 0 && $0.value.topics.contains(topic)
            }
    }

    // MARK: Replay

    static func logRecord(_ record: GroupRecord) -> GroupRecord { record }

    mutating func replay(_ record: GroupRecord) {
        switch record {
        case .consumerGroup(_, let value):
            epoch = value?.epoch ?? epoch
            metadataHash = value?.metadataHash ?? metadataHash
        case .consumerMember(let key, let value): replayMember(key.memberID, value)
        case .consumerTarget(_, let value):
            targetEpoch = value?.assignmentEpoch ?? -1
            targetTime = value.map { Timestamp($0.assignmentTimestamp) }
        case .consumerTargetMember(let key, let value):
            target[key.memberID] = value.map {
                PartitionSet($0.topicPartitions.map { (TopicID($0.topicID), $0.partitions) })
            }
        case .consumerCurrent(let key, let value): replayCurrent(key.memberID, value)
        case .consumerPattern(let key, let value):
            patterns[key.regularExpression] = value.map {
                ResolvedRegularExpression(
                    topics: Set($0.topics), version: $0.version,
                    timestamp: Timestamp($0.timestamp))
            }
        case .offset, .retainedOffset, .classicGroup, .consumerTopics, .share, .streams: break
        }
    }

    /// Replays a member metadata record, which creates, updates or (if nil) removes the member.
    mutating func replayMember(_ memberID: Identifier, _ value: ConsumerGroupMemberMetadataValue?) {
        let before = members[memberID]
        if let instance = before?.instanceID, staticMembers[instance] == memberID {
            staticMembers[instance] = nil
        }
        guard let value else {
            if let before { release(before.assigned, before.revoking, of: memberID) }
            store(nil, as: memberID)
            return
        }
        var member = before ?? ConsumerMember(id: memberID)
        member.instanceID = value.instanceID
        member.rackID = value.rackID
        member.client = GroupClientInfo(id: value.clientID, host: value.clientHost)
        member.topics = value.subscribedTopicNames
        member.pattern = value.subscribedTopicRegex
        member.rebalanceTimeout = .milliseconds(max(value.rebalanceTimeoutMs, 0))
        member.assignor = value.serverAssignor
        member.classic = value.classicMemberMetadata.map { stored in
            ClassicProtocolMetadata(
                sessionTimeout: .milliseconds(max(stored.sessionTimeoutMs, 0)),
                protocols: stored.supportedProtocols.map { ClassicProtocol($0.name, $0.metadata) })
        }
        if let instance = member.instanceID { staticMembers[instance] = memberID }
        store(member, as: memberID)
    }

    /// Replays a member's current assignment record.
    mutating func replayCurrent(
        _ memberID: Identifier, _ value: ConsumerGroupCurrentMemberAssignmentValue?
    ) {
        // After compaction, this record may precede the member's metadata record.
        guard var member = members[memberID] ?? value.map({ _ in ConsumerMember(id: memberID) })
        else { return }
        release(member.assigned, member.revoking, of: memberID)
        member.epoch = value?.memberEpoch ?? MemberEpoch.leave
        member.previousEpoch = value?.previousMemberEpoch ?? 0
        member.assigned = PartitionSet(stored: value?.assignedPartitions ?? [])
        member.revoking = PartitionSet(stored: value?.partitionsPendingRevocation ?? [])
        member.state = MemberReconciliationState(
            consumerRecordCode: value?.state ?? 0, isRevoking: !member.revoking.isEmpty)
        member.assignmentEpochs = value?.assignmentEpochs ?? [:]
        for key in member.assigned.keys + member.revoking.keys { owners[key] = memberID }
        store(member, as: memberID)
    }

    /// Adds, replaces or removes a member, and updates the counts of the members.
    private mutating func store(_ member: ConsumerMember?, as memberID: Identifier) {
        let before =
            if let member { members.set(member, for: memberID) } else { members.remove(memberID) }
        if before?.classic != nil { classicCount -= 1 }
        if member?.classic != nil { classicCount += 1 }
        subscribers.replace(before?.topics ?? [], with: member?.topics ?? [])
        patternSubscribers.replace(before?.pattern, with: member?.pattern)
        settledEpochs.replace(before?.settledEpoch, with: member?.settledEpoch)
    }

    private mutating func release(
        _ assigned: PartitionSet, _ revoking: PartitionSet, of memberID: Identifier
    ) {
        for key in assigned.keys + revoking.keys where owners[key] == memberID {
            owners[key] = nil
        }
    }
}

extension PartitionSet {
    init(stored: [ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions]) {
        self.init(stored.map { (TopicID($0.topicID), $0.partitions) })
    }
}

extension ConsumerGroupCurrentMemberAssignmentValue {
    /// The epoch at which each partition was assigned to the member. Records written before Kafka 4.3 lack these
    /// epochs, so the member epoch is used.
    fileprivate var assignmentEpochs: [PartitionKey: Int32] {
        var epochs: [PartitionKey: Int32] = [:]
        for topic in assignedPartitions + partitionsPendingRevocation {
            let storedEpochs = topic.assignmentEpochs ?? []
            for (index, partition) in topic.partitions.enumerated() {
                epochs[PartitionKey(TopicID(topic.topicID), partition)] =
                    storedEpochs.count == topic.partitions.count
                    ? storedEpochs[index] : max(memberEpoch, 0)
            }
        }
        return epochs
    }
}
