internal import Bytes
internal import Metadata
internal import Model
internal import Replicas
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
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
    private typealias Question = OffsetLookup.Question
    private typealias Answer = OffsetLookup.Answer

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
            let id = shard.context.image.topicID(named: topic.name)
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
        PartitionQuery.run(on: shard.replicaManager, items, readsHighWatermark: !reader.isFollower) { question in
            Answer(
                index: question.index,
                error: question.isDuplicate ? .invalidRequest : .unknownTopicOrPartition)
        } askAsync: { replicaManager, key, question, reply in
            OffsetLookup.answer(replicaManager, key, question, reply: reply)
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
}
