internal import Diagnostics
internal import Bytes
internal import ClientRuntime
internal import Health
internal import InternalRecords
internal import Model
internal import Wire
internal import WireMessages

/// A group and the broker that coordinates it.
struct ListedGroup: Sendable {
    let listing: GroupListing
    let coordinator: BrokerID
}

/// The groups that the user may describe.
struct GroupList: Sendable {
    /// The groups, sorted by ID.
    let groups: [ListedGroup]
    /// The running brokers that have not responded. Their groups are missing.
    let silentBrokers: [BrokerID]

    /// Lists the groups of all running brokers.
    ///
    /// - Throws: The first error, if no broker responded.
    static func load(
        _ topology: Topology, using admin: Admin
    ) async throws(ClientError) -> GroupList {
        let responses = await concurrently(topology.upBrokers) { broker throws(ClientError) in
            try await admin.listGroups(on: broker)
        }
        if responses.allSatisfy({ $0.result.value == nil }) {
            _ = try responses.first?.result.get()
        }
        var groups: [Identifier: ListedGroup] = [:]
        for case (let broker, .success(let listings)) in responses {
            for listing in listings {
                groups[listing.id] = ListedGroup(listing: listing, coordinator: broker)
            }
        }
        return GroupList(
            groups: groups.values.sorted { $0.listing.id < $1.listing.id },
            silentBrokers: responses.filter { $0.result.value == nil }.map(\.input).sorted())
    }
}

/// The state of one group at the time of a sample.
struct GroupSample: Sendable {
    private static let batchSize = 200
    /// The maximum number of share groups per broker whose offsets are loaded in one sample. The limit exists because
    /// each share group needs a separate request.
    private static let singleRequestsMax = 100

    /// The group's committed offsets. For a share group, the offsets are the share-partition start offsets.
    var committed: [(partition: TopicPartition, offset: Int64)] = []
    /// The sorted names of the topics in which the group has committed offsets.
    var topics: [Identifier] = []
    var memberCount: Int?
    /// The recent rebalances, oldest first. Only Martlet reports them.
    var rebalances: [GroupHistory.Rebalance] = []
    /// The total lag in records, or nil if it is unknown.
    var lag: Int64?
    /// The age in seconds of the oldest unconsumed record among the sampled partitions, or nil if it is unknown.
    var lagSeconds: Double?

    /// Loads the offsets, member counts and rebalances of `groups`. A value that cannot be loaded remains unknown.
    static func load(_ groups: [ListedGroup], using admin: Admin) async -> [Identifier: GroupSample]
    {
        let byBroker = Dictionary(grouping: groups, by: \.coordinator)
        let parts = await concurrently(Array(byBroker)) { pair throws(ClientError) in
            await load(pair.value.map(\.listing), at: pair.key, admin)
        }
        return parts.reduce(into: [:]) { $0.merge($1.result.value ?? [:]) { $1 } }
    }

    private static func load(
        _ groups: [GroupListing], at broker: BrokerID, _ admin: Admin
    ) async -> [Identifier: GroupSample] {
        var samples: [Identifier: GroupSample] = [:]
        do {
            for first in stride(from: 0, to: groups.count, by: batchSize) {
                let batch = groups[first...].prefix(batchSize)
                func groupIDs(_ isIncluded: (String) -> Bool) -> [Identifier] {
                    batch.filter { isIncluded($0.type) }.map(\.id)
                }
                try await addCommittedOffsets(
                    groupIDs { $0 != "Share" }, at: broker, admin, to: &samples)
                for type in ["Classic", "Consumer", "Share", "Streams"] {
                    let selected = groupIDs { ($0.isEmpty ? "Classic" : $0) == type }
                    for group in try await describeMembership(
                        selected, ofType: type, at: broker, admin)
                    {
                        samples[group.id, default: GroupSample()].memberCount = group.memberCount
                        samples[group.id]?.rebalances = group.rebalances
                    }
                }
            }
        } catch {
            // Skip this broker's remaining groups. The next sample queries their new coordinators.
            return samples
        }
        let shareGroups = groups.filter { $0.type == "Share" }
        for group in shareGroups.prefix(singleRequestsMax) {
            do {
                try await samples[group.id, default: GroupSample()].addShareLag(of: group, admin)
            } catch {
                guard case .rejected = error else { break }
            }
        }
        return samples
    }

