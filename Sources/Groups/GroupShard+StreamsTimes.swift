internal import Metadata
internal import Model

/// Timeouts of streams groups and their members, and the handling of topic metadata changes.
extension GroupShard {
    /// Returns the group's timing settings: its own overrides, or else the broker defaults.
    func streamsTimes(of group: Identifier) -> MemberTimes {
        MemberTimes(of: group, image, settings.streams)
    }

    /// Delays a group's first target assignment until more members have joined, to avoid moving stateful tasks right
    /// after assigning them.
    mutating func delayFirstTarget(of group: Identifier, _ turn: inout Turn) {
        let own = image.config(
            "streams.initial.rebalance.delay.ms", of: ConfigResource(.group, group))
        let delay =
            own.flatMap { Int64($0) }.map { .milliseconds($0) }
            ?? turn.settings.streams.initialDelay
        guard delay > .zero, streams.delay(group, until: turn.now + delay) else { return }
        turn.wake(.streamsTarget(group: group), at: turn.now + delay)
    }

    /// Renews the member's session. Starts its rebalance timeout if it must revoke tasks, or else cancels it.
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

    /// Computes a pending target assignment once the initial delay or the assignment interval has elapsed.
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

    /// Starts session and rebalance timeouts after the partition is loaded, and computes any pending target
    /// assignments.
    mutating func streamsLoaded(_ turn: inout Turn) {
        streams.loaded()
        for id in streams.ids {
            for member in streams.groups[id]?.membersInOrder ?? [] {
                keepTime(of: member, inStreams: id, &turn)
            }
            streamsTargetDue(id, &turn)
        }
    }

    /// Updates streams groups after a metadata change, which may have created a topology's topics or added partitions.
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
            // The group is marked stale so that the next heartbeat retries if this write fails.
            var draft = StreamsDraft(group)
            draft.bump(plan, image, StreamsChoices(of: id, image, turn.settings.streams))
            streams.open.opened(id, .topicsChanged, "", turn)
            retargetIfDue(&draft, plan, &turn)
            finishIfStable(draft.group, "", &turn)
            turn.write(draft.records)
        }
    }
}
