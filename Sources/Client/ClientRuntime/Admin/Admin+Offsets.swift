public import ClientCore
public import Model
internal import Wire
internal import WireMessages

extension Admin {
    /// Looks up offsets at the partition leaders. Returns one result per partition, in input order. A partition fails
    /// if it has no leader or its leader returns an error.
    public func listOffsets(
        _ requested: [(partition: TopicPartition, spec: OffsetSpec)],
        isolation: IsolationLevel = .readUncommitted
    ) async throws(ClientError)
        -> [(partition: TopicPartition, result: Result<ListedOffset, ClientError>)]
    {
        guard !requested.isEmpty else { return [] }
        let limit = configuration.operationTimeout
        let found = try await withLeaders(of: requested.map(\.partition)) { node, partitions in
            let nodePartitions = requested.filter { partitions.contains($0.partition) }
            return await requestOffsets(node, nodePartitions, isolation: isolation, within: limit)
        }
        return requested.map { item in
            (
                item.partition,
                found[item.partition] ?? .failure(.rejected(.leaderNotAvailable, message: nil))
            )
        }
    }

    private func requestOffsets(
        _ node: BrokerID, _ requested: [(partition: TopicPartition, spec: OffsetSpec)],
        isolation: IsolationLevel, within limit: Duration
    ) async -> [TopicPartition: Result<ListedOffset, ClientError>] {
        var found: [TopicPartition: Result<ListedOffset, ClientError>] = [:]
        var request = ListOffsetsRequest()
        request.replicaID = -1
        request.isolationLevel = isolation.rawValue
        request.timeoutMs = Self.serverTimeout(limit)
        for item in requested {
            var entry = ListOffsetsRequest.ListOffsetsPartition()
            entry.partitionIndex = item.partition.partition
            entry.timestamp = item.spec.wireValue
            if let at = request.topics.firstIndex(where: { $0.name == item.partition.topic }) {
                request.topics[at].partitions.append(entry)
            } else {
                var topic = ListOffsetsRequest.ListOffsetsTopic()
                topic.name = item.partition.topic
                topic.partitions = [entry]
                request.topics.append(topic)
            }
        }
        let minimumVersion = requested.map(\.spec.firstVersion).max() ?? 1
        do {
            let response = try await send(
                request, to: .node(node),
                versions: minimumVersion...ListOffsetsRequest.validVersions.upperBound,
                within: limit
            ).message
            for topic in response.topics {
                for result in topic.partitions {
                    let partition = TopicPartition(topic.name, result.partitionIndex)
                    guard result.errorCode == .none else {
                        found[partition] = .failure(.rejected(result.errorCode, message: nil))
                        continue
                    }
                    found[partition] = .success(
                        ListedOffset(
                            offset: Offset(result.offset), timestamp: Timestamp(result.timestamp),
                            leaderEpoch: LeaderEpoch(result.leaderEpoch)))
                }
            }
        } catch {
            for item in requested { found[item.partition] = .failure(error) }
        }
        return found
    }
}
