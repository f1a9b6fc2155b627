internal import Coordination
internal import Model

/// JoinGroup handling.
extension ClassicGroup {
    /// The maximum time that a new member may wait for the join phase to end. A new member cannot send heartbeats, so
    /// without this limit a client that has given up would never be removed.
    static let newMemberMax = Duration.minutes(5)

    /// Handles a JoinGroup request from a new, pending or existing member.
    mutating func join(_ request: JoinRequest, _ ticket: Ticket, _ turn: inout Turn) {
        defer { assertInvariants() }
        guard hasRoom(for: request.memberID, limit: turn.settings.sizeMax) else {
            remove(request.memberID, &turn)
            turn.reply(ticket, .joined(.failure(.groupMaxSizeReached, "")))
            return
        }
        guard supports(request.protocolType, request.protocols) else {
            turn.reply(ticket, .joined(.failure(.inconsistentGroupProtocol, request.memberID)))
            return
        }
        if request.memberID.isEmpty {
            joinUnknown(request, ticket, &turn)
        } else if pendingJoins[request.memberID] != nil, request.instanceID == nil {
            admit(request.memberID, request, ticket, &turn)
        } else if let fault = fault(
            of: MemberClaim(request.memberID, instanceID: request.instanceID))
        {
            turn.reply(ticket, .joined(.failure(fault, request.memberID)))
        } else {
            joinAgain(request, ticket, &turn)
        }
    }

    private mutating func joinUnknown(
        _ request: JoinRequest, _ ticket: Ticket, _ turn: inout Turn
    ) {
        if let instance = request.instanceID {
            let fresh = turn.memberID(after: instance)
            if let known = staticMembers[instance] {
                replace(known, by: fresh, request, ticket, &turn)
            } else {
                admit(fresh, request, ticket, &turn)
            }
            return
        }
        let fresh = turn.memberID(after: request.client.id)
        guard request.takesMemberID else {
            admit(fresh, request, ticket, &turn)
            return
        }
        // KIP-394: the client only becomes a member if it rejoins with this ID, so abandoned joins leave no member.
        let due = turn.now + request.session
        pendingJoins[fresh] = due
        turn.wake(.pending(group: id, member: fresh), at: due)
        turn.reply(ticket, .joined(.failure(.memberIdRequired, fresh)))
    }

    /// Adds a new member and triggers a rebalance.
    private mutating func admit(
        _ memberID: Identifier, _ request: JoinRequest, _ ticket: Ticket, _ turn: inout Turn
    ) {
        if members.isEmpty { protocolType = request.protocolType }
        var member = ClassicMember(
            id: memberID, instanceID: request.instanceID, client: request.client,
            number: nextNumber, session: request.session, rebalance: request.rebalance,
            protocols: request.protocols, deadline: turn.now)
        nextNumber += 1
        member.wait = .join(ticket)
        member.isNew = true
        add(member, &turn)
        if case .preparing(isInitial: true) = phase { hasNewMember = true }
        heard(from: memberID, lasting: Self.newMemberMax, &turn)
        rebalance(because: .memberJoined, memberID, &turn)
    }

    private mutating func joinAgain(
        _ request: JoinRequest, _ ticket: Ticket, _ turn: inout Turn
    ) {
        guard let member = members[request.memberID] else {
            preconditionFailure("the member ID must have been validated")
        }
        let isSame = member.protocols == request.protocols
        switch phase {
        case .empty: preconditionFailure("an empty group has no members")
        case .preparing:
            update(request, ticket, &turn)
            rebalance(because: .memberRejoined, member.id, &turn)
        case .completing where isSame:
            // The member probably missed the JoinGroup response, so send it again.
            turn.reply(ticket, .joined(answer(to: member)))
        case .stable where isSame && leader != member.id:
            turn.reply(ticket, .joined(answer(to: member, isStable: true)))
        case .completing, .stable:
            update(request, ticket, &turn)
            rebalance(
                because: isSame ? .leaderRejoined : .subscriptionChanged, member.id, &turn)
        }
    }

    /// Updates a rejoining member's protocols and timeouts, and holds its request until the join phase ends.
    private mutating func update(
        _ request: JoinRequest, _ ticket: Ticket, _ turn: inout Turn
    ) {
        guard let member = members[request.memberID] else { return }
        // A new request supersedes any request of this member that is still waiting.
        answer(member, .rebalanceInProgress, &turn)
        count(member.protocols, by: -1)
        count(request.protocols, by: 1)
        members[member.id]?.protocols = request.protocols
        members[member.id]?.session = request.session
        members[member.id]?.rebalance = request.rebalance
        members[member.id]?.wait = .join(ticket)
        awaitingJoin += 1
    }

    /// Builds the member's JoinGroup response for the current generation.
    func answer(to member: ClassicMember, isStable: Bool = false) -> JoinReply {
        var reply = JoinReply()
        reply.generation = generation
        reply.protocolType = protocolType
        reply.protocolName = protocolName
        reply.leader = leader ?? ""
        reply.memberID = member.id
        if leader == member.id, !isStable { reply.members = membersForLeader }
        return reply
    }

    var membersForLeader: [JoinReply.Member] {
        membersInOrder.map {
            JoinReply.Member(
                id: $0.id, instanceID: $0.instanceID,
                metadata: $0.metadata(for: protocolName ?? ""))
        }
    }

    // MARK: Static members

    /// Replaces a restarted static member. It gets a new member ID and keeps its assignment (KIP-345).
    private mutating func replace(
        _ known: Identifier, by fresh: Identifier, _ request: JoinRequest, _ ticket: Ticket,
        _ turn: inout Turn
    ) {
        guard let before = members[known] else {
            preconditionFailure("an instance ID must map to an existing member")
        }
        let wasLeader = leader == known
        let oldLeader = leader ?? ""
        var member = ClassicMember(
            id: fresh, instanceID: before.instanceID, client: request.client,
            number: before.number, session: request.session, rebalance: request.rebalance,
            protocols: request.protocols, deadline: turn.now)
        member.assignment = before.assignment
        let wasPendingSync = pendingSyncs.contains(known)
        remove(known, &turn, telling: .fencedInstanceId)
        if wasLeader { leader = fresh }
        let keepsPlace = phase == .stable
        if !keepsPlace { member.wait = .join(ticket) }
        add(member, &turn)
        if wasPendingSync { pendingSyncs.insert(fresh) }
        heard(from: fresh, &turn)
        guard keepsPlace, elected() == protocolName else {
            members[fresh]?.isSuccessor = true
            if keepsPlace {
                members[fresh]?.wait = .join(ticket)
                awaitingJoin += 1
            }
            rebalance(because: .memberReplaced, fresh, &turn)
            return
        }
        subscribedTopics = topicsOfMembers()
        var reply = answer(to: member, isStable: true)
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
        turn.write([record(turn)], then: .reply(ticket, .joined(reply)))
    }
}
