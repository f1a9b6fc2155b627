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
        let exchange = scope.exchange
        let version = exchange.version
        if version >= 4 { scope.isByNode() }
        let asked = version >= 4 ? request.transactions : [request.only]
        let gather = Gather<[ErrorCode]>(count: asked.count) { answers in
            var response = AddPartitionsToTxnResponse()
            let shown = zip(asked, answers).map { topics($0, $1, version) }
            if version >= 4 {
                response.resultsByTransaction = zip(asked, shown).map { transaction, topics in
                    var result = AddPartitionsToTxnResponse.AddPartitionsToTxnResult()
                    result.transactionalID = transaction.transactionalID
                    result.topicResults = topics
                    return result
                }
            } else {
                response.resultsByTopicV3AndBelow = shown[0]
            }
            exchange.respond(response)
        }
        let home = LoopBound(gather, on: scope.shard.context.loop)
        for (index, transaction) in asked.enumerated() {
            enlist(transaction, version, scope.shard) { codes in
                home.run { $0.take(index, codes) }
            }
        }
    }

    private static func enlist(
        _ wire: Wire.AddPartitionsToTxnTransaction, _ version: Int16, _ shard: Shard,
        _ done: @escaping @Sendable ([ErrorCode]) -> Void
    ) {
        let places = wire.topics.flatMap { topic in
            topic.partitions.map { TopicPartition(topic.name, $0) }
        }
        let refusals = places.map { place -> ErrorCode in
            // Producers may not add internal topics directly. They add `__consumer_offsets` with AddOffsetsToTxn.
            if version < 4, InternalTopics.contains(place.topic) {
                return .topicAuthorizationFailed
            }
            return shard.context.image.topic(named: place.topic)?.partition(place.partition) == nil
                ? .unknownTopicOrPartition : .none
        }
        guard wire.verifyOnly || refusals.allSatisfy({ $0 == .none }) else {
            done(refusals.map { $0 == .none ? .operationNotAttempted : $0 })
            return
        }
        let request = EnlistRequest(
            wire.transactionalID,
            ProducerClaim(ProducerID(wire.producerID), epoch: wire.producerEpoch), places,
            clientVersion: version >= 4 ? 2 : 0)
        shard.coordinatorManager.enlist(request, isQuestion: wire.verifyOnly, isByLeader: version >= 4, done)
    }

    private static func topics(
        _ wire: Wire.AddPartitionsToTxnTransaction, _ codes: [ErrorCode], _ version: Int16
    ) -> [Topic] {
        var next = codes.makeIterator()
        return wire.topics.map { topic in
            var shown = Topic()
            shown.name = topic.name
            shown.resultsByPartition = topic.partitions.map { partition in
                var result = AddPartitionsToTxnResponse.AddPartitionsToTxnPartitionResult()
                result.partitionIndex = partition
                let code = (next.next() ?? .unknownServerError).fenced(toldFrom: 2, in: version)
                result.partitionErrorCode = code.rawValue
                return result
            }
            return shown
        }
    }
}

extension AddPartitionsToTxnRequest {
    /// The single transaction of a v0 to v3 request, in the format of v4.
    fileprivate var only: AddPartitionsToTxnTransaction {
        var transaction = AddPartitionsToTxnTransaction()
        transaction.transactionalID = v3AndBelowTransactionalID
        transaction.producerID = v3AndBelowProducerID
        transaction.producerEpoch = v3AndBelowProducerEpoch
        transaction.topics = v3AndBelowTopics
        return transaction
    }
}
