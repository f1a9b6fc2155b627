internal import Bytes
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import Replication
internal import Synchronization
internal import WireMessages

/// The handler for ListOffsets (v1 to v11), which looks up offsets by timestamp (KIP-79). Tiered storage is not
/// supported, so the earliest local offset is the log start offset and the tiered offsets are unknown.
///
/// - v2: adds the isolation level.
/// - v4: adds the current leader epoch for fencing and returns the offset's leader epoch (KIP-320).
/// - v5: returns OFFSET_NOT_AVAILABLE while a new leader's high watermark may be stale (KIP-207).
/// - v7: can look up the record with the largest timestamp (KIP-734).
/// - v8: can look up the earliest local offset (KIP-405).
/// - v9: can look up the latest tiered offset (KIP-1005).
/// - v11: can look up the earliest offset that is pending upload (KIP-1023).
enum ListOffsetsHandler {
    /// The negative timestamp values that select a special offset.
    enum SpecialTimestamp {
        static let latest: Int64 = -1
        static let earliest: Int64 = -2
        static let maxTimestamp: Int64 = -3
        static let earliestLocal: Int64 = -4
        static let latestTiered: Int64 = -5
        static let earliestPendingUpload: Int64 = -6

        /// Returns the first request version that supports `timestamp`, or nil if no version does.
        static func firstVersion(of timestamp: Int64) -> Int16? {
            switch timestamp {
            case latest, earliest, 0...: 0
            case maxTimestamp: 7
            case earliestLocal: 8
            case latestTiered: 9
            case earliestPendingUpload: 11
            default: nil
            }
        }
    }

    struct PartitionLookup: Sendable {
        let index: Int32
        let timestamp: Int64
        let currentLeaderEpoch: LeaderEpoch
        let reader: FetchClient
        let version: Int16
        /// Whether the request names this partition more than once, which Kafka rejects.
        var isDuplicate = false
        /// The offset from which a search by timestamp continues.
        var searchStart = Offset.zero
    }

    /// The number of large batches that one loop may have waiting for a search on a background thread.
    static let backgroundSearchesMax = 64

    struct PartitionLookupResult: Sendable {
        let index: Int32
        var error = ErrorCode.none
        var timestamp: Int64 = -1
        var offset: Int64 = -1
        var epoch: Int32 = -1
    }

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
        var items: [PartitionQuery<PartitionLookup, PartitionLookupResult>.Item] = []
        let duplicates = duplicates(in: request)
        for topic in request.topics {
            let id = shard.image.topicID(named: topic.name)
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
        PartitionQuery.run(on: shard, items, readsHighWatermark: !reader.isFollower) { lookup in
            PartitionLookupResult(
                index: lookup.index,
                error: lookup.isDuplicate ? .invalidRequest : .unknownTopicOrPartition)
        } asyncHandler: { shard, key, lookup, reply in
            resolve(shard, key, lookup, reply: reply)
        } finish: { results in
            context.respond(response(request, version, results))
        }
    }

    private static func duplicates(in request: ListOffsetsRequest) -> Set<TopicPartition> {
        var seen: Set<TopicPartition> = []
        var duplicates: Set<TopicPartition> = []
        for topic in request.topics {
            for partition in topic.partitions {
                let name = TopicPartition(topic.name, partition.partitionIndex)
                if !seen.insert(name).inserted { duplicates.insert(name) }
            }
        }
        return duplicates
    }

    /// Replies for a partition of this loop. A batch that is too large to decompress on the loop is searched on the
    /// background thread of its log directory.
    private static func resolve(
        _ shard: Shard, _ key: PartitionKey, _ lookup: PartitionLookup,
        reply: @escaping (PartitionLookupResult) -> Void
    ) {
        var large: BatchTimestampSearch?
        let lookupResult = resolve(shard, key, lookup, large: &large)
        guard let large, let partition = shard.partitions[key] else { return reply(lookupResult) }
        guard shard.backgroundSearches < backgroundSearchesMax else {
            return reply(PartitionLookupResult(index: lookup.index, error: .leaderNotAvailable))
        }
        shard.backgroundSearches += 1
        let (node, epoch) = (shard.node, partition.assigned.leaderEpoch)
        let resume = LoopBound((shard: shard, reply: reply), on: shard.loop)
        partition.directory.background.perform {
            let result = node.largeDecompression.withLock { _ in
                Result { () throws(LogError) in try large.run() }
            }
            resume.post { state in
                let (shard, reply) = state
                shard.backgroundSearches -= 1
                var lookupResult = PartitionLookupResult(index: lookup.index)
                // The log may have been truncated since the batch was read.
                guard let partition = shard.partitions[key], partition.assigned.leaderEpoch == epoch
                else {
                    return reply(
                        PartitionLookupResult(index: lookup.index, error: .notLeaderOrFollower))
                }
                switch result {
                case .failure(let error): lookupResult.error = partition.errorCode(reading: error)
                case .success(let found?): setResult(found, of: partition, lookup, &lookupResult)
                case .success(nil):
                    var next = lookup
                    next.searchStart = large.nextOffset
                    return Self.resolve(shard, key, next, reply: reply)
                }
                reply(lookupResult)
            }
        }
    }

