internal import Bytes
internal import LogStorage
internal import Metadata
internal import Model
internal import Replicas
internal import Replication
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for OffsetForLeaderEpoch (v2 to v4), which returns the end offset of a leader epoch. Followers and
/// consumers use it to detect log divergence (KIP-101, KIP-279).
///
/// - v2: adds the current leader epoch for fencing (KIP-320).
enum OffsetForLeaderEpochHandler {
    struct Question: Sendable {
        let index: Int32
        let currentLeaderEpoch: LeaderEpoch
        let epoch: LeaderEpoch
    }

    struct Answer: Sendable {
        let index: Int32
        var error = ErrorCode.none
        var epoch = LeaderEpoch.none
        var end = Offset.none
    }

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: OffsetForLeaderEpochRequest = try scope.request()
        let shard = scope.shard
        var items: [PartitionQuery<Question, Answer>.Item] = []
        for topic in request.topics {
            let id = shard.context.image.topicID(named: topic.topic)
            for partition in topic.partitions {
                items.append(
                    .init(
                        key: id.map { PartitionKey($0, partition.partition) },
                        question: Question(
                            index: partition.partition,
                            currentLeaderEpoch: LeaderEpoch(partition.currentLeaderEpoch),
                            epoch: LeaderEpoch(partition.leaderEpoch))))
            }
        }
        let exchange = scope.exchange
        PartitionQuery.run(on: shard.replicaManager, items) { question in
            Answer(index: question.index, error: .unknownTopicOrPartition)
        } ask: { shard, key, question in
            answer(shard, key, question)
        } finish: { answers in
            exchange.respond(response(request, answers))
        }
    }

    private static func answer(_ replicaManager: ReplicaManager, _ key: PartitionKey, _ question: Question) -> Answer
    {
        var answer = Answer(index: question.index)
        guard let partition = replicaManager.partitions[key] else {
            answer.error = replicaManager.absence(of: key).error
            return answer
        }
        if let refusal = partition.refusal(currentLeaderEpoch: question.currentLeaderEpoch) {
            answer.error = refusal.error
            return answer
        }
        // The current epoch may have no records yet. Its end offset is the log end offset.
        if question.epoch == partition.leader?.leaderEpoch {
            answer.epoch = question.epoch
            answer.end = partition.log.logEndOffset
            return answer
        }
        let end = partition.log.endOffset(of: question.epoch)
        answer.epoch = end.epoch
        answer.end = end.offset
        return answer
    }

    private static func response(
        _ request: OffsetForLeaderEpochRequest, _ answers: [Answer]
    ) -> OffsetForLeaderEpochResponse {
        var response = OffsetForLeaderEpochResponse()
        var next = answers.makeIterator()
        for topic in request.topics {
            var answered = OffsetForLeaderEpochResponse.OffsetForLeaderTopicResult()
            answered.topic = topic.topic
            for _ in topic.partitions {
                guard let answer = next.next() else { break }
                var partition = OffsetForLeaderEpochResponse.EpochEndOffset()
                partition.partition = answer.index
                partition.errorCode = answer.error
                partition.leaderEpoch = answer.epoch.rawValue
                partition.endOffset = answer.end.rawValue
                answered.partitions.append(partition)
            }
            response.topics.append(answered)
        }
        return response
    }
}
