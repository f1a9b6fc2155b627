public import ClientCore
public import Model
internal import Wire
internal import WireMessages

extension Admin {
    /// Returns a group's committed offsets for these partitions, or for all partitions if nil. Partitions without a
    /// committed offset are omitted.
    public func listGroupOffsets(
        _ group: Identifier, of partitions: [TopicPartition]? = nil, requireStable: Bool = false
    ) async throws(ClientError) -> [TopicPartition: CommittedOffset] {
        var requested = OffsetFetchRequest.OffsetFetchRequestGroup()
        requested.groupID = group
        requested.topics = partitions.map(OffsetFetchRequest.topics(of:))
        var request = OffsetFetchRequest()
        request.groups = [requested]
        request.requireStable = requireStable
        let preparedRequest = request
        let response = try await withCoordinator(of: group, "reading offsets of group \(group)") {
            node, remaining throws(ClientError) -> OffsetFetchResponse.OffsetFetchResponseGroup in
            let response = try await send(
                preparedRequest, to: .node(node.id), versions: 8...9, within: remaining
            )
            .message
            guard let found = response.groups.first else {
                throw .rejected(.unknownServerError, message: "The response contains no group.")
            }
            try found.errorCode.check()
            for topic in found.topics {
                for entry in topic.partitions { try entry.errorCode.check() }
            }
            return found
        }
        return CommittedOffset.byPartition(response)
    }

    /// Sets the committed offsets of an empty group. Returns a result for each partition.
    public func alterGroupOffsets(
        _ group: Identifier, _ offsets: [TopicPartition: CommittedOffset]
    ) async throws(ClientError) -> [(partition: TopicPartition, failure: ClientError?)] {
        guard !offsets.isEmpty else { return [] }
        var request = OffsetCommitRequest()
        request.groupID = group
        request.topics = OffsetCommitRequest.topics(of: offsets)
        let preparedRequest = request
        let response = try await withCoordinator(of: group, "setting offsets of group \(group)") {
            node, remaining throws(ClientError) -> OffsetCommitResponse in
            let response = try await send(
                preparedRequest, to: .node(node.id), versions: 2...9, within: remaining
            )
            .message
            try Self.checkCoordinator(
                response.topics.flatMap { $0.partitions.map(\.errorCode) })
            return response
        }
        return response.topics.flatMap { topic in
            topic.partitions.map {
                (TopicPartition(topic.name, $0.partitionIndex), Self.failure($0.errorCode))
            }
        }.sorted { $0.partition < $1.partition }
    }

    /// Deletes a group's committed offsets for partitions that no member consumes. Returns a result for each partition.
    public func deleteGroupOffsets(
        _ group: Identifier, of partitions: [TopicPartition]
    ) async throws(ClientError) -> [(partition: TopicPartition, failure: ClientError?)] {
        var request = OffsetDeleteRequest()
        request.groupID = group
        request.topics = ConsumerProtocol.byTopic(partitions).map { topic, numbers in
            var entry = OffsetDeleteRequest.OffsetDeleteRequestTopic()
            entry.name = topic
            entry.partitions = numbers.map { number in
                var partition = OffsetDeleteRequest.OffsetDeleteRequestPartition()
                partition.partitionIndex = number
                return partition
            }
            return entry
        }
        let preparedRequest = request
        let response = try await withCoordinator(of: group, "deleting offsets of group \(group)") {
            node, remaining throws(ClientError) -> OffsetDeleteResponse in
            let response = try await send(preparedRequest, to: .node(node.id), within: remaining)
                .message
            try response.errorCode.check()
            return response
        }
        return response.topics.flatMap { topic in
            topic.partitions.map {
                (TopicPartition(topic.name, $0.partitionIndex), Self.failure($0.errorCode))
            }
        }.sorted { $0.partition < $1.partition }
    }

    private static func failure(_ code: ErrorCode) -> ClientError? {
        code == .none ? nil : .rejected(code, message: nil)
    }

    /// Throws a retriable error if any code indicates that the coordinator has moved, is unavailable or is loading.
    private static func checkCoordinator(_ codes: [ErrorCode]) throws(ClientError) {
        let moved: [ErrorCode] = [
            .notCoordinator, .coordinatorNotAvailable, .coordinatorLoadInProgress,
        ]
        for code in codes where moved.contains(code) { try code.check() }
    }
}
