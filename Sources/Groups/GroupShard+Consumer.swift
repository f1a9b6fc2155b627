public import Coordination
internal import InternalRecords
public import Metadata
public import Model

/// Requests of the consumer protocol (KIP-848).
extension GroupShard {
    /// Handles a ConsumerGroupHeartbeat request.
    public mutating func heartbeat(
        _ request: ConsumerHeartbeat, _ ticket: Ticket, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, turn in
            if let fault = request.fault(assignors: turn.settings.consumer.assignors) {
                turn.reply(ticket, .heartbeat(fault))
                return
            }
            do throws(ConsumerFault) {
                if request.epoch < 0 {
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
        _ request: ConsumerHeartbeat, _ ticket: Ticket, _ turn: inout Turn
    ) throws(ConsumerFault) {
        guard !consumers.isQuiet(request) else { return stayQuietly(request, ticket, &turn) }
        var draft = try draft(for: request, turn)
        let id =
            request.memberID.isEmpty
            ? Identifier(UUID.random { turn.random.next() }.description) : request.memberID
        let isReplaced = try admit(id, request, &draft, turn)
        if let old = classic[request.groupID] { upgraded(old, to: draft.group, &turn) }
        let before = draft.group.members[id]
        var member = before ?? ConsumerMember(id: id)
        member.update(request)
        let next = settle(
            member, owned: request.owned, isReplaced: isReplaced, &draft, &turn)
        keepTime(of: next, in: request.groupID, &turn)
        var reply = ConsumerHeartbeatReply()
        reply.memberID = id
        reply.epoch = next.epoch
        reply.interval = interval(of: draft.group, next, turn)
        if request.isFull || next.assigned != before?.assigned { reply.assignment = next.assigned }
        if draft.records.isEmpty {
            turn.reply(ticket, .heartbeat(reply))
        } else {
            turn.write(draft.records, then: .reply(ticket, .heartbeat(reply)))
        }
    }

    /// Fast path for a keep-alive heartbeat of a stable member: only renews the session. Most heartbeats take this
    /// path. It avoids copying the group, because with many members that memory is unlikely to be in the CPU cache.
    private mutating func stayQuietly(
        _ request: ConsumerHeartbeat, _ ticket: Ticket, _ turn: inout Turn
    ) {
        let times = times(of: request.groupID)
        beginSession(
            of: request.memberID, in: request.groupID, lasting: times.session, &turn)
        var reply = ConsumerHeartbeatReply()
        reply.memberID = request.memberID
        reply.epoch = request.epoch
        reply.interval = times.heartbeat
        turn.reply(ticket, .heartbeat(reply))
    }

    /// Returns the heartbeat interval for the response. The interval is shortened while the member waits for a new
    /// target assignment or for partitions that other members must revoke.
    private func interval(
        of group: ConsumerGroup, _ member: ConsumerMember, _ turn: Turn
    ) -> Duration {
        let heartbeat = times(of: group.id).heartbeat
        if group.epoch > group.targetEpoch {
            return min(heartbeat, group.timeToTarget(image, turn) + Self.targetSlack)
        }
        guard member.state == .unreleased else { return heartbeat }
        return min(heartbeat, Self.wait(among: group.members.count))
    }

    /// Returns the shortened heartbeat interval for a waiting member in a group of the given size.
    static func wait(among members: Int) -> Duration { max(releaseWait, releaseShare * members) }

    /// The minimum heartbeat interval for a member that waits for other members to revoke partitions.
    static let releaseWait = Duration.milliseconds(250)
    /// The per-member share of the shortened interval. It limits a group to 1,000 such heartbeats per second.
    private static let releaseShare = Duration.milliseconds(1)

    /// A margin added to the time until the next target assignment, so that the heartbeat arrives after it.
    static let targetSlack = Duration.milliseconds(50)

    /// Records the member's updated metadata, bumps the group epoch if the change affects the assignment, and
    /// reconciles the member one step toward its target. Returns the reconciled member.
    mutating func settle(
        _ member: ConsumerMember, owned: PartitionSet?, isReplaced: Bool,
        _ draft: inout ConsumerDraft, _ turn: inout Turn
    ) -> ConsumerMember {
        let id = draft.group.id
        let before = draft.group.members[member.id]
        if member != before { draft.add(ConsumerRecords.member(id, member)) }
        let hasChanged =
            before == nil || member.topics != before?.topics || member.pattern != before?.pattern
            || member.rackID != before?.rackID
        if member.pattern != before?.pattern {
            draft.forgetUnusedPatterns()
            if let pattern = member.pattern, draft.group.patterns[pattern] == nil {
                resolve(id, &turn)
            }
        }
        if hasChanged || consumers.mustRefresh(id) {
            // The first member of a group is assigned immediately, without waiting for the assignment interval.
            let isFirst = draft.group.members.count == 1 && before == nil
            draft.bump(image, isUrgent: isFirst, &turn)
            let cause: Rebalance.Cause =
                hasChanged
                ? (before == nil ? .memberJoined : .subscriptionChanged) : .topicsChanged
            consumers.opened(id, cause, member.id, turn)
        } else {
            draft.retargetIfDue(image, &turn)
            if isReplaced { consumers.opened(id, .memberReplaced, member.id, turn) }
        }
        let next = draft.group.next(for: member, owned: owned, image)
        if next != member || before == nil { draft.add(ConsumerRecords.current(id, next)) }
        finishIfStable(draft.group, member.id, &turn)
        return next
    }

    /// Returns a draft of the heartbeat's group. A joining member may create the group or upgrade a classic group.
    private func draft(
        for request: ConsumerHeartbeat, _ turn: Turn
    ) throws(ConsumerFault) -> ConsumerDraft {
        let id = request.groupID
        if let group = consumers.groups[id] { return ConsumerDraft(group) }
        guard !shares.has(id), !streams.has(id) else {
            throw ConsumerFault(.groupIdNotFound, "Group \(id) is not a consumer group.")
        }
        guard request.isJoining else {
            throw ConsumerFault(.groupIdNotFound, "Group \(id) not found.")
        }
        if let old = classic[id] { return try upgrade(old, turn) }
        guard groupCount < groupsMax else {
            throw ConsumerFault(.groupMaxSizeReached, "The coordinator has reached its group limit.")
        }
        return ConsumerDraft(ConsumerGroup(id: id))
    }

    /// Validates the member's ID, instance ID and epoch. Returns true if it replaces a static member, whose state
    /// `draft` then transfers. The replaced member must have left temporarily or use the classic protocol, in which
    /// static members do not announce that they leave.
    private func admit(
        _ id: Identifier, _ request: ConsumerHeartbeat, _ draft: inout ConsumerDraft, _ turn: Turn
    ) throws(ConsumerFault) -> Bool {
        if let instance = request.instanceID,
            let known = draft.group.staticMembers[instance], known != id
        {
            guard request.isJoining else {
                throw ConsumerFault(.fencedInstanceId, "The instance id belongs to another member.")
            }
            guard let old = draft.group.members[known], old.isAway || old.classic != nil
            else {
                throw ConsumerFault(
                    .unreleasedInstanceId, "Static member with instance id \(instance) is active.")
            }
            draft.handOver(old, to: id)
            return true
        }
        if let member = draft.group.members[id] {
            if !request.isJoining { try member.check(request) }
            guard request.isJoining, member.isAway else { return false }
            draft.handOver(member, to: id)
            return true
        }
        guard request.isJoining else {
            throw ConsumerFault(.unknownMemberId, "Member \(id) is not a member of the group.")
        }
        try draft.group.checkRoom(for: id, limit: turn.settings.consumer.sizeMax)
        return false
    }

    // MARK: Leaving

    private mutating func leave(
        _ request: ConsumerHeartbeat, _ ticket: Ticket, _ turn: inout Turn
    ) throws(ConsumerFault) {
        guard let group = consumers.groups[request.groupID] else {
            throw ConsumerFault(.groupIdNotFound, "Group \(request.groupID) not found.")
        }
        if let instance = request.instanceID {
            try group.checkInstance(instance, is: request.memberID)
        }
        guard let member = group.members[request.memberID] else {
            throw ConsumerFault(.unknownMemberId, "Member \(request.memberID) is unknown.")
        }
        var reply = ConsumerHeartbeatReply()
        reply.memberID = member.id
        reply.epoch = request.epoch
        guard request.epoch == ConsumerMember.leaveEpoch else {
            var away = member
            away.previousEpoch = member.epoch
            away.epoch = ConsumerMember.awayEpoch
            away.state = .stable
            away.revoking = PartitionSet()
            away.since = away.since.mapValues { _ in 0 }
            consumers.sessions.hasActed(ConsumerMemberKey(group: group.id, member: member.id))
            turn.write(
                [ConsumerRecords.current(group.id, away)], then: .reply(ticket, .heartbeat(reply)))
            return
        }
        remove(
            [member.id], from: group, .memberLeft(reason: nil), &turn,
            telling: (ticket, .heartbeat(reply)))
    }

    /// Removes members and bumps the group epoch so that their partitions are reassigned. If only classic members
    /// remain, the group is downgraded to a classic group where the migration policy allows it.
    mutating func remove(
        _ gone: [Identifier], from group: ConsumerGroup, _ cause: Rebalance.Cause,
        _ turn: inout Turn,
        telling answer: (ticket: Ticket, reply: GroupReply)? = nil
    ) {
        if let records = downgrade(group, without: Set(gone), turn) {
            turn.write(records, then: .downgraded(group: group.id))
            if let answer { turn.reply(answer.ticket, answer.reply) }
            return
        }
        var draft = ConsumerDraft(group)
        for member in gone { draft.add(ConsumerRecords.removal(group.id, member)) }
        draft.forgetUnusedPatterns()
        draft.bump(image, &turn)
        let last = gone.last ?? ""
        consumers.opened(group.id, cause, last, turn)
        finishIfStable(draft.group, last, &turn)
        let then = answer.map { GroupWrite.reply($0.ticket, $0.reply) }
        turn.write(draft.records, then: then ?? .nothing)
    }

    // MARK: Rebalances

    mutating func finishIfStable(
        _ group: ConsumerGroup, _ last: Identifier, _ turn: inout Turn
    ) {
        guard let done = consumers.closed(group, last, turn) else { return }
        turn.report(group.id, done)
    }

    /// Applies a new metadata image. Groups whose subscribed topics changed get a new epoch and target assignment.
    ///
    /// - Parameter topics: The names of the changed topics, or nil if any topic may have changed.
    public mutating func metadataChanged(
        _ image: MetadataImage, topics: [Identifier]?, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        self.image = image
        return handle(now, time) { shard, turn in
            shard.refreshShares(topics: topics, &turn)
            shard.refreshStreams(topics: topics, &turn)
            for id in shard.consumers.ids {
                // A newly created topic may match a regex subscription.
                if shard.consumers.groups[id]?.hasPatterns == true { shard.resolve(id, &turn) }
                guard let group = shard.consumers.groups[id], !group.members.isEmpty,
                    topics?.contains(where: group.isSubscribed) != false,
                    group.hash(of: image) != group.metadataHash
                else { continue }
                // Mark the group stale so that the next heartbeat retries if this write fails.
                shard.consumers.refresh(id)
                var draft = ConsumerDraft(group)
                draft.bump(image, &turn)
                shard.consumers.opened(id, .topicsChanged, "", turn)
                turn.write(draft.records)
            }
        }
    }

    /// Describes a consumer group for ConsumerGroupDescribe. Returns nil if no consumer group has this ID.
    public func describeConsumer(_ group: Identifier) -> ConsumerDescription? {
        consumers.groups[group].map { ConsumerDescription($0, settings) }
    }
}
