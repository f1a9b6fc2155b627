internal import Bytes
internal import Metadata
internal import Model
internal import Replicas
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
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
        let reader: FetchClient =
            request.replicaID >= 0
            ? .follower(BrokerID(request.replicaID), .none)
            : .consumer(
                readCommitted: request.isolationLevel == 1,
                // Debugging tools (replica ID -2) may query any replica. Consumers must query the leader.
                at: request.replicaID == -2
                    ? ClientLocation(
                        rack: "", listener: scope.context.listener.name, isTool: true) : nil)
        var items: [PartitionQuery<PartitionLookup, PartitionLookupResult>.KeyedQuery] = []
        let duplicates = duplicates(in: request)
        for topic in request.topics {
            let id = shard.context.image.topicID(named: topic.name)
            for partition in topic.partitions {
                var lookup = PartitionLookup(
                    index: partition.partitionIndex, timestamp: partition.timestamp,
                    currentLeaderEpoch: LeaderEpoch(partition.currentLeaderEpoch), reader: reader,
                    version: version)
                lookup.isDuplicate = duplicates.contains(
                    TopicPartition(topic.name, partition.partitionIndex))
                let key = id.map { PartitionKey($0, partition.partitionIndex) }
                items.append(.init(key: lookup.isDuplicate ? nil : key, query: lookup))
            }
        }
        let context = scope.context
        PartitionQuery.run(on: shard.replicaManager, items, readsHighWatermark: !reader.isFollower)
        { lookup in
            PartitionLookupResult(
                index: lookup.index,
                error: lookup.isDuplicate
                    ? .invalidRequest
                    : (lookup.isSupported ? .unknownTopicOrPartition : .unsupportedVersion))
        } asyncHandler: { replicaManager, key, lookup, reply in
            OffsetLookup.resolve(replicaManager, key, lookup, reply: reply)
        } finish: { results in
            let queries = firstRecordQueries(request, items.map(\.key), results)
            FirstRecordLookup.run(on: shard.replicaManager, queries.map(\.query)) { records in
                let byIndex = Dictionary(uniqueKeysWithValues: zip(queries.map(\.index), records))
                context.respond(response(request, version, results, byIndex))
            }
        }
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
        response.topics = response.topics.partitionMap(\.name, \.partitions, \.partitionIndex)
        return response
    }
}
