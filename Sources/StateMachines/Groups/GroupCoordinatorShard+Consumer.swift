internal import InternalRecords
public import Metadata
public import Model

/// Requests of the consumer protocol (KIP-848).
extension GroupCoordinatorShard {
    /// Handles a ConsumerGroupHeartbeat request.
    public mutating func heartbeat(
        _ request: ConsumerHeartbeat, _ ticket: RequestTicket, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in
            if let validationError = request.validationError(
                assignors: context.settings.consumer.assignors)
            {
                context.reply(ticket, .heartbeat(validationError))
                return
            }
            do throws(GroupRequestError) {
                if request.epoch < 0 {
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
        _ request: ConsumerHeartbeat, _ ticket: RequestTicket, _ context: inout GroupEventContext
    ) throws(GroupRequestError) {
        guard !consumers.canUseFastPath(request) else {
            return handleKeepAlive(request, ticket, &context)
        }
        var draft = try draft(for: request, &context)
        let id = request.memberID.isEmpty ? context.generateMemberID() : request.memberID
        let isReplaced = try validateMember(id, request, &draft, context)
        if let syntaxError = request.patternSyntaxError {
            throw GroupRequestError(
                .invalidRegularExpression,
                "SubscribedTopicRegex is not a valid regular expression: \(syntaxError).")
        }
        if let old = classic[request.groupID] { completeUpgrade(old, to: draft.group, &context) }
        let before = draft.group.members[id]
        var member = before ?? ConsumerMember(id: id)
        member.update(request)
        let next = updateAndReconcile(
            member, owned: request.owned, isReplaced: isReplaced, &draft, &context)
        updateTimeouts(of: next, in: request.groupID, &context)
        var reply = ConsumerHeartbeatReply(
            memberID: id, epoch: next.epoch, interval: interval(of: draft.group, next, context))
        if request.isFull || next.assigned != before?.assigned { reply.assignment = next.assigned }
        context.reply(ticket, .heartbeat(reply), afterWriting: draft.records)
    }

    /// Fast path for a keep-alive heartbeat of a stable member: only renews the session. Most heartbeats take this
    /// path. It avoids copying the group, because with many members that memory is unlikely to be in the CPU cache.
    private mutating func handleKeepAlive(
        _ request: ConsumerHeartbeat, _ ticket: RequestTicket, _ context: inout GroupEventContext
    ) {
        let times = timings(of: request.groupID)
        beginSession(
            of: request.memberID, in: request.groupID, lasting: times.sessionTimeout, &context)
        let reply = ConsumerHeartbeatReply(
            memberID: request.memberID, epoch: request.epoch, interval: times.heartbeatInterval)
        context.reply(ticket, .heartbeat(reply))
    }

    /// Returns the heartbeat interval for the response. The interval is shortened while the member waits for a new
    /// target assignment or for partitions that other members must revoke.
    private func interval(
        of group: ConsumerGroup, _ member: ConsumerMember, _ context: GroupEventContext
    ) -> Duration {
        let heartbeat = timings(of: group.id).heartbeatInterval
        if group.epoch > group.targetEpoch {
            return min(
                heartbeat,
                group.timeUntilNextAssignment(image, context) + Self.assignmentDelayMargin)
        }
        guard member.state == .unreleased else { return heartbeat }
        return min(heartbeat, Self.shortenedInterval(memberCount: group.members.count))
    }

    /// Returns the shortened heartbeat interval for a waiting member in a group of the given size.
    static func shortenedInterval(memberCount members: Int) -> Duration {
        max(shortenedIntervalMin, shortenedIntervalPerMember * members)
    }

    /// The minimum heartbeat interval for a member that waits for other members to revoke partitions.
    static let shortenedIntervalMin = Duration.milliseconds(250)
    /// The amount per group member by which the shortened heartbeat interval grows. This limits a group to 1,000 such
    /// heartbeats per second.
    private static let shortenedIntervalPerMember = Duration.milliseconds(1)

    /// A margin added to a waiting member's heartbeat interval, so that its next heartbeat arrives after the target
    /// assignment is computed.
    static let assignmentDelayMargin = Duration.milliseconds(50)

    /// Writes the member's updated metadata and reconciles the member one step toward its target assignment. The group
    /// epoch is bumped if the update affects the assignment. Returns the reconciled member.
    mutating func updateAndReconcile(
        _ member: ConsumerMember, owned: PartitionSet?, isReplaced: Bool,
        _ draft: inout ConsumerGroupDraft, _ context: inout GroupEventContext
    ) -> ConsumerMember {
        let id = draft.group.id
        let before = draft.group.members[member.id]
        if member != before { draft.add(ConsumerGroupRecordFactory.memberRecord(id, member)) }
        let hasChanged = draft.group.needsNewEpoch(for: member, replacing: before)
        if member.pattern != before?.pattern {
            draft.removeUnusedPatterns()
            if let pattern = member.pattern, draft.group.patterns[pattern] == nil {
                resolve(id, &context)
            }
        }
        if hasChanged || consumers.isMarkedStale(id) {
            // The first member of a group is assigned immediately, without waiting for the assignment interval.
            let isFirst = draft.group.members.count == 1 && before == nil
            draft.bumpEpoch(image, isUrgent: isFirst, &context)
            let cause: RebalanceSummary.Cause =
                hasChanged
                ? (before == nil ? .memberJoined : .subscriptionChanged) : .topicsChanged
            consumers.rebalanceStarted(id, cause, member.id, context)
        } else {
            draft.updateTargetAssignmentIfDue(image, &context)
            if isReplaced { consumers.rebalanceStarted(id, .memberReplaced, member.id, context) }
        }
        let next = draft.group.reconcile(member, owned: owned, image)
        if next != member || before == nil {
            draft.add(ConsumerGroupRecordFactory.currentAssignmentRecord(id, next))
        }
        finishRebalanceIfStable(draft.group, member.id, &context)
        return next
    }

    /// Returns a working copy of the heartbeat's group. A joining member may create the group or upgrade a classic
    /// group.
    private mutating func draft(
        for request: ConsumerHeartbeat, _ context: inout GroupEventContext
    ) throws(GroupRequestError) -> ConsumerGroupDraft {
        let id = request.groupID
        if let group = consumers.groups[id] { return ConsumerGroupDraft(group) }
        guard !shares.has(id), !streams.has(id) else {
            throw GroupRequestError(.groupIdNotFound, "Group \(id) is not a consumer group.")
        }
        guard request.isJoining else {
            throw GroupRequestError(.groupIdNotFound, "Group \(id) not found.")
        }
        if let old = classic[id] { return try upgrade(old, &context) }
        try checkGroupLimit()
        return ConsumerGroupDraft(ConsumerGroup(id: id))
    }

    /// Validates the member's ID, instance ID and epoch. Returns true if the member replaces a static member, in which
    /// case the old member's state is transferred to it in `draft`. The old member must have left temporarily, or use
    /// the classic protocol, whose static members send no LeaveGroup.
    private func validateMember(
        _ id: Identifier, _ request: ConsumerHeartbeat, _ draft: inout ConsumerGroupDraft,
        _ context: GroupEventContext
    ) throws(GroupRequestError) -> Bool {
        switch try draft.identifyMember(
            id, instanceID: request.instanceID, isJoining: request.isJoining)
        {
        case .replacement: return true
        case .member(let member):
            if !request.isJoining { try member.check(request) }
            return false
        case .unknown: break
        }
        guard request.isJoining else {
            throw GroupRequestError(.unknownMemberId, "Member \(id) is not a member of the group.")
        }
        try draft.group.checkCapacity(for: id, limit: context.settings.consumer.maxSize)
        return false
    }

    // MARK: Leaving

    private mutating func leave(
        _ request: ConsumerHeartbeat, _ ticket: RequestTicket, _ context: inout GroupEventContext
    ) throws(GroupRequestError) {
        guard let group = consumers.groups[request.groupID] else {
            throw GroupRequestError(.groupIdNotFound, "Group \(request.groupID) not found.")
        }
        if let instance = request.instanceID {
            try group.checkInstance(instance, is: request.memberID)
        }
        guard let member = group.members[request.memberID] else {
            throw GroupRequestError(.unknownMemberId, "Member \(request.memberID) is unknown.")
        }
        let reply = ConsumerHeartbeatReply(memberID: member.id, epoch: request.epoch)
        guard request.epoch == MemberEpoch.leave else {
            consumers.sessions.cancelRebalanceTimeout(
                GroupMemberKey(group: group.id, member: member.id))
            context.write(
                [
                    ConsumerGroupRecordFactory.currentAssignmentRecord(
                        group.id, member.afterTemporaryLeave())
                ],
                then: .reply(ticket, .heartbeat(reply)))
            return
        }
        remove(
            [member.id], from: group, .memberLeft(reason: nil), &context,
            replying: (ticket, .heartbeat(reply)))
    }

    /// Removes members and bumps the group epoch so that their partitions are reassigned. If only classic members
    /// remain, the group is downgraded to a classic group where the migration policy allows it.
    mutating func remove(
        _ removed: [Identifier], from group: ConsumerGroup, _ cause: RebalanceSummary.Cause,
        _ context: inout GroupEventContext,
        replying response: (ticket: RequestTicket, reply: GroupReply)? = nil
    ) {
        if let records = downgrade(group, without: Set(removed), context) {
            context.write(records, then: .downgraded(group: group.id))
            if let response { context.reply(response.ticket, response.reply) }
            return
        }
        var draft = ConsumerGroupDraft(group)
        for member in removed {
            draft.add(ConsumerGroupRecordFactory.memberTombstones(group.id, member))
        }
        draft.removeUnusedPatterns()
        draft.bumpEpochBetweenHeartbeats(image, &context)
        let last = removed.last ?? ""
        consumers.rebalanceStarted(group.id, cause, last, context)
        finishRebalanceIfStable(draft.group, last, &context)
        let then = response.map { GroupWriteCompletion.reply($0.ticket, $0.reply) }
        context.write(draft.records, then: then ?? .nothing)
    }

    // MARK: Rebalances

    mutating func finishRebalanceIfStable(
        _ group: ConsumerGroup, _ last: Identifier, _ context: inout GroupEventContext
    ) {
        guard let done = consumers.completeRebalance(group, last, context) else { return }
        context.report(group.id, done)
    }

    /// Applies a new metadata image. A group whose subscribed topics have changed gets a new epoch at its next
    /// heartbeat.
    ///
    /// - Parameter topics: The names of the changed topics, or nil if any topic may have changed.
    public mutating func metadataChanged(
        _ image: MetadataImage, topics: [Identifier]?, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        self.image = image
        return handle(now, time) { shard, context in
            shard.shares.topicsChanged(topics)
            shard.streams.topicsChanged(topics)
            for id in topics.map(shard.consumers.ids(affectedBy:)) ?? shard.consumers.ids {
                // A newly created topic may match a regex subscription.
                if shard.consumers.groups[id]?.hasPatterns == true { shard.resolve(id, &context) }
                guard let group = shard.consumers.groups[id], !group.members.isEmpty,
                    topics?.contains(where: group.isSubscribed) != false
                else { continue }
                guard group.hash(of: image) != group.metadataHash else {
                    shard.consumers.markCurrent(id)
                    continue
                }
                shard.consumers.markStale(id)
                guard group.hasOnlyClassicMembers else { continue }
                var draft = ConsumerGroupDraft(group)
                draft.bumpEpoch(image, &context)
                shard.consumers.rebalanceStarted(id, .topicsChanged, "", context)
                context.write(draft.records)
            }
        }
    }

    /// Describes a consumer group for ConsumerGroupDescribe. Returns nil if no consumer group has this ID.
    public func describeConsumer(_ group: Identifier) -> DescribedConsumerGroup? {
        consumers.groups[group].map { DescribedConsumerGroup($0, settings) }
    }
}
