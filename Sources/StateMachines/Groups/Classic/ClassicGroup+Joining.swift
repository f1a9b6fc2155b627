internal import Model

/// JoinGroup handling.
extension ClassicGroup {
    /// The maximum time that a new member may wait for the join phase to end. A new member cannot send heartbeats, so
    /// without this limit a client that has given up would never be removed.
    static let newMemberJoinTimeout = Duration.minutes(5)

    /// Handles a JoinGroup request from a new, pending or existing member.
    mutating func join(
        _ request: JoinRequest, _ ticket: RequestTicket, _ context: inout GroupEventContext
    ) {
        defer { assertInvariants() }
        guard hasCapacity(for: request.memberID, limit: context.settings.maxSize) else {
            remove(request.memberID, &context)
            context.reply(ticket, .joined(.failure(.groupMaxSizeReached, "")))
            return
        }
        guard supports(request.protocolType, request.protocols) else {
            context.reply(ticket, .joined(.failure(.inconsistentGroupProtocol, request.memberID)))
            return
        }
        if request.memberID.isEmpty {
            joinUnknown(request, ticket, &context)
        } else if pendingJoins[request.memberID] != nil, request.instanceID == nil {
            addNewMember(request.memberID, request, ticket, &context)
        } else if let validationError = validationError(
            of: MemberIdentity(request.memberID, instanceID: request.instanceID))
        {
            context.reply(ticket, .joined(.failure(validationError, request.memberID)))
        } else {
            rejoin(request, ticket, &context)
        }
    }

    private mutating func joinUnknown(
        _ request: JoinRequest, _ ticket: RequestTicket, _ context: inout GroupEventContext
    ) {
        if let instance = request.instanceID {
            let newMemberID = context.generateMemberID(prefix: instance)
            if let known = staticMembers[instance] {
                replace(known, by: newMemberID, request, ticket, &context)
            } else {
                addNewMember(newMemberID, request, ticket, &context)
            }
            return
        }
        let newMemberID = context.generateMemberID(prefix: request.client.id)
        guard request.requiresKnownMemberID else {
            addNewMember(newMemberID, request, ticket, &context)
            return
        }
        // KIP-394: the client only becomes a member if it rejoins with this ID, so abandoned joins leave no member.
        let due = context.now + request.sessionTimeout
        pendingJoins[newMemberID] = due
        context.setTimer(.pending(group: id, member: newMemberID), at: due)
        context.reply(ticket, .joined(.failure(.memberIdRequired, newMemberID)))
    }

    /// Adds a new member and triggers a rebalance.
    private mutating func addNewMember(
        _ memberID: Identifier, _ request: JoinRequest, _ ticket: RequestTicket,
        _ context: inout GroupEventContext
    ) {
        if members.isEmpty { protocolType = request.protocolType }
        var member = ClassicMember(
            id: memberID, instanceID: request.instanceID, client: request.client,
            joinOrder: nextNumber, sessionTimeout: request.sessionTimeout,
            rebalanceTimeout: request.rebalanceTimeout,
            protocols: request.protocols, deadline: context.now)
        nextNumber += 1
        member.wait = .join(ticket)
        member.isNew = true
        add(member, &context)
        if case .preparing(isInitial: true) = phase { hasNewMember = true }
        renewSession(of: memberID, timeout: Self.newMemberJoinTimeout, &context)
        rebalance(because: .memberJoined, memberID, &context)
    }

    private mutating func rejoin(
        _ request: JoinRequest, _ ticket: RequestTicket, _ context: inout GroupEventContext
    ) {
        guard let member = members[request.memberID] else {
            preconditionFailure("the member ID must have been validated")
        }
        let isSame = member.protocols == request.protocols
        switch phase {
        case .empty: preconditionFailure("an empty group has no members")
        case .preparing:
            update(request, ticket, &context)
            rebalance(because: .memberRejoined, member.id, &context)
        case .completing where isSame:
            // The member probably missed the JoinGroup response, so send it again.
            context.reply(ticket, .joined(joinResponse(for: member)))
        case .stable where isSame && leader != member.id:
            context.reply(ticket, .joined(joinResponse(for: member, isStable: true)))
        case .completing, .stable:
            update(request, ticket, &context)
            rebalance(
                because: isSame ? .leaderRejoined : .subscriptionChanged, member.id, &context)
        }
    }

