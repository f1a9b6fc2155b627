internal import InternalRecords
internal import Metadata
internal import Model

/// The streams groups of a shard: the state replayed from records, plus in-memory sessions and pending work.
struct StreamsGroups: ModernGroupTable, Sendable {
    private(set) var groups: [Identifier: StreamsGroup] = [:]
    private(set) var census = GroupCensus()
    /// The groups whose topology uses each topic.
    private var byTopic = TopicGroupIndex<Identifier>()
    var sessions = MemberSessionTracker()
    var open = OngoingRebalances()
    var inFlightTargets = InFlightTargetAssignments()
    /// Each group's cached `ConfiguredTopology` for the current metadata, with the time at which it was computed.
    private var configuredTopologies:
        [Identifier: (configuredTopology: ConfiguredTopology, computedAt: Instant)] = [:]
    /// The end of each group's initial rebalance delay.
    private var delays: [Identifier: Instant] = [:]
    /// The member that requested an application shutdown, by group. Kept in memory only, because a member that fails
    /// again repeats the request.
    private(set) var shutdowns: [Identifier: Identifier] = [:]
    /// The members of each group that were loaded from the log and have not sent a heartbeat to this coordinator yet.
    private var inheritedMembers: [Identifier: Set<Identifier>] = [:]
    /// The reported changelog positions, by group and member.
    private(set) var progress: [Identifier: [Identifier: StreamsTaskProgress]] = [:]

    func isSubscribed(_ group: Identifier, to topic: Identifier) -> Bool {
        guard let group = groups[group], !group.members.isEmpty else { return false }
        return group.topics.contains(topic)
    }

    var listing: [GroupListing] {
        groups.values.map {
            GroupListing(
                id: $0.id, protocolType: Identifier(GroupListing.streamsType), state: $0.state,
                type: GroupListing.streamsType)
        }
    }

    // MARK: Pending work

    /// Returns the group's topology resolved against the current metadata, or nil if the group has no topology.
    mutating func configuredTopology(of id: Identifier, _ image: MetadataImage, at now: Instant)
        -> ConfiguredTopology?
    {
        if let known = configuredTopologies[id] { return known.configuredTopology }
        guard let topology = groups[id]?.topology else { return nil }
        let configuredTopology = ConfiguredTopology(topology, image)
        configuredTopologies[id] = (configuredTopology, now)
        return configuredTopology
    }

    /// Returns true if internal topics were found missing at or after `time`, so their creation is expected soon.
    func expectsTopics(for group: Identifier, since time: Instant) -> Bool {
        configuredTopologies[group].map {
            !$0.configuredTopology.missing.isEmpty && $0.computedAt >= time
        } ?? true
    }

    /// Returns the group's cached `ConfiguredTopology` without computing one.
    func cachedTopology(of group: Identifier) -> ConfiguredTopology? {
        configuredTopologies[group]?.configuredTopology
    }

    /// Discards the cached topologies that use any of `topics`, or all of them if `topics` is nil.
    mutating func topicsChanged(_ topics: [Identifier]?) {
        for id in topics.map({ byTopic.groups(using: $0) }) ?? Array(groups.keys) {
            configuredTopologies[id] = nil
        }
    }

    /// Starts the group's initial rebalance delay. Returns false if a delay is already running.
    mutating func startInitialDelay(_ group: Identifier, until deadline: Instant) -> Bool {
        guard delays[group] == nil else { return false }
        delays[group] = deadline
        return true
    }

    /// Returns the remaining time of the group's initial rebalance delay.
    func remainingInitialDelay(of group: Identifier, at now: Instant) -> Duration {
        delays[group].map { max($0 - now, .zero) } ?? .zero
    }

    /// Clears the group's initial rebalance delay if it has elapsed.
    mutating func endDelay(of group: Identifier, at now: Instant) {
        if let deadline = delays[group], deadline <= now { delays[group] = nil }
    }

    /// Records a shutdown request. It applies to current members and to any that join before the group is empty.
    mutating func requestShutdown(_ group: Identifier, by member: Identifier) {
        if has(group), shutdowns[group] == nil { shutdowns[group] = member }
    }

    /// Marks all members as inherited from the previous coordinator once the partition has loaded. Their endpoint
    /// epochs came from that coordinator, because endpoint epochs are not stored.
    mutating func loaded() {
        for (id, group) in groups where !group.members.isEmpty {
            inheritedMembers[id] = Set(group.members.values.map(\.id))
        }
    }

    /// Returns true if the member joined under a previous coordinator, and has sent no heartbeat to this coordinator.
    func isInherited(_ member: Identifier, in group: Identifier) -> Bool {
        inheritedMembers[group]?.contains(member) == true
    }

