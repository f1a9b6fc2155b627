public import ClientCore
public import Model
internal import Wire
internal import WireMessages

/// A share group's progress in one partition.
public struct ShareOffset: Hashable, Sendable {
    /// The share-partition start offset, the first offset whose delivery is not complete. Nil until a member has read
    /// the partition.
    public let start: Offset?
    /// The leader epoch, or `.none` if unknown.
    public let leaderEpoch: LeaderEpoch
    /// The number of records whose delivery is not complete, or nil if unknown (KIP-1226).
    public let lag: Int64?
}

extension Admin {
    /// Describes a share group.
    ///
    /// - Throws: `rejected(groupIdNotFound)` if the group does not exist.
    public func describeShareGroup(_ id: Identifier) async throws(ClientError) -> GroupDescription {
        try await withShareGroupCoordinator(of: id, "describing share group \(id)") {
            node, remaining throws(ClientError) -> GroupDescription in
            let found = try await shareGroups([id], at: node, within: remaining)
            return try Self.onlyGroup(in: Array(found.values)).get()
        }
    }

    /// Describes many share groups in one attempt, and omits the groups that need `describeShareGroup`.
    public func describeShareGroups(_ ids: [Identifier]) async -> [Identifier: GroupDescription] {
        await sendToCoordinators(of: ids, shareGroups)
    }

    private func shareGroups(
        _ ids: [Identifier], at node: NodeDescription, within remaining: Duration
    ) async throws(ClientError) -> [Identifier: Result<GroupDescription, ClientError>] {
        let request = ShareGroupDescribeRequest(groupIDs: ids)
        let response = try await send(request, to: .node(node.id), within: remaining).message
        return response.groups.reduce(into: [:]) { found, group in
            let members = group.members.map { member in
                let assignment = member.assignment.topicPartitions.flatMap { topic in
                    topic.partitions.map { TopicPartition(topic.topicName, $0) }
                }
                return GroupDescription.Member(
                    id: member.memberID, instanceID: nil, clientID: member.clientID,
                    host: member.clientHost, assignment: assignment.sorted(),
                    epoch: member.memberEpoch, target: nil, isUpgraded: nil)
            }
            let description = GroupDescription(
                id: group.groupID, isClassic: false, state: group.groupState,
                assignor: group.assignorName, epoch: group.groupEpoch,
                targetEpoch: group.assignmentEpoch, members: members.sorted { $0.id < $1.id },
                coordinator: node)
            found[group.groupID] = group.errorCode.result(description, message: group.errorMessage)
        }
    }

    /// Returns a share group's offsets for all partitions that it has read or is due to read.
    public func listShareGroupOffsets(
        _ id: Identifier
    ) async throws(ClientError) -> [TopicPartition: ShareOffset] {
        try await withShareGroupCoordinator(of: id, "reading offsets of share group \(id)") {
            node, remaining throws(ClientError) -> [TopicPartition: ShareOffset] in
            let found = try await shareOffsets([id], at: node, within: remaining)
            return try Self.onlyGroup(in: Array(found.values)).get()
        }
    }

    /// Returns the offsets of many share groups in one attempt, and omits the groups that need `listShareGroupOffsets`.
    public func listOffsets(
        ofShareGroups ids: [Identifier]
    ) async -> [Identifier: [TopicPartition: ShareOffset]] {
        await sendToCoordinators(of: ids, shareOffsets)
    }

    private func shareOffsets(
        _ ids: [Identifier], at node: NodeDescription, within remaining: Duration
    ) async throws(ClientError) -> [Identifier: Result<[TopicPartition: ShareOffset], ClientError>]
    {
        let request = DescribeShareGroupOffsetsRequest(
            groups: ids.map { .init(groupID: $0, topics: nil) })
        let response = try await send(request, to: .node(node.id), within: remaining).message
        return response.groups.reduce(into: [:]) { results, group in
            results[group.groupID] = Result { () throws(ClientError) in
                try Self.offsets(in: group)
            }
        }
    }

