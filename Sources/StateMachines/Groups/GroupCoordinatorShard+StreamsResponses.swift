internal import Metadata
internal import Model

/// Construction of StreamsGroupHeartbeat responses.
extension GroupCoordinatorShard {
    func reply(
        to request: StreamsHeartbeat, _ before: StreamsMember?, _ member: StreamsMember,
        _ group: StreamsGroup, _ plan: ConfiguredTopology, _ context: GroupEventContext
    ) -> StreamsHeartbeatReply {
        var reply = StreamsHeartbeatReply()
        reply.memberID = member.id
        reply.epoch = member.epoch
        reply.interval = interval(of: group, member, plan, context)
        let settings = context.settings.streams
        let ownInterval = image.canonicalConfig(
            "streams.task.offset.interval.ms", of: ConfigResource(.group, group.id))
        reply.offsetInterval =
            ownInterval.flatMap { Int64($0) }.map { .milliseconds($0) } ?? settings.offsetInterval
        let assignmentConfig = StreamsAssignmentConfig(of: group.id, image, settings)
        reply.acceptableLag = assignmentConfig.acceptableLag
        reply.statuses = statuses(of: group, member, plan, context)
        if request.supportsMissingTagsStatus,
            let status = missingTagsStatus(of: member, required: assignmentConfig.tags)
        {
            reply.statuses.append(status)
        }
        reply.missingTopics = plan.missing
        // An older epoch or different owned tasks indicate that the member missed the last response.
        let hasMissedResponse =
            before.map { request.epoch < $0.epoch } ?? false
            || request.owned.map { $0 != member.assigned } ?? false
        if request.isJoining || hasMissedResponse || member.assigned != before?.assigned {
            reply.tasks = member.assigned
        }
        reply.endpointEpoch = group.endpointEpoch
        if group.endpointEpoch != request.endpointEpoch { reply.endpoints = group.endpoints(image) }
        return reply
    }

    /// Returns a status that lists the tags for rack-aware assignment that the member lacks, or nil if it has all.
    private func missingTagsStatus(of member: StreamsMember, required: [Identifier])
        -> StreamsStatus?
    {
        let missing = required.filter { member.tags[$0] == nil }
        guard !missing.isEmpty else { return nil }
        return StreamsStatus(
            .missingClientTags,
            "The member lacks client tags that rack-aware standby assignment requires: "
                + "[\(missing.joined(separator: ", "))]. Set client.tag.<name> for each of them.")
    }

    private func statuses(
        of group: StreamsGroup, _ member: StreamsMember, _ plan: ConfiguredTopology,
        _ context: GroupEventContext
    ) -> [StreamsStatus] {
        var statuses: [StreamsStatus] = []
        if member.topologyEpoch < plan.topologyEpoch {
            statuses.append(
                StreamsStatus(
                    .staleTopology,
                    "The member's topology epoch \(member.topologyEpoch) is behind the group's "
                        + "topology epoch \(plan.topologyEpoch)."))
        }
        if group.epoch > group.targetEpoch {
            let isFirst = streams.remainingInitialDelay(of: group.id, at: context.now) > .zero
            statuses.append(
                StreamsStatus(
                    .assignmentDelayed,
                    "Assignment delayed due to the configured "
                        + (isFirst ? "initial rebalance delay." : "assignment interval.")))
        }
        if let problem = plan.problem { statuses.append(problem) }
        if let requester = streams.shutdowns[group.id] {
            statuses.append(
                StreamsStatus(
                    .shutdownApplication,
                    "Streams group member \(requester) encountered a fatal error and requested a "
                        + "shutdown for the entire application."))
        }
        return statuses
    }

    /// Returns the heartbeat interval for the response. The interval is shortened while the member waits for a new
    /// target assignment, for tasks that others must revoke, or for internal topics to be created.
    private func interval(
        of group: StreamsGroup, _ member: StreamsMember, _ plan: ConfiguredTopology,
        _ context: GroupEventContext
    ) -> Duration {
        let heartbeat = streamsTimings(of: group.id).heartbeatInterval
        // Keep the full interval: the application fails if two consecutive responses report missing source topics.
        if plan.problem?.kind == .missingSourceTopics { return heartbeat }
        if group.epoch > group.targetEpoch {
            return min(
                heartbeat, timeUntilNextAssignment(of: group, context) + Self.assignmentDelayMargin)
        }
        let isExpecting =
            !plan.missing.isEmpty
            && streams.expectsTopics(for: group.id, since: context.now - heartbeat)
        guard member.state == .unreleased || isExpecting else { return heartbeat }
        return min(heartbeat, Self.shortenedInterval(memberCount: group.members.count))
    }
}
