internal import InternalRecords
internal import Metadata
public import Model

/// Requests of the classic protocol.
extension GroupCoordinatorShard {
    /// Handles a JoinGroup request. The response may be deferred until the join phase ends.
    public mutating func join(
        _ request: JoinRequest, _ ticket: RequestTicket, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in
            if let validationError = shard.validationError(of: request) {
                context.reply(ticket, .joined(.failure(validationError, request.memberID)))
                return
            }
            if shard.shares.has(request.groupID) || !shard.streams.isEmpty(request.groupID) {
                context.reply(ticket, .joined(.failure(.inconsistentGroupProtocol, "")))
                return
            }
            if let group = shard.consumers.groups[request.groupID] {
                guard group.members.isEmpty else {
                    shard.joinConsumerGroup(group, request, ticket, &context)
                    return
                }
                // An empty consumer group is converted to a classic group and keeps its committed offsets.
                context.write(shard.consumers.tombstones(of: group.id))
            }
            if shard.streams.has(request.groupID) {
                context.write(shard.streams.tombstones(of: request.groupID))
            }
            if shard.classic[request.groupID] == nil {
                // Only a new member creates a classic group.
                guard request.memberID.isEmpty else {
                    context.reply(ticket, .joined(.failure(.unknownMemberId, request.memberID)))
                    return
                }
                let group = ClassicGroup(id: request.groupID)
                // As in Kafka, a new group survives a failover before its first rebalance has completed.
                if !shard.isSimple(group.id) { context.write([group.record(context)]) }
                shard.classic[group.id] = group
                context.changedClassicGroups.append(group.id)
            }
            shard.classic[request.groupID]?.join(request, ticket, &context)
        }
    }

    private func validationError(of request: JoinRequest) -> ErrorCode? {
        if let error = request.validationError(
            minSessionTimeout: settings.minSessionTimeout,
            maxSessionTimeout: settings.maxSessionTimeout)
        {
            return error
        }
        guard classic[request.groupID] == nil, !consumers.has(request.groupID),
            !streams.has(request.groupID), !shares.has(request.groupID)
        else { return nil }
        if request.memberID.isEmpty { return groupCount < groupsMax ? nil : .groupMaxSizeReached }
        // A simple group is an empty classic group, which checks the protocols before the member ID.
        let isInconsistent =
            isSimple(request.groupID)
            && !ClassicGroup(id: request.groupID).supports(request.protocolType, request.protocols)
        return isInconsistent ? .inconsistentGroupProtocol : .unknownMemberId
    }

    /// Handles a SyncGroup request. The response may be deferred until the leader's assignment is committed.
    public mutating func sync(
        _ request: SyncRequest, _ ticket: RequestTicket, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in
            if shard.classic[request.groupID] != nil {
                shard.classic[request.groupID]?.sync(request, ticket, &context)
            } else if let group = shard.consumers.groups[request.groupID] {
                shard.syncConsumerGroup(group, request, ticket, &context)
            } else {
                context.reply(ticket, .synced(SyncReply(error: .unknownMemberId)))
            }
        }
    }

    /// Handles a Heartbeat request of the classic protocol.
    public mutating func heartbeat(
        _ groupID: Identifier, _ identity: MemberIdentity, _ ticket: RequestTicket, now: Instant,
        time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in
            let error: ErrorCode
            if let result = shard.classic[groupID]?.heartbeat(identity, &context) {
                error = result
            } else if let group = shard.consumers.groups[groupID] {
                error = shard.heartbeatOfClassicMember(group, identity, &context)
            } else {
                error = .unknownMemberId
            }
            context.reply(ticket, .error(error))
        }
    }

    /// Handles a LeaveGroup request.
    public mutating func leave(
        _ groupID: Identifier, _ members: [LeaveRequest], _ ticket: RequestTicket, now: Instant,
        time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in
            if let codes = shard.classic[groupID]?.leave(members, &context) {
                context.reply(ticket, .left(codes))
            } else if let group = shard.consumers.groups[groupID] {
                shard.leaveConsumerGroup(group, members, ticket, &context)
            } else {
                context.reply(ticket, .left(members.map { _ in .unknownMemberId }))
            }
        }
    }

    /// The number of groups of all types in this shard, excluding those that have only offsets.
    var groupCount: Int { classic.count + consumers.count + shares.count + streams.count }
}
