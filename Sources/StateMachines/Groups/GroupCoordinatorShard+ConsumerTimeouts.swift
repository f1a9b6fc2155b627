internal import Metadata
internal import Model

/// Session timeouts, rebalance timeouts and the assignment interval of consumer groups.
extension GroupCoordinatorShard {
    /// Returns the group's timing settings: its own overrides, or else the broker defaults.
    func timings(of group: Identifier) -> EffectiveGroupTimings {
        EffectiveGroupTimings(of: group, image, settings.consumer)
    }

    private func sessionTimeout(of member: ConsumerMember, in group: Identifier) -> Duration {
        member.classic?.sessionTimeout ?? timings(of: group).sessionTimeout
    }

    /// Renews the member's session. Starts the rebalance timeout if the member must revoke partitions, and cancels that
    /// timeout otherwise.
    mutating func updateTimeouts(
        of member: ConsumerMember, in group: Identifier, _ context: inout GroupEventContext
    ) {
        renewSession(of: member, in: group, &context)
        if member.state == .unrevoked {
            startRebalanceTimeout(member, in: group, &context)
        } else {
            consumers.sessions.cancelRebalanceTimeout(
                GroupMemberKey(group: group, member: member.id))
        }
    }

    /// Renews the member's session.
    mutating func renewSession(
        of member: ConsumerMember, in group: Identifier, _ context: inout GroupEventContext
    ) {
        beginSession(
            of: member.id, in: group, lasting: sessionTimeout(of: member, in: group), &context)
    }

    mutating func beginSession(
        of member: Identifier, in group: Identifier, lasting length: Duration,
        _ context: inout GroupEventContext
    ) {
        let key = GroupMemberKey(group: group, member: member)
        consumers.sessions.renewSession(
            key, timeout: length, timer: .consumerSession(group: group, member: member), &context)
    }

    /// Starts the rebalance timeout within which the member must revoke partitions, sync or rejoin.
    mutating func startRebalanceTimeout(
        _ member: ConsumerMember, in group: Identifier, _ context: inout GroupEventContext
    ) {
        let key = GroupMemberKey(group: group, member: member.id)
        consumers.sessions.startRebalanceTimeout(
            key, epoch: member.epoch, timeout: member.rebalanceTimeout,
            timer: .consumerRebalanceTimeout(group: group, member: member.id), &context)
    }

    mutating func consumerSessionTimedOut(
        _ group: Identifier, _ memberID: Identifier, at due: Instant,
        _ context: inout GroupEventContext
    ) {
        guard let found = consumers.groups[group], let member = found.members[memberID] else {
            return
        }
        let hasExpired = consumers.sessions.expireSession(
            GroupMemberKey(group: group, member: memberID), due: due,
            timeout: sessionTimeout(of: member, in: group),
            timer: .consumerSession(group: group, member: memberID), &context)
        if hasExpired { remove([memberID], from: found, .sessionExpired, &context) }
    }

    mutating func consumerRebalanceTimedOut(
        _ group: Identifier, _ memberID: Identifier, _ context: inout GroupEventContext
    ) {
        let key = GroupMemberKey(group: group, member: memberID)
        guard let found = consumers.groups[group], let member = found.members[memberID],
            consumers.sessions.expireRebalanceTimeout(key, now: context.now)
        else { return }
        startRebalanceTimeout(member, in: group, &context)
        remove([memberID], from: found, .partitionsNotRevoked, &context)
    }

    /// Computes a pending target assignment once the assignment interval has elapsed.
    mutating func consumerTargetDue(_ group: Identifier, _ context: inout GroupEventContext) {
        guard let found = consumers.groups[group] else { return }
        var draft = ConsumerGroupDraft(found)
        draft.updateTargetAssignmentIfDue(image, &context)
        guard !draft.records.isEmpty else { return }
        finishRebalanceIfStable(draft.group, "", &context)
        context.write(draft.records)
    }

    /// Starts session and rebalance timeouts after the `__consumer_offsets` partition is loaded, and resolves regex
    /// subscriptions.
    mutating func consumersLoaded(_ context: inout GroupEventContext) {
        for id in consumers.ids {
            for member in consumers.groups[id]?.sortedMembers ?? [] {
                updateTimeouts(of: member, in: id, &context)
            }
            if consumers.groups[id]?.hasPatterns == true { resolve(id, &context) }
            if consumers.groups[id]?.hasOnlyClassicMembers == true {
                consumerTargetDue(id, &context)
            }
        }
    }
}
