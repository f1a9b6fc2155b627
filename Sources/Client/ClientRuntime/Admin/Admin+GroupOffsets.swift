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
        try await retrying("reading offsets of group \(group)") { limit throws(ClientError) in
            try await attempt {
                $0.committedOffsets(
                    of: group, partitions: partitions, requireStable: requireStable, within: limit,
                    then: $1)
            }
        }
    }

    /// Sets the committed offsets of an empty group. Returns a result for each partition.
    public func alterGroupOffsets(
        _ group: Identifier, _ offsets: [TopicPartition: CommittedOffset]
    ) async throws(ClientError) -> [(partition: TopicPartition, failure: ClientError?)] {
        guard !offsets.isEmpty else { return [] }
        let moved: [ErrorCode] = [
            .notCoordinator, .coordinatorNotAvailable, .coordinatorLoadInProgress,
        ]
        return try await retrying("setting offsets of group \(group)") {
            limit throws(ClientError) in
            let results = try await attempt {
                $0.commitOffsets(
                    offsets, as: ConsumerGroupMetadata(groupID: group), within: limit, then: $1)
            }
            for case (_, .rejected(let code, _)?) in results where moved.contains(code) {
                try code.check()
            }
            return results
        }
    }

    /// Deletes a group's committed offsets for partitions that no member consumes. Returns a result for each partition.
    public func deleteGroupOffsets(
        _ group: Identifier, of partitions: [TopicPartition]
    ) async throws(ClientError) -> [(partition: TopicPartition, failure: ClientError?)] {
        let request = OffsetDeleteRequest(
            groupID: group,
            topics: ConsumerProtocol.byTopic(partitions).map { topic, numbers in
                .init(name: topic, partitions: numbers.map { .init(partitionIndex: $0) })
            })
        let response = try await withCoordinator(of: group, "deleting offsets of group \(group)") {
            node, remaining throws(ClientError) -> OffsetDeleteResponse in
            let response = try await send(request, to: .node(node.id), within: remaining)
                .message
            try response.errorCode.check()
            return response
        }
        return response.topics.flatMap { topic in
            topic.partitions.map {
                (TopicPartition(topic.name, $0.partitionIndex), $0.errorCode.result(()).error)
            }
        }.sorted { $0.partition < $1.partition }
    }

}
