public import Coordination
internal import InternalRecords
internal import Metadata
public import Model

/// Share group membership (KIP-932).
extension GroupShard {
    /// Handles a ShareGroupHeartbeat request.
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

    // MARK: Joining and heartbeating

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

    /// Records the member's updated metadata, bumps the group epoch if the change affects the assignment, and moves the
    /// member to its target assignment. Returns the updated member.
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

    /// Returns the share group with this ID, or a new one if none exists and `time` is set.
    ///
    /// - Parameter time: The current time, or nil if the request may not create a group.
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
            throw ConsumerFault(.groupMaxSizeReached, "The coordinator has reached its group limit.")
        }
        return shares.begin(id, at: time)
    }

    /// Returns the heartbeat interval for the response. The interval is shortened while the group waits for a new
    /// target assignment or for share state to be initialized.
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

    /// Removes a member and bumps the group epoch so that its partitions are reassigned.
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

    /// Tracks the group's rebalance, and reports it as complete if `draft` has the target for its current epoch.
    mutating func reportRebalance(
        _ draft: ShareGroup, _ cause: Rebalance.Cause, _ member: Identifier, _ turn: inout Turn
    ) {
        guard let done = shares.rebalanced(to: draft, cause, member, turn) else { return }
        turn.report(draft.id, done)
    }

    // MARK: Timeouts

    /// Returns the group's timing settings: its own overrides, or else the broker defaults.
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

    /// Computes a pending target assignment once the assignment interval has elapsed.
    mutating func shareTargetDue(_ id: Identifier, _ turn: inout Turn) {
        guard let group = shares.groups[id] else { return }
        var draft = ShareDraft(group)
        draft.retargetIfDue(image, &turn)
        guard !draft.records.isEmpty else { return }
        reportRebalance(draft.group, .topicsChanged, "", &turn)
        turn.write(draft.records)
    }

    /// Starts member sessions after the partition is loaded, and computes any pending target assignments.
    mutating func sharesLoaded(_ turn: inout Turn) {
        for id in shares.ids {
            for member in shares.groups[id]?.membersInOrder ?? [] {
                beginSession(ofShare: member.id, in: id, &turn)
            }
            shareTargetDue(id, &turn)
        }
    }

    /// Updates share groups after a metadata change, which may have added or removed subscribed partitions.
    mutating func refreshShares(topics: [Identifier]?, _ turn: inout Turn) {
        for (id, group) in shares.groups.sorted(by: { $0.key < $1.key }) {
            let named = group.subscribedTopics.filter { topics?.contains($0) != false }
            guard !named.isEmpty else { continue }
            var draft = ShareDraft(group)
            draft.bumpIfChanged(image, &turn)
            let needed = initialize(topics: named, of: draft.group, turn)
            if !draft.records.isEmpty {
                // Mark the group stale so that the next heartbeat retries if this write fails.
                shares.refresh(id)
                reportRebalance(draft.group, .topicsChanged, "", &turn)
                turn.write(draft.records)
            }
            if let needed { turn.write([needed.record], then: .shareStates(needed.task)) }
        }
    }

    /// Describes a share group for ShareGroupDescribe. Returns nil if no share group has this ID.
    public func describeShare(_ group: Identifier) -> ShareDescription? {
        shares.groups[group].map(ShareDescription.init)
    }
}