    /// Handles the endpoint information epoch in a member's first heartbeat after a coordinator failover. Raises the
    /// group's endpoint epoch above the member's if necessary, so that the member receives the current endpoints.
    mutating func endpointEpochReceived(
        _ epoch: Int32, from member: Identifier, in group: Identifier
    ) {
        guard inheritedMembers[group]?.remove(member) != nil else { return }
        if inheritedMembers[group]?.isEmpty == true { inheritedMembers[group] = nil }
        guard let current = groups[group]?.endpointEpoch, epoch >= current, epoch < .max else {
            return
        }
        groups[group]?.endpointEpoch = epoch + 1
    }

    /// Stores the changelog positions in a heartbeat. Positions of tasks outside the topology are dropped, which limits
    /// the memory that a member can use.
    mutating func updateProgress(
        from request: StreamsHeartbeat, in group: StreamsGroup, _ topology: ConfiguredTopology
    ) {
        func known(_ offsets: [StreamsTaskOffset]) -> [StreamsTaskOffset] {
            let counts = Dictionary(topology.subtopologies.map { ($0.id, $0.taskCount) }) { $1 }
            return offsets.filter {
                $0.task.partition >= 0 && $0.task.partition < counts[$0.task.subtopology] ?? 0
            }.sorted { $0.task < $1.task }
        }
        var members = progress.removeValue(forKey: group.id) ?? [:]
        // A member whose join could not be written has no tombstone that would remove its entry.
        if members.count > group.members.count {
            members = members.filter { group.members[$0.key] != nil }
        }
        members[request.memberID, default: StreamsTaskProgress()].update(
            from: request, known: known)
        progress[group.id] = members
    }

    /// Returns the member's warm-up tasks for which a warning is due, because they have not caught up for a long time.
    mutating func takeOverdueWarmups(
        of member: StreamsMember, in group: Identifier, now: Instant
    ) -> [TaskID] {
        progress[group]?[member.id]?.takeOverdueWarmups(among: member.assigned.warmup, now: now)
            ?? []
    }

    // MARK: Offsets

    /// Validates the committer's member ID and epoch. Returns the error, or nil if the commit is allowed. The response
    /// with a member's new epoch may still be in flight, so an older epoch is accepted for tasks that the member has
    /// owned since that epoch (KIP-1251).
    func validationError(of commit: OffsetCommit) -> ErrorCode? {
        let identity = commit.memberIdentity
        guard let group = groups[commit.groupID] else { return .groupIdNotFound }
        if identity.generation < 0, group.members.isEmpty { return nil }
        guard let member = group.members[identity.memberID] else { return .unknownMemberId }
        if !commit.supportsMemberEpoch { return .unsupportedVersion }
        if member.epoch == identity.generation { return nil }
        guard identity.generation < member.epoch else { return .staleMemberEpoch }
        let hasOwnedAll = commit.entries.allSatisfy { entry in
            entry.error != .none
                || group.tasks(reading: entry.topic, entry.partition)
                    .contains { member.hasOwned($0, sinceEpoch: identity.generation) }
        }
        return hasOwnedAll ? nil : .staleMemberEpoch
    }

    /// Validates the member ID and epoch of an OffsetFetch. Returns nil if valid or if this is not a streams group.
    func validationError(ofFetch identity: MemberIdentity, in id: Identifier) -> ErrorCode? {
        guard let group = groups[id] else { return nil }
        guard let member = group.members[identity.memberID] else { return .unknownMemberId }
        return member.epoch == identity.generation ? nil : .staleMemberEpoch
    }

    // MARK: Replay

    mutating func replay(_ record: StreamsGroupRecord) {
        let id = record.groupID
        let topics = groups[id]?.topics ?? []
        apply(record, to: id)
        let group = groups[id]
        census.update(id, to: group)
        switch record {
        case .topology, .group(_, nil): byTopic.replace(topics, with: group?.topics ?? [], of: id)
        case .group, .member, .target, .targetMember, .current: break
        }
    }

    private mutating func apply(_ record: StreamsGroupRecord, to id: Identifier) {
        switch record {
        case .group(_, nil):
            groups[id] = nil
            configuredTopologies[id] = nil
            shutdowns[id] = nil
            progress[id] = nil
            open.remove(id)
            inFlightTargets.remove(id)
            return
        case .topology: configuredTopologies[id] = nil
        case .member(let key, nil):
            sessions.remove(GroupMemberKey(group: id, member: key.memberID))
            progress[id]?[key.memberID] = nil
        default: break
        }
        // After compaction, any record may precede the group metadata record.
        if groups[id] == nil, record.hasValue { groups[id] = StreamsGroup(id: id) }
        groups[id]?.replay(record)
        if isEmpty(id) { shutdowns[id] = nil }
    }

    /// Returns the tombstones that delete a group, starting with those of its members.
    func tombstones(of id: Identifier) -> [GroupRecord] {
        guard let group = groups[id] else { return [] }
        let members = group.sortedMembers.flatMap {
            StreamsGroupRecordFactory.memberTombstones(id, $0.id)
        }
        let rest: [StreamsGroupRecord] = [
            .target(.init(groupID: id), nil), .topology(.init(groupID: id), nil),
            .group(.init(groupID: id), nil),
        ]
        return (members + rest).map { .streams($0) }
    }
}
