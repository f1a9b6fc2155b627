internal import Bytes
internal import LogStorage
internal import Metadata
internal import Model
internal import Replicas
internal import Replication
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Synchronization
internal import WireMessages

/// The handler for OffsetForLeaderEpoch (v2 to v4), which returns the end offset of a leader epoch. Followers and
/// consumers use it to detect log divergence (KIP-101, KIP-279).
///
/// - v2: adds the current leader epoch for fencing (KIP-320).
enum OffsetForLeaderEpochHandler {
    struct PartitionLookup: Sendable {
        let index: Int32
        let currentLeaderEpoch: LeaderEpoch
        let epoch: LeaderEpoch
    }

    struct PartitionLookupResult: Sendable {
        let index: Int32
        var error = ErrorCode.none
        var epoch = LeaderEpoch.none
        var end = Offset.none
    }

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: OffsetForLeaderEpochRequest = try scope.request()
        let shard = scope.shard
        let keys = request.topics.flatMap { topic in
            let id = shard.context.image.topicID(named: topic.topic)
            return topic.partitions.map { entry in id.map { PartitionKey($0, entry.partition) } }
        }
        let lookups = request.topics.flatMap { topic in
            topic.partitions.map {
                PartitionLookup(
                    index: $0.partition, currentLeaderEpoch: LeaderEpoch($0.currentLeaderEpoch),
                    epoch: LeaderEpoch($0.leaderEpoch))
            }
        }
        let results = Mutex(
            lookups.map { PartitionLookupResult(index: $0.index, error: .unknownTopicOrPartition) })
        let context = scope.context
        PartitionQuery.run(on: shard.replicaManager, keys) { replicaManager, key, position in
            let result = resolve(replicaManager, key, lookups[position])
            results.withLock { $0[position] = result }
        } finish: {
            context.respond(response(request, results.withLock { $0 }))
        }
    }

    private static func resolve(
        _ replicaManager: ReplicaManager, _ key: PartitionKey, _ lookup: PartitionLookup
    ) -> PartitionLookupResult {
        var result = PartitionLookupResult(index: lookup.index)
        guard let partition = replicaManager.partitions[key] else {
            result.error = replicaManager.missingPartitionResult(of: key).error
            return result
        }
        if let rejection = partition.validateEpochAndRole(
            currentLeaderEpoch: lookup.currentLeaderEpoch)
        {
            result.error = rejection.error
            return result
        }
        // The current epoch may have no records yet. Its end offset is the log end offset.
        if lookup.epoch == partition.leader?.leaderEpoch {
            result.epoch = lookup.epoch
            result.end = partition.log.logEndOffset
            return result
        }
        let end = partition.endOffset(of: lookup.epoch)
        result.epoch = end.epoch
        result.end = end.offset
        return result
    }

    private static func response(
        _ request: OffsetForLeaderEpochRequest, _ results: [PartitionLookupResult]
    ) -> OffsetForLeaderEpochResponse {
        var response = OffsetForLeaderEpochResponse()
        var next = results.makeIterator()
        for topic in request.topics {
            var entry = OffsetForLeaderEpochResponse.OffsetForLeaderTopicResult(topic: topic.topic)
            for _ in topic.partitions {
                guard let result = next.next() else { break }
                entry.partitions.append(
                    .init(
                        errorCode: result.error, partition: result.index,
                        leaderEpoch: result.epoch.rawValue, endOffset: result.end.rawValue))
            }
            response.topics.append(entry)
        }
        return response
    }
}
