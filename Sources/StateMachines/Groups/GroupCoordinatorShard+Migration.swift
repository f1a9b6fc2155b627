internal import Bytes
internal import InternalRecords
internal import Metadata
internal import Model

/// Online migration of a non-empty group between the classic and consumer protocols (KIP-848).
extension GroupCoordinatorShard {
    /// Converts a classic group to a consumer group. Each member's current assignment becomes its target. Returns a
    /// draft whose records delete the classic group and create the consumer group.
    ///
    /// As in Kafka, the waiting requests of the classic members fail with REBALANCE_IN_PROGRESS as soon as the settings
    /// allow the upgrade. The members therefore also rejoin if the conversion or the heartbeat then fails.
    mutating func upgrade(
        _ old: ClassicGroup, _ context: inout GroupEventContext
    ) throws(GroupRequestError) -> ConsumerGroupDraft {
        var draft = ConsumerGroupDraft(ConsumerGroup(id: old.id), after: [old.tombstone])
        guard old.phase != .empty else { return draft }
        guard context.settings.consumer.migration.allowsUpgrade,
            old.protocolType == ClassicGroup.consumerType,
            old.members.count <= context.settings.consumer.maxSize
        else {
            throw GroupRequestError(.groupIdNotFound, "Group \(old.id) is not a consumer group.")
        }
        classic[old.id]?.failAllWaitingRequests(.rebalanceInProgress, &context)
        try draft.add(old, image)
        return draft
    }

    /// Completes an upgrade by starting the sessions of the classic members in `group`.
    mutating func completeUpgrade(
        _ old: ClassicGroup, to group: ConsumerGroup, _ context: inout GroupEventContext
    ) {
        guard old.phase != .empty else { return }
        for member in group.sortedMembers { renewSession(of: member, in: old.id, &context) }
        consumers.rebalanceStarted(old.id, .protocolChanged, "", context)
        // The classic leader computed the current targets, so force a new assignment even if no member is new.
        consumers.markStale(old.id)
    }

    /// Returns the records that downgrade `group` to a classic group once the members in `removed` are removed. Returns
    /// nil unless all remaining members use the classic protocol and a downgrade is allowed.
    func downgrade(
        _ group: ConsumerGroup, without removed: Set<Identifier>, rebalances: Bool = true,
        _ context: GroupEventContext
    ) -> [GroupRecord]? {
        guard context.settings.consumer.migration.allowsDowngrade, group.classicCount > 0,
            group.classicCount >= group.members.count - removed.count
        else { return nil }
        let left = group.sortedMembers.filter { !removed.contains($0.id) }
        guard !left.isEmpty, left.allSatisfy({ $0.classic != nil }),
            left.count <= context.settings.maxSize,
            var classic = ClassicGroup(group, left, image)
        else { return nil }
        // A classic group rebalances if its record names no leader.
        if !rebalances { classic.leader = left.first?.id }
        return consumers.tombstones(of: group.id) + [classic.record(context)]
    }

    /// Returns the records that downgrade a group in which the classic `member` replaces a static member, and the
    /// member's new state. Returns nil if another member uses the consumer protocol, or if no downgrade is allowed.
    ///
    /// The classic group starts without a rebalance if every member has its target assignment and no subscription has
    /// changed.
    func downgrade(
        _ original: ConsumerGroupDraft, joining member: ConsumerMember, owned: PartitionSet,
        _ context: GroupEventContext
    ) -> (records: [GroupRecord], member: ConsumerMember)? {
        var draft = original
        let id = draft.group.id
        let before = draft.group.members[member.id]
        draft.add(ConsumerGroupRecordFactory.memberRecord(id, member))
        let next = draft.group.reconcile(member, owned: owned, image)
        draft.add(ConsumerGroupRecordFactory.currentAssignmentRecord(id, next))
        let group = draft.group
        let isSettled =
            member.topics == before?.topics && before?.pattern == nil
            && !consumers.isMarkedStale(id)
            && group.members.values.allSatisfy { $0.state == .stable && $0.epoch == group.epoch }
        return downgrade(group, without: [], rebalances: !isSettled, context).map { ($0, next) }
    }
}