    private static func response(
        _ request: ListOffsetsRequest, _ version: Int16, _ results: [PartitionLookupResult]
    ) -> ListOffsetsResponse {
        var response = ListOffsetsResponse()
        var next = results.makeIterator()
        for topic in request.topics {
            var entry = ListOffsetsResponse.ListOffsetsTopicResponse()
            entry.name = topic.name
            for _ in topic.partitions {
                guard let lookupResult = next.next() else { break }
                var partition = ListOffsetsResponse.ListOffsetsPartitionResponse()
                partition.partitionIndex = lookupResult.index
                partition.errorCode = lookupResult.error
                partition.timestamp = lookupResult.timestamp
                partition.offset = lookupResult.offset
                if version >= 4 { partition.leaderEpoch = lookupResult.epoch }
                entry.partitions.append(partition)
            }
            response.topics.append(entry)
        }
        return response
    }

    /// Looks up the offset in a partition that this event loop owns.
    ///
    /// - Parameter large: Set if a search by timestamp stopped at a large batch. The result is then incomplete.
    static func resolve(
        _ shard: Shard, _ key: PartitionKey, _ lookup: PartitionLookup,
        large: inout BatchTimestampSearch?
    ) -> PartitionLookupResult {
        var lookupResult = PartitionLookupResult(index: lookup.index)
        guard let first = SpecialTimestamp.firstVersion(of: lookup.timestamp),
            lookup.version >= first
        else {
            lookupResult.error = .unsupportedVersion
            return lookupResult
        }
        guard let partition = shard.partitions[key] else {
            lookupResult.error = shard.missingPartitionResult(of: key).error
            return lookupResult
        }
        let rejection = partition.rejection(
            currentLeaderEpoch: lookup.currentLeaderEpoch, to: lookup.reader)
        if let rejection {
            lookupResult.error = rejection.error
            return lookupResult
        }
        let readsFiles = lookup.timestamp >= 0 || lookup.timestamp == SpecialTimestamp.maxTimestamp
        guard !readsFiles || shard.descriptors.mayOpenFiles() else {
            // librdkafka retries after LEADER_NOT_AVAILABLE but not after KAFKA_STORAGE_ERROR.
            lookupResult.error = .leaderNotAvailable
            return lookupResult
        }
        do throws(LogError) {
            large = try findOffset(in: partition, lookup, &lookupResult)
        } catch {
            lookupResult.error = partition.errorCode(reading: error)
        }
        return lookupResult
    }

    private static func findOffset(
        in partition: Partition, _ lookup: PartitionLookup,
        _ lookupResult: inout PartitionLookupResult
    ) throws(LogError) -> BatchTimestampSearch? {
        let log = partition.log
        switch lookup.timestamp {
        case SpecialTimestamp.latest:
            if let unavailable = unavailability(of: partition, lookup) {
                lookupResult.error = unavailable
                return nil
            }
            setResult(partition.readableEnd(for: lookup.reader), of: partition, &lookupResult)
            lookupResult.epoch = partition.leader?.leaderEpoch.rawValue ?? -1
        case SpecialTimestamp.earliest, SpecialTimestamp.earliestLocal:
            setResult(log.logStartOffset, of: partition, &lookupResult)
        case SpecialTimestamp.latestTiered, SpecialTimestamp.earliestPendingUpload:
            // Tiered storage is not supported, so the offset stays -1.
            break
        case SpecialTimestamp.maxTimestamp, 0...:
            let target =
                lookup.timestamp >= 0 ? Timestamp(lookup.timestamp) : log.largestTimestamp
            var result = TimestampSearch.finished(nil)
            if let target {
                result = try log.search(
                    target, from: lookup.searchStart,
                    decompressedMax: OffloadedValidationQueue.inlineDecompressedBytesMax)
            }
            switch result {
            case .finished(let found): setResult(found, of: partition, lookup, &lookupResult)
            case .largeBatch(let search): return search
            }
        default:
            lookupResult.error = .unsupportedVersion
        }
        return nil
    }

    /// Returns a retriable error while a new leader's high watermark may be lower than one that clients have already
    /// seen. Until then the leader cannot report the latest offset or that no record matches (KIP-207).
    private static func unavailability(of partition: Partition, _ lookup: PartitionLookup)
        -> ErrorCode?
    {
        let isCurrent =
            lookup.reader.isFollower || partition.leader?.isHighWatermarkCurrent ?? true
        return isCurrent ? nil : lookup.version >= 5 ? .offsetNotAvailable : .leaderNotAvailable
    }

    private static func setResult(
        _ found: TimestampOffset?, of partition: Partition, _ lookup: PartitionLookup,
        _ lookupResult: inout PartitionLookupResult
    ) {
        guard let found, found.offset < partition.readableEnd(for: lookup.reader) else {
            lookupResult.error = unavailability(of: partition, lookup) ?? .none
            return
        }
        lookupResult.timestamp = found.timestamp.rawValue
        setResult(found.offset, of: partition, &lookupResult)
    }

    private static func setResult(
        _ offset: Offset, of partition: Partition, _ lookupResult: inout PartitionLookupResult
    ) {
        lookupResult.offset = offset.rawValue
        lookupResult.epoch = (partition.log.epoch(at: offset) ?? .none).rawValue
    }
}
