internal import Metadata
internal import Model

/// Session timeouts, rebalance timeouts and the assignment interval of consumer groups.
extension GroupShard {
    /// Returns the group's timing settings: its own overrides, or else the broker defaults.
    func times(of group: Identifier) -> MemberTimes {
        MemberTimes(of: group, image, settings.consumer)
    }

    private func session(of member: ConsumerMember, in group: Identifier) -> Duration {
        member.classic?.session ?? times(of: group).session
    }

    /// Renews the member's session. Starts its rebalance timeout if it must revoke partitions, or else cancels it.
    mutating func keepTime(
        of member: ConsumerMember, in group: Identifier, _ turn: inout Turn
    ) {
        heard(from: member, in: group, &turn)
        if member.state == .unrevoked {
            mustAct(member, in: group, &turn)
        } else {
            consumers.sessions.hasActed(ConsumerMemberKey(group: group, member: member.id))
        }
    }

    /// Renews the member's session.
    mutating func heard(
        from member: ConsumerMember, in group: Identifier, _ turn: inout Turn
    ) {
        beginSession(of: member.id, in: group, lasting: session(of: member, in: group), &turn)
    }

    mutating func beginSession(
        of member: Identifier, in group: Identifier, lasting length: Duration, _ turn: inout Turn
    ) {
        let key = ConsumerMemberKey(group: group, member: member)
        if let due = consumers.sessions.heard(key, at: turn.now, lasting: length) {
            turn.wake(.consumerSession(group: group, member: member), at: due)
        }
    }

    /// Starts the rebalance timeout within which the member must revoke partitions, sync or rejoin.
    mutating func mustAct(_ member: ConsumerMember, in group: Identifier, _ turn: inout Turn) {
        let key = ConsumerMemberKey(group: group, member: member.id)
        if let due = consumers.sessions.mustAct(
            key, epoch: member.epoch, by: turn.now + member.rebalance)
        {
            turn.wake(.consumerTask(group: group, member: member.id), at: due)
        }
    }

    mutating func consumerSessionTimedOut(
        _ group: Identifier, _ memberID: Identifier, at due: Instant, _ turn: inout Turn
    ) {
        guard let found = consumers.groups[group], let member = found.members[memberID] else {
            return
        }
        let verdict = consumers.sessions.looked(
            at: ConsumerMemberKey(group: group, member: memberID), due: due, now: turn.now,
            length: session(of: member, in: group))
        switch verdict {
        case .doesNotCount: break
        case .lookAgain(let next):
            turn.wake(.consumerSession(group: group, member: memberID), at: next)
        case .isOver(let next):
            turn.wake(.consumerSession(group: group, member: memberID), at: next)
            remove([memberID], from: found, .sessionExpired, &turn)
        }
    }

    mutating func consumerTaskTimedOut(
        _ group: Identifier, _ memberID: Identifier, _ turn: inout Turn
    ) {
        let key = ConsumerMemberKey(group: group, member: memberID)
        guard let found = consumers.groups[group], let member = found.members[memberID],
            consumers.sessions.isLate(key, now: turn.now)
        else { return }
        mustAct(member, in: group, &turn)
        remove([memberID], from: found, .partitionsNotRevoked, &turn)
    }

    /// Computes a pending target assignment once the assignment interval has elapsed.
    mutating func consumerTargetDue(_ group: Identifier, _ turn: inout Turn) {
        guard let found = consumers.groups[group] else { return }
        var draft = ConsumerDraft(found)
        draft.retargetIfDue(image, &turn)
        guard !draft.records.isEmpty else { return }
        finishIfStable(draft.group, "", &turn)
        turn.write(draft.records)
    }

    /// Starts session and rebalance timeouts after the partition is loaded, resolves regex subscriptions, and computes
    /// any pending target assignments.
    mutating func consumersLoaded(_ turn: inout Turn) {
        for id in consumers.ids {
            for member in consumers.groups[id]?.membersInOrder ?? [] {
                keepTime(of: member, in: id, &turn)
            }
            if consumers.groups[id]?.hasPatterns == true { resolve(id, &turn) }
            consumerTargetDue(id, &turn)
        }
    }
}
