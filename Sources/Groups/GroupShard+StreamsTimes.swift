internal import Metadata
internal import Model

/// The time that streams groups and their members have, and what becomes of them when topics change.
extension GroupShard {
    /// A group's own times, or the broker's.
    func streamsTimes(of group: Identifier) -> MemberTimes {
        MemberTimes(of: group, image, settings.streams)
    }

    /// The first target of a group waits for more members, so that tasks with much state need not move at once.
    mutating func delayFirstTarget(of group: Identifier, _ turn: inout Turn) {
        let own = image.config(
            "streams.initial.rebalance.delay.ms", of: ConfigResource(.group, group))
        let delay =
            own.flatMap { Int64($0) }.map { .milliseconds($0) }
            ?? turn.settings.streams.initialDelay
        guard delay > .zero, streams.delay(group, until: turn.now + delay) else { return }
        turn.wake(.streamsTarget(group: group), at: turn.now + delay)
    }

    /// A member was heard of, and may have to give tasks up.
    mutating func keepTime(
        of member: StreamsMember, inStreams group: Identifier, _ turn: inout Turn
    ) {
        let key = ConsumerMemberKey(group: group, member: member.id)
        let length = streamsTimes(of: group).session
        if let due = streams.sessions.heard(key, at: turn.now, lasting: length) {
            turn.wake(.streamsSession(group: group, member: member.id), at: due)
        }
        guard member.state == .unrevoked else {
            streams.sessions.hasActed(key)
            return
        }
        if let due = streams.sessions.mustAct(
            key, epoch: member.epoch, by: turn.now + member.rebalance)
        {
            turn.wake(.streamsTask(group: group, member: member.id), at: due)
        }
    }

    mutating func streamsSessionTimedOut(
        _ id: Identifier, _ memberID: Identifier, at due: Instant, _ turn: inout Turn
    ) {
        guard let group = streams.groups[id], let member = group.members[memberID] else { return }
        let verdict = streams.sessions.looked(
            at: ConsumerMemberKey(group: id, member: memberID), due: due, now: turn.now,
            length: streamsTimes(of: id).session)
        switch verdict {
        case .doesNotCount: break
        case .lookAgain(let next):
            turn.wake(.streamsSession(group: id, member: memberID), at: next)
        case .isOver(let next):
            turn.wake(.streamsSession(group: id, member: memberID), at: next)
            remove(member, from: group, .sessionExpired, &turn)
        }
    }

    mutating func streamsTaskTimedOut(_ id: Identifier, _ memberID: Identifier, _ turn: inout Turn)
    {
        let key = ConsumerMemberKey(group: id, member: memberID)
        guard let group = streams.groups[id], let member = group.members[memberID],
            streams.sessions.isLate(key, now: turn.now)
        else { return }
        keepTime(of: member, inStreams: id, &turn)
        remove(member, from: group, .partitionsNotRevoked, &turn)
    }

    /// The group has waited long enough for members, or between two targets: changes since the last one get theirs.
    mutating func streamsTargetDue(_ id: Identifier, _ turn: inout Turn) {
        streams.endDelay(of: id, at: turn.now)
        guard let group = streams.groups[id], let plan = streams.plan(of: id, image, at: turn.now)
        else { return }
        var draft = StreamsDraft(group)
        retargetIfDue(&draft, plan, &turn)
        guard !draft.records.isEmpty else { return }
        finishIfStable(draft.group, "", &turn)
        turn.write(draft.records)
    }

    /// The partition is loaded: the members' sessions begin, and the time of those who must give up tasks. What changed
    /// without a target gets one.
    mutating func streamsLoaded(_ turn: inout Turn) {
        streams.loaded()
        for id in streams.ids {
            for member in streams.groups[id]?.membersInOrder ?? [] {
                keepTime(of: member, inStreams: id, &turn)
            }
            streamsTargetDue(id, &turn)
        }
    }

    /// The metadata has changed: topics of a topology may be there now, or have more partitions.
    mutating func refreshStreams(topics: [Identifier]?, _ turn: inout Turn) {
        for id in streams.ids {
            guard let group = streams.groups[id],
                topics?.contains(where: group.topics.contains) != false
            else { continue }
            streams.forgetPlan(of: id)
            guard !group.members.isEmpty, let plan = streams.plan(of: id, image, at: turn.now),
                plan.validatedEpoch != group.validatedEpoch
                    || group.hash(of: image) != group.metadataHash
            else { continue }
            streams.refresh(id)
            // If it cannot be written now, the next heartbeat tries again.
            var draft = StreamsDraft(group)
            draft.bump(plan, image, StreamsChoices(of: id, image, turn.settings.streams))
            streams.open.opened(id, .topicsChanged, "", turn)
            retargetIfDue(&draft, plan, &turn)
            finishIfStable(draft.group, "", &turn)
            turn.write(draft.records)
        }
    }
}
