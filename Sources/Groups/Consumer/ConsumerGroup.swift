internal import InternalRecords
internal import Metadata
internal import Model

/// A pattern and the topics that it stood for when it was last looked at.
struct ResolvedPattern: Equatable, Sendable {
    let topics: Set<Identifier>
    /// The offset of the metadata that it was matched with.
    let version: Int64
    let timestamp: Timestamp
}

/// A group of the consumer protocol (KIP-848): the coordinator shares the partitions out, and moves one at a time.
///
/// - The **group epoch** rises with every change of members, subscriptions or topics.
/// - The **target** is what each member is to have; it is made for a group epoch, and carries it as its own.
/// - Each member walks from what it has to its target by itself: first it gives up, then it moves to the target's
///   epoch, then it gets what is free. So nobody stops but for the partitions that move.
///
/// ```
///   empty ─► assigning (group epoch > target epoch) ─► reconciling (a member is not there yet) ─► stable
/// ```
///
/// Invariant: a partition has one owner at most, counting those who have been told to give it up and have not said
/// that they did.
///
/// A copy costs the same whatever the group's size: each decision is made on one (see `ConsumerDraft`).
struct ConsumerGroup: Sendable {
    let id: Identifier
    var epoch: Int32 = 0
    /// What the topics looked like at this epoch.
    var metadataHash: Int64 = 0
    var members = PersistentMap<Identifier, ConsumerMember>()
    var staticMembers = PersistentMap<Identifier, Identifier>()
    var targetEpoch: Int32 = 0
    /// When the target was made.
    var targetTime: Timestamp?
    var target = PersistentMap<Identifier, PartitionSet>()
    var patterns: [Identifier: ResolvedPattern] = [:]
    /// Who has each partition, or has not given it up yet.
    private(set) var owners = PersistentMap<PartitionKey, Identifier>()
    /// Topics of all subscriptions, with the number of members that name them.
    private(set) var subscribers: [Identifier: Int] = [:]
    /// Members that speak the classic protocol.
    private(set) var classicCount = 0

    init(id: Identifier) { self.id = id }

    // MARK: Queries

    /// Members in the order of their ids.
    var membersInOrder: [ConsumerMember] { members.values }

    /// Kafka's name of the state.
    var state: String {
        if members.isEmpty { return "Empty" }
        if epoch > targetEpoch { return "Assigning" }
        return members.allSatisfy { isReconciled($0.value) } ? "Stable" : "Reconciling"
    }

    /// Whether a member has what it is to have.
    func isReconciled(_ member: ConsumerMember) -> Bool {
        member.isAway || (member.state == .stable && member.epoch == targetEpoch)
    }

    /// Whether the member that sends a bare heartbeat is where it says, and has nowhere to go. Mutating, so that both
    /// are looked at where they are.
    mutating func isQuiet(_ request: ConsumerHeartbeat) -> Bool {
        guard epoch == targetEpoch, epoch == request.epoch else { return false }
        // Only what is compared: a closure has a copy of all that it refers to.
        let (epoch, client, instance) = (request.epoch, request.client, request.instanceID)
        return members.modify(request.memberID) {
            $0.isSettled(at: epoch, as: client, instance)
        } ?? false
    }

    func owner(of key: PartitionKey) -> Identifier? { owners[key] }

    /// Whether any member subscribes to a pattern.
    var hasPatterns: Bool {
        !patterns.isEmpty || members.contains { $0.value.pattern != nil }
    }

    /// The topics that a member subscribes to, its pattern included. Sorted.
    func topics(of member: ConsumerMember) -> [Identifier] {
        guard let pattern = member.pattern, let resolved = patterns[pattern] else {
            return member.topics
        }
        return resolved.topics.union(member.topics).sorted()
    }

    /// The topics that any member subscribes to. Sorted.
    var subscribedTopics: [Identifier] {
        var topics = Set(subscribers.keys)
        for (_, member) in members {
            if let pattern = member.pattern, let resolved = patterns[pattern] {
                topics.formUnion(resolved.topics)
            }
        }
        return topics.sorted()
    }

    func isSubscribed(to topic: Identifier) -> Bool {
        if subscribers[topic] != nil { return true }
        return members.contains { _, member in
            member.pattern.flatMap { patterns[$0] }?.topics.contains(topic) == true
        }
    }

    // MARK: Replay

    /// Creates or changes what a member says of itself.
    mutating func replayMember(_ memberID: Identifier, _ value: ConsumerGroupMemberMetadataValue?) {
        let before = members[memberID]
        if before?.classic != nil { classicCount -= 1 }
        for topic in before?.topics ?? [] {
            let count = (subscribers[topic] ?? 0) - 1
            subscribers[topic] = count > 0 ? count : nil
        }
        if let instance = before?.instanceID, staticMembers[instance] == memberID {
            staticMembers[instance] = nil
        }
        guard let value else {
            if let before { release(before.assigned, before.revoking, of: memberID) }
            members[memberID] = nil
            return
        }
        var member = before ?? ConsumerMember(id: memberID)
        member.instanceID = value.instanceID
        member.rackID = value.rackID
        member.client = GroupClient(id: value.clientID, host: value.clientHost)
        member.topics = value.subscribedTopicNames
        member.pattern = value.subscribedTopicRegex
        member.rebalance = .milliseconds(max(value.rebalanceTimeoutMs, 0))
        member.assignor = value.serverAssignor
        member.classic = value.classicMemberMetadata.map { stored in
            ClassicSide(
                session: .milliseconds(max(stored.sessionTimeoutMs, 0)),
                protocols: stored.supportedProtocols.map { ClassicProtocol($0.name, $0.metadata) })
        }
        if member.classic != nil { classicCount += 1 }
        for topic in member.topics { subscribers[topic, default: 0] += 1 }
        if let instance = member.instanceID { staticMembers[instance] = memberID }
        members[memberID] = member
    }

    /// What a member has, and how far it is.
    mutating func replayCurrent(
        _ memberID: Identifier, _ value: ConsumerGroupCurrentMemberAssignmentValue?
    ) {
        // Compaction may have left what it has before what it says of itself.
        guard var member = members[memberID] ?? value.map({ _ in ConsumerMember(id: memberID) })
        else { return }
        release(member.assigned, member.revoking, of: memberID)
        member.epoch = value?.memberEpoch ?? ConsumerMember.leaveEpoch
        member.previousEpoch = value?.previousMemberEpoch ?? 0
        member.state = value.flatMap { MemberState(rawValue: $0.state) } ?? .stable
        member.assigned = PartitionSet(stored: value?.assignedPartitions ?? [])
        member.revoking = PartitionSet(stored: value?.partitionsPendingRevocation ?? [])
        member.since = value?.assignmentEpochs ?? [:]
        for key in member.assigned.keys + member.revoking.keys { owners[key] = memberID }
        members[memberID] = member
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
    /// The epoch at which the member was given each of its partitions; its own where that was not written (before
    /// Kafka 4.3).
    fileprivate var assignmentEpochs: [PartitionKey: Int32] {
        var epochs: [PartitionKey: Int32] = [:]
        for topic in assignedPartitions + partitionsPendingRevocation {
            let told = topic.assignmentEpochs ?? []
            for (place, partition) in topic.partitions.enumerated() {
                epochs[PartitionKey(TopicID(topic.topicID), partition)] =
                    told.count == topic.partitions.count ? told[place] : max(memberEpoch, 0)
            }
        }
        return epochs
    }
}
