internal import Metadata
internal import Model

/// Timeouts of streams groups and their members.
extension GroupCoordinatorShard {
    /// Returns the group's timing settings: its own overrides, or else the broker defaults.
    func streamsTimings(of group: Identifier) -> EffectiveGroupTimings {
        EffectiveGroupTimings(of: group, image, settings.streams)
    }

    /// Delays a group's first target assignment until more members have joined, to avoid moving stateful tasks right
    /// after assigning them.
    mutating func delayFirstTarget(of group: Identifier, _ context: inout GroupEventContext) {
        let own = image.canonicalConfig(
            "streams.initial.rebalance.delay.ms", of: ConfigResource(.group, group))
        let delay =
            own.flatMap { Int64($0) }.map { .milliseconds($0) }
            ?? context.settings.streams.initialDelay
        guard delay > .zero, streams.startInitialDelay(group, until: context.now + delay) else {
            return
        }
        context.setTimer(.streamsTarget(group: group), at: context.now + delay)
    }

    /// Renews the member's session. Starts the rebalance timeout if the member must revoke tasks, and cancels that
    /// timeout otherwise.
    mutating func updateTimeouts(
        of member: StreamsMember, inStreams group: Identifier, _ context: inout GroupEventContext
    ) {
        let key = GroupMemberKey(group: group, member: member.id)
        let length = streamsTimings(of: group).sessionTimeout
        streams.sessions.renewSession(
            key, timeout: length, timer: .streamsSession(group: group, member: member.id), &context)
        guard member.state == .unrevoked else {
            streams.sessions.cancelRebalanceTimeout(key)
            return
        }
        streams.sessions.startRebalanceTimeout(
            key, epoch: member.epoch, timeout: member.rebalanceTimeout,
            timer: .streamsRebalanceTimeout(group: group, member: member.id), &context)
    }

    mutating func streamsSessionTimedOut(
        _ id: Identifier, _ memberID: Identifier, at due: Instant,
        _ context: inout GroupEventContext
    ) {
        guard let group = streams.groups[id], let member = group.members[memberID] else { return }
        let hasExpired = streams.sessions.expireSession(
            GroupMemberKey(group: id, member: memberID), due: due,
            timeout: streamsTimings(of: id).sessionTimeout,
            timer: .streamsSession(group: id, member: memberID), &context)
        if hasExpired { remove(member, from: group, .sessionExpired, &context) }
    }

    mutating func streamsRebalanceTimedOut(
        _ id: Identifier, _ memberID: Identifier, _ context: inout GroupEventContext
    ) {
        let key = GroupMemberKey(group: id, member: memberID)
        guard let group = streams.groups[id], let member = group.members[memberID],
            streams.sessions.expireRebalanceTimeout(key, now: context.now)
        else { return }
        updateTimeouts(of: member, inStreams: id, &context)
        remove(member, from: group, .partitionsNotRevoked, &context)
    }

    /// Computes a pending target assignment once the initial delay or the assignment interval has elapsed.
    mutating func streamsTargetDue(_ id: Identifier, _ context: inout GroupEventContext) {
        streams.endDelay(of: id, at: context.now)
        guard let group = streams.groups[id],
            let plan = streams.configuredTopology(of: id, image, at: context.now)
        else { return }
        var draft = StreamsGroupDraft(group)
        updateTargetAssignmentIfDue(&draft, plan, &context)
        guard !draft.records.isEmpty else { return }
        finishRebalanceIfStable(draft.group, "", &context)
        context.write(draft.records)
    }

    /// Starts session and rebalance timeouts after the `__consumer_offsets` partition is loaded.
    mutating func streamsLoaded(_ context: inout GroupEventContext) {
        streams.loaded()
        for id in streams.ids {
            for member in streams.groups[id]?.sortedMembers ?? [] {
                updateTimeouts(of: member, inStreams: id, &context)
            }
        }
    }
}
