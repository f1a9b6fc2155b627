internal import InternalRecords
public import Model

/// Committing, fetching, deleting and expiring offsets. Kafka's equivalent is `OffsetMetadataManager`.
extension GroupCoordinatorShard {
    /// Handles an OffsetCommit request. Accepted offsets are acknowledged once their records are committed.
    public mutating func commit(
        _ request: OffsetCommit, _ ticket: RequestTicket, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in
            let request = request.rejectingMetadata(
                longerThan: context.settings.maxOffsetMetadataSize)
            if let validationError = shard.validationError(of: request) {
                context.reply(ticket, .error(validationError))
                return
            }
            shard.renewSession(of: request.memberIdentity.memberID, in: request.groupID, &context)
            let (codes, records) = Self.results(of: request, context)
            if records.isEmpty {
                shard.createUnlistedGroup(request.groupID)
                context.reply(ticket, .offsets(codes))
            } else {
                context.write(records, then: .reply(ticket, .offsets(codes)))
            }
        }
    }

    /// Returns the groups that have a committed offset in a topic, in ascending order.
    public func groups(withOffsetsIn topic: Identifier) -> [Identifier] {
        offsets.byTopic.groups(using: [topic])
    }

    /// Returns true if the group currently rejects offset commits from clients that are not members.
    public func rejectsOffsetsOfNonMembers(_ group: Identifier) -> Bool {
        validationError(of: OffsetCommit(group, MemberIdentity(""))) != nil
    }

    /// Stores the offsets that a cluster mirror has copied from its source, even if the group has members. The source
    /// has already accepted these offsets, so `offset.metadata.max.bytes` does not apply.
    public mutating func commitMirroredOffsets(
        _ request: OffsetCommit, _ ticket: RequestTicket, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in
            guard !request.entries.isEmpty, !shard.shares.has(request.groupID) else {
                return context.reply(ticket, .offsets([]))
            }
            let records = request.entries.map { Self.record($0, request, context) }
            context.write(records, then: .reply(ticket, .offsets([])))
        }
    }

    /// Returns the error code of each offset of an offset commit request, and the records for the accepted offsets.
    static func results(
        of request: OffsetCommit, _ context: GroupEventContext
    ) -> (codes: [ErrorCode], records: [GroupRecord]) {
        var records: [GroupRecord] = []
        for entry in request.entries where entry.error == .none {
            records.append(record(entry, request, context))
        }
        return (request.entries.map(\.error), records)
    }

    private static func record(
        _ entry: OffsetCommitEntry, _ request: OffsetCommit, _ context: GroupEventContext
    ) -> GroupRecord {
        var value = OffsetCommitValue(
            offset: entry.offset.rawValue, leaderEpoch: entry.leaderEpoch.rawValue,
            metadata: entry.metadata ?? "", commitTimestamp: context.time.rawValue,
            topicID: entry.topicID.uuid)
        if let retention = request.retention {
            value.expireTimestamp = (context.time + retention).rawValue
        }
        return .offset(
            OffsetCommitKey(
                group: request.groupID, topic: entry.topic, partition: entry.partition), value)
    }

    /// Validates the committer's membership and returns the error, or nil if the commit is allowed. A non-member may
    /// commit to a group that does not exist, which then only stores offsets. An empty string is allowed as the group
    /// ID, because old consumers without a group commit to it.
    private func validationError(of request: OffsetCommit) -> ErrorCode? {
        if let group = classic[request.groupID] {
            return group.validationError(ofCommit: request.memberIdentity)
        }
        if consumers.has(request.groupID) { return consumers.validationError(of: request) }
        if streams.has(request.groupID) { return streams.validationError(of: request) }
        if shares.has(request.groupID) { return .groupIdNotFound }
        guard request.memberIdentity.generation < 0 else {
            if exists(request.groupID) { return .unknownMemberId }
            return request.supportsMemberEpoch ? .groupIdNotFound : .illegalGeneration
        }
        return nil
    }

    private mutating func renewSession(
        of member: Identifier, in group: Identifier, _ context: inout GroupEventContext
    ) {
        guard !member.isEmpty, let phase = classic[group]?.phase else { return }
        // A commit renews the session, except in CompletingRebalance (where commits fail) or without a member ID.
        if phase == .stable || phase.isPreparing {
            classic[group]?.renewSession(of: member, &context)
        }
    }

    /// Returns the group's committed offset for OffsetFetch. Returns nil if the group has none, or if the offset
    /// belongs to a topic with the same name but a different topic ID.
    public func offset(
        of group: Identifier, _ topic: Identifier, _ topicID: TopicID?, _ partition: Int32
    ) -> CommittedOffset? {
        guard let found = offsets.offset(of: group, topic, partition) else {
            return offsetAwaitingRestore(of: group, topic, partition)
        }
        if let topicID, found.topicID != .zero, found.topicID != topicID { return nil }
        return found
    }

    /// Returns all of the group's committed offsets for OffsetFetch, sorted by topic and partition.
    public func offsets(
        of group: Identifier
    ) -> [(topic: Identifier, partition: Int32, offset: CommittedOffset)] {
        offsets.entries(of: group).map { ($0.key.topic, $0.key.partition, $0.value) }
    }

    /// Validates the member ID and epoch of an OffsetFetch request (KIP-848). Returns the error, or nil if valid.
    public func validationError(ofFetch identity: MemberIdentity, in group: Identifier)
        -> ErrorCode?
    {
        consumers.validationError(ofFetch: identity, in: group)
            ?? streams.validationError(ofFetch: identity, in: group)
    }

    // MARK: Deletion and expiration

    /// Handles an OffsetDelete request. Offsets of topics that the group subscribes to are not deleted.
    public mutating func deleteOffsets(
        of group: Identifier, _ partitions: [TopicPartition], _ ticket: RequestTicket, now: Instant,
        time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in
            guard !group.isEmpty, shard.exists(group), !shard.shares.has(group) else {
                context.reply(ticket, .error(group.isEmpty ? .invalidGroupId : .groupIdNotFound))
                return
            }
            if let other = shard.classic[group], other.phase != .empty,
                other.protocolType != ClassicGroup.consumerType
            {
                // The coordinator cannot read the subscriptions of other protocol types.
                context.reply(ticket, .error(.nonEmptyGroup))
                return
            }
            var codes: [ErrorCode] = []
            var records: [GroupRecord] = []
            for partition in partitions {
                let isUsed = shard.isSubscribed(group, to: partition.topic)
                codes.append(isUsed ? .groupSubscribedToTopic : .none)
                let (topic, number) = (partition.topic, partition.partition)
                guard !isUsed,
                    shard.offsets.offset(of: group, topic, number) != nil
                        || shard.offsets.isPending(group, topic, number)
                else { continue }
                let key = OffsetCommitKey(group: group, topic: topic, partition: number)
                records.append(.offset(key, nil))
            }
            if records.isEmpty {
                context.reply(ticket, .offsets(codes))
            } else {
                context.write(records, then: .reply(ticket, .offsets(codes)))
            }
        }
    }

    private func isSubscribed(_ group: Identifier, to topic: Identifier) -> Bool {
        if let classic = classic[group] {
            return classic.phase != .empty && classic.subscribedTopics?.contains(topic) != false
        }
        return consumers.isSubscribed(group, to: topic) || streams.isSubscribed(group, to: topic)
    }

    /// Deletes the offsets and share state metadata that groups have for the deleted topics.
    public mutating func topicsDeleted(
        _ topics: [TopicID: Identifier], retained: Set<TopicID> = [], now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in
            // Share groups keep their state in the `retained` topics, which can be undeleted.
            let purged = Set(topics.keys).subtracting(retained)
            shard.removeShareStateMetadata(
                of: purged, from: shard.shares.byStateTopic.groups(using: purged), &context)
            let removed = Set(topics.values)
            for group in shard.offsets.groupIDs(withOffsetsIn: removed) {
                shard.write(shard.offsets.tombstones(of: group, topics: removed), &context)
            }
        }
    }

    /// Deletes expired offsets (KIP-211, KIP-496), and empty groups that have no offsets left. An offset does not
    /// expire while an open transaction has a pending commit for its partition.
    mutating func expireOffsets(_ context: inout GroupEventContext) {
        let groups = Set(offsets.groupIDs).union(classic.keys).union(consumers.ids)
        for group in groups.union(streams.ids).union(emptySimpleGroups).sorted() {
            var records: [GroupRecord] = []
            var hasRemainingOffsets = offsets.isPending(group)
            for (key, value) in offsets.entries(of: group) {
                if !offsets.isPending(group, key.topic, key.partition),
                    let since = retentionStart(group, key.topic, value),
                    value.isExpired(
                        since: since, retention: context.settings.offsetRetention, at: context.time)
                {
                    records.append(.offset(key, nil))
                } else {
                    hasRemainingOffsets = true
                }
            }
            if !hasRemainingOffsets { records += tombstonesOfEmpty(group) }
            write(records, &context)
        }
    }

    /// Returns the start of a committed offset's retention period, or nil if the offset cannot expire because it is in
    /// use.
    private func retentionStart(
        _ group: Identifier, _ topic: Identifier, _ value: CommittedOffset
    ) -> Timestamp? {
        if consumers.has(group) {
            return consumers.isSubscribed(group, to: topic) ? nil : value.commitTime
        }
        if streams.has(group) {
            return streams.isSubscribed(group, to: topic) ? nil : value.commitTime
        }
        guard let found = classic[group], let type = found.protocolType else {
            return value.commitTime
        }
        if found.phase == .empty {
            return max(found.stateTime ?? value.commitTime, value.commitTime)
        }
        guard type == ClassicGroup.consumerType, found.phase == .stable,
            let topics = found.subscribedTopics, !topics.contains(topic)
        else { return nil }
        return value.commitTime
    }

    private func tombstonesOfEmpty(_ group: Identifier) -> [GroupRecord] {
        if let found = classic[group] {
            let isOver = found.phase == .empty && found.pendingJoins.isEmpty
            return isOver ? [found.tombstone] : []
        }
        if isSimple(group) { return [ClassicGroup(id: group).tombstone] }
        if streams.has(group) {
            return streams.isEmpty(group) ? streams.tombstones(of: group) : []
        }
        return consumers.isEmpty(group) ? consumers.tombstones(of: group) : []
    }

    /// The maximum number of records in one batch when a large write is split.
    static let batchMax = 1_000
    /// The target maximum size in bytes of a record batch: half of the default `max.message.bytes`.
    private static let batchBytes = 512 << 10
    /// The maximum size in bytes of an offset tombstone, excluding its group ID: topic name, partition and framing.
    private static let recordOverhead = 300

    /// Returns how many of a group's records fit in one batch. Each key repeats the group ID, which may take 32 KB.
    static func recordsPerBatch(of group: Identifier) -> Int {
        max(1, min(batchMax, batchBytes / (group.utf8.count + recordOverhead)))
    }

    /// Writes records that no client request is waiting for, such as tombstones of expired offsets, in batches of at
    /// most `batchMax`.
    func write(_ records: [GroupRecord], _ context: inout GroupEventContext) {
        var rest = records[...]
        while let first = rest.first {
            let count = Self.recordsPerBatch(of: first.groupID)
            context.write(Array(rest.prefix(count)))
            rest = rest.dropFirst(count)
        }
    }
}

extension OffsetCommit {
    /// Returns the request with an error in each entry whose metadata is too long. As in Kafka, the member's epoch is
    /// not checked for such an entry.
    func rejectingMetadata(longerThan limit: Int) -> OffsetCommit {
        var request = self
        for (index, entry) in entries.enumerated()
        where entry.error == .none && (entry.metadata?.utf16.count ?? 0) > limit {
            request.entries[index].error = .offsetMetadataTooLarge
        }
        return request
    }
}

extension ClassicGroup {
    /// Validates the committer's member ID and generation. Returns the error, or nil if the commit is allowed.
    func validationError(ofCommit identity: MemberIdentity) -> ErrorCode? {
        if identity.generation < 0, phase == .empty { return nil }
        guard !identity.isAnonymous else { return .unknownMemberId }
        if let validationError = validateMemberAndGeneration(identity) { return validationError }
        return phase == .completing ? .rebalanceInProgress : nil
    }
}
