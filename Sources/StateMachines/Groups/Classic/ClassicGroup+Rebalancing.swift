internal import Bytes
internal import InternalRecords
internal import Model

/// The join and sync phases of a rebalance.
extension ClassicGroup {
    /// The shortest interval at which an expired join phase is checked again. A rebalance timeout of 0 is valid, and
    /// would otherwise keep the event loop busy until the sessions expire.
    static let joinRetryMin = Duration.milliseconds(100)

    /// Starts a rebalance. If a join phase is already in progress, completes it when all members have now joined.
    mutating func rebalance(
        because cause: RebalanceSummary.Cause, _ memberID: Identifier,
        _ context: inout GroupEventContext
    ) {
        switch phase {
        case .empty, .completing, .stable: prepareRebalance(because: cause, memberID, &context)
        case .preparing(let isInitial):
            // The initial rebalance always waits for its delay, even if all known members have joined.
            guard !isInitial, allHaveJoined else { return }
            rebalance?.waitedFor = memberID
            completeJoin(&context)
        }
    }

    private mutating func prepareRebalance(
        because cause: RebalanceSummary.Cause, _ memberID: Identifier,
        _ context: inout GroupEventContext
    ) {
        let wasEmpty = phase == .empty
        if phase == .completing { dropAssignment(failingWith: .rebalanceInProgress, &context) }
        pendingSyncs = []
        syncDeadline = nil
        if rebalance == nil { rebalance = OngoingRebalance(cause, memberID, context) }
        transitionTo(.preparing(isInitial: wasEmpty), &context)
        if wasEmpty {
            // Members of a new application start one by one. The delay lets one rebalance cover them all (KIP-134).
            let delay = context.settings.initialDelay
            initialRemaining = max(maxRebalanceTimeout - delay, .zero)
            hasNewMember = false
            waitForJoins(delay, &context)
        } else if allHaveJoined {
            completeJoin(&context)
        } else {
            waitForJoins(maxRebalanceTimeout, &context)
        }
    }

    private mutating func waitForJoins(_ length: Duration, _ context: inout GroupEventContext) {
        let due = context.now + length
        joinDeadline = due
        context.setTimer(.join(group: id), at: due)
    }

    /// Handles the join timeout. Completes the join phase, or extends the initial delay if new members have joined.
    mutating func joinTimedOut(_ context: inout GroupEventContext) {
        defer { assertInvariants() }
        guard case .preparing(let isInitial) = phase, let due = joinDeadline, due <= context.now
        else {
            return
        }
        guard isInitial, hasNewMember, initialRemaining > .zero else {
            completeJoin(&context)
            return
        }
        hasNewMember = false
        let delay = min(context.settings.initialDelay, initialRemaining)
        initialRemaining = max(initialRemaining - delay, .zero)
        waitForJoins(delay, &context)
    }

    /// Ends the join phase. Removes dynamic members that did not rejoin, and starts the next generation.
    mutating func completeJoin(_ context: inout GroupEventContext) {
        joinDeadline = nil
        for member in sortedMembers where !member.isAwaitingJoin && member.instanceID == nil {
            rebalance?.waitedFor = member.id
            rebalance?.hasTimedOut = true
            remove(member.id, &context)
        }
        guard members.isEmpty || electLeader() else {
            // Only static members that have not rejoined remain. Wait until they rejoin or their sessions expire.
            transitionTo(.preparing(isInitial: false), &context)
            waitForJoins(max(maxRebalanceTimeout, Self.joinRetryMin), &context)
            return
        }
        beginGeneration(&context)
    }

    /// Ensures that the leader is a member that has rejoined. Returns false if no member has.
    private mutating func electLeader() -> Bool {
        if let leader, members[leader]?.isAwaitingJoin == true { return true }
        guard let joined = sortedMembers.first(where: \.isAwaitingJoin) else { return false }
        leader = joined.id
        return true
    }

    private mutating func beginGeneration(_ context: inout GroupEventContext) {
        generation = generation == .max ? 1 : generation + 1
        pendingSyncs = []
        guard !members.isEmpty else {
            protocolName = nil
            subscribedTopics = nil
            transitionTo(.empty, &context)
            finishRebalance(&context)
            context.write([record(context)])
            return
        }
        protocolName = selectProtocol()
        subscribedTopics = computeSubscribedTopics()
        transitionTo(.completing, &context)
        var afterRecord: [PendingGroupReply] = []
        for member in sortedMembers {
            guard case .join(let ticket) = member.wait else {
                // A static member that did not rejoin stays in the group, but it must still send SyncGroup.
                pendingSyncs.insert(member.id)
                continue
            }
            members[member.id]?.wait = .nothing
            members[member.id]?.isNew = false
            awaitingJoin -= 1
            let reply = GroupReply.joined(joinResponse(for: member))
            if member.hasUnstoredMemberID {
                members[member.id]?.hasUnstoredMemberID = false
                afterRecord.append(PendingGroupReply(ticket: ticket, reply: reply))
            } else {
                context.reply(ticket, reply)
            }
            renewSession(of: member.id, &context)
            pendingSyncs.insert(member.id)
        }
        if !afterRecord.isEmpty {
            // Store new member IDs of static members before responding. Otherwise, after a failover, the new
            // coordinator would not know the ID and would fence the instance permanently.
            context.write([recordWithoutAssignment(context)], then: .replies(afterRecord))
        }
        let due = context.now + maxRebalanceTimeout
        syncDeadline = due
        context.setTimer(.sync(group: id), at: due)
    }

