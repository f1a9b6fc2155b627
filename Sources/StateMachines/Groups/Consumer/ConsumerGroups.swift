internal import InternalRecords
internal import Metadata
internal import Model

/// The consumer groups of a shard: the state replayed from records, plus in-memory sessions and pending work.
struct ConsumerGroups: ModernGroupTable, Sendable {
    private(set) var groups: [Identifier: ConsumerGroup] = [:]
    private(set) var census = GroupCensus()
    /// The groups that subscribe to each topic by name.
    private var byTopic = TopicGroupIndex<Identifier>()
    private var withPatterns: Set<Identifier> = []
    var sessions = MemberSessionTracker()
    private(set) var open = OngoingRebalances()
    /// The groups whose regex subscriptions are being resolved. The value is true if another resolution must follow.
    private var resolving: [Identifier: Bool] = [:]
    var inFlightTargets = InFlightTargetAssignments()
    /// Groups whose topic metadata has changed since their epoch was last bumped.
    private var stale: Set<Identifier> = []

    func isSubscribed(_ group: Identifier, to topic: Identifier) -> Bool {
        groups[group]?.isSubscribed(to: topic) ?? false
    }

    /// The groups that have regex subscriptions, in ascending order.
    var idsWithPatterns: [Identifier] { withPatterns.sorted() }

    /// Returns the groups that subscribe to any of `topics` by name or that have regex subscriptions, in ascending
    /// order.
    func ids(affectedBy topics: [Identifier]) -> [Identifier] {
        withPatterns.union(byTopic.groups(using: topics)).sorted()
    }

    /// Starts tracking a group's rebalance. If one is already in progress, only a member timeout is noted in its
    /// summary.
    mutating func rebalanceStarted(
        _ group: Identifier, _ cause: RebalanceSummary.Cause, _ member: Identifier,
        _ context: GroupEventContext
    ) {
        open.rebalanceStarted(group, cause, member, context)
    }

    /// Ends the group's rebalance and returns its summary if the group is stable or empty. `last` is the last member to
    /// reach its target assignment.
    mutating func completeRebalance(
        _ group: ConsumerGroup, _ last: Identifier, _ context: GroupEventContext
    ) -> RebalanceSummary? {
        guard open.isOpen(group.id), group.isRebalanced else { return nil }
        return open.completeRebalance(
            group.id, generation: group.epoch, members: group.members.count, last, context)
    }

    /// Marks the group's topic metadata as stale, so that the next heartbeat bumps the group epoch.
    mutating func markStale(_ group: Identifier) { stale.insert(group) }

    mutating func markCurrent(_ group: Identifier) { stale.remove(group) }

    /// Marks a group's regex resolution as in flight. If a resolution is already in flight, queues another one and
    /// returns false.
    mutating func beginResolving(_ group: Identifier) -> Bool {
        let isInFlight = resolving[group] != nil
        resolving[group] = isInFlight
        return !isInFlight
    }

    /// Marks a group's regex resolution as complete. Returns true if another was requested in the meantime.
    mutating func endResolving(_ group: Identifier) -> Bool {
        resolving.removeValue(forKey: group) ?? false
    }

    func isMarkedStale(_ group: Identifier) -> Bool { stale.contains(group) }

    /// Returns true if the heartbeat is only a keep-alive and the group has no pending work or update for the member.
    mutating func canUseFastPath(_ request: ConsumerHeartbeat) -> Bool {
        let id = request.groupID
        guard request.isKeepAlive, !open.isOpen(id), !stale.contains(id) else { return false }
        // `groups[id]?` would move the group out and in again.
        guard let place = groups.index(forKey: id) else { return false }
        return groups.values[place].canUseFastPath(request)
    }

    var listing: [GroupListing] {
        groups.values.map {
            GroupListing(
                id: $0.id, protocolType: ClassicGroup.consumerType, state: $0.state,
                type: GroupListing.consumerType)
        }
    }

