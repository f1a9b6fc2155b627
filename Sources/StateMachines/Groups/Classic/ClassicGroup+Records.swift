internal import Bytes
internal import InternalRecords
internal import Model

/// Conversion of a classic group to and from its `__consumer_offsets` record.
extension ClassicGroup {
    /// Returns the group metadata record for the current generation and its assignment.
    func record(_ context: GroupEventContext) -> GroupRecord {
        .classicGroup(GroupMetadataKey(group: id), metadataValue(context))
    }

    /// Returns the group metadata record for a generation that has no assignment yet. The record specifies no group
    /// leader, so a coordinator that loads it starts a rebalance.
    func recordWithoutAssignment(_ context: GroupEventContext) -> GroupRecord {
        var value = metadataValue(context)
        value.leader = nil
        return .classicGroup(GroupMetadataKey(group: id), value)
    }

    private func metadataValue(_ context: GroupEventContext) -> GroupMetadataValue {
        GroupMetadataValue(
            protocolType: protocolType ?? "", generation: generation,
            protocol: members.isEmpty ? nil : protocolName, leader: members.isEmpty ? nil : leader,
            currentStateTimestamp: (stateTime ?? context.time).rawValue,
            members: sortedMembers.map { member in
                GroupMetadataValue.MemberMetadata(
                    memberID: member.id, groupInstanceID: member.instanceID,
                    clientID: member.client.id, clientHost: member.client.host,
                    rebalanceTimeout: member.rebalanceTimeout.int32Milliseconds,
                    sessionTimeout: member.sessionTimeout.int32Milliseconds,
                    subscription: member.metadata(for: protocolName ?? ""),
                    assignment: member.assignment)
            })
    }

    /// The tombstone that deletes the group.
    var tombstone: GroupRecord { .classicGroup(GroupMetadataKey(group: id), nil) }

    /// Restores a classic group from its metadata record in `__consumer_offsets`.
    init(_ key: GroupMetadataKey, _ value: GroupMetadataValue) {
        self.init(id: key.group)
        generation = value.generation
        protocolType = value.protocolType.isEmpty ? nil : value.protocolType
        protocolName = value.members.isEmpty ? nil : value.protocol
        stateTime =
            value.currentStateTimestamp < 0
            ? nil : Timestamp(value.currentStateTimestamp)
        for stored in value.members where members[stored.memberID] == nil {
            let session = Duration.milliseconds(max(stored.sessionTimeout, 0))
            let rebalance =
                stored.rebalanceTimeout < 0
                ? session : Duration.milliseconds(stored.rebalanceTimeout)
            var member = ClassicMember(
                id: stored.memberID, instanceID: stored.groupInstanceID,
                client: GroupClientInfo(id: stored.clientID, host: stored.clientHost),
                joinOrder: nextNumber, sessionTimeout: session, rebalanceTimeout: rebalance,
                protocols: [ClassicProtocol(value.protocol ?? "", stored.subscription)],
                deadline: .zero)
            nextNumber += 1
            member.assignment = stored.assignment
            if let instance = member.instanceID { staticMembers[instance] = member.id }
            updateProtocolSupport(member.protocols, by: 1)
            members[member.id] = member
        }
        leader =
            value.leader.flatMap { members[$0] == nil ? nil : $0 }
            ?? members.values.min { $0.joinOrder < $1.joinOrder }?.id
        needsRebalanceAfterLoad = value.leader == nil && !members.isEmpty
        phase = members.isEmpty ? .empty : .stable
        subscribedTopics = computeSubscribedTopics()
    }

    /// Starts member sessions after the group is loaded. Triggers a rebalance if the group exceeds the maximum size or
    /// its record has no leader.
    mutating func loaded(_ context: inout GroupEventContext) {
        for member in sortedMembers { renewSession(of: member.id, &context) }
        if members.count > context.settings.maxSize {
            rebalance(because: .groupTooLarge, "", &context)
        } else if needsRebalanceAfterLoad {
            rebalance(because: .protocolChanged, "", &context)
        }
        needsRebalanceAfterLoad = false
        assertInvariants()
    }

    /// Returns the topics that the members subscribe to. Returns nil if the group is empty, its protocol type is not
    /// `consumer`, a subscription cannot be decoded, or all subscriptions together exceed `subscriptionEntriesMax`.
    func computeSubscribedTopics() -> Set<Identifier>? {
        guard protocolType == Self.consumerType, let name = protocolName, !members.isEmpty else {
            return nil
        }
        var topics: Set<Identifier> = []
        var budget = Self.subscriptionEntriesMax
        for member in members.values {
            let metadata = member.metadata(for: name)
            guard let subscription = Self.subscription(in: metadata, budget: &budget) else {
                return nil
            }
            topics.formUnion(subscription.topics)
        }
        return topics
    }

    /// The protocol type of consumers.
    static let consumerType: Identifier = "consumer"

    /// The maximum number of array elements that a group decodes from its members' subscriptions in one operation.
    /// Request size limits do not cover them, because JoinGroup carries subscriptions as opaque bytes.
    static let subscriptionEntriesMax = 1_000_000

    /// Decodes a consumer's subscription from its protocol metadata. Returns nil if it is malformed.
    static func subscription(in metadata: SharedBytes) -> ConsumerProtocolSubscription? {
        var budget = subscriptionEntriesMax
        return subscription(in: metadata, budget: &budget)
    }

    /// Decodes a consumer's subscription and deducts the number of decoded array elements from `budget`. Returns nil if
    /// the budget is exceeded.
    static func subscription(
        in metadata: SharedBytes, budget: inout Int
    ) -> ConsumerProtocolSubscription? {
        var reader = ByteReader(metadata, elementBudget: budget)
        defer { budget = reader.elementBudget }
        do {
            let version = try reader.int16()
            guard version >= 0 else { return nil }
            // Newer versions only add fields at the end.
            let known = min(version, ConsumerProtocolSubscription.validVersions.upperBound)
            return try ConsumerProtocolSubscription(from: &reader, version: known)
        } catch {
            return nil
        }
    }
}

extension Duration {
    /// The duration in milliseconds, clamped to the 32-bit range of record and response fields.
    var int32Milliseconds: Int32 { Int32(clamping: inMilliseconds) }
}
