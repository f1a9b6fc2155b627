public import ClientCore
public import Model
internal import Wire
internal import WireMessages

extension Admin {
    /// Deletes records by advancing each partition's log start offset to `before`, or to the high watermark if `before`
    /// is -1 (KIP-107). Returns each partition's low watermark (the lowest log start offset among its replicas) or
    /// error, in input order.
    public func deleteRecords(
        _ requested: [(partition: TopicPartition, before: Offset)]
    ) async throws(ClientError)
        -> [(partition: TopicPartition, result: Result<Offset, ClientError>)]
    {
        let limit = configuration.operationTimeout
        let found = try await withLeaders(of: requested.map(\.partition)) { node, partitions in
            let nodePartitions = requested.filter { partitions.contains($0.partition) }
            return await delete(nodePartitions, at: node, within: limit)
        }
        return requested.map { item in
            (
                item.partition,
                found[item.partition] ?? .failure(.rejected(.leaderNotAvailable, message: nil))
            )
        }
    }

    private func delete(
        _ requested: [(partition: TopicPartition, before: Offset)], at node: BrokerID,
        within limit: Duration
    ) async -> [TopicPartition: Result<Offset, ClientError>] {
        var request = DeleteRecordsRequest()
        request.timeoutMs = Self.serverTimeout(limit)
        for item in requested {
            var entry = DeleteRecordsRequest.DeleteRecordsPartition()
            entry.partitionIndex = item.partition.partition
            entry.offset = item.before.rawValue
            if request.topics.last?.name != item.partition.topic {
                var topic = DeleteRecordsRequest.DeleteRecordsTopic()
                topic.name = item.partition.topic
                request.topics.append(topic)
            }
            request.topics[request.topics.count - 1].partitions.append(entry)
        }
        var found: [TopicPartition: Result<Offset, ClientError>] = [:]
        do {
            let response = try await send(request, to: .node(node), within: limit).message
            for topic in response.topics {
                for result in topic.partitions {
                    found[TopicPartition(topic.name, result.partitionIndex)] =
                        result.errorCode == .none
                        ? .success(Offset(result.lowWatermark))
                        : .failure(.rejected(result.errorCode, message: nil))
                }
            }
        } catch {
            for item in requested { found[item.partition] = .failure(error) }
        }
        return found
    }
}
