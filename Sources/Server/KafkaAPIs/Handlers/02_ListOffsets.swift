internal import Bytes
internal import Metadata
internal import Model
internal import Replicas
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Synchronization
internal import Wire
internal import WireMessages

/// The handler for ListOffsets (v1 to v11), which looks up offsets by timestamp (KIP-79).
///
/// - v2: adds the isolation level.
/// - v4: adds the current leader epoch for fencing and returns the offset's leader epoch (KIP-320).
/// - v5: returns OFFSET_NOT_AVAILABLE while a new leader's high watermark may be stale (KIP-207).
/// - v7: can look up the record with the largest timestamp (KIP-734).
/// - v8: can look up the earliest local offset (KIP-405).
/// - v9: can look up the latest tiered offset (KIP-1005).
/// - v11: can look up the earliest offset that is pending upload (KIP-1023).
///
/// From v6, a partition's extension field can request the timestamps at given offsets (`FirstRecordLookup`).
enum ListOffsetsHandler {
    private typealias PartitionLookup = OffsetLookup.PartitionLookup
    private typealias PartitionLookupResult = OffsetLookup.PartitionLookupResult

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: ListOffsetsRequest = try scope.request()
        let shard = scope.shard
        let version = scope.context.version
        let isDistinct = request.topics.hasDistinctPartitions(topic: \.name) {
            $0.partitions.map(\.partitionIndex)
        }
        let duplicates = isDistinct ? [] : duplicates(in: request)
        let reader = reader(of: request, scope)
        var (keys, lookups): ([PartitionKey?], [PartitionLookup]) = ([], [])
        for topic in request.topics {
            let id = shard.context.image.topicID(named: topic.name)
            for partition in topic.partitions {
                let index = partition.partitionIndex
                var lookup = PartitionLookup(
                    index: index, timestamp: partition.timestamp,
                    currentLeaderEpoch: LeaderEpoch(partition.currentLeaderEpoch), reader: reader,
                    version: version)
                lookup.isDuplicate =
                    !isDistinct && duplicates.contains(TopicPartition(topic.name, index))
                keys.append(lookup.isDuplicate ? nil : id.map { PartitionKey($0, index) })
                lookups.append(lookup)
            }
        }
        let context = scope.context
        let results = Mutex(lookups.map(resultWithoutPartition))
        PartitionQuery.run(on: shard.replicaManager, keys, readsHighWatermark: !reader.isFollower) {
            [lookups] replicaManager, key, position, done in
            OffsetLookup.resolve(replicaManager, key, lookups[position]) { result in
                results.withLock { $0[position] = result }
                done()
            }
        } finish: { [keys] in
            let results = results.withLock { $0 }
            let queries = firstRecordQueries(request, keys, results)
            FirstRecordLookup.run(on: shard.replicaManager, queries.map(\.query)) { records in
                let byIndex = Dictionary(uniqueKeysWithValues: zip(queries.map(\.index), records))
                var response = response(request, version, results, byIndex)
                if !isDistinct || response.topics.contains(where: \.partitions.isEmpty) {
                    response.topics = response.topics.partitionMap(
                        \.name, \.partitions, \.partitionIndex)
                }
                context.respond(response)
            }
        }
    }

    private static func reader(of request: ListOffsetsRequest, _ scope: RequestScope) -> FetchClient
    {
        guard request.replicaID < 0 else { return .follower(BrokerID(request.replicaID), .none) }
        // Debugging tools (replica ID -2) may query any replica. Consumers must query the leader.
        let location =
            request.replicaID == -2
            ? ClientLocation(rack: "", listener: scope.context.listener.name, isTool: true) : nil
        return .consumer(readCommitted: request.isolationLevel == 1, at: location)
    }

    /// Returns the result of a lookup that reaches no partition.
    private static func resultWithoutPartition(_ lookup: PartitionLookup) -> PartitionLookupResult {
        PartitionLookupResult(
            index: lookup.index,
            error: lookup.isDuplicate
                ? .invalidRequest
                : (lookup.isSupported ? .unknownTopicOrPartition : .unsupportedVersion))
    }

    /// Returns the timestamp lookups in the extension fields, each with the position of its partition in the
    /// request. Only a successful lookup of the latest offset can have one.
    private static func firstRecordQueries(
        _ request: ListOffsetsRequest, _ keys: [PartitionKey?], _ results: [PartitionLookupResult]
    ) -> [(index: Int, query: FirstRecordLookup.Query)] {
        var queries: [(index: Int, query: FirstRecordLookup.Query)] = []
        var remaining = FirstRecordLookup.offsetsMax
        for (index, partition) in request.topics.lazy.flatMap(\.partitions).enumerated() {
            guard let requested = partition.firstRecordOffsets,
                partition.timestamp == OffsetLookup.SpecialTimestamp.latest,
                results[index].error == .none, let key = keys[index]
            else { continue }
            let offsets = requested.prefix(remaining).map { Offset($0) }
            if offsets.isEmpty { continue }
            remaining -= offsets.count
            queries.append(
                (index, .init(key: key, offsets: offsets, end: Offset(results[index].offset))))
        }
        return queries
    }

    private static func duplicates(in request: ListOffsetsRequest) -> Set<TopicPartition> {
        var uniquePartitions: Set<TopicPartition> = []
        var duplicates: Set<TopicPartition> = []
        for topic in request.topics {
            for partition in topic.partitions {
                let name = TopicPartition(topic.name, partition.partitionIndex)
                if !uniquePartitions.insert(name).inserted { duplicates.insert(name) }
            }
        }
        return duplicates
    }

    private static func response(
        _ request: ListOffsetsRequest, _ version: Int16, _ results: [PartitionLookupResult],
        _ firstRecords: [Int: [FirstRecord]]
    ) -> ListOffsetsResponse {
        var response = ListOffsetsResponse()
        var next = results.enumerated().makeIterator()
        for topic in request.topics {
            var entry = ListOffsetsResponse.ListOffsetsTopicResponse(name: topic.name)
            entry.partitions.reserveCapacity(topic.partitions.count)
            for _ in topic.partitions {
                guard let (index, lookupResult) = next.next() else { break }
                var partition = ListOffsetsResponse.ListOffsetsPartitionResponse(
                    partitionIndex: lookupResult.index, errorCode: lookupResult.error,
                    timestamp: lookupResult.timestamp, offset: lookupResult.offset)
                if version >= 4 { partition.leaderEpoch = lookupResult.epoch }
                partition.firstRecordTimestamps = firstRecords[index]?.map(\.encoded)
                entry.partitions.append(partition)
            }
            response.topics.append(entry)
        }
        return response
    }
}