    // MARK: Assignments

    /// Handles a SyncGroup request. The leader's request carries the assignments of all members.
    mutating func sync(
        _ request: SyncRequest, _ ticket: RequestTicket, _ context: inout GroupEventContext
    ) {
        defer { assertInvariants() }
        let memberID = request.member.memberID
        if let validationError = validateMemberAndGeneration(request.member)
            ?? protocolMismatchError(of: request)
        {
            fail(ticket, validationError, &context)
            return
        }
        switch phase {
        case .empty: fail(ticket, .unknownMemberId, &context)
        case .preparing: fail(ticket, .rebalanceInProgress, &context)
        case .completing:
            markSynced(memberID)
            if let member = members[memberID] {
                failWaitingRequest(member, .rebalanceInProgress, &context)
            }
            members[memberID]?.wait = .sync(ticket)
            guard memberID == leader else { return }
            var assignments: [Identifier: SharedBytes] = [:]
            for (member, bytes) in request.assignments { assignments[member] = bytes }
            for member in members.keys {
                members[member]?.assignment = assignments[member] ?? .empty
            }
            context.write([record(context)], then: .assignment(group: id, generation: generation))
        case .stable:
            markSynced(memberID)
            context.reply(ticket, .synced(assignment(of: memberID)))
            renewSession(of: memberID, &context)
        }
    }

    private func protocolMismatchError(of request: SyncRequest) -> ErrorCode? {
        let isSame =
            (request.protocolType == nil || protocolType == nil
                || request.protocolType == protocolType)
            && (request.protocolName == nil || protocolName == nil
                || request.protocolName == protocolName)
        return isSame ? nil : .inconsistentGroupProtocol
    }

    private func fail(
        _ ticket: RequestTicket, _ error: ErrorCode, _ context: inout GroupEventContext
    ) {
        context.reply(ticket, .synced(SyncReply(error: error)))
    }

    private mutating func markSynced(_ memberID: Identifier) {
        pendingSyncs.remove(memberID)
        if pendingSyncs.isEmpty { syncDeadline = nil }
    }

    private func assignment(of memberID: Identifier) -> SyncReply {
        SyncReply(
            protocolType: protocolType, protocolName: protocolName,
            assignment: members[memberID]?.assignment ?? .empty)
    }

    /// Makes the group stable once the leader's assignment is committed, and responds to waiting SyncGroup requests.
    mutating func assignmentStored(generation stored: Int32, _ context: inout GroupEventContext) {
        defer { assertInvariants() }
        guard phase == .completing, stored == generation else { return }
        transitionTo(.stable, &context)
        for member in sortedMembers {
            guard case .sync(let ticket) = member.wait else { continue }
            members[member.id]?.wait = .nothing
            context.reply(ticket, .synced(assignment(of: member.id)))
            renewSession(of: member.id, &context)
        }
        finishRebalance(&context)
    }

    /// Fails the waiting SyncGroup requests and starts a new rebalance when the assignment could not be written.
    mutating func assignmentFailed(
        generation failed: Int32, _ error: ErrorCode, _ context: inout GroupEventContext
    ) {
        defer { assertInvariants() }
        guard phase == .completing, failed == generation else { return }
        dropAssignment(failingWith: error, &context)
        rebalance(because: .assignmentNotStored, leader ?? "", &context)
    }

    /// Fails all waiting JoinGroup and SyncGroup requests with `error`, before the classic group is removed.
    mutating func failAllWaitingRequests(_ error: ErrorCode, _ context: inout GroupEventContext) {
        for member in sortedMembers { failWaitingRequest(member, error, &context) }
    }

    private mutating func dropAssignment(
        failingWith error: ErrorCode, _ context: inout GroupEventContext
    ) {
        for member in sortedMembers {
            members[member.id]?.assignment = .empty
            if case .sync = member.wait { failWaitingRequest(member, error, &context) }
        }
    }

    /// Handles the sync timeout by removing the members that did not send SyncGroup in time.
    mutating func syncTimedOut(_ context: inout GroupEventContext) {
        defer { assertInvariants() }
        guard let due = syncDeadline, due <= context.now else { return }
        syncDeadline = nil
        guard phase == .completing || phase == .stable, !pendingSyncs.isEmpty else { return }
        let late = sortedMembers.filter { pendingSyncs.contains($0.id) }
        for member in late { remove(member.id, &context) }
        rebalance(because: .assignmentNotFetched, late.first?.id ?? "", &context)
    }

    private mutating func finishRebalance(_ context: inout GroupEventContext) {
        guard let open = rebalance else { return }
        rebalance = nil
        context.report(
            id, open.ended(at: context.now, generation: generation, members: members.count))
    }
}
