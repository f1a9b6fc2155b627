internal import Bytes
internal import Coordination
internal import InternalRecords
internal import Model

/// The join and sync phases of a rebalance.
extension ClassicGroup {
    /// The shortest interval at which an expired join phase is checked again. A rebalance timeout of 0 is valid, and
    /// would otherwise keep the event loop busy until the sessions expire.
    static let joinRetryMin = Duration.milliseconds(100)

    /// Starts a rebalance. If a join phase is already in progress, completes it when all members have now joined.
    mutating func rebalance(
        because cause: Rebalance.Cause, _ memberID: Identifier, _ turn: inout Turn
    ) {
        switch phase {
        case .empty, .completing, .stable: prepare(because: cause, memberID, &turn)
        case .preparing(let isInitial):
            // The initial rebalance always waits for its delay, even if all known members have joined.
            guard !isInitial, allHaveJoined else { return }
            rebalance?.waitedFor = memberID
            completeJoin(&turn)
        }
    }

    private mutating func prepare(
        because cause: Rebalance.Cause, _ memberID: Identifier, _ turn: inout Turn
    ) {
        let wasEmpty = phase == .empty
        if phase == .completing { dropAssignment(telling: .rebalanceInProgress, &turn) }
        pendingSyncs = []
        syncDeadline = nil
        if rebalance == nil { rebalance = OpenRebalance(cause, memberID, turn) }
        enter(.preparing(isInitial: wasEmpty), turn)
        if wasEmpty {
            // Members of a new application start one by one. The delay lets one rebalance cover them all (KIP-134).
            let delay = turn.settings.initialDelay
            initialRemaining = max(rebalanceTime - delay, .zero)
            hasNewMember = false
            waitForJoins(delay, &turn)
        } else if allHaveJoined {
            completeJoin(&turn)
        } else {
            waitForJoins(rebalanceTime, &turn)
        }
    }

    private mutating func waitForJoins(_ length: Duration, _ turn: inout Turn) {
        let due = turn.now + length
        joinDeadline = due
        turn.wake(.join(group: id), at: due)
    }

    /// Handles the join timeout. Completes the join phase, or extends the initial delay if new members have joined.
    mutating func joinTimedOut(_ turn: inout Turn) {
        defer { assertInvariants() }
        guard case .preparing(let isInitial) = phase, let due = joinDeadline, due <= turn.now else {
            return
        }
        guard isInitial, hasNewMember, initialRemaining > .zero else {
            completeJoin(&turn)
            return
        }
        hasNewMember = false
        let delay = min(turn.settings.initialDelay, initialRemaining)
        initialRemaining = max(initialRemaining - delay, .zero)
        waitForJoins(delay, &turn)
    }

    /// Ends the join phase. Removes dynamic members that did not rejoin, and starts the next generation.
    mutating func completeJoin(_ turn: inout Turn) {
        joinDeadline = nil
        for member in membersInOrder where !member.isAwaitingJoin && member.instanceID == nil {
            rebalance?.waitedFor = member.id
            rebalance?.hasTimedOut = true
            remove(member.id, &turn)
        }
        guard members.isEmpty || electLeader() else {
            // Only static members that have not rejoined remain. Wait until they rejoin or their sessions expire.
            enter(.preparing(isInitial: false), turn)
            waitForJoins(max(rebalanceTime, Self.joinRetryMin), &turn)
            return
        }
        beginGeneration(&turn)
    }

    /// Ensures that the leader is a member that has rejoined. Returns false if no member has.
    private mutating func electLeader() -> Bool {
        if let leader, members[leader]?.isAwaitingJoin == true { return true }
        guard let joined = membersInOrder.first(where: \.isAwaitingJoin) else { return false }
        leader = joined.id
        return true
    }

    private mutating func beginGeneration(_ turn: inout Turn) {
        generation = generation == .max ? 1 : generation + 1
        pendingSyncs = []
        guard !members.isEmpty else {
            protocolName = nil
            subscribedTopics = nil
            enter(.empty, turn)
            ended(&turn)
            turn.write([record(turn)])
            return
        }
        protocolName = elected()
        subscribedTopics = topicsOfMembers()
        enter(.completing, turn)
        var afterRecord: [GroupAnswer] = []
        for member in membersInOrder {
            guard case .join(let ticket) = member.wait else {
                // A static member that did not rejoin stays in the group, but it must still send SyncGroup.
                pendingSyncs.insert(member.id)
                continue
            }
            members[member.id]?.wait = .nothing
            members[member.id]?.isNew = false
            awaitingJoin -= 1
            let reply = GroupReply.joined(answer(to: member))
            if member.isSuccessor {
                members[member.id]?.isSuccessor = false
                afterRecord.append(GroupAnswer(ticket: ticket, reply: reply))
            } else {
                turn.reply(ticket, reply)
            }
            heard(from: member.id, &turn)
            pendingSyncs.insert(member.id)
        }
        if !afterRecord.isEmpty {
            // Store new member IDs of static members before responding. Otherwise, after a failover, the new
            // coordinator would not know the ID and would fence the instance permanently.
            turn.write([recordOfMeeting(turn)], then: .replies(afterRecord))
        }
        let due = turn.now + rebalanceTime
        syncDeadline = due
        turn.wake(.sync(group: id), at: due)
    }

