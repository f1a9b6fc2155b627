internal import Bytes
internal import InternalRecords
internal import Metadata
internal import Model

typealias ConsumerGroupDraft = GroupDraft<ConsumerGroup>

/// Epoch and target assignment changes of a consumer group.
extension ConsumerGroupDraft {
    /// Bumps the group epoch after a change of members, subscriptions or topics. The new target assignment is computed
    /// once the assignment interval has elapsed.
    ///
    /// - Parameter isUrgent: True to compute the target immediately, because doing so disrupts no member.
    mutating func bumpEpoch(
        _ image: MetadataImage, isUrgent: Bool = false, _ context: inout GroupEventContext
    ) {
        addNextEpoch(image)
        if isUrgent {
            updateTargetAssignment(image, &context)
        } else {
            updateTargetAssignmentIfDue(image, &context)
        }
    }

    /// Bumps the group epoch outside a heartbeat, for example after members were removed. As in Kafka, the next
    /// heartbeat computes the target assignment if it can do so without a delay.
    mutating func bumpEpochBetweenHeartbeats(
        _ image: MetadataImage, _ context: inout GroupEventContext
    ) {
        addNextEpoch(image)
        guard !group.members.isEmpty else { return }
        let isLeftToHeartbeat =
            !group.hasOnlyClassicMembers && group.timeUntilNextAssignment(image, context) == .zero
            && !group.isOffloaded(image, context.settings.consumer)
        if !isLeftToHeartbeat { updateTargetAssignmentIfDue(image, &context) }
    }

    private mutating func addNextEpoch(_ image: MetadataImage) {
        let epoch = group.epoch == .max ? 1 : group.epoch + 1
        add(
            ConsumerGroupRecordFactory.groupEpochRecord(
                group.id, epoch: epoch, hash: group.hash(of: image)))
    }

    /// Computes the target assignment for the current epoch if it is missing. If the assignment interval has not
    /// elapsed yet, sets a timer instead (KIP-1263).
    mutating func updateTargetAssignmentIfDue(
        _ image: MetadataImage, _ context: inout GroupEventContext
    ) {
        guard group.epoch > group.targetEpoch else { return }
        let wait = group.timeUntilNextAssignment(image, context)
        if wait > .zero {
            context.setTimer(.consumerTarget(group: group.id), at: context.now + wait)
        } else {
            updateTargetAssignment(image, &context)
        }
    }

    /// Adds tombstones for the resolved regular expressions that no member subscribes to any more.
    mutating func removeUnusedPatterns() {
        guard !group.patterns.isEmpty else { return }
        for pattern in group.patterns.keys.sorted() where group.patternSubscribers[pattern] == 0 {
            add(ConsumerGroupRecordFactory.regularExpressionRecord(group.id, pattern, nil))
        }
    }

    /// Computes the target assignment for the current epoch. For a large group, the computation runs off the event loop
    /// after this draft's records are appended.
    private mutating func updateTargetAssignment(
        _ image: MetadataImage, _ context: inout GroupEventContext
    ) {
        if group.isOffloaded(image, context.settings.consumer) {
            context.computeTarget(group.id)
        } else {
            applyTarget(group.target(image, group.assignor(context.settings)), context)
        }
    }
}

extension ConsumerGroup {
    /// Returns true if the change of a member's subscription bumps the group epoch. A new member starts with an empty
    /// subscription. An unresolved regex bumps the epoch only when it has been resolved, unless it replaces a regex
    /// whose topics need a new owner.
    func needsNewEpoch(for member: ConsumerMember, replacing before: ConsumerMember?) -> Bool {
        guard member.topics == before?.topics ?? [] else { return true }
        guard member.pattern != before?.pattern else { return false }
        guard let pattern = member.pattern, patterns[pattern] == nil else { return true }
        return before?.pattern.flatMap { patterns[$0] }?.topics.isEmpty == false
    }

    /// Returns the time until the assignment interval allows the next target assignment.
    func timeUntilNextAssignment(_ image: MetadataImage, _ context: GroupEventContext) -> Duration {
        EffectiveGroupTimings(of: id, image, context.settings.consumer).timeUntilNextAssignment(
            after: targetTime, at: context.time)
    }

    /// Returns the assignor that most members request. The order of the broker's assignor list breaks ties and provides
    /// the default.
    func assignor(_ settings: GroupSettings) -> ConsumerAssignor {
        let known = settings.consumer.assignors.compactMap(ConsumerAssignor.init)
        var votes: [String: Int] = [:]
        for (_, member) in members {
            if let name = member.assignor { votes[name, default: 0] += 1 }
        }
        var best = known.first ?? .uniform
        for other in known where (votes[other.rawValue] ?? 0) > (votes[best.rawValue] ?? 0) {
            best = other
        }
        return best
    }
}

extension ConsumerGroup {
    /// Returns the subscribed topics that exist, sorted by name.
    func assignableTopics(in image: MetadataImage) -> [AssignableTopic] {
        // Most clusters configure no racks. In that case, skip collecting racks for every partition.
        var rackOf: [BrokerID: Identifier] = [:]
        image.brokers.forEach { id, broker in rackOf[id] = broker.rack }
        return subscribedTopics.compactMap { name in
            guard let topic = image.topic(named: name) else { return nil }
            var racks: [Set<Identifier>] = []
            if !rackOf.isEmpty {
                topic.forEachPartition { _, partition in
                    racks.append(Set(partition.replicas.compactMap { rackOf[$0] }))
                }
            }
            return AssignableTopic(
                id: topic.id, name: name, partitionCount: Int32(topic.partitionCount),
                racks: racks)
        }
    }

    /// Returns an FNV-1a hash of the subscribed topics' names, IDs, partition counts and racks. Without topics the hash
    /// is 0, which is also the hash of a new group.
    func hash(of image: MetadataImage) -> Int64 {
        let topics = assignableTopics(in: image)
        guard !topics.isEmpty else { return 0 }
        var hash = FNV1a()
        func mix(_ text: String) {
            hash.combine(bytes: text.utf8)
            hash.combine(0xff)
        }
        for topic in topics {
            mix(topic.name.text)
            mix(topic.id.description)
            mix(String(topic.partitionCount))
            for racks in topic.racks { mix(racks.sorted().joined(separator: ",")) }
        }
        return Int64(bitPattern: hash.value)
    }
}
