internal import InternalRecords
internal import Metadata
internal import Model

/// The consumer groups of a shard, as their records say.
struct ConsumerGroups: Sendable {
    var groups: [Identifier: ConsumerGroup] = [:]
    var sessions = ConsumerSessions()
    private var open = OpenRebalances()
    /// Groups whose patterns are being matched; true where they must be matched once more afterwards.
    private var resolving: [Identifier: Bool] = [:]
    var making = TargetsUnderway()
    /// Groups whose topics look different from what their target was made for.
    private var stale: Set<Identifier> = []

    var count: Int { groups.count }
    var ids: [Identifier] { groups.keys.sorted() }

    func has(_ group: Identifier) -> Bool { groups[group] != nil }
    func isEmpty(_ group: Identifier) -> Bool { groups[group]?.members.isEmpty ?? true }

    func isSubscribed(_ group: Identifier, to topic: Identifier) -> Bool {
        groups[group]?.isSubscribed(to: topic) ?? false
    }

    /// A rebalance begins, or one that goes on has lost a member.
    mutating func opened(
        _ group: Identifier, _ cause: Rebalance.Cause, _ member: Identifier, _ turn: Turn
    ) {
        open.opened(group, cause, member, turn)
    }

    /// A rebalance ends when every member has what it is to have; `last` is who got there last.
    mutating func closed(
        _ group: ConsumerGroup, _ last: Identifier, _ turn: Turn
    ) -> Rebalance? {
        guard open.isOpen(group.id), ["Stable", "Empty"].contains(group.state) else { return nil }
        return open.closed(
            group.id, generation: group.epoch, members: group.members.count, last, turn)
    }

    /// The group's partitions must be shared out anew, since its topics have changed.
    mutating func refresh(_ group: Identifier) { stale.insert(group) }

    /// The group's patterns are to be matched. False if that goes on already: it is done once more then.
    mutating func beginResolving(_ group: Identifier) -> Bool {
        let goesOn = resolving[group] != nil
        resolving[group] = goesOn
        return !goesOn
    }

    /// The group's patterns were matched. True if they must be matched once more.
    mutating func endResolving(_ group: Identifier) -> Bool {
        resolving.removeValue(forKey: group) ?? false
    }

    /// Work on the target of a group begins, if it needs one and none is being made.
    mutating func beginTarget(
        of id: Identifier, _ image: MetadataImage, _ settings: GroupSettings
    ) -> TargetTask? {
        guard let group = groups[id], group.epoch > group.targetEpoch,
            let number = making.begin(id)
        else { return nil }
        return TargetTask(group, image, settings, number: number)
    }

    func mustRefresh(_ group: Identifier) -> Bool { stale.contains(group) }

    /// Whether a heartbeat brings no news to a group that has none for its member, and nothing to do.
    mutating func isQuiet(_ request: ConsumerHeartbeat) -> Bool {
        let id = request.groupID
        guard request.isBare, !open.isOpen(id), !stale.contains(id) else { return false }
        // `groups[id]?` would move the group out and in again.
        guard let place = groups.index(forKey: id) else { return false }
        return groups.values[place].isQuiet(request)
    }

    var listing: [GroupListing] {
        groups.values.map {
            GroupListing(
                id: $0.id, protocolType: ClassicGroup.consumerType, state: $0.state,
                type: GroupListing.consumerType)
        }
    }

    /// Groups by state.
    var states: [String: Int] {
        groups.values.reduce(into: [:]) { $0[$1.state, default: 0] += 1 }
    }

    /// Whether a commit comes from who may make it; nil if it does. The answer with a member's next epoch may still be
    /// under way: what it has had since the epoch that it knows, it may commit (KIP-1251).
    func fault(of commit: OffsetCommit) -> ErrorCode? {
        let claim = commit.claim
        guard let group = groups[commit.groupID] else { return .groupIdNotFound }
        if claim.generation < 0, group.members.isEmpty { return nil }
        guard let member = group.members[claim.memberID] else { return .unknownMemberId }
        if member.classic == nil, !commit.knowsEpochs { return .unsupportedVersion }
        if member.epoch == claim.generation { return nil }
        if claim.generation < member.epoch,
            commit.entries.allSatisfy({
                $0.error != .none
                    || member.hasHad(
                        PartitionKey($0.topicID, $0.partition), since: claim.generation)
            })
        {
            return nil
        }
        return member.staleness
    }

    /// Whether a member that says which epoch it has may read offsets; nil if so, or if this is no consumer group.
    func fault(ofFetch claim: MemberClaim, in id: Identifier) -> ErrorCode? {
        guard let group = groups[id] else { return nil }
        guard let member = group.members[claim.memberID] else { return .unknownMemberId }
        if member.epoch == claim.generation { return nil }
        return member.staleness
    }

    // MARK: Replay

    mutating func replay(_ record: GroupRecord) {
        let id = record.groupID
        switch record {
        case .consumerGroup(_, nil):
            groups[id] = nil
            open.forget(id)
            making.forget(id)
            stale.remove(id)
            return
        case .consumerGroup: stale.remove(id)
        case .consumerMember(let key, nil):
            sessions.forget(ConsumerMemberKey(group: id, member: key.memberID))
        default: break
        }
        if record.makesGroup { make(id) }
        groups[id]?.replay(record)
    }

    private mutating func make(_ group: Identifier) {
        if groups[group] == nil { groups[group] = ConsumerGroup(id: group) }
    }

    /// The records that end a group, members first.
    func tombstones(of id: Identifier) -> [GroupRecord] {
        guard let group = groups[id] else { return [] }
        var records: [GroupRecord] = []
        for member in group.membersInOrder {
            records += ConsumerRecords.removal(id, member.id)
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
    /// Whether it says something of a group that exists: compaction may leave it before the group's own record.
    fileprivate var makesGroup: Bool {
        switch self {
        case .consumerGroup(_, let value): value != nil
        case .consumerMember(_, let value): value != nil
        case .consumerTarget(_, let value): value != nil
        case .consumerTargetMember(_, let value): value != nil
        case .consumerCurrent(_, let value): value != nil
        case .consumerPattern(_, let value): value != nil
        case .offset, .classicGroup, .consumerTopics, .share, .streams: false
        }
    }
}
