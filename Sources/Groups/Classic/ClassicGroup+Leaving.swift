internal import Coordination
internal import Model

/// Heartbeats, session timeouts and LeaveGroup handling.
extension ClassicGroup {
    /// Validates a heartbeat and renews the member's session. Returns the error code for the response.
    mutating func heartbeat(_ claim: MemberClaim, _ turn: inout Turn) -> ErrorCode {
        if let fault = faultOfCurrent(claim) { return fault }
        heard(from: claim.memberID, &turn)
        return phase.isPreparing ? .rebalanceInProgress : .none
    }

    /// Handles a session timer. Removes the member if its session has expired, or reschedules the timer if renewed.
    mutating func sessionTimedOut(_ memberID: Identifier, at due: Instant, _ turn: inout Turn) {
        guard let member = members[memberID], member.queuedAt == due else { return }
        members[memberID]?.queuedAt = .distantFuture
        guard member.deadline <= turn.now else {
            members[memberID]?.queuedAt = member.deadline
            turn.wake(.session(group: id, member: memberID), at: member.deadline)
            return
        }
        // A member that is waiting for a response does not expire; its session restarts with that response. A new
        // member is the exception and expires after `newMemberMax`.
        guard member.wait == .nothing || member.isNew else { return }
        remove(memberID, &turn)
        afterRemoval(.sessionExpired, memberID, &turn)
        assertInvariants()
    }

    /// Removes a pending member that did not rejoin with its assigned ID in time.
    mutating func pendingTimedOut(_ memberID: Identifier, _ turn: inout Turn) {
        guard let due = pendingJoins[memberID], due <= turn.now else { return }
        pendingJoins[memberID] = nil
        if phase.isPreparing { rebalance(because: .sessionExpired, memberID, &turn) }
        assertInvariants()
    }

    /// Removes members at their own or an admin client's request. Returns an error code for each.
    mutating func leave(_ leaving: [LeaveRequest], _ turn: inout Turn) -> [ErrorCode] {
        defer { assertInvariants() }
        var gone: (id: Identifier, reason: String?)?
        var codes: [ErrorCode] = []
        for request in leaving {
            if request.memberID.isEmpty {
                // An admin client may identify the member by instance ID alone.
                guard let instance = request.instanceID, let known = staticMembers[instance] else {
                    codes.append(.unknownMemberId)
                    continue
                }
                remove(known, &turn)
                gone = (known, request.reason)
            } else if pendingJoins.removeValue(forKey: request.memberID) != nil {
                gone = (request.memberID, request.reason)
            } else if let fault = fault(
                of: MemberClaim(request.memberID, instanceID: request.instanceID))
            {
                codes.append(fault)
                continue
            } else {
                remove(request.memberID, &turn)
                gone = (request.memberID, request.reason)
            }
            codes.append(.none)
        }
        if let gone { afterRemoval(.memberLeft(reason: gone.reason), gone.id, &turn) }
        return codes
    }

    private mutating func afterRemoval(
        _ cause: Rebalance.Cause, _ memberID: Identifier, _ turn: inout Turn
    ) {
        guard phase != .empty else { return }
        rebalance(because: cause, memberID, &turn)
    }
}