    private static func offsets(
        in group: DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseGroup
    ) throws(ClientError) -> [TopicPartition: ShareOffset] {
        try group.errorCode.check(group.errorMessage)
        var found: [TopicPartition: ShareOffset] = [:]
        for topic in group.topics {
            for entry in topic.partitions {
                try entry.errorCode.check(entry.errorMessage)
                found[TopicPartition(topic.topicName, entry.partitionIndex)] = ShareOffset(
                    start: entry.startOffset < 0 ? nil : Offset(entry.startOffset),
                    leaderEpoch: LeaderEpoch(entry.leaderEpoch),
                    lag: entry.lag < 0 ? nil : entry.lag)
            }
        }
        return found
    }

    /// Sets the start offsets of an empty share group. Returns a result for each partition, in ascending order.
    public func alterShareGroupOffsets(
        _ id: Identifier, _ offsets: [TopicPartition: Offset]
    ) async throws(ClientError) -> [(partition: TopicPartition, failure: ClientError?)] {
        guard !offsets.isEmpty else { return [] }
        typealias Request = AlterShareGroupOffsetsRequest
        var request = Request()
        request.groupID = id
        request.topics = ConsumerProtocol.byTopic(Array(offsets.keys)).map { topic, numbers in
            var entry = Request.AlterShareGroupOffsetsRequestTopic()
            entry.topicName = topic
            entry.partitions = numbers.map { number in
                Request.AlterShareGroupOffsetsRequestPartition(
                    partitionIndex: number,
                    startOffset: offsets[TopicPartition(topic, number)]?.rawValue ?? 0)
            }
            return entry
        }
        let preparedRequest = request
        let response = try await withShareGroupCoordinator(
            of: id, "setting offsets of share group \(id)"
        ) {
            node, remaining throws(ClientError) -> AlterShareGroupOffsetsResponse in
            let response = try await send(preparedRequest, to: .node(node.id), within: remaining)
                .message
            try response.errorCode.check(response.errorMessage)
            return response
        }
        return response.responses.flatMap { topic in
            topic.partitions.map {
                (
                    TopicPartition(topic.topicName, $0.partitionIndex),
                    Self.rejection($0.errorCode, $0.errorMessage)
                )
            }
        }.sorted { $0.partition < $1.partition }
    }

    /// Deletes an empty share group's offsets for these topics. Returns a result for each topic, sorted by name.
    public func deleteShareGroupOffsets(
        _ id: Identifier, of topics: [Identifier]
    ) async throws(ClientError) -> [(topic: Identifier, failure: ClientError?)] {
        var request = DeleteShareGroupOffsetsRequest()
        request.groupID = id
        request.topics = Set(topics).sorted().map { name in
            DeleteShareGroupOffsetsRequest.DeleteShareGroupOffsetsRequestTopic(topicName: name)
        }
        let preparedRequest = request
        let response = try await withShareGroupCoordinator(
            of: id, "deleting offsets of share group \(id)"
        ) {
            node, remaining throws(ClientError) -> DeleteShareGroupOffsetsResponse in
            let response = try await send(preparedRequest, to: .node(node.id), within: remaining)
                .message
            try response.errorCode.check(response.errorMessage)
            return response
        }
        return response.responses.map {
            ($0.topicName, Self.rejection($0.errorCode, $0.errorMessage))
        }
        .sorted { $0.topic < $1.topic }
    }

    /// Runs `body` against the group coordinator of a share group. An unsupported version is reported as share groups
    /// being disabled.
    private func withShareGroupCoordinator<R: Sendable>(
        of id: Identifier, _ operation: String,
        _ body: (_ node: NodeDescription, _ remaining: Duration) async throws(ClientError) -> R
    ) async throws(ClientError) -> R {
        do { return try await withCoordinator(of: id, operation, body) } catch {
            throw error.explainingDisabledShareGroups
        }
    }

    private static func rejection(_ code: ErrorCode, _ message: String?) -> ClientError? {
        code == .none ? nil : .rejected(code, message: message)
    }
}
