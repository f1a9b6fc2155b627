internal import Bytes
internal import Coordinators
internal import Metadata
internal import Model
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Transactions
internal import WireMessages

/// The handler for AddPartitionsToTxn (v0 to v5), which adds either all or none of the given partitions to a
/// transaction (KIP-98).
///
/// - v2: returns PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH (KIP-588).
/// - v4: is sent by partition leaders instead of producers. It batches several transactions, and can verify that the
///   partitions were added without adding them (KIP-890).
enum AddPartitionsToTxnHandler {
    private typealias Wire = AddPartitionsToTxnRequest
    private typealias Topic = AddPartitionsToTxnResponse.AddPartitionsToTxnTopicResult

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: AddPartitionsToTxnRequest = try scope.request()
        let context = scope.context
        let version = context.version
        if version >= 4 { scope.markAsFromNode() }
        let requested = version >= 4 ? request.transactions : [request.singleTransaction]
        let collector = ResultCollector<[ErrorCode]>(count: requested.count) { results in
            var response = AddPartitionsToTxnResponse()
            let entry = zip(requested, results).map { topics($0, $1, version) }
            if version >= 4 {
                response.resultsByTransaction = zip(requested, entry).map { transaction, topics in
                    AddPartitionsToTxnResponse.AddPartitionsToTxnResult(
                        transactionalID: transaction.transactionalID, topicResults: topics)
                }
            } else {
                response.resultsByTopicV3AndBelow = entry[0]
            }
            context.respond(response)
        }
        let boundCollector = LoopBound(collector, on: scope.shard.context.loop)
        for (index, transaction) in requested.enumerated() {
            addPartitions(transaction, version, scope.shard) { codes in
                boundCollector.run { $0.record(index, codes) }
            }
        }
    }

    private static func addPartitions(
        _ wire: Wire.AddPartitionsToTxnTransaction, _ version: Int16, _ shard: Shard,
        _ completion: @escaping @Sendable ([ErrorCode]) -> Void
    ) {
        let partitions = wire.topics.flatMap { topic in
            topic.partitions.map { TopicPartition(topic.name, $0) }
        }
        let errors = partitions.map { partition -> ErrorCode in
            // Producers may not add internal topics directly. They add `__consumer_offsets` with AddOffsetsToTxn.
            if version < 4, InternalTopics.contains(partition.topic) {
                return .topicAuthorizationFailed
            }
            return shard.context.image.topic(named: partition.topic)?.partition(partition.partition)
                == nil
                ? .unknownTopicOrPartition : .none
        }
        guard errors.allSatisfy({ $0 == .none }) else {
            completion(errors.map { $0 == .none ? .operationNotAttempted : $0 })
            return
        }
        let request = AddPartitionsParams(
            wire.transactionalID,
            TransactionalProducerIdentity(ProducerID(wire.producerID), epoch: wire.producerEpoch),
            partitions,
            clientVersion: version >= 4 ? 2 : 0)
        shard.coordinatorManager.addPartitionsToTransaction(
            request, verifyOnly: wire.verifyOnly, isByLeader: version >= 4, completion)
    }

    private static func topics(
        _ wire: Wire.AddPartitionsToTxnTransaction, _ codes: [ErrorCode], _ version: Int16
    ) -> [Topic] {
        var next = codes.makeIterator()
        let topics = wire.topics.map { topic in
            Topic(
                name: topic.name,
                resultsByPartition: topic.partitions.map { partition in
                    let code = (next.next() ?? .unknownServerError).downgradingProducerFenced(
                        before: 2, in: version)
                    return .init(partitionIndex: partition, partitionErrorCode: code.rawValue)
                })
        }
        // Kafka collects the results in a map by partition, unless one result of the coordinator applies to all.
        let isRejected =
            codes.contains(.unknownTopicOrPartition) || codes.contains(.topicAuthorizationFailed)
        guard isRejected || wire.verifyOnly else { return topics }
        return topics.partitionMap(\.name, \.resultsByPartition, \.partitionIndex)
    }
}

extension AddPartitionsToTxnRequest {
    /// The single transaction of a v0 to v3 request, in the format of v4.
    fileprivate var singleTransaction: AddPartitionsToTxnTransaction {
        AddPartitionsToTxnTransaction(
            transactionalID: v3AndBelowTransactionalID, producerID: v3AndBelowProducerID,
            producerEpoch: v3AndBelowProducerEpoch, topics: v3AndBelowTopics)
    }
}
