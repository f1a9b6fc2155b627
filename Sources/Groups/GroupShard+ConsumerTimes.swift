internal import Metadata
internal import Model

/// The time that members of consumer groups have.
extension GroupShard {
    /// A group's own times, or the broker's.
    func times(of group: Identifier) -> MemberTimes {
        MemberTimes(of: group, image, settings.consumer)
    }

    private func session(of member: ConsumerMember, in group: Identifier) -> Duration {
        member.classic?.session ?? times(of: group).session
    }

    /// A member was heard of, and may have to give partitions up.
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

    /// A member's session begins anew.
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

    /// A member has been told to do something, and has its rebalance time-out for it.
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

    /// The time between two targets is over: changes since the last one get theirs.
    mutating func consumerTargetDue(_ group: Identifier, _ turn: inout Turn) {
        guard let found = consumers.groups[group] else { return }
        var draft = ConsumerDraft(found)
        draft.retargetIfDue(image, &turn)
        guard !draft.records.isEmpty else { return }
        finishIfStable(draft.group, "", &turn)
        turn.write(draft.records)
    }

    /// The partition is loaded: the members' sessions begin, and the time of those who must give up partitions. What
    /// changed without a target gets one.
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