    /// Validates the committer's member ID and epoch. Returns the error, or nil if the commit is allowed. The response
    /// with a member's new epoch may still be in flight, so an older epoch is accepted for partitions that the member
    /// has owned since that epoch (KIP-1251).
    func validationError(of commit: OffsetCommit) -> ErrorCode? {
        let identity = commit.memberIdentity
        guard let group = groups[commit.groupID] else { return .groupIdNotFound }
        if identity.generation < 0, group.members.isEmpty { return nil }
        guard let member = group.members[identity.memberID] else { return .unknownMemberId }
        if member.classic == nil, !commit.supportsMemberEpoch { return .unsupportedVersion }
        if member.epoch == identity.generation { return nil }
        if identity.generation < member.epoch,
            commit.entries.allSatisfy({
                $0.error != .none
                    || member.hasOwned(
                        PartitionKey($0.topicID, $0.partition), sinceEpoch: identity.generation)
            })
        {
            return nil
        }
        return member.staleEpochError
    }

    /// Validates the member ID and epoch of an OffsetFetch. Returns nil if valid or if this is not a consumer group.
    func validationError(ofFetch identity: MemberIdentity, in id: Identifier) -> ErrorCode? {
        guard let group = groups[id] else { return nil }
        guard let member = group.members[identity.memberID] else { return .unknownMemberId }
        if member.epoch == identity.generation { return nil }
        return member.staleEpochError
    }

    // MARK: Replay

    mutating func replay(_ record: GroupRecord) {
        let id = record.groupID
        let subscribers = groups[id]?.subscribers
        apply(record, to: id)
        let group = groups[id]
        census.update(id, to: group)
        if group?.hasPatterns == true { withPatterns.insert(id) } else { withPatterns.remove(id) }
        switch record {
        case .consumerMember, .consumerGroup(_, nil):
            byTopic.replace(
                subscribers?.values ?? [], with: group?.subscribers.values ?? [], of: id)
        default: break
        }
    }

    private mutating func apply(_ record: GroupRecord, to id: Identifier) {
        switch record {
        case .consumerGroup(_, nil):
            groups[id] = nil
            open.remove(id)
            inFlightTargets.remove(id)
            stale.remove(id)
            return
        case .consumerGroup: stale.remove(id)
        case .consumerMember(let key, nil):
            sessions.remove(GroupMemberKey(group: id, member: key.memberID))
        default: break
        }
        if record.impliesGroupExists { createIfAbsent(id) }
        groups[id]?.replay(record)
    }

    private mutating func createIfAbsent(_ group: Identifier) {
        if groups[group] == nil { groups[group] = ConsumerGroup(id: group) }
    }

    /// Returns the tombstones that delete a group, starting with those of its members.
    func tombstones(of id: Identifier) -> [GroupRecord] {
        guard let group = groups[id] else { return [] }
        var records = group.sortedMembers.flatMap {
            ConsumerGroupRecordFactory.memberTombstones(id, $0.id)
        }
        records += group.patterns.keys.sorted().map {
            .consumerPattern(.init(groupID: id, regularExpression: $0), nil)
        }
        return records + [
            .consumerTarget(.init(groupID: id), nil), .consumerGroup(.init(groupID: id), nil),
        ]
    }
}

extension GroupRecord {
    /// True if replaying this record must create its group when the group is missing. After compaction, such a record
    /// may precede the group metadata record.
    fileprivate var impliesGroupExists: Bool {
        switch self {
        case .consumerGroup(_, let value): value != nil
        case .consumerMember(_, let value): value != nil
        case .consumerTarget(_, let value): value != nil
        case .consumerTargetMember(_, let value): value != nil
        case .consumerCurrent(_, let value): value != nil
        case .consumerPattern(_, let value): value != nil
        case .offset, .retainedOffset, .classicGroup, .consumerTopics, .share, .streams: false
        }
    }
}
