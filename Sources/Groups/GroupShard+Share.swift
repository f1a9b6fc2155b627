public import Coordination
internal import InternalRecords
internal import Metadata
public import Model

/// Members of share groups (KIP-932).
extension GroupShard {
    /// ShareGroupHeartbeat.
    public mutating func heartbeat(
        _ request: ShareHeartbeat, _ ticket: Ticket, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, turn in
            if let fault = request.fault {
                turn.reply(ticket, .heartbeat(fault))
                return
            }
            do throws(ConsumerFault) {
                if request.epoch == ShareHeartbeat.leaveEpoch {
                    try shard.leave(request, ticket, &turn)
                } else {
                    try shard.stay(request, ticket, &turn)
                }
            } catch {
                turn.reply(ticket, .heartbeat(.failure(error.code, error.message)))
            }
        }
    }

    // MARK: Staying

    private mutating func stay(
        _ request: ShareHeartbeat, _ ticket: Ticket, _ turn: inout Turn
    ) throws(ConsumerFault) {
        let id = request.groupID
        let group = try shareGroup(id, beginningAt: request.isJoining ? turn.time : nil)
        let before = group.members[request.memberID]
        guard before != nil || request.isJoining else {
            throw ConsumerFault(
                .unknownMemberId, "Member \(request.memberID) is not a member of group \(id).")
        }
        try before?.check(request)
        guard before != nil || group.members.count < turn.settings.share.sizeMax else {
            throw ConsumerFault(
                .groupMaxSizeReached,
                "The share group has reached its maximum of \(turn.settings.share.sizeMax) members."
            )
        }
        var draft = ShareDraft(group)
        var member = before ?? ShareMember(id: request.memberID)
        member.update(request)
        let next = settle(member, &draft, &turn)
        reportRebalance(
            draft.group, before == nil ? .memberJoined : .subscriptionChanged, next.id, &turn)
        let needed = initialize(topics: next.topics, of: draft.group, turn)
        beginSession(ofShare: next.id, in: id, &turn)
        var reply = ConsumerHeartbeatReply()
        reply.memberID = next.id
        reply.epoch = next.epoch
        reply.interval = interval(of: draft.group, turn)
        if request.isFull || next.assigned != before?.assigned { reply.assignment = next.assigned }
        if draft.records.isEmpty {
            turn.reply(ticket, .heartbeat(reply))
        } else {
            turn.write(draft.records, then: .reply(ticket, .heartbeat(reply)))
        }
        if let needed { turn.write([needed.record], then: .shareStates(needed.task)) }
    }

    /// What `member` says of itself is taken over, the partitions are shared out anew if that makes a difference, and
    /// the member goes to its target. Returns it as it is then.
    private mutating func settle(
        _ member: ShareMember, _ draft: inout ShareDraft, _ turn: inout Turn
    ) -> ShareMember {
        let id = draft.group.id
        let before = draft.group.members[member.id]
        if member != before { draft.add(ShareRecords.member(id, member)) }
        let hasChanged = member.topics != before?.topics
        if hasChanged {
            draft.bump(image, &turn)
        } else if shares.mustRefresh(id) {
            draft.bumpIfChanged(image, &turn)
        }
        draft.retargetIfDue(image, &turn)
        guard hasChanged || member.epoch != draft.group.targetEpoch else { return member }
        let next = draft.group.settled(member, image)
        if next != member { draft.add(ShareRecords.current(id, next)) }
        return next
    }

    /// The group that a request is for.
    ///
    /// - Parameter time: nil if the request may not begin one.
    func shareGroup(
        _ id: Identifier, beginningAt time: Timestamp?
    ) throws(ConsumerFault) -> ShareGroup {
        if let group = shares.groups[id] { return group }
        guard !exists(id) else {
            throw ConsumerFault(.groupIdNotFound, "Group \(id) is not a share group.")
        }
        guard let time else {
            throw ConsumerFault(.groupIdNotFound, "Share group \(id) not found.")
        }
        guard groupCount < groupsMax else {
            throw ConsumerFault(.groupMaxSizeReached, "There are too many groups.")
        }
        return shares.begin(id, at: time)
    }

    /// When a member is to come back: as soon as a target is made, or there may be something to assign, if the group
    /// waits for either.
    private func interval(of group: ShareGroup, _ turn: Turn) -> Duration {
        let heartbeat = shareTimes(of: group.id).heartbeat
        if group.epoch > group.targetEpoch {
            return min(heartbeat, group.timeToTarget(image, turn) + Self.targetSlack)
        }
        guard shares.expectsStates(for: group.id, since: turn.now - heartbeat) else {
            return heartbeat
        }
        return min(heartbeat, Self.wait(among: group.members.count))
    }

    // MARK: Leaving

    private mutating func leave(
        _ request: ShareHeartbeat, _ ticket: Ticket, _ turn: inout Turn
    ) throws(ConsumerFault) {
        let group = try shareGroup(request.groupID, beginningAt: nil)
        guard group.members.contains(request.memberID) else {
            throw ConsumerFault(
                .unknownMemberId,
                "Member \(request.memberID) is not a member of group \(request.groupID).")
        }
        var reply = ConsumerHeartbeatReply()
        reply.memberID = request.memberID
        reply.epoch = request.epoch
        remove(
            request.memberID, from: group, .memberLeft(reason: nil),
            then: .reply(ticket, .heartbeat(reply)), &turn)
    }

    /// A member is taken out, and its partitions are given to others.
    private mutating func remove(
        _ member: Identifier, from group: ShareGroup, _ cause: Rebalance.Cause,
        then: GroupWrite = .nothing, _ turn: inout Turn
    ) {
        var draft = ShareDraft(group)
        for record in ShareRecords.removal(group.id, member) { draft.add(record) }
        draft.bump(image, &turn)
        reportRebalance(draft.group, cause, member, &turn)
        turn.write(draft.records, then: then)
    }

    /// Tells of a rebalance whose target is made with `draft`.
    mutating func reportRebalance(
        _ draft: ShareGroup, _ cause: Rebalance.Cause, _ member: Identifier, _ turn: inout Turn
    ) {
        guard let done = shares.rebalanced(to: draft, cause, member, turn) else { return }
        turn.report(draft.id, done)
    }

    // MARK: Time

    /// A group's own times, or the broker's.
    private func shareTimes(of group: Identifier) -> MemberTimes {
        MemberTimes(of: group, image, settings.share)
    }

    private mutating func beginSession(
        ofShare member: Identifier, in group: Identifier, _ turn: inout Turn
    ) {
        let key = ConsumerMemberKey(group: group, member: member)
        let length = shareTimes(of: group).session
        if let due = shares.sessions.heard(key, at: turn.now, lasting: length) {
            turn.wake(.shareSession(group: group, member: member), at: due)
        }
    }

    mutating func shareSessionTimedOut(
        _ id: Identifier, _ member: Identifier, at due: Instant, _ turn: inout Turn
    ) {
        guard let group = shares.groups[id], group.members.contains(member) else { return }
        let verdict = shares.sessions.looked(
            at: ConsumerMemberKey(group: id, member: member), due: due, now: turn.now,
            length: shareTimes(of: id).session)
        switch verdict {
        case .doesNotCount: break
        case .lookAgain(let next): turn.wake(.shareSession(group: id, member: member), at: next)
        case .isOver(let next):
            turn.wake(.shareSession(group: id, member: member), at: next)
            remove(member, from: group, .sessionExpired, &turn)
        }
    }

    /// The time between two targets is over: changes since the last one get theirs.
    mutating func shareTargetDue(_ id: Identifier, _ turn: inout Turn) {
        guard let group = shares.groups[id] else { return }
        var draft = ShareDraft(group)
        draft.retargetIfDue(image, &turn)
        guard !draft.records.isEmpty else { return }
        reportRebalance(draft.group, .topicsChanged, "", &turn)
        turn.write(draft.records)
    }

    /// The partition is loaded: the members' sessions begin, and what changed without a target gets one.
    mutating func sharesLoaded(_ turn: inout Turn) {
        for id in shares.ids {
            for member in shares.groups[id]?.membersInOrder ?? [] {
                beginSession(ofShare: member.id, in: id, &turn)
            }
            shareTargetDue(id, &turn)
        }
    }

    /// The metadata has changed: what members subscribe to may have more partitions, or none any more.
    mutating func refreshShares(topics: [Identifier]?, _ turn: inout Turn) {
        for (id, group) in shares.groups.sorted(by: { $0.key < $1.key }) {
            let named = group.subscribedTopics.filter { topics?.contains($0) != false }
            guard !named.isEmpty else { continue }
            var draft = ShareDraft(group)
            draft.bumpIfChanged(image, &turn)
            let needed = initialize(topics: named, of: draft.group, turn)
            if !draft.records.isEmpty {
                // If it cannot be written now, the next heartbeat tries again.
                shares.refresh(id)
                reportRebalance(draft.group, .topicsChanged, "", &turn)
                turn.write(draft.records)
            }
            if let needed { turn.write([needed.record], then: .shareStates(needed.task)) }
        }
    }

    /// ShareGroupDescribe: a share group; nil if there is none of that name.
    public func describeShare(_ group: Identifier) -> ShareDescription? {
        shares.groups[group].map(ShareDescription.init)
    }
}