    private mutating func addShareLag(of group: GroupListing, _ admin: Admin)
        async throws(ClientError)
    {
        let offsets = try await admin.listShareGroupOffsets(group.id)
        committed = offsets.compactMap { partition, offset in
            offset.start.map { (partition, $0.rawValue) }
        }
        let lags = offsets.values.filter { $0.start?.rawValue ?? -1 >= 0 }.map(\.lag)
        if !lags.isEmpty { lag = lags.map { $0.flatMap { $0 < 0 ? nil : $0 } }.total }
    }

    private static func addCommittedOffsets(
        _ ids: [Identifier], at broker: BrokerID, _ admin: Admin,
        to samples: inout [Identifier: GroupSample]
    ) async throws(ClientError) {
        guard !ids.isEmpty else { return }
        let request = OffsetFetchRequest(groups: ids.map { .init(groupID: $0, topics: nil) })
        // Version 8 added batches of groups (KIP-709), and version 10 replaced topic names by IDs.
        let response = try await admin.send(request, to: .node(broker), versions: 8...9).message
        for group in response.groups where group.errorCode == .none {
            samples[group.groupID, default: GroupSample()].committed = group.topics.flatMap {
                topic in
                topic.partitions.filter { $0.errorCode == .none && $0.committedOffset >= 0 }.map {
                    (TopicPartition(topic.name, $0.partitionIndex), $0.committedOffset)
                }
            }
        }
    }

    /// Describes the membership and the user's permissions for groups of one type. A group with an error is omitted.
    static func describeMembership(
        _ ids: [Identifier], ofType type: String, at coordinator: BrokerID, _ admin: Admin
    ) async throws(ClientError) -> [(
        id: Identifier, memberCount: Int, rebalances: [GroupHistory.Rebalance],
        permissions: Permissions
    )] {
        guard !ids.isEmpty else { return [] }
        let node = RequestDestination.node(coordinator)
        let groups:
            [(
                id: Identifier, error: ErrorCode, members: Int, history: SharedBytes?,
                bits: Int32
            )]
        switch type {
        case "Consumer":
            var request = ConsumerGroupDescribeRequest()
            (request.groupIDs, request.includeHistory) = (ids, true)
            request.includeAuthorizedOperations = true
            groups = try await admin.send(request, to: node).message.groups.map {
                (
                    $0.groupID, $0.errorCode, $0.members.count, $0.encodedHistory,
                    $0.authorizedOperations
                )
            }
        case "Share":
            var request = ShareGroupDescribeRequest()
            (request.groupIDs, request.includeHistory) = (ids, true)
            request.includeAuthorizedOperations = true
            groups = try await admin.send(request, to: node).message.groups.map {
                (
                    $0.groupID, $0.errorCode, $0.members.count, $0.encodedHistory,
                    $0.authorizedOperations
                )
            }
        case "Streams":
            var request = StreamsGroupDescribeRequest()
            (request.groupIDs, request.includeHistory) = (ids, true)
            request.includeAuthorizedOperations = true
            groups = try await admin.send(request, to: node).message.groups.map {
                (
                    $0.groupID, $0.errorCode, $0.members.count, $0.encodedHistory,
                    $0.authorizedOperations
                )
            }
        default:
            var request = DescribeGroupsRequest()
            (request.groups, request.includeHistory) = (ids, true)
            request.includeAuthorizedOperations = true
            groups = try await admin.send(request, to: node).message.groups.map {
                (
                    $0.groupID, $0.errorCode, $0.members.count, $0.encodedHistory,
                    $0.authorizedOperations
                )
            }
        }
        return try groups.filter { $0.error == .none }.map { group throws(ClientError) in
            do throws(DecodeError) {
                let history = try group.history.map(GroupHistory.init(encoded:))
                return (
                    group.id, group.members, history?.rebalances ?? [],
                    Permissions(bits: group.bits)
                )
            } catch {
                throw .malformedResponse(api: "DescribeGroups", error)
            }
        }
    }
}
