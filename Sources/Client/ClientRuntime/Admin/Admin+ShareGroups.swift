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
        let request = ShareGroupDescribeRequest(groupIDs: [id])
        return try await withShareGroupCoordinator(of: id, "describing share group \(id)") {
            node, remaining throws(ClientError) -> GroupDescription in
            let response = try await send(request, to: .node(node.id), within: remaining)
                .message
            let group = try Self.onlyGroup(in: response.groups)
            try group.errorCode.check(group.errorMessage)
            let members = group.members.map { member in
                let assignment = member.assignment.topicPartitions.flatMap { topic in
                    topic.partitions.map { TopicPartition(topic.topicName, $0) }
                }
                return GroupDescription.Member(
                    id: member.memberID, instanceID: nil, clientID: member.clientID,
                    host: member.clientHost, assignment: assignment.sorted(),
                    epoch: member.memberEpoch, target: nil, isUpgraded: nil)
            }
            return GroupDescription(
                id: id, isClassic: false, state: group.groupState, assignor: group.assignorName,
                epoch: group.groupEpoch, targetEpoch: group.assignmentEpoch,
                members: members.sorted { $0.id < $1.id }, coordinator: node)
        }
    }

    /// Returns a share group's offsets for all partitions that it has read or is due to read.
    public func listShareGroupOffsets(
        _ id: Identifier
    ) async throws(ClientError) -> [TopicPartition: ShareOffset] {
        var requested = DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestGroup()
        requested.groupID = id
        requested.topics = nil
        let request = DescribeShareGroupOffsetsRequest(groups: [requested])
        return try await withShareGroupCoordinator(of: id, "reading offsets of share group \(id)") {
            node, remaining throws(ClientError) -> [TopicPartition: ShareOffset] in
            let response = try await send(request, to: .node(node.id), within: remaining)
                .message
            let group = try Self.onlyGroup(in: response.groups)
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
