internal import Bytes
internal import Metadata
internal import Model
internal import Ports
internal import Replicas
internal import Replication
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for DeleteRecords (v0 to v2), which advances the log start offset of partitions (KIP-107). It responds
/// when all live replicas have advanced theirs or when the request times out. A topic with
/// `deletion.protection.enable` rejects the request with POLICY_VIOLATION.
enum DeleteRecordsHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: DeleteRecordsRequest = try scope.request()
        let shard = scope.shard
        let context = scope.context
        let count = request.topics.reduce(0) { $0 + $1.partitions.count }
        let operation = DeleteRecordsOperation(count: count) { outcomes in
            context.respond(response(request, outcomes))
        }
        let bound = LoopBound(operation, on: shard.context.loop)
        var parts: [DeleteRecordsPartition] = []
        var rejected: [(Int, DeleteRecordsResult)] = []
        var index = 0
        for topic in request.topics {
            let isInternal = InternalTopics.contains(topic.name)
            let id = shard.context.image.topicID(named: topic.name)
            let isProtected = shard.context.image.isProtectedFromDeletion(topic.name)
            for partition in topic.partitions {
                defer { index += 1 }
                guard !isProtected else {
                    rejected.append((index, DeleteRecordsResult(error: .policyViolation)))
                    continue
                }
                guard let id, !isInternal else {
                    let error =
                        isInternal ? ErrorCode.invalidTopicException : .unknownTopicOrPartition
                    rejected.append((index, DeleteRecordsResult(error: error)))
                    continue
                }
                parts.append(
                    DeleteRecordsPartition(
                        index: index, key: PartitionKey(id, partition.partitionIndex),
                        offset: Offset(partition.offset)))
            }
        }
        let deadline = shard.context.loop.now + .milliseconds(max(Int64(request.timeoutMs), 0))
        for (owner, parts) in shard.context.node.byShard(parts, \.key) {
            shard.peers[owner].run {
                $0.replicaManager.deleteRecords(parts, until: deadline, for: bound)
            }
        }
        for (index, outcome) in rejected { operation.record(index, outcome) }
    }

    private static func response(
        _ request: DeleteRecordsRequest, _ outcomes: [DeleteRecordsResult]
    ) -> DeleteRecordsResponse {
        var response = DeleteRecordsResponse()
        var next = outcomes.makeIterator()
        for topic in request.topics {
            var entry = DeleteRecordsResponse.DeleteRecordsTopicResult(name: topic.name)
            for partition in topic.partitions {
                guard let outcome = next.next() else { break }
                entry.partitions.append(
                    .init(
                        partitionIndex: partition.partitionIndex,
                        lowWatermark: outcome.lowWatermark.rawValue, errorCode: outcome.error))
            }
            response.topics.append(entry)
        }
        return response
    }
}
