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
    enum Position {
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

    struct Question: Sendable {
        let index: Int32
        let timestamp: Int64
        let currentLeaderEpoch: LeaderEpoch
        let reader: FetchReader
        let version: Int16
        /// Whether the request names this partition more than once, which Kafka rejects.
        var isDuplicate = false
        /// The offset from which a search by timestamp continues.
        var searchStart = Offset.zero
    }

    /// The number of large batches that one loop may have waiting for a search on a background thread.
    static let backgroundSearchesMax = 64

    struct Answer: Sendable {
        let index: Int32
        var error = ErrorCode.none
        var timestamp: Int64 = -1
        var offset: Int64 = -1
        var epoch: Int32 = -1
    }

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: ListOffsetsRequest = try scope.request()
        let shard = scope.shard
        let version = scope.exchange.version
        let reader: FetchReader =
            request.replicaID >= 0
            ? .follower(BrokerID(request.replicaID), .none)
            : .consumer(
                readCommitted: request.isolationLevel == 1,
                // Debugging tools (replica ID -2) may query any replica. Consumers must query the leader.
                at: request.replicaID == -2
                    ? ClientPlace(
                        rack: "", listener: scope.exchange.listener.name, isTool: true) : nil)
        var items: [PartitionQuery<Question, Answer>.Item] = []
        let duplicates = duplicates(in: request)
        for topic in request.topics {
            let id = shard.image.topicID(named: topic.name)
            for partition in topic.partitions {
                var question = Question(
                    index: partition.partitionIndex, timestamp: partition.timestamp,
                    currentLeaderEpoch: LeaderEpoch(partition.currentLeaderEpoch), reader: reader,
                    version: version)
                question.isDuplicate = duplicates.contains(
                    TopicPartition(topic.name, partition.partitionIndex))
                let key = id.map { PartitionKey($0, partition.partitionIndex) }
                items.append(.init(key: question.isDuplicate ? nil : key, question: question))
            }
        }
        let exchange = scope.exchange
        PartitionQuery.run(on: shard, items, readsHighWatermark: !reader.isFollower) { question in
            Answer(
                index: question.index,
                error: question.isDuplicate ? .invalidRequest : .unknownTopicOrPartition)
        } askAsync: { shard, key, question, reply in
            answer(shard, key, question, reply: reply)
        } finish: { answers in
            exchange.respond(response(request, version, answers))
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
    private static func answer(
        _ shard: Shard, _ key: PartitionKey, _ question: Question,
        reply: @escaping (Answer) -> Void
    ) {
        var large: BatchTimestampSearch?
        let answer = answer(shard, key, question, large: &large)
        guard let large, let partition = shard.partitions[key] else { return reply(answer) }
        guard shard.backgroundSearches < backgroundSearchesMax else {
            return reply(Answer(index: question.index, error: .leaderNotAvailable))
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
                var answer = Answer(index: question.index)
                // The log may have been truncated since the batch was read.
                guard let partition = shard.partitions[key], partition.assigned.leaderEpoch == epoch
                else { return reply(Answer(index: question.index, error: .notLeaderOrFollower)) }
                switch result {
                case .failure(let error): answer.error = partition.errorCode(reading: error)
                case .success(let found?): tell(found, of: partition, question, &answer)
                case .success(nil):
                    var next = question
                    next.searchStart = large.nextOffset
                    return Self.answer(shard, key, next, reply: reply)
                }
                reply(answer)
            }
        }
    }

    private static func response(
        _ request: ListOffsetsRequest, _ version: Int16, _ answers: [Answer]
    ) -> ListOffsetsResponse {
        var response = ListOffsetsResponse()
        var next = answers.makeIterator()
        for topic in request.topics {
            var answered = ListOffsetsResponse.ListOffsetsTopicResponse()
            answered.name = topic.name
            for _ in topic.partitions {
                guard let answer = next.next() else { break }
                var partition = ListOffsetsResponse.ListOffsetsPartitionResponse()
                partition.partitionIndex = answer.index
                partition.errorCode = answer.error
                partition.timestamp = answer.timestamp
                partition.offset = answer.offset
                if version >= 4 { partition.leaderEpoch = answer.epoch }
                answered.partitions.append(partition)
            }
            response.topics.append(answered)
        }
        return response
    }

    /// Looks up the offset in a partition that this event loop owns.
    ///
    /// - Parameter large: Set if a search by timestamp stopped at a large batch. The result is then incomplete.
    static func answer(
        _ shard: Shard, _ key: PartitionKey, _ question: Question,
        large: inout BatchTimestampSearch?
    ) -> Answer {
        var answer = Answer(index: question.index)
        guard let first = Position.firstVersion(of: question.timestamp), question.version >= first
        else {
            answer.error = .unsupportedVersion
            return answer
        }
        guard let partition = shard.partitions[key] else {
            answer.error = shard.absence(of: key).error
            return answer
        }
        let refusal = partition.refusal(
            currentLeaderEpoch: question.currentLeaderEpoch, to: question.reader)
        if let refusal {
            answer.error = refusal.error
            return answer
        }
        let readsFiles = question.timestamp >= 0 || question.timestamp == Position.maxTimestamp
        guard !readsFiles || shard.descriptors.mayOpenFiles() else {
            // librdkafka retries after LEADER_NOT_AVAILABLE but not after KAFKA_STORAGE_ERROR.
            answer.error = .leaderNotAvailable
            return answer
        }
        do throws(LogError) {
            large = try look(in: partition, question, &answer)
        } catch {
            answer.error = partition.errorCode(reading: error)
        }
        return answer
    }

    private static func look(
        in partition: Partition, _ question: Question, _ answer: inout Answer
    ) throws(LogError) -> BatchTimestampSearch? {
        let log = partition.log
        switch question.timestamp {
        case Position.latest:
            if let unavailable = unavailability(of: partition, question) {
                answer.error = unavailable
                return nil
            }
            tell(partition.readableEnd(for: question.reader), of: partition, &answer)
            answer.epoch = partition.leader?.leaderEpoch.rawValue ?? -1
        case Position.earliest, Position.earliestLocal:
            tell(log.logStartOffset, of: partition, &answer)
        case Position.latestTiered, Position.earliestPendingUpload:
            // Tiered storage is not supported, so the offset stays -1.
            break
        case Position.maxTimestamp, 0...:
            let target =
                question.timestamp >= 0 ? Timestamp(question.timestamp) : log.largestTimestamp
            var result = TimestampSearch.finished(nil)
            if let target {
                result = try log.search(
                    target, from: question.searchStart, decompressedMax: LargeBatches.unpackedMin)
            }
            switch result {
            case .finished(let found): tell(found, of: partition, question, &answer)
            case .largeBatch(let search): return search
            }
        default:
            answer.error = .unsupportedVersion
        }
        return nil
    }

    /// Returns a retriable error while a new leader's high watermark may be lower than one that clients have already
    /// seen. Until then the leader cannot report the latest offset or that no record matches (KIP-207).
    private static func unavailability(of partition: Partition, _ question: Question) -> ErrorCode?
    {
        let isCurrent =
            question.reader.isFollower || partition.leader?.isHighWatermarkCurrent ?? true
        return isCurrent ? nil : question.version >= 5 ? .offsetNotAvailable : .leaderNotAvailable
    }

    private static func tell(
        _ found: TimestampOffset?, of partition: Partition, _ question: Question,
        _ answer: inout Answer
    ) {
        guard let found, found.offset < partition.readableEnd(for: question.reader) else {
            answer.error = unavailability(of: partition, question) ?? .none
            return
        }
        answer.timestamp = found.timestamp.rawValue
        tell(found.offset, of: partition, &answer)
    }

    private static func tell(_ offset: Offset, of partition: Partition, _ answer: inout Answer) {
        answer.offset = offset.rawValue
        answer.epoch = (partition.log.epoch(at: offset) ?? .none).rawValue
    }
}
