internal import Bytes
internal import InternalRecords
internal import Metadata
internal import Model

/// Classic protocol members in consumer groups. During a migration, members of both protocols share one group and the
/// coordinator computes the assignment for all of them. A classic member sees each reconciliation step as a separate
/// rebalance, with its member epoch as the generation.
extension GroupCoordinatorShard {
    // MARK: Joining

    mutating func joinConsumerGroup(
        _ group: ConsumerGroup, _ request: JoinRequest, _ ticket: RequestTicket,
        _ context: inout GroupEventContext
    ) {
        do throws(GroupRequestError) {
            try join(group, request, ticket, &context)
        } catch {
            context.reply(ticket, .joined(.failure(error.code, "")))
        }
    }

    private mutating func join(
        _ group: ConsumerGroup, _ request: JoinRequest, _ ticket: RequestTicket,
        _ context: inout GroupEventContext
    ) throws(GroupRequestError) {
        guard context.settings.consumer.migration != .disabled else {
            throw GroupRequestError(
                .inconsistentGroupProtocol,
                "A classic member cannot join a consumer group, because group.consumer.migration.policy is disabled."
            )
        }
        try group.checkCapacity(for: request.memberID, limit: context.settings.consumer.maxSize)
        guard group.supports(request.protocolType, request.protocols) else {
            throw GroupRequestError(
                .inconsistentGroupProtocol,
                "The member's protocols are incompatible with the group.")
        }
        var draft = ConsumerGroupDraft(group)
        let isReplaced: Bool
        let id: Identifier
        if let instance = request.instanceID {
            (id, isReplaced) = try resolveStaticMember(instance, request, &draft, &context)
        } else if request.memberID.isEmpty {
            id = context.generateMemberID()
            isReplaced = false
            if request.requiresKnownMemberID {
                // KIP-394. The ID is not stored, because a join with an unknown ID is treated as a new member.
                context.reply(ticket, .joined(.failure(.memberIdRequired, id)))
                return
            }
        } else {
            (id, isReplaced) = (request.memberID, false)
        }
        guard let metadata = request.protocols.first?.metadata,
            let subscription = ClassicGroup.subscription(in: metadata)
        else {
            throw GroupRequestError(
                .inconsistentGroupProtocol, "The member's subscription cannot be decoded.")
        }
        var member = draft.group.members[id] ?? ConsumerMember(id: id)
        member.update(request, subscription)
        let owned = PartitionSet(subscription, in: image)
        if request.instanceID.flatMap({ group.staticMembers[$0] }) != nil,
            let (records, next) = downgrade(draft, joining: member, owned: owned, context)
        {
            let reply = PendingGroupReply(ticket: ticket, reply: .joined(JoinReply(next)))
            context.write(records, then: .downgraded(group: group.id, replying: reply))
            return
        }
        let next = updateAndReconcile(
            member, owned: owned, isReplaced: isReplaced, &draft, &context)
        renewSession(of: next, in: group.id, &context)
        consumers.sessions.cancelRebalanceTimeout(GroupMemberKey(group: group.id, member: id))
        // The member must send SyncGroup within the rebalance timeout, and rejoin if it must revoke partitions.
        startRebalanceTimeout(next, in: group.id, &context)
        let reply = GroupReply.joined(JoinReply(next))
        if draft.records.isEmpty {
            context.reply(ticket, reply)
        } else {
            context.write(draft.records, then: .reply(ticket, reply))
        }
    }

    /// Resolves the member ID of a joining static member. If the request has no ID, the member gets a new one and
    /// replaces any existing member with the same instance ID.
    private func resolveStaticMember(
        _ instance: Identifier, _ request: JoinRequest, _ draft: inout ConsumerGroupDraft,
        _ context: inout GroupEventContext
    ) throws(GroupRequestError) -> (id: Identifier, isReplaced: Bool) {
        guard request.memberID.isEmpty else {
            try draft.group.checkInstance(instance, is: request.memberID)
            return (request.memberID, false)
        }
        let id = context.generateMemberID()
        guard let old = draft.group.staticMembers[instance].flatMap({ draft.group.members[$0] })
        else { return (id, false) }
        draft.replaceStaticMember(old, to: id)
        return (id, true)
    }

    // MARK: Syncing and heartbeating

