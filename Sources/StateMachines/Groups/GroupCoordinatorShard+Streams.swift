internal import InternalRecords
internal import Metadata
public import Model

/// Streams group membership (KIP-1071).
extension GroupCoordinatorShard {
    /// Handles a StreamsGroupHeartbeat request.
    public mutating func heartbeat(
        _ request: StreamsHeartbeat, _ ticket: RequestTicket, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in
            do throws(GroupRequestError) {
                if let validationError = request.validationError { throw validationError }
                if request.epoch < 0 {
                    try shard.leave(request, ticket, &context)
                } else {
                    try shard.joinOrHeartbeat(request, ticket, &context)
                }
            } catch {
                context.reply(ticket, .error(error.code, error.message))
            }
        }
    }

    // MARK: Joining and heartbeating

    private mutating func joinOrHeartbeat(
        _ request: StreamsHeartbeat, _ ticket: RequestTicket, _ context: inout GroupEventContext
    ) throws(GroupRequestError) {
        let id = request.groupID
        let isInherited = streams.isInherited(request.memberID, in: id)
        streams.endpointEpochReceived(request.endpointEpoch, from: request.memberID, in: id)
        var draft = try streamsDraft(for: request)
        let isFirst = draft.group.members.isEmpty
        let hasTopology = try draft.apply(request.topology)
        let isReplaced = try validateMember(request, &draft, context)
        let known =
            hasTopology
            ? draft.group.topology.map { ConfiguredTopology($0, image) }
            : streams.configuredTopology(of: id, image, at: context.now)
        guard let plan = known else {
            throw GroupRequestError(
                .invalidRequest, "The group has no topology. The member must rejoin.")
        }
        let before = draft.group.members[request.memberID]
        // Do not validate tasks that the coordinator assigned. Their partitions may no longer exist, in which case the
        // member must revoke them.
        let given = before?.assigned.union(before?.revoking ?? StreamsTasks())
        try plan.check(request.owned?.subtracting(given ?? StreamsTasks()))
        var member = before ?? StreamsMember(id: request.memberID)
        member.update(request)
        if isFirst { delayFirstTarget(of: id, &context) }
        streams.updateProgress(from: request, in: draft.group, plan)
        let next = updateAndReconcile(
            member, request, plan, isReplaced: isReplaced, hasTopology: hasTopology, &draft,
            &context)
        updateTimeouts(of: next, inStreams: id, &context)
        reportSlowWarmups(of: next, in: id, &context)
        if request.requestsShutdown { streams.requestShutdown(id, by: next.id) }
        var reply = reply(to: request, before, next, draft.group, plan, context)
        // A joining member can have new processors although its topics and its topology epoch are unchanged.
        reply.requestsTopologyDescription =
            next.topologyEpoch == plan.topologyEpoch
            && (request.isJoining || (isInherited && topologyDescription(ofStreams: id) == nil))
        context.reply(ticket, .streams(reply), afterWriting: draft.records)
    }

    /// Writes the member's updated metadata and reconciles the member one step toward its target assignment. The group
    /// epoch is bumped if the update affects the assignment. Returns the reconciled member.
    private mutating func updateAndReconcile(
        _ member: StreamsMember, _ request: StreamsHeartbeat, _ plan: ConfiguredTopology,
        isReplaced: Bool, hasTopology: Bool, _ draft: inout StreamsGroupDraft,
        _ context: inout GroupEventContext
    ) -> StreamsMember {
        let id = draft.group.id
        let before = draft.group.members[member.id]
        if member != before { draft.add(StreamsGroupRecordFactory.memberRecord(id, member)) }
        let assignmentConfig = StreamsAssignmentConfig(of: id, image, context.settings.streams)
        let hasOtherTopics =
            hasTopology || draft.group.hash(of: image) != draft.group.metadataHash
            || plan.validatedEpoch != draft.group.validatedEpoch
        if member != before || hasOtherTopics
            || assignmentConfig.stored != draft.group.assignmentConfig
        {
            draft.bumpEpoch(plan, image, assignmentConfig)
            let cause: RebalanceSummary.Cause =
                before == nil
                ? .memberJoined : (hasOtherTopics ? .topicsChanged : .subscriptionChanged)
            streams.open.rebalanceStarted(id, cause, member.id, context)
        } else if isReplaced {
            streams.open.rebalanceStarted(id, .memberReplaced, member.id, context)
        } else if hasFinishedWarmup(member, in: draft.group, assignmentConfig) {
            draft.bumpEpoch(plan, image, assignmentConfig)
            streams.open.rebalanceStarted(id, .warmupFinished, member.id, context)
        }
        updateTargetAssignmentIfDue(&draft, plan, &context)
        // A joining member owns no tasks.
        let owned = request.isJoining ? StreamsTasks() : request.owned
        let next = draft.group.reconcile(member, owned: owned)
        if next != member || before == nil {
            draft.add(StreamsGroupRecordFactory.currentAssignmentRecord(id, next))
        }
        finishRebalanceIfStable(draft.group, next.id, &context)
        return next
    }

    /// Returns a working copy of the heartbeat's group. A joining member may create the group, or convert an empty
    /// classic group and keep its offsets.
    private func streamsDraft(
        for request: StreamsHeartbeat
    ) throws(GroupRequestError) -> StreamsGroupDraft {
        let id = request.groupID
        if let group = streams.groups[id] { return StreamsGroupDraft(group) }
        let old = classic[id]
        guard old.map({ $0.phase == .empty }) ?? !(consumers.has(id) || shares.has(id)) else {
            throw GroupRequestError(.groupIdNotFound, "Group \(id) is not a streams group.")
        }
        guard request.isJoining else {
            throw GroupRequestError(.groupIdNotFound, "Streams group \(id) not found.")
        }
        if let old { return StreamsGroupDraft(StreamsGroup(id: id), after: [old.tombstone]) }
        try checkGroupLimit()
        return StreamsGroupDraft(StreamsGroup(id: id))
    }

    /// Validates the member's ID, instance ID and epoch. Returns true if the member replaces a static member that left
    /// temporarily. The old member's state is then transferred to it in `draft`.
    private func validateMember(
        _ request: StreamsHeartbeat, _ draft: inout StreamsGroupDraft, _ context: GroupEventContext
    ) throws(GroupRequestError) -> Bool {
        let id = request.memberID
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
            throw GroupRequestError(
                .unknownMemberId, "Member \(id) is not a member of group \(request.groupID).")
        }
        let limit = context.settings.streams.maxSize
        guard draft.group.members.count < limit else {
            throw GroupRequestError(
                .groupMaxSizeReached,
                "The streams group has reached its maximum capacity of \(limit) members.")
        }
        return false
    }

    // MARK: Target assignment

    /// Computes the target assignment for the current epoch if it is missing and due; otherwise sets a timer
    /// (KIP-1263). It is due once the initial delay and the assignment interval have elapsed. The interval does not
    /// apply if the previous target assigned no tasks.
    func updateTargetAssignmentIfDue(
        _ draft: inout StreamsGroupDraft, _ plan: ConfiguredTopology,
        _ context: inout GroupEventContext
    ) {
        let group = draft.group
        guard group.epoch > group.targetEpoch else { return }
        let wait = timeUntilNextAssignment(of: group, context)
        guard wait == .zero else {
            context.setTimer(.streamsTarget(group: group.id), at: context.now + wait)
            return
        }
        if group.isOffloaded(plan, image, context.settings.streams) {
            context.computeTarget(group.id)
        } else {
            let assignmentConfig = StreamsAssignmentConfig(
                of: group.id, image, context.settings.streams)
            let progress = streams.progress[group.id] ?? [:]
            draft.applyTarget(group.target(plan, assignmentConfig, progress: progress), context)
        }
    }

    func timeUntilNextAssignment(of group: StreamsGroup, _ context: GroupEventContext) -> Duration {
        let delay = streams.remainingInitialDelay(of: group.id, at: context.now)
        guard delay == .zero, !group.hasEmptyTarget else { return delay }
        return streamsTimings(of: group.id).timeUntilNextAssignment(
            after: group.targetTime, at: context.time)
    }

    mutating func finishRebalanceIfStable(
        _ group: StreamsGroup, _ last: Identifier, _ context: inout GroupEventContext
    ) {
        guard streams.open.isOpen(group.id),
            group.targetEpoch == group.epoch || group.members.isEmpty,
            ["Stable", "Empty", "NotReady"].contains(group.state),
            let done = streams.open.completeRebalance(
                group.id, generation: group.epoch, members: group.members.count, last, context)
        else { return }
        context.report(group.id, done)
    }

    // MARK: Leaving

    private mutating func leave(
        _ request: StreamsHeartbeat, _ ticket: RequestTicket, _ context: inout GroupEventContext
    ) throws(GroupRequestError) {
        guard let group = streams.groups[request.groupID] else {
            throw GroupRequestError(.groupIdNotFound, "Streams group \(request.groupID) not found.")
        }
        if let instance = request.instanceID {
            try group.checkInstance(instance, is: request.memberID)
        }
        guard let member = group.members[request.memberID] else {
            throw GroupRequestError(
                .unknownMemberId,
                "Member \(request.memberID) is not a member of group \(request.groupID).")
        }
        if request.requestsShutdown { streams.requestShutdown(group.id, by: member.id) }
        var reply = StreamsHeartbeatReply()
        reply.memberID = member.id
        reply.epoch = request.epoch
        guard request.epoch == MemberEpoch.temporaryLeave else {
            remove(
                member, from: group, .memberLeft(reason: nil),
                then: .reply(ticket, .streams(reply)), &context)
            return
        }
        streams.sessions.cancelRebalanceTimeout(GroupMemberKey(group: group.id, member: member.id))
        context.write(
            [
                .streams(
                    StreamsGroupRecordFactory.currentAssignmentRecord(
                        group.id, member.afterTemporaryLeave()))
            ],
            then: .reply(ticket, .streams(reply)))
    }

    /// Removes a member and bumps the group epoch so that its tasks are reassigned. As in Kafka, the next heartbeat
    /// computes the target assignment if it can do so without a delay.
    mutating func remove(
        _ member: StreamsMember, from group: StreamsGroup, _ cause: RebalanceSummary.Cause,
        then: GroupWriteCompletion = .nothing, _ context: inout GroupEventContext
    ) {
        var draft = StreamsGroupDraft(group)
        draft.add(StreamsGroupRecordFactory.memberTombstones(group.id, member.id))
        if let plan = streams.configuredTopology(of: group.id, image, at: context.now) {
            draft.bumpEpochAfterRemoval()
            streams.open.rebalanceStarted(group.id, cause, member.id, context)
            let isLeftToHeartbeat =
                draft.group.members.isEmpty
                || timeUntilNextAssignment(of: draft.group, context) == .zero
                    && !draft.group.isOffloaded(plan, image, context.settings.streams)
            if !isLeftToHeartbeat { updateTargetAssignmentIfDue(&draft, plan, &context) }
            finishRebalanceIfStable(draft.group, member.id, &context)
        }
        context.write(draft.records, then: then)
    }

    /// The topics in the stored topology of a streams group. Empty if the group does not exist.
    public func topics(ofStreams group: Identifier) -> Set<Identifier> {
        streams.groups[group]?.topics ?? []
    }

    /// Describes a streams group for StreamsGroupDescribe. Returns nil if no streams group has this ID.
    public func describeStreams(_ group: Identifier) -> DescribedStreamsGroup? {
        streams.groups[group].map {
            DescribedStreamsGroup($0, progress: streams.progress[group] ?? [:], image)
        }
    }
}