    /// Updates a rejoining member's protocols and timeouts, and delays its JoinGroup response until the join phase
    /// ends.
    private mutating func update(
        _ request: JoinRequest, _ ticket: RequestTicket, _ context: inout GroupEventContext
    ) {
        guard let member = members[request.memberID] else { return }
        // A new request supersedes any request of this member that is still waiting.
        failWaitingRequest(member, .rebalanceInProgress, &context)
        updateProtocolSupport(member.protocols, by: -1)
        updateProtocolSupport(request.protocols, by: 1)
        members[member.id]?.protocols = request.protocols
        members[member.id]?.sessionTimeout = request.sessionTimeout
        members[member.id]?.rebalanceTimeout = request.rebalanceTimeout
        members[member.id]?.wait = .join(ticket)
        awaitingJoin += 1
    }

    /// Builds the member's JoinGroup response for the current generation.
    func joinResponse(for member: ClassicMember, isStable: Bool = false) -> JoinReply {
        var reply = JoinReply(
            generation: generation, protocolType: protocolType, protocolName: protocolName,
            leader: leader ?? "", memberID: member.id)
        if leader == member.id, !isStable { reply.members = membersForLeader }
        return reply
    }

    var membersForLeader: [JoinReply.Member] {
        sortedMembers.map {
            JoinReply.Member(
                id: $0.id, instanceID: $0.instanceID,
                metadata: $0.metadata(for: protocolName ?? ""))
        }
    }

    // MARK: Static members

    /// Replaces a restarted static member. It gets a new member ID and keeps its assignment (KIP-345).
    private mutating func replace(
        _ known: Identifier, by newMemberID: Identifier, _ request: JoinRequest,
        _ ticket: RequestTicket,
        _ context: inout GroupEventContext
    ) {
        guard let before = members[known] else {
            preconditionFailure("an instance ID must map to an existing member")
        }
        let wasLeader = leader == known
        let oldLeader = leader ?? ""
        // As in Kafka, the member also keeps the client ID and the host of its first join.
        var member = ClassicMember(
            id: newMemberID, instanceID: before.instanceID, client: before.client,
            joinOrder: before.joinOrder, sessionTimeout: request.sessionTimeout,
            rebalanceTimeout: request.rebalanceTimeout,
            protocols: request.protocols, deadline: context.now)
        member.assignment = before.assignment
        let wasPendingSync = pendingSyncs.contains(known)
        remove(known, &context, failingWith: .fencedInstanceId)
        if wasLeader { leader = newMemberID }
        let keepsPlace = phase == .stable
        if !keepsPlace { member.wait = .join(ticket) }
        add(member, &context)
        if wasPendingSync { pendingSyncs.insert(newMemberID) }
        renewSession(of: newMemberID, &context)
        guard keepsPlace, selectProtocol() == protocolName else {
            members[newMemberID]?.hasUnstoredMemberID = true
            if keepsPlace {
                members[newMemberID]?.wait = .join(ticket)
                awaitingJoin += 1
            }
            rebalance(because: .memberReplaced, newMemberID, &context)
            return
        }
        subscribedTopics = computeSubscribedTopics()
        var reply = joinResponse(for: member, isStable: true)
        if wasLeader {
            if request.skipsAssignment {
                reply.members = membersForLeader
                reply.skipsAssignment = true
            } else {
                // A client without KIP-814 would compute a new assignment. Report its old ID as the leader so that it
                // acts as a follower.
                reply.leader = oldLeader
            }
        }
        context.write([record(context)], then: .reply(ticket, .joined(reply)))
    }
}
