internal import Model

/// Heartbeats, session timeouts and LeaveGroup handling.
extension ClassicGroup {
    /// Validates a heartbeat and renews the member's session. Returns the error code for the response.
    mutating func heartbeat(_ identity: MemberIdentity, _ context: inout GroupEventContext)
        -> ErrorCode
    {
        if let validationError = validateMemberAndGeneration(identity) { return validationError }
        renewSession(of: identity.memberID, &context)
        return phase.isPreparing ? .rebalanceInProgress : .none
    }

    /// Handles a session timer. Removes the member if its session has expired, or reschedules the timer if renewed.
    mutating func sessionTimedOut(
        _ memberID: Identifier, at due: Instant, _ context: inout GroupEventContext
    ) {
        guard let member = members[memberID], member.timerDueAt == due else { return }
        members[memberID]?.timerDueAt = .distantFuture
        guard member.deadline <= context.now else {
            members[memberID]?.timerDueAt = member.deadline
            context.setTimer(.session(group: id, member: memberID), at: member.deadline)
            return
        }
        // A member that is waiting for a response does not expire; its session restarts with that response. A new
        // member is the exception and expires after `newMemberJoinTimeout`.
        guard member.wait == .nothing || member.isNew else { return }
        remove(memberID, &context)
        afterRemoval(.sessionExpired, memberID, &context)
        assertInvariants()
    }

    /// Removes a pending member that did not rejoin with its assigned ID in time.
    mutating func pendingTimedOut(_ memberID: Identifier, _ context: inout GroupEventContext) {
        guard let due = pendingJoins[memberID], due <= context.now else { return }
        pendingJoins[memberID] = nil
        if phase.isPreparing { rebalance(because: .sessionExpired, memberID, &context) }
        assertInvariants()
    }

    /// Removes members at their own or an admin client's request. Returns an error code for each.
    mutating func leave(_ leaving: [LeaveRequest], _ context: inout GroupEventContext)
        -> [ErrorCode]
    {
        defer { assertInvariants() }
        var removed: (id: Identifier, reason: String?)?
        var codes: [ErrorCode] = []
        for request in leaving {
            if request.memberID.isEmpty {
                // An admin client may identify the member by instance ID alone.
                guard let instance = request.instanceID, let known = staticMembers[instance] else {
                    codes.append(.unknownMemberId)
                    continue
                }
                remove(known, &context)
                removed = (known, request.reason)
            } else if pendingJoins.removeValue(forKey: request.memberID) != nil {
                removed = (request.memberID, request.reason)
            } else if let validationError = validationError(
                of: MemberIdentity(request.memberID, instanceID: request.instanceID))
            {
                codes.append(validationError)
                continue
            } else {
                remove(request.memberID, &context)
                removed = (request.memberID, request.reason)
            }
            codes.append(.none)
        }
        if let removed { afterRemoval(.memberLeft(reason: removed.reason), removed.id, &context) }
        return codes
    }

    private mutating func afterRemoval(
        _ cause: RebalanceSummary.Cause, _ memberID: Identifier, _ context: inout GroupEventContext
    ) {
        guard phase != .empty else { return }
        rebalance(because: cause, memberID, &context)
    }
}