extension ConsumerGroupDraft {
    /// Adds the members of a classic group with their current subscriptions and assignments.
    fileprivate mutating func add(
        _ old: ClassicGroup, _ image: MetadataImage
    ) throws(GroupRequestError) {
        var taken = PartitionSet()
        for classic in old.sortedMembers {
            let name = old.protocolName ?? classic.protocols.first?.name ?? ""
            guard let subscription = ClassicGroup.subscription(in: classic.metadata(for: name)),
                let assigned = ConsumerMember.partitions(in: classic.assignment, image)
            else {
                throw GroupRequestError(
                    .groupIdNotFound,
                    "The classic group cannot be upgraded. The subscription or assignment "
                        + "of member \(classic.id) cannot be decoded.")
            }
            var member = ConsumerMember(id: classic.id)
            member.instanceID = classic.instanceID
            member.rackID = subscription.rackID
            member.client = classic.client
            member.rebalanceTimeout = classic.rebalanceTimeout
            member.topics = Set(subscription.topics).sorted()
            member.classic = ClassicProtocolMetadata(
                sessionTimeout: classic.sessionTimeout, protocols: classic.protocols)
            member.epoch = old.generation
            member.previousEpoch = old.generation
            // The classic leader may have assigned a partition to two members. The first member keeps it.
            member.assigned = assigned.subtracting(taken)
            taken = taken.union(assigned)
            add([
                ConsumerGroupRecordFactory.memberRecord(old.id, member),
                ConsumerGroupRecordFactory.target(old.id, of: member.id, member.assigned),
                ConsumerGroupRecordFactory.currentAssignmentRecord(old.id, member),
            ])
        }
        add(ConsumerGroupRecordFactory.groupEpochRecord(old.id, epoch: old.generation, hash: 0))
        // The coordinator waits for a minimum interval between two target assignments. Give this target assignment the
        // timestamp 0, so that the interval has already passed and the next assignment can be computed immediately.
        add(ConsumerGroupRecordFactory.target(old.id, epoch: old.generation, at: Timestamp(0)))
    }
}

extension ConsumerMember {
    /// Decodes a classic assignment. Returns nil if it is malformed or contains user data.
    fileprivate static func partitions(
        in bytes: SharedBytes, _ image: MetadataImage
    ) -> PartitionSet? {
        guard !bytes.isEmpty else { return PartitionSet() }
        var reader = ByteReader(bytes)
        do {
            let version = try reader.int16()
            guard version >= 0 else { return nil }
            let known = min(version, ConsumerProtocolAssignment.validVersions.upperBound)
            let read = try ConsumerProtocolAssignment(from: &reader, version: known)
            guard read.userData?.isEmpty != false else { return nil }
            return PartitionSet(
                read.assignedPartitions.compactMap { topic in
                    image.topic(named: topic.topic).map { ($0.id, topic.partitions) }
                })
        } catch {
            return nil
        }
    }

    /// Encodes the member's current assignment in the classic consumer protocol's format.
    func classicAssignment(in image: MetadataImage) -> SharedBytes {
        var assignment = ConsumerProtocolAssignment()
        assignment.assignedPartitions = assigned.sortedByTopic.compactMap { topic in
            image.topic(topic.id).map { .init(topic: $0.name, partitions: topic.partitions) }
        }.sorted { $0.topic < $1.topic }
        let version = classicVersion
        var writer = ByteWriter(capacity: 256)
        writer.int16(version)
        do {
            try assignment.encode(to: &writer, version: version)
        } catch {
            preconditionFailure("topic names must fit in a protocol string: \(error)")
        }
        return writer.finish()
    }

    /// The consumer protocol version of the member's subscription, capped at the newest supported version.
    private var classicVersion: Int16 {
        let newest = ConsumerProtocolAssignment.validVersions.upperBound
        guard let metadata = classic?.protocols.first?.metadata else { return newest }
        var reader = ByteReader(metadata)
        do {
            return min(max(try reader.int16(), 0), newest)
        } catch {
            return newest
        }
    }
}

extension PartitionSet {
    /// Creates the set of partitions that a classic member reports as owned.
    init(_ subscription: ConsumerProtocolSubscription, in image: MetadataImage) {
        self.init(
            subscription.ownedPartitions.compactMap { topic in
                image.topic(named: topic.topic).map { ($0.id, topic.partitions) }
            })
    }
}

extension ClassicGroup {
    /// Creates a classic group from the remaining classic members of a consumer group. Returns nil if they have no
    /// assignor in common.
    fileprivate init?(
        _ group: ConsumerGroup, _ left: [ConsumerMember], _ image: MetadataImage
    ) {
        self.init(id: group.id)
        generation = group.epoch
        protocolType = Self.consumerType
        for (place, one) in left.enumerated() {
            guard let side = one.classic else { return nil }
            var member = ClassicMember(
                id: one.id, instanceID: one.instanceID, client: one.client,
                joinOrder: UInt64(place), sessionTimeout: side.sessionTimeout,
                rebalanceTimeout: one.rebalanceTimeout,
                protocols: side.protocols, deadline: .zero)
            member.assignment = one.classicAssignment(in: image)
            updateProtocolSupport(member.protocols, by: 1)
            members[member.id] = member
        }
        guard let name = selectProtocol() else { return nil }
        protocolName = name
        phase = .stable
    }
}
