internal import InternalRecords
internal import Metadata
public import Model

/// Share group membership (KIP-932).
extension GroupCoordinatorShard {
    /// Handles a ShareGroupHeartbeat request.
    public mutating func heartbeat(
        _ request: ShareHeartbeat, _ ticket: RequestTicket, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in
            if let validationError = request.validationError {
                context.reply(ticket, .heartbeat(validationError))
                return
            }
            do throws(GroupRequestError) {
                if request.epoch == MemberEpoch.leave {
                    try shard.leave(request, ticket, &context)
                } else {
                    try shard.joinOrHeartbeat(request, ticket, &context)
                }
            } catch {
                context.reply(ticket, .heartbeat(.failure(error.code, error.message)))
            }
        }
    }

    // MARK: Joining and heartbeating

    private mutating func joinOrHeartbeat(
        _ request: ShareHeartbeat, _ ticket: RequestTicket, _ context: inout GroupEventContext
    ) throws(GroupRequestError) {
        let id = request.groupID
        let group = try shareGroup(id, creatingAt: request.isJoining ? context.time : nil)
        let before = group.members[request.memberID]
        guard before != nil || request.isJoining else {
            throw GroupRequestError(
                .unknownMemberId, "Member \(request.memberID) is not a member of group \(id).")
        }
        try before?.check(request)
        guard before != nil || group.members.count < context.settings.share.maxSize else {
            throw GroupRequestError(
                .groupMaxSizeReached,
                "The share group has reached its maximum of \(context.settings.share.maxSize) members."
            )
        }
        let isStale = shares.isMarkedStale(id)
        var draft = ShareGroupDraft(group)
        var member = before ?? ShareMember(id: request.memberID)
        member.update(request)
        let next = updateAndReconcile(member, &draft, &context)
        let cause: RebalanceSummary.Cause =
            before == nil
            ? .memberJoined
            : (next.topics == before?.topics ? .topicsChanged : .subscriptionChanged)
        reportRebalance(draft.group, cause, next.id, &context)
        let needed = initialize(
            topics: isStale ? draft.group.subscribedTopics : next.topics, of: draft.group, context)
        beginSession(ofShare: next.id, in: id, &context)
        var reply = ConsumerHeartbeatReply(
            memberID: next.id, epoch: next.epoch, interval: interval(of: draft.group, context))
        if request.isFull || next.assigned != before?.assigned { reply.assignment = next.assigned }
        context.reply(ticket, .heartbeat(reply), afterWriting: draft.records)
        if let needed { context.write([needed.record], then: .shareStates(needed.task)) }
    }

    /// Writes the member's updated metadata and moves the member to its target assignment. The group epoch is bumped if
    /// the update affects the assignment. Returns the updated member.
    private mutating func updateAndReconcile(
        _ member: ShareMember, _ draft: inout ShareGroupDraft, _ context: inout GroupEventContext
    ) -> ShareMember {
        let id = draft.group.id
        let before = draft.group.members[member.id]
        if member != before { draft.add(ShareGroupRecordFactory.memberRecord(id, member)) }
        let hasChanged = member.topics != before?.topics
        if hasChanged || shares.isMarkedStale(id) && draft.group.needsNewEpoch(image) {
            // The group stays stale, so that the next heartbeat retries if this write fails.
            draft.bumpEpoch(image)
        } else {
            shares.markCurrent(id)
        }
        draft.updateTargetAssignmentIfDue(image, &context)
        guard hasChanged || member.epoch != draft.group.targetEpoch else { return member }
        let next = draft.group.reconciled(member, image)
        if next != member { draft.add(ShareGroupRecordFactory.currentAssignmentRecord(id, next)) }
        return next
    }

    /// Returns the share group with this ID. If the group does not exist, creates it unless `time` is nil.
    ///
    /// - Parameter time: The current time, or nil if the request may not create a group.
    func shareGroup(
        _ id: Identifier, creatingAt time: Timestamp?
    ) throws(GroupRequestError) -> ShareGroup {
        if let group = shares.groups[id] { return group }
        guard !exists(id) else {
            throw GroupRequestError(.groupIdNotFound, "Group \(id) is not a share group.")
        }
        guard let time else {
            throw GroupRequestError(.groupIdNotFound, "Share group \(id) not found.")
        }
        try checkGroupLimit()
        return shares.makeGroup(id, at: time)
    }

    /// Returns the heartbeat interval for the response. The interval is shortened while the group waits for a new
    /// target assignment or for share state to be initialized.
    private func interval(of group: ShareGroup, _ context: GroupEventContext) -> Duration {
        let heartbeat = shareTimings(of: group.id).heartbeatInterval
        if group.epoch > group.targetEpoch {
            return min(
                heartbeat,
                group.timeUntilNextAssignment(image, context) + Self.assignmentDelayMargin)
        }
        guard shares.expectsShareState(for: group.id, since: context.now - heartbeat) else {
            return heartbeat
        }
        return min(heartbeat, Self.shortenedInterval(memberCount: group.members.count))
    }

    // MARK: Leaving

    private mutating func leave(
        _ request: ShareHeartbeat, _ ticket: RequestTicket, _ context: inout GroupEventContext
    ) throws(GroupRequestError) {
        let group = try shareGroup(request.groupID, creatingAt: nil)
        guard group.members.contains(request.memberID) else {
            throw GroupRequestError(
                .unknownMemberId,
                "Member \(request.memberID) is not a member of group \(request.groupID).")
        }
        let reply = ConsumerHeartbeatReply(memberID: request.memberID, epoch: request.epoch)
        remove(
            request.memberID, from: group, .memberLeft(reason: nil),
            then: .reply(ticket, .heartbeat(reply)), &context)
    }

    /// Removes a member and bumps the group epoch, so that the next heartbeat reassigns the member's partitions.
    private mutating func remove(
        _ member: Identifier, from group: ShareGroup, _ cause: RebalanceSummary.Cause,
        then: GroupWriteCompletion = .nothing, _ context: inout GroupEventContext
    ) {
        var draft = ShareGroupDraft(group)
        draft.add(ShareGroupRecordFactory.memberTombstones(group.id, member))
        draft.bumpEpoch(image)
        reportRebalance(draft.group, cause, member, &context)
        context.write(draft.records, then: then)
    }

    /// Tracks the group's rebalance, and reports it as complete once the target assignment for the group epoch exists.
    mutating func reportRebalance(
        _ draft: ShareGroup, _ cause: RebalanceSummary.Cause, _ member: Identifier,
        _ context: inout GroupEventContext
    ) {
        guard let done = shares.rebalanced(to: draft, cause, member, context) else { return }
        context.report(draft.id, done)
    }

    // MARK: Timeouts

    /// Returns the group's timing settings: its own overrides, or else the broker defaults.
    private func shareTimings(of group: Identifier) -> EffectiveGroupTimings {
        EffectiveGroupTimings(of: group, image, settings.share)
    }

    private mutating func beginSession(
        ofShare member: Identifier, in group: Identifier, _ context: inout GroupEventContext
    ) {
        let key = GroupMemberKey(group: group, member: member)
        let length = shareTimings(of: group).sessionTimeout
        shares.sessions.renewSession(
            key, timeout: length, timer: .shareSession(group: group, member: member), &context)
    }

    mutating func shareSessionTimedOut(
        _ id: Identifier, _ member: Identifier, at due: Instant, _ context: inout GroupEventContext
    ) {
        guard let group = shares.groups[id], group.members.contains(member) else { return }
        let hasExpired = shares.sessions.expireSession(
            GroupMemberKey(group: id, member: member), due: due,
            timeout: shareTimings(of: id).sessionTimeout,
            timer: .shareSession(group: id, member: member), &context)
        if hasExpired { remove(member, from: group, .sessionExpired, &context) }
    }

    /// Computes a pending target assignment once the assignment interval has elapsed.
    mutating func shareTargetDue(_ id: Identifier, _ context: inout GroupEventContext) {
        guard let group = shares.groups[id] else { return }
        var draft = ShareGroupDraft(group)
        draft.updateTargetAssignmentIfDue(image, &context)
        guard !draft.records.isEmpty else { return }
        reportRebalance(draft.group, .topicsChanged, "", &context)
        context.write(draft.records)
    }

    /// Starts member sessions after the `__consumer_offsets` partition is loaded.
    mutating func sharesLoaded(_ context: inout GroupEventContext) {
        for id in shares.ids {
            for member in shares.groups[id]?.sortedMembers ?? [] {
                beginSession(ofShare: member.id, in: id, &context)
            }
        }
    }

    /// Describes a share group for ShareGroupDescribe. Returns nil if no share group has this ID.
    public func describeShare(_ group: Identifier) -> DescribedShareGroup? {
        shares.groups[group].map(DescribedShareGroup.init)
    }
}
