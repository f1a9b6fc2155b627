public import Coordination
internal import InternalRecords
internal import Metadata
public import Model

/// Streams group membership (KIP-1071).
extension GroupShard {
    /// Handles a StreamsGroupHeartbeat request.
    public mutating func heartbeat(
        _ request: StreamsHeartbeat, _ ticket: Ticket, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, turn in
            do throws(ConsumerFault) {
                if let fault = request.fault { throw fault }
                if request.epoch < 0 {
                    try shard.leave(request, ticket, &turn)
                } else {
                    try shard.stay(request, ticket, &turn)
                }
            } catch {
                turn.reply(ticket, .error(error.code, error.message))
            }
        }
    }

    // MARK: Joining and heartbeating

    private mutating func stay(
        _ request: StreamsHeartbeat, _ ticket: Ticket, _ turn: inout Turn
    ) throws(ConsumerFault) {
        let id = request.groupID
        streams.endpointEpochReceived(request.endpointEpoch, from: request.memberID, in: id)
        var draft = try streamsDraft(for: request)
        let isFirst = draft.group.members.isEmpty
        let hasTopology = try draft.take(request.topology)
        let isReplaced = try admit(request, &draft, turn)
        let known =
            hasTopology
            ? draft.group.topology.map { TopologyPlan($0, image) }
            : streams.plan(of: id, image, at: turn.now)
        guard let plan = known else {
            throw ConsumerFault(.invalidRequest, "The group has no topology. The member must rejoin.")
        }
        let before = draft.group.members[request.memberID]
        // Do not validate tasks that the coordinator assigned. Their partitions may no longer exist, in which case the
        // member must revoke them.
        let given = before?.assigned.union(before?.revoking ?? StreamsTasks())
        try plan.check(request.owned?.subtracting(given ?? StreamsTasks()))
        var member = before ?? StreamsMember(id: request.memberID)
        member.update(request)
        if isFirst { delayFirstTarget(of: id, &turn) }
        let next = settle(
            member, request, plan, isReplaced: isReplaced, hasTopology: hasTopology, &draft, &turn)
        keepTime(of: next, inStreams: id, &turn)
        if request.wantsShutdown { streams.shutDown(id, by: next.id) }
        let reply = reply(to: request, before, next, draft.group, plan, turn)
        if draft.records.isEmpty {
            turn.reply(ticket, .streams(reply))
        } else {
            turn.write(draft.records, then: .reply(ticket, .streams(reply)))
        }
    }

    /// Records the member's updated metadata, bumps the group epoch if the change affects the assignment, and
    /// reconciles the member one step toward its target. Returns the reconciled member.
    private mutating func settle(
        _ member: StreamsMember, _ request: StreamsHeartbeat, _ plan: TopologyPlan,
        isReplaced: Bool, hasTopology: Bool, _ draft: inout StreamsDraft, _ turn: inout Turn
    ) -> StreamsMember {
        let id = draft.group.id
        let before = draft.group.members[member.id]
        if member != before { draft.add(StreamsRecords.member(id, member)) }
        let choices = StreamsChoices(of: id, image, turn.settings.streams)
        let hasOtherTopics =
            hasTopology || streams.mustRefresh(id)
            || plan.validatedEpoch != draft.group.validatedEpoch
        if member != before || hasOtherTopics || choices.stored != draft.group.choices {
            draft.bump(plan, image, choices)
            let cause: Rebalance.Cause =
                before == nil
                ? .memberJoined : (hasOtherTopics ? .topicsChanged : .subscriptionChanged)
            streams.open.opened(id, cause, member.id, turn)
        } else if isReplaced {
            streams.open.opened(id, .memberReplaced, member.id, turn)
        }
        retargetIfDue(&draft, plan, &turn)
        // A joining member owns no tasks.
        let owned = request.isJoining ? StreamsTasks() : request.owned
        let next = draft.group.next(for: member, owned: owned)
        if next != member || before == nil { draft.add(StreamsRecords.current(id, next)) }
        finishIfStable(draft.group, next.id, &turn)
        return next
    }

    /// Returns a draft of the heartbeat's group. A joining member may create the group, or convert an empty classic
    /// group and keep its offsets.
    private func streamsDraft(
        for request: StreamsHeartbeat
    ) throws(ConsumerFault) -> StreamsDraft {
        let id = request.groupID
        if let group = streams.groups[id] { return StreamsDraft(group) }
        let old = classic[id]
        guard old.map({ $0.phase == .empty }) ?? !(consumers.has(id) || shares.has(id)) else {
            throw ConsumerFault(.groupIdNotFound, "Group \(id) is not a streams group.")
        }
        guard request.isJoining else {
            throw ConsumerFault(.groupIdNotFound, "Streams group \(id) not found.")
        }
        if let old { return StreamsDraft(StreamsGroup(id: id), after: [old.tombstone]) }
        guard groupCount < groupsMax else {
            throw ConsumerFault(.groupMaxSizeReached, "The coordinator has reached its group limit.")
        }
        return StreamsDraft(StreamsGroup(id: id))
    }

    /// Validates the member's ID, instance ID and epoch. Returns true if it replaces a static member that left
    /// temporarily, whose state `draft` then transfers.
    private func admit(
        _ request: StreamsHeartbeat, _ draft: inout StreamsDraft, _ turn: Turn
    ) throws(ConsumerFault) -> Bool {
        let id = request.memberID
        if let instance = request.instanceID,
            let known = draft.group.staticMembers[instance], known != id
        {
            guard request.isJoining else {
                throw ConsumerFault(.fencedInstanceId, "The instance id belongs to another member.")
            }
            guard let old = draft.group.members[known], old.isAway else {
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
            throw ConsumerFault(
                .unknownMemberId, "Member \(id) is not a member of group \(request.groupID).")
        }
        let limit = turn.settings.streams.sizeMax
        guard draft.group.members.count < limit else {
            throw ConsumerFault(
                .groupMaxSizeReached,
                "The streams group has reached its maximum capacity of \(limit) members.")
        }
        return false
    }

    // MARK: Target assignment

    /// Computes the target assignment for the current epoch if it is missing and due; otherwise sets a timer
    /// (KIP-1263). It is due once the initial delay and the assignment interval have elapsed. The interval does not
    /// apply if the previous target assigned no tasks.
    func retargetIfDue(_ draft: inout StreamsDraft, _ plan: TopologyPlan, _ turn: inout Turn) {
        let group = draft.group
        guard group.epoch > group.targetEpoch else { return }
        let wait = timeToTarget(of: group, turn)
        guard wait == .zero else {
            turn.wake(.streamsTarget(group: group.id), at: turn.now + wait)
            return
        }
        if group.isOffloaded(plan, image, turn.settings.streams) {
            turn.makeTarget(group.id)
        } else {
            let choices = StreamsChoices(of: group.id, image, turn.settings.streams)
            draft.take(group.target(plan, choices), turn)
        }
    }

    func timeToTarget(of group: StreamsGroup, _ turn: Turn) -> Duration {
        let delay = streams.delay(of: group.id, at: turn.now)
        guard delay == .zero, !group.isIdle else { return delay }
        return streamsTimes(of: group.id).timeToTarget(after: group.targetTime, at: turn.time)
    }

    mutating func finishIfStable(_ group: StreamsGroup, _ last: Identifier, _ turn: inout Turn) {
        guard streams.open.isOpen(group.id), group.targetEpoch == group.epoch,
            ["Stable", "Empty", "NotReady"].contains(group.state),
            let done = streams.open.closed(
                group.id, generation: group.epoch, members: group.members.count, last, turn)
        else { return }
        turn.report(group.id, done)
    }

    // MARK: Leaving

    private mutating func leave(
        _ request: StreamsHeartbeat, _ ticket: Ticket, _ turn: inout Turn
    ) throws(ConsumerFault) {
        guard let group = streams.groups[request.groupID] else {
            throw ConsumerFault(.groupIdNotFound, "Streams group \(request.groupID) not found.")
        }
        if let instance = request.instanceID {
            guard let known = group.staticMembers[instance] else {
                throw ConsumerFault(.unknownMemberId, "Instance id \(instance) is unknown.")
            }
            guard known == request.memberID else {
                throw ConsumerFault(.fencedInstanceId, "The instance id belongs to another member.")
            }
        }
        guard let member = group.members[request.memberID] else {
            throw ConsumerFault(
                .unknownMemberId,
                "Member \(request.memberID) is not a member of group \(request.groupID).")
        }
        if request.wantsShutdown { streams.shutDown(group.id, by: member.id) }
        var reply = StreamsHeartbeatReply()
        reply.memberID = member.id
        reply.epoch = request.epoch
        guard request.epoch == StreamsHeartbeat.awayEpoch else {
            remove(
                member, from: group, .memberLeft(reason: nil),
                then: .reply(ticket, .streams(reply)), &turn)
            return
        }
        var away = member
        away.previousEpoch = member.epoch
        away.epoch = StreamsHeartbeat.awayEpoch
        away.state = .stable
        away.revoking = StreamsTasks()
        away.since = away.since.mapValues { _ in 0 }
        streams.sessions.hasActed(ConsumerMemberKey(group: group.id, member: member.id))
        turn.write(
            [.streams(StreamsRecords.current(group.id, away))],
            then: .reply(ticket, .streams(reply)))
    }

    /// Removes a member and bumps the group epoch so that its tasks are reassigned.
    mutating func remove(
        _ member: StreamsMember, from group: StreamsGroup, _ cause: Rebalance.Cause,
        then: GroupWrite = .nothing, _ turn: inout Turn
    ) {
        var draft = StreamsDraft(group)
        for record in StreamsRecords.removal(group.id, member.id) { draft.add(record) }
        if let plan = streams.plan(of: group.id, image, at: turn.now) {
            draft.bump(plan, image, StreamsChoices(of: group.id, image, turn.settings.streams))
            streams.open.opened(group.id, cause, member.id, turn)
            retargetIfDue(&draft, plan, &turn)
            finishIfStable(draft.group, member.id, &turn)
        }
        turn.write(draft.records, then: then)
    }

    /// The topics in the stored topology of a streams group. Empty if the group does not exist.
    public func topics(ofStreams group: Identifier) -> Set<Identifier> {
        streams.groups[group]?.topics ?? []
    }

    /// Describes a streams group for StreamsGroupDescribe. Returns nil if no streams group has this ID.
    public func describeStreams(_ group: Identifier) -> StreamsDescription? {
        streams.groups[group].map { StreamsDescription($0, image) }
    }
}
