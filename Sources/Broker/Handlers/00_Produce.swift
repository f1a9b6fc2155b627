internal import Bytes
internal import Metadata
internal import Model
internal import Ports
internal import Records
internal import Transactions
internal import WireMessages

/// Produce, v3 to v13 (KIP-98, 467, 516, 890, 951).
enum ProduceHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: ProduceRequest = try scope.request()
        let exchange = scope.exchange
        let shard = scope.shard
        let connection = scope.connection
        guard connection?.usage.admitProduce(expectsResponse: request.acks != 0) != false else {
            exchange.closeConnection()
            return
        }
        let plan = ProducePlan(
            request, version: exchange.version, image: shard.image, connection: connection)
        let acknowledgement = Acknowledgement(rawValue: request.acks)
        // Counted before it is written, so that nothing more is taken of a client in debt on this connection.
        let pause = shard.charge(exchange.frame.count, to: exchange, .producerByteRate)
        let pauseEnd = shard.loop.now + pause
        connection?.mute(for: pause)
        let operation = ProduceOperation(partCount: plan.count) { outcomes in
            for (position, first) in plan.firsts where outcomes[position].error == .none {
                connection?.firstBatches.acknowledged(first)
            }
            let left = max(pauseEnd - shard.loop.now, .zero)
            answer(exchange, shard, plan, outcomes, acknowledgement, pause: left)
        }
        guard let acknowledgement else {
            operation.finished(
                plan.positions.map { ($0, .failure(.invalidRequiredAcks)) })
            return
        }
        if !plan.refused.isEmpty { operation.finished(plan.refused) }
        let timeout = Duration.milliseconds(max(Int64(request.timeoutMs), 0))
        shard.produce(
            plan.parts, acknowledgement, version: exchange.version,
            deadline: shard.loop.now + timeout, for: operation)
    }

    private static func answer(
        _ exchange: Exchange, _ shard: Shard, _ plan: ProducePlan, _ outcomes: [ProduceOutcome],
        _ acknowledgement: Acknowledgement?, pause: Duration
    ) {
        guard acknowledgement != Acknowledgement.none else {
            // Without an answer, a closed connection is all that can tell of an error.
            if outcomes.contains(where: { $0.error != .none }) {
                exchange.closeConnection()
            } else {
                exchange.finishSilently()
            }
            return
        }
        var response = plan.response(outcomes, exchange, image: shard.image)
        response.throttleTimeMs = Int32(clamping: pause.inMilliseconds)
        exchange.respond(response)
    }
}

/// First version whose answer names the new leader (KIP-951).
private let leadersToldFrom: Int16 = 10

/// A Produce request's partitions in one list, each with its place in the request.
private struct ProducePlan {
    private let request: ProduceRequest
    /// How many parts the request has.
    private(set) var count = 0
    /// Parts that go to a partition.
    private(set) var parts: [ProducePart] = []
    /// Parts that are the first of their producers.
    private(set) var firsts: [(Int, FirstBatches.Key)] = []
    /// Parts that cannot go to a partition.
    private(set) var refused: [(Int, ProduceOutcome)] = []

    init(
        _ request: ProduceRequest, version: Int16, image: MetadataImage,
        connection: ClientConnection?
    ) {
        self.request = request
        parts.reserveCapacity(request.topicData.reduce(0) { $0 + $1.partitionData.count })
        for topic in request.topicData {
            let id = version >= 13 ? TopicID(topic.topicID) : image.topicID(named: topic.name)
            let known = id.flatMap { image.topic($0) }
            if let id { connection?.uses(id) }
            for partition in topic.partitionData {
                let position = count
                count += 1
                let records = partition.records ?? .empty
                let header = RecordBatchHeader.numbered(records)
                var mustBeKnown = false
                if let header {
                    mustBeKnown = note(position, topic, partition.index, header, connection)
                }
                guard let known else {
                    let error =
                        version >= 13 ? ErrorCode.unknownTopicId : .unknownTopicOrPartition
                    refused.append((position, .failure(error)))
                    continue
                }
                guard !InternalTopics.contains(known.name) else {
                    refused.append((position, .failure(.invalidTopicException)))
                    continue
                }
                var part = ProducePart(
                    index: position, key: PartitionKey(known.id, partition.index),
                    records: records, mustBeKnown: mustBeKnown)
                if let header, header.isTransactional {
                    guard let id = request.transactionalID, !id.isEmpty else {
                        refused.append((position, .failure(.transactionalIdAuthorizationFailed)))
                        continue
                    }
                    part.wish = EnlistingWish(
                        transactionalID: id,
                        producer: ProducerClaim(header.producerID, epoch: header.producerEpoch),
                        isLeaders: version >= Shard.enlistingProduce)
                    // Its epoch tells a new transaction from one whose beginning is lost.
                    if version >= Shard.enlistingProduce { part.mustBeKnown = true }
                }
                parts.append(part)
            }
        }
    }

    /// Notes a producer's batch. Answers whether the log must know its producer.
    private mutating func note(
        _ position: Int, _ topic: ProduceRequest.TopicProduceData, _ partition: Int32,
        _ header: RecordBatchHeader, _ connection: ClientConnection?
    ) -> Bool {
        guard let connection else { return false }
        let key = FirstBatches.Key(
            topic: topic.name, topicID: topic.topicID, partition: partition,
            producer: header.producerID)
        if header.baseSequence == 0 { firsts.append((position, key)) }
        return connection.firstBatches.mustBeKnown(key, sequence: header.baseSequence)
    }

    var positions: Range<Int> { 0..<count }

    func response(
        _ outcomes: [ProduceOutcome], _ exchange: Exchange, image: MetadataImage
    ) -> ProduceResponse {
        var response = ProduceResponse()
        let version = exchange.version
        var leaders = LeaderEndpoints(image: image, listener: exchange.listener.name)
        var position = 0
        for topic in request.topicData {
            var answered = ProduceResponse.TopicProduceResponse()
            answered.name = topic.name
            answered.topicID = topic.topicID
            answered.partitionResponses.reserveCapacity(topic.partitionData.count)
            for partition in topic.partitionData {
                let outcome = outcomes[position]
                answered.partitionResponses.append(.init(partition.index, outcome, version))
                if version >= leadersToldFrom { leaders.note(outcome.currentLeader) }
                position += 1
            }
            response.responses.append(answered)
        }
        response.nodeEndpoints = leaders.found.map {
            var node = ProduceResponse.NodeEndpoint()
            node.nodeID = $0.id.rawValue
            node.host = $0.host
            node.port = $0.port
            node.rack = $0.rack
            return node
        }
        return response
    }
}

extension ProduceResponse.PartitionProduceResponse {
    fileprivate init(_ index: Int32, _ outcome: ProduceOutcome, _ version: Int16) {
        self.init()
        self.index = index
        errorCode = outcome.error.storage(toldFrom: 4, in: version)
        baseOffset = outcome.baseOffset.rawValue
        logAppendTimeMs = outcome.logAppendTime.rawValue
        logStartOffset = outcome.logStartOffset.rawValue
        guard version >= 8 else { return }
        errorMessage = outcome.message
        recordErrors = outcome.recordErrors.map {
            var error = ProduceResponse.BatchIndexAndErrorMessage()
            error.batchIndex = $0.batchIndex
            error.batchIndexErrorMessage = $0.message
            return error
        }
        if version >= leadersToldFrom, let leader = outcome.currentLeader {
            currentLeader.leaderID = leader.id.rawValue
            currentLeader.leaderEpoch = leader.epoch.rawValue
        }
    }
}
