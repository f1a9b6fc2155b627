internal import InternalRecords
internal import Metadata
internal import Model

/// The share groups of a shard: the state replayed from records, plus in-memory sessions and pending work.
struct ShareGroups: ModernGroupTable, Sendable {
    private(set) var groups: [Identifier: ShareGroup] = [:]
    private(set) var census = GroupCensus()
    /// The groups that subscribe to each topic.
    private var byTopic = TopicGroupIndex<Identifier>()
    /// The groups whose state partition metadata mentions each topic.
    private(set) var byStateTopic = TopicGroupIndex<TopicID>()
    var sessions = MemberSessionTracker()
    /// The groups whose topics or share state may have changed since their epoch was last bumped.
    private var stale: Set<Identifier> = []
    /// The share coordinator requests in flight, by group.
    private var inFlight: [Identifier: [InFlightRequest]] = [:]
    private var nextTask: UInt64 = 0
    private var deleted = DeletedShareGroups()
    /// The rebalances that wait for their target assignment. Kept in memory only.
    private var open: [Identifier: OngoingRebalance] = [:]

    private struct InFlightRequest {
        let number: UInt64
        let partitions: PartitionSet
        let began: Instant
        /// The time after which the request may be retried.
        let deadline: Instant
    }

    /// Creates a share group. Its epochs start at 1, unless a deleted group had the same ID (see `DeletedShareGroups`).
    func makeGroup(_ id: Identifier, at time: Timestamp) -> ShareGroup {
        var group = ShareGroup(id: id)
        group.epoch = deleted.initialEpoch(of: id, at: time)
        return group
    }

    var listing: [GroupListing] {
        groups.values.map {
            GroupListing(
                id: $0.id, protocolType: Identifier(GroupListing.shareType), state: $0.state,
                type: GroupListing.shareType)
        }
    }

    // MARK: Pending work

    /// Marks the groups that subscribe to any of `topics` as stale, or all groups if `topics` is nil. The next
    /// heartbeat of a stale group checks whether the group needs a new epoch.
    mutating func topicsChanged(_ topics: [Identifier]?) {
        stale.formUnion(topics.map { byTopic.groups(using: $0) } ?? Array(groups.keys))
    }

    mutating func markCurrent(_ group: Identifier) { stale.remove(group) }

    func isMarkedStale(_ group: Identifier) -> Bool { stale.contains(group) }

    /// Tracks a rebalance, which starts with an epoch bump and ends with the target assignment for that epoch. Returns
    /// its summary if `draft` completes it.
    mutating func rebalanced(
        to draft: ShareGroup, _ cause: RebalanceSummary.Cause, _ member: Identifier,
        _ context: GroupEventContext
    ) -> RebalanceSummary? {
        if open[draft.id] == nil, draft.epoch != groups[draft.id]?.epoch {
            open[draft.id] = OngoingRebalance(cause, member, context)
        }
        guard draft.epoch == draft.targetEpoch || draft.members.isEmpty else { return nil }
        return open.removeValue(forKey: draft.id)?.ended(
            at: context.now, generation: draft.epoch, members: draft.members.count)
    }

    /// Returns a unique number for a `ShareStateTask`.
    mutating func nextTaskNumber() -> UInt64 {
        defer { nextTask += 1 }
        return nextTask
    }

    mutating func taskStarted(_ task: ShareStateTask, _ context: GroupEventContext) {
        // Initialization for an assignment is idempotent and may be retried. Other changes must complete first.
        let isRepeatable = task.purpose == .assignment && task.change != .delete
        let request = InFlightRequest(
            number: task.number, partitions: task.partitions, began: context.now,
            deadline: isRepeatable
                ? context.now + context.settings.share.initializeRetry : .distantFuture)
        inFlight[task.group, default: []].append(request)
    }

    mutating func taskEnded(_ task: ShareStateTask) {
        inFlight[task.group]?.removeAll { $0.number == task.number }
        if inFlight[task.group]?.isEmpty == true { inFlight[task.group] = nil }
    }

    /// Returns the group's partitions that have a share coordinator request in flight. Initializations past their retry
    /// deadline are excluded, so that they are sent again.
    func partitionsInFlight(for group: Identifier, at now: Instant) -> PartitionSet {
        (inFlight[group] ?? []).reduce(PartitionSet()) {
            $1.deadline > now ? $0.union($1.partitions) : $0
        }
    }

    /// Returns true if the group has a share coordinator request in flight. A second request is unsafe then, because
    /// the two could be applied in either order.
    func hasRequestInFlight(_ group: Identifier) -> Bool { inFlight[group] != nil }

    /// Returns true if the group has a share coordinator request in flight that started at or after `time`, and is
    /// therefore expected to complete soon.
    func expectsShareState(for group: Identifier, since time: Instant) -> Bool {
        inFlight[group]?.contains { $0.began >= time } ?? false
    }

    // MARK: Replay

    mutating func replay(_ record: ShareGroupRecord) {
        let id = record.groupID
        let (subscribers, states) = (groups[id]?.subscribers, groups[id]?.states)
        apply(record, to: id)
        let group = groups[id]
        census.update(id, to: group)
        switch record {
        case .member, .states, .group(_, nil):
            byTopic.replace(
                subscribers?.values ?? [], with: group?.subscribers.values ?? [], of: id)
            byStateTopic.replace(states?.topics ?? [], with: group?.states.topics ?? [], of: id)
        case .group, .target, .targetMember, .current: break
        }
    }

    private mutating func apply(_ record: ShareGroupRecord, to id: Identifier) {
        switch record {
        case .group(_, nil):
            deleted.add(id, lastEpoch: groups[id]?.epoch ?? 0)
            groups[id] = nil
            stale.remove(id)
            open[id] = nil
            return
        case .states: stale.insert(id)
        case .member(let key, nil):
            sessions.remove(GroupMemberKey(group: id, member: key.memberID))
        default: break
        }
        // After compaction, any record may precede the group metadata record, and a group may not have one at all.
        if groups[id] == nil, record.hasValue { groups[id] = ShareGroup(id: id) }
        groups[id]?.replay(record)
    }

    /// Returns the tombstones that delete a group, starting with those of its members.
    func tombstones(of id: Identifier) -> [GroupRecord] {
        guard let group = groups[id] else { return [] }
        let members = group.sortedMembers.flatMap {
            ShareGroupRecordFactory.memberTombstones(id, $0.id)
        }
        let rest: [ShareGroupRecord] = [
            .target(.init(groupID: id), nil), .states(.init(groupID: id), nil),
            .group(.init(groupID: id), nil),
        ]
        return (members + rest).map { .share($0) }
    }
}

extension ShareGroupRecord {
    fileprivate var hasValue: Bool {
        switch self {
        case .member(_, let value): value != nil
        case .group(_, let value): value != nil
        case .target(_, let value): value != nil
        case .targetMember(_, let value): value != nil
        case .current(_, let value): value != nil
        case .states(_, let value): value != nil
        }
    }
}