    // MARK: Assignments

    /// Handles a SyncGroup request. The leader's request carries the assignments of all members.
    mutating func sync(_ request: SyncRequest, _ ticket: Ticket, _ turn: inout Turn) {
        defer { assertInvariants() }
        let memberID = request.member.memberID
        if let fault = faultOfCurrent(request.member) ?? inconsistency(of: request) {
            fail(ticket, fault, &turn)
            return
        }
        switch phase {
        case .empty: fail(ticket, .unknownMemberId, &turn)
        case .preparing: fail(ticket, .rebalanceInProgress, &turn)
        case .completing:
            synced(memberID)
            if let member = members[memberID] { answer(member, .rebalanceInProgress, &turn) }
            members[memberID]?.wait = .sync(ticket)
            guard memberID == leader else { return }
            var assignments: [Identifier: SharedBytes] = [:]
            for (member, bytes) in request.assignments { assignments[member] = bytes }
            for member in members.keys {
                members[member]?.assignment = assignments[member] ?? .empty
            }
            turn.write([record(turn)], then: .assignment(group: id, generation: generation))
        case .stable:
            synced(memberID)
            turn.reply(ticket, .synced(assignment(of: memberID)))
            heard(from: memberID, &turn)
        }
    }

    private func inconsistency(of request: SyncRequest) -> ErrorCode? {
        let isSame =
            (request.protocolType == nil || protocolType == nil
                || request.protocolType == protocolType)
            && (request.protocolName == nil || protocolName == nil
                || request.protocolName == protocolName)
        return isSame ? nil : .inconsistentGroupProtocol
    }

    private func fail(_ ticket: Ticket, _ error: ErrorCode, _ turn: inout Turn) {
        var reply = SyncReply()
        reply.error = error
        turn.reply(ticket, .synced(reply))
    }

    private mutating func synced(_ memberID: Identifier) {
        pendingSyncs.remove(memberID)
        if pendingSyncs.isEmpty { syncDeadline = nil }
    }

    private func assignment(of memberID: Identifier) -> SyncReply {
        var reply = SyncReply()
        reply.protocolType = protocolType
        reply.protocolName = protocolName
        reply.assignment = members[memberID]?.assignment ?? .empty
        return reply
    }

    /// Makes the group stable once the leader's assignment is committed, and responds to waiting SyncGroup requests.
    mutating func assignmentStored(generation stored: Int32, _ turn: inout Turn) {
        defer { assertInvariants() }
        guard phase == .completing, stored == generation else { return }
        enter(.stable, turn)
        for member in membersInOrder {
            guard case .sync(let ticket) = member.wait else { continue }
            members[member.id]?.wait = .nothing
            turn.reply(ticket, .synced(assignment(of: member.id)))
            heard(from: member.id, &turn)
        }
        ended(&turn)
    }

    /// Fails the waiting SyncGroup requests and starts a new rebalance when the assignment could not be written.
    mutating func assignmentFailed(
        generation failed: Int32, _ error: ErrorCode, _ turn: inout Turn
    ) {
        defer { assertInvariants() }
        guard phase == .completing, failed == generation else { return }
        dropAssignment(telling: error, &turn)
        rebalance(because: .assignmentNotStored, leader ?? "", &turn)
    }

    /// Fails all waiting JoinGroup and SyncGroup requests with `error`, before the classic group is removed.
    mutating func answerAll(_ error: ErrorCode, _ turn: inout Turn) {
        for member in membersInOrder { answer(member, error, &turn) }
    }

    private mutating func dropAssignment(telling error: ErrorCode, _ turn: inout Turn) {
        for member in membersInOrder {
            members[member.id]?.assignment = .empty
            if case .sync = member.wait { answer(member, error, &turn) }
        }
    }

    /// Members that did not fetch their assignment in time are removed.
    mutating func syncTimedOut(_ turn: inout Turn) {
        defer { assertInvariants() }
        guard let due = syncDeadline, due <= turn.now else { return }
        syncDeadline = nil
        guard phase == .completing || phase == .stable, !pendingSyncs.isEmpty else { return }
        let late = membersInOrder.filter { pendingSyncs.contains($0.id) }
        for member in late { remove(member.id, &turn) }
        rebalance(because: .assignmentNotFetched, late.first?.id ?? "", &turn)
    }

    private mutating func ended(_ turn: inout Turn) {
        guard let open = rebalance else { return }
        rebalance = nil
        turn.report(
            id, open.ended(at: turn.now, generation: generation, members: members.count))
    }
}