    mutating func syncConsumerGroup(
        _ group: ConsumerGroup, _ request: SyncRequest, _ ticket: RequestTicket,
        _ context: inout GroupEventContext
    ) {
        var reply = SyncReply()
        do throws(GroupRequestError) {
            let member = try group.classicMember(request.member)
            try group.checkSync(request, of: member)
            if member.mustRejoin(in: group, image), member.state != .unrevoked {
                startRebalanceTimeout(member, in: group.id, &context)
                throw GroupRequestError(.rebalanceInProgress, "")
            }
            renewSession(of: member, in: group.id, &context)
            if member.state != .unrevoked {
                consumers.sessions.cancelRebalanceTimeout(
                    GroupMemberKey(group: group.id, member: member.id))
            }
            reply.protocolType = ClassicGroup.consumerType
            reply.protocolName = member.classic?.protocols.first?.name
            reply.assignment = member.classicAssignment(in: image)
        } catch {
            reply.error = error.code
        }
        context.reply(ticket, .synced(reply))
    }

    mutating func heartbeatOfClassicMember(
        _ group: ConsumerGroup, _ identity: MemberIdentity, _ context: inout GroupEventContext
    ) -> ErrorCode {
        do throws(GroupRequestError) {
            let member = try group.classicMember(identity)
            guard member.epoch == identity.generation else { return .illegalGeneration }
            renewSession(of: member, in: group.id, &context)
            guard member.mustRejoin(in: group, image) else { return .none }
            startRebalanceTimeout(member, in: group.id, &context)
            return .rebalanceInProgress
        } catch {
            return error.code
        }
    }

    // MARK: Leaving

    mutating func leaveConsumerGroup(
        _ group: ConsumerGroup, _ members: [LeaveRequest], _ ticket: RequestTicket,
        _ context: inout GroupEventContext
    ) {
        var removed: [Identifier] = []
        var reason: String?
        var codes: [ErrorCode] = []
        for request in members {
            do throws(GroupRequestError) {
                // An admin client may identify the member by instance ID alone.
                let byInstance = request.instanceID.flatMap { group.staticMembers[$0] }
                let id = request.memberID.isEmpty ? byInstance ?? "" : request.memberID
                // An admin client removes members of either protocol.
                let member = try group.member(MemberIdentity(id, instanceID: request.instanceID))
                guard !removed.contains(member.id) else {
                    throw GroupRequestError(
                        .unknownMemberId, "The member has already left the group.")
                }
                removed.append(member.id)
                reason = request.reason
                codes.append(.none)
            } catch {
                codes.append(error.code)
            }
        }
        guard !removed.isEmpty else {
            context.reply(ticket, .left(codes))
            return
        }
        remove(
            removed, from: group, .memberLeft(reason: reason), &context,
            replying: (ticket, .left(codes)))
    }
}

extension ConsumerMember {
    /// Updates the member's metadata from a JoinGroup request.
    fileprivate mutating func update(
        _ request: JoinRequest, _ subscription: ConsumerProtocolSubscription
    ) {
        instanceID = request.instanceID
        rackID = subscription.rackID ?? rackID
        client = request.client
        rebalanceTimeout = request.rebalanceTimeout
        topics = Set(subscription.topics).sorted()
        pattern = nil
        assignor = nil
        classic = ClassicProtocolMetadata(
            sessionTimeout: request.sessionTimeout, protocols: request.protocols)
    }

    /// Returns true if a classic member must rejoin to make progress toward its target assignment.
    fileprivate func mustRejoin(in group: ConsumerGroup, _ image: MetadataImage) -> Bool {
        switch state {
        case .unrevoked: true
        case .stable: epoch < group.targetEpoch
        case .unreleased: epoch < group.targetEpoch || !group.isWaiting(self, image)
        }
    }
}

extension ConsumerGroup {
    /// Returns true if a joining member has a protocol in common with all classic members of the group.
    fileprivate func supports(_ type: Identifier, _ protocols: [ClassicProtocol]) -> Bool {
        guard type == ClassicGroup.consumerType, !protocols.isEmpty else { return false }
        let others = members.values.compactMap { $0.classic?.protocols }
        return protocols.contains { candidate in
            others.allSatisfy { $0.contains { $0.name == candidate.name } }
        }
    }

    fileprivate func checkSync(
        _ request: SyncRequest, of member: ConsumerMember
    ) throws(GroupRequestError) {
        guard member.epoch == request.member.generation else {
            throw GroupRequestError(.illegalGeneration, "")
        }
        let name = member.classic?.protocols.first?.name
        let isSame =
            (request.protocolType ?? ClassicGroup.consumerType) == ClassicGroup.consumerType
            && (request.protocolName == nil || request.protocolName == name)
        guard isSame else { throw GroupRequestError(.inconsistentGroupProtocol, "") }
    }
}

extension JoinReply {
    /// Creates the JoinGroup response for a classic member of a consumer group. The response specifies no group leader,
    /// so the member sends SyncGroup next without computing an assignment.
    fileprivate init(_ member: ConsumerMember) {
        self.init(
            generation: member.epoch, protocolType: ClassicGroup.consumerType,
            protocolName: member.classic?.protocols.first?.name, memberID: member.id)
    }
}
