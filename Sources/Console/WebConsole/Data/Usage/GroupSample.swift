internal import Bytes
package import ClientRuntime
internal import InternalRecords
package import Model
internal import Wire
internal import WireMessages

/// A group and the broker that coordinates it.
package struct ListedGroup: Sendable {
    package let listing: GroupListing
    package let coordinator: BrokerID

    /// Lists the groups that the user may describe, sorted by ID. The groups of a failed broker are missing.
    ///
    /// - Throws: The first error, if no broker responded.
    static func load(
        _ topology: Topology, using admin: Admin
    ) async throws(ClientError) -> [ListedGroup] {
        let responses = await concurrently(topology.upBrokers) { broker throws(ClientError) in
            try await admin.listGroups(on: broker)
        }
        if responses.allSatisfy({ $0.result.success == nil }) {
            _ = try responses.first?.result.get()
        }
        var groups: [Identifier: ListedGroup] = [:]
        for case (let broker, .success(let listings)) in responses {
            for listing in listings {
                groups[listing.id] = ListedGroup(listing: listing, coordinator: broker)
            }
        }
        return groups.values.sorted { $0.listing.id < $1.listing.id }
    }
}

/// The state of one group at the time of a sample.
package struct GroupSample: Sendable {
    /// The maximum number of groups in one request.
    private static let batchSize = 200
    /// The maximum number of share groups of one broker whose offsets a sample loads. Each share group needs its own
    /// request.
    private static let singleRequestsMax = 100

    /// The committed offsets, or the start offsets of a share group.
    package var committed: [(partition: TopicPartition, offset: Int64)] = []
    /// The topics of `committed`, sorted.
    package var topics: [Identifier] = []
    package var memberCount: Int?
    /// The recent rebalances, oldest first. Only Martlet reports them.
    var rebalances: [GroupHistory.Rebalance] = []
    /// The total lag in records, or nil if it is unknown.
    package var lag: Int64?
    /// False if `lag` is unknown, or omits a partition whose end offset is unknown.
    var isLagComplete = false
    /// The age of the oldest unconsumed record that was looked up, or nil if it is unknown.
    package var lagSeconds: Double?

    /// Loads the offsets, member counts and rebalances of `groups`. A value that cannot be loaded remains unknown.
    static func load(_ groups: [ListedGroup], using admin: Admin) async -> [Identifier: GroupSample]
    {
        let byBroker = Dictionary(grouping: groups, by: \.coordinator)
        let parts = await concurrently(Array(byBroker)) { pair throws(ClientError) in
            await load(pair.value.map(\.listing), at: pair.key, admin)
        }
        return parts.reduce(into: [:]) { $0.merge($1.result.success ?? [:]) { $1 } }
    }

    private static func load(
        _ groups: [GroupListing], at broker: BrokerID, _ admin: Admin
    ) async -> [Identifier: GroupSample] {
        var samples: [Identifier: GroupSample] = [:]
        do {
            for first in stride(from: 0, to: groups.count, by: batchSize) {
                let batch = groups[first...].prefix(batchSize)
                func ids(_ isIncluded: (String) -> Bool) -> [Identifier] {
                    batch.filter { isIncluded($0.type) }.map(\.id)
                }
                try await addOffsets(ids { $0 != "Share" }, at: broker, admin, to: &samples)
                try await addClassic(
                    ids { $0 == "Classic" || $0.isEmpty }, at: broker, admin, to: &samples)
                try await addConsumer(ids { $0 == "Consumer" }, at: broker, admin, to: &samples)
                try await addShare(ids { $0 == "Share" }, at: broker, admin, to: &samples)
                try await addStreams(ids { $0 == "Streams" }, at: broker, admin, to: &samples)
            }
        } catch {
            // The broker is failing. The next sample queries the new coordinators for the remaining groups.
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
        let lags = offsets.values.compactMap(\.lag).filter { $0 >= 0 }
        if !lags.isEmpty { lag = lags.reduce(0) { $0.addingSaturating($1) } }
    }

    private static func addOffsets(
        _ ids: [Identifier], at broker: BrokerID, _ admin: Admin,
        to samples: inout [Identifier: GroupSample]
    ) async throws(ClientError) {
        guard !ids.isEmpty else { return }
        var request = OffsetFetchRequest()
        request.groups = ids.map { id in
            var group = OffsetFetchRequest.OffsetFetchRequestGroup()
            (group.groupID, group.topics) = (id, nil)
            return group
        }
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

    private static func addClassic(
        _ ids: [Identifier], at broker: BrokerID, _ admin: Admin,
        to samples: inout [Identifier: GroupSample]
    ) async throws(ClientError) {
        guard !ids.isEmpty else { return }
        var request = DescribeGroupsRequest()
        (request.groups, request.unknownTaggedFields) = (ids, [GroupHistory.requestField])
        for group in try await admin.send(request, to: .node(broker)).message.groups
        where group.errorCode == .none {
            try samples[group.groupID, default: GroupSample()]
                .setMembers(group.members.count, history: group.unknownTaggedFields)
        }
    }

    private static func addConsumer(
        _ ids: [Identifier], at broker: BrokerID, _ admin: Admin,
        to samples: inout [Identifier: GroupSample]
    ) async throws(ClientError) {
        guard !ids.isEmpty else { return }
        var request = ConsumerGroupDescribeRequest()
        (request.groupIDs, request.unknownTaggedFields) = (ids, [GroupHistory.requestField])
        for group in try await admin.send(request, to: .node(broker)).message.groups
        where group.errorCode == .none {
            try samples[group.groupID, default: GroupSample()]
                .setMembers(group.members.count, history: group.unknownTaggedFields)
        }
    }

    private static func addShare(
        _ ids: [Identifier], at broker: BrokerID, _ admin: Admin,
        to samples: inout [Identifier: GroupSample]
    ) async throws(ClientError) {
        guard !ids.isEmpty else { return }
        var request = ShareGroupDescribeRequest()
        (request.groupIDs, request.unknownTaggedFields) = (ids, [GroupHistory.requestField])
        for group in try await admin.send(request, to: .node(broker)).message.groups
        where group.errorCode == .none {
            try samples[group.groupID, default: GroupSample()]
                .setMembers(group.members.count, history: group.unknownTaggedFields)
        }
    }

    private static func addStreams(
        _ ids: [Identifier], at broker: BrokerID, _ admin: Admin,
        to samples: inout [Identifier: GroupSample]
    ) async throws(ClientError) {
        guard !ids.isEmpty else { return }
        var request = StreamsGroupDescribeRequest()
        (request.groupIDs, request.unknownTaggedFields) = (ids, [GroupHistory.requestField])
        for group in try await admin.send(request, to: .node(broker)).message.groups
        where group.errorCode == .none {
            try samples[group.groupID, default: GroupSample()]
                .setMembers(group.members.count, history: group.unknownTaggedFields)
        }
    }

    private mutating func setMembers(_ count: Int, history: [RawTaggedField]) throws(ClientError) {
        memberCount = count
        do { rebalances = try GroupHistory(in: history)?.rebalances ?? [] } catch {
            throw .malformedResponse(api: "DescribeGroups", error)
        }
    }
}
