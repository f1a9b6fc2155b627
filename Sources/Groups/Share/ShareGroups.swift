internal import InternalRecords
internal import Metadata
internal import Model

/// The share groups of a shard: the state replayed from records, plus in-memory sessions and pending work.
struct ShareGroups: Sendable {
    private(set) var groups: [Identifier: ShareGroup] = [:]
    var sessions = ConsumerSessions()
    /// Groups whose assignable partitions changed and whose epoch bump has not been written yet.
    private var stale: Set<Identifier> = []
    /// The share coordinator requests in flight, by group.
    private var underway: [Identifier: [Errand]] = [:]
    private var nextTask: UInt64 = 0
    private var deleted = DeletedShareGroups()
    /// The rebalances that wait for their target assignment. Kept in memory only.
    private var open: [Identifier: OpenRebalance] = [:]

    private struct Errand {
        let number: UInt64
        let partitions: PartitionSet
        let began: Instant
        /// The time after which the request may be retried.
        let deadline: Instant
    }

    var count: Int { groups.count }
    var ids: [Identifier] { groups.keys.sorted() }

    func has(_ group: Identifier) -> Bool { groups[group] != nil }
    func isEmpty(_ group: Identifier) -> Bool { groups[group]?.members.isEmpty ?? true }

    /// A new group. Its epochs start at 1, unless a deleted group had the same id (see `DeletedShareGroups`).
    func begin(_ id: Identifier, at time: Timestamp) -> ShareGroup {
        var group = ShareGroup(id: id)
        group.epoch = deleted.epochBeforeFirst(of: id, at: time)
        return group
    }

    var listing: [GroupListing] {
        groups.values.map {
            GroupListing(
                id: $0.id, protocolType: Identifier(GroupListing.shareType), state: $0.state,
                type: GroupListing.shareType)
        }
    }

    /// Groups by state.
    var states: [String: Int] {
        groups.values.reduce(into: [:]) { $0[$1.state, default: 0] += 1 }
    }

    // MARK: Pending work

    /// Marks the group stale, so that the next heartbeat checks its assignable partitions again.
    mutating func refresh(_ group: Identifier) { stale.insert(group) }

    func mustRefresh(_ group: Identifier) -> Bool { stale.contains(group) }

    /// Tracks a rebalance, which starts with an epoch bump and ends with the target assignment for that epoch. Returns
    /// its summary if `draft` completes it.
    mutating func rebalanced(
        to draft: ShareGroup, _ cause: Rebalance.Cause, _ member: Identifier, _ turn: Turn
    ) -> Rebalance? {
        if open[draft.id] == nil, draft.epoch != groups[draft.id]?.epoch {
            open[draft.id] = OpenRebalance(cause, member, turn)
        }
        guard draft.epoch == draft.targetEpoch else { return nil }
        return open.removeValue(forKey: draft.id)?.ended(
            at: turn.now, generation: draft.epoch, members: draft.members.count)
    }

    /// Returns a unique number for a `ShareStateTask`.
    mutating func number() -> UInt64 {
        defer { nextTask += 1 }
        return nextTask
    }

    mutating func began(_ task: ShareStateTask, _ turn: Turn) {
        // Initialization for an assignment is idempotent and may be retried. Other changes must complete first.
        let isRepeatable = task.purpose == .assignment && task.change != .delete
        let errand = Errand(
            number: task.number, partitions: task.partitions, began: turn.now,
            deadline: isRepeatable
                ? turn.now + turn.settings.share.initializeRetry : .distantFuture)
        underway[task.group, default: []].append(errand)
    }

    mutating func ended(_ task: ShareStateTask) {
        underway[task.group]?.removeAll { $0.number == task.number }
        if underway[task.group]?.isEmpty == true { underway[task.group] = nil }
    }

    /// Returns the group's partitions that have a share coordinator request in flight. Initializations past their retry
    /// deadline are excluded, so that they are sent again.
    func beingChanged(for group: Identifier, at now: Instant) -> PartitionSet {
        (underway[group] ?? []).reduce(PartitionSet()) {
            $1.deadline > now ? $0.union($1.partitions) : $0
        }
    }

    /// Returns true if the group has a share coordinator request in flight. A second request could be applied in either
    /// order relative to it.
    func isUnderway(_ group: Identifier) -> Bool { underway[group] != nil }

    /// Returns true if a request in flight started at or after `time`, and is therefore expected to complete soon.
    func expectsStates(for group: Identifier, since time: Instant) -> Bool {
        underway[group]?.contains { $0.began >= time } ?? false
    }

    // MARK: Replay

    mutating func replay(_ record: ShareGroupRecord) {
        let id = record.groupID
        switch record {
        case .group(_, nil):
            deleted.add(id, lastEpoch: groups[id]?.epoch ?? 0)
            groups[id] = nil
            stale.remove(id)
            open[id] = nil
            return
        case .group: stale.remove(id)
        case .member(let key, nil):
            sessions.forget(ConsumerMemberKey(group: id, member: key.memberID))
        default: break
        }
        // After compaction, any record may precede the group metadata record, and a group may not have one at all.
        if groups[id] == nil, record.hasValue { groups[id] = ShareGroup(id: id) }
        groups[id]?.replay(record)
    }

    /// Returns the tombstones that delete a group, starting with those of its members.
    func tombstones(of id: Identifier) -> [GroupRecord] {
        guard let group = groups[id] else { return [] }
        let members = group.membersInOrder.flatMap { ShareRecords.removal(id, $0.id) }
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
