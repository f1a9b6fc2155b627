public import Bytes
internal import InternalRecords
public import Model

/// Admin requests: deleting, listing and describing groups.
extension GroupCoordinatorShard {
    /// Returns true if a group of any type, or any offset, exists under this group ID.
    public func exists(_ group: Identifier) -> Bool {
        hasGroupType(group) || offsets.has(group) || emptySimpleGroups.contains(group)
    }

    /// Keeps a simple group in existence although it has no offsets, unless `groupsMax` such groups exist.
    mutating func keepSimpleGroup(_ group: Identifier) {
        guard !exists(group), emptySimpleGroups.count < groupsMax else { return }
        emptySimpleGroups.insert(group)
    }

    /// Creates the simple group of an offset commit in which every partition has failed, unless the group exists.
    mutating func createUnlistedGroup(_ group: Identifier) {
        guard !exists(group) else { return }
        keepSimpleGroup(group)
        if exists(group) { unlistedGroups.insert(group) }
    }

    /// Throws GROUP_MAX_SIZE_REACHED if this coordinator shard has reached its maximum number of groups.
    func checkGroupLimit() throws(GroupRequestError) {
        guard groupCount < groupsMax else {
            throw GroupRequestError(
                .groupMaxSizeReached, "The coordinator has reached its group limit.")
        }
    }

    /// Handles DeleteGroups. Deletes an empty group with its offsets or, for a share group, its share state.
    public mutating func delete(
        _ group: Identifier, _ ticket: RequestTicket, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in
            guard shard.exists(group), !shard.hasMembers(group) else {
                context.reply(
                    ticket, .error(shard.exists(group) ? .nonEmptyGroup : .groupIdNotFound))
                return
            }
            if let found = shard.shares.groups[group] {
                shard.deleteShareGroup(found, ticket, &context)
                return
            }
            var records =
                shard.offsets.tombstones(of: group) + shard.retainedOffsets.tombstones(of: group)
            if shard.classic[group] != nil || shard.isSimple(group) {
                records.append(ClassicGroup(id: group).tombstone)
            }
            records += shard.consumers.tombstones(of: group) + shard.streams.tombstones(of: group)
            let last = records.suffix(Self.recordsPerBatch(of: group))
            shard.write(Array(records.dropLast(last.count)), &context)
            context.write(Array(last), then: .reply(ticket, .error(.none)))
        }
    }

    private func hasMembers(_ group: Identifier) -> Bool {
        // Pending members (KIP-394) do not count. One that rejoins after the deletion gets a new member ID.
        if let found = classic[group] { return found.phase != .empty }
        return !consumers.isEmpty(group) || !shares.isEmpty(group) || !streams.isEmpty(group)
    }

    /// All groups, sorted by group ID, for ListGroups.
    public var listing: [GroupListing] {
        var found = classic.values.map {
            GroupListing(
                id: $0.id, protocolType: $0.protocolType ?? "", state: $0.phase.name,
                type: GroupListing.classicType)
        }
        var candidates = offsets.groupIDs
        for group in emptySimpleGroups where !unlistedGroups.contains(group) && !offsets.has(group)
        {
            candidates.append(group)
        }
        for group in candidates where !hasGroupType(group) {
            found.append(
                GroupListing(
                    id: group, protocolType: "", state: ClassicGroup.Phase.empty.name,
                    type: GroupListing.classicType))
        }
        found.append(contentsOf: consumers.listing)
        found.append(contentsOf: shares.listing)
        found.append(contentsOf: streams.listing)
        guard found.count > 1 else { return found }
        // Sorting the indices is cheaper than moving the listings.
        return found.indices.sorted { found[$0].id < found[$1].id }.map { found[$0] }
    }

    /// Describes a classic group for DescribeGroups. Returns nil if no classic group has this ID.
    public func describeClassic(_ group: Identifier) -> DescribedClassicGroup? {
        if let found = classic[group] { return DescribedClassicGroup(found) }
        guard isSimple(group), !unlistedGroups.contains(group) else { return nil }
        return DescribedClassicGroup(ClassicGroup(id: group))
    }

    func isSimple(_ group: Identifier) -> Bool { exists(group) && !hasGroupType(group) }

    /// Returns true if the group is a classic, consumer, share or streams group, and not only a set of offsets.
    private func hasGroupType(_ group: Identifier) -> Bool {
        classic[group] != nil || consumers.has(group) || shares.has(group) || streams.has(group)
    }

    /// The number of groups by type and state, and the number of committed offsets, for metrics.
    public var groupCounts: GroupCounts {
        GroupCounts(
            classic: classicCensus.counts, consumer: consumers.census.counts,
            share: shares.census.counts, streams: streams.census.counts, offsets: offsets.count)
    }
}

/// Counts of groups, keyed by state name for each group type, and of committed offsets.
public struct GroupCounts: Equatable, Sendable {
    public var classic: [String: Int] = [:]
    public var consumer: [String: Int] = [:]
    public var share: [String: Int] = [:]
    public var streams: [String: Int] = [:]
    public var offsets: Int

    /// The total number of groups of all types.
    public var groupCount: Int {
        [classic, consumer, share, streams].flatMap(\.values).reduce(0, +)
    }
}

/// The description of a classic group in a DescribeGroups response.
public struct DescribedClassicGroup: Equatable, Sendable {
    public struct Member: Equatable, Sendable {
        public let id: Identifier
        public let instanceID: Identifier?
        public let client: GroupClientInfo
        public let metadata: SharedBytes
        public let assignment: SharedBytes
    }

    public let state: String
    public let protocolType: Identifier
    public let protocolName: Identifier
    public let members: [Member]

    init(_ group: ClassicGroup) {
        state = group.phase.name
        protocolType = group.protocolType ?? ""
        // The protocol and its metadata are valid for one generation only, so they are omitted during a rebalance.
        let isStable = group.phase == .stable
        protocolName = isStable ? group.protocolName ?? "" : ""
        members = group.sortedMembers.map { member in
            Member(
                id: member.id, instanceID: member.instanceID, client: member.client,
                metadata: isStable ? member.metadata(for: group.protocolName ?? "") : .empty,
                assignment: member.assignment)
        }
    }
}
