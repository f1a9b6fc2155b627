internal import Bytes
internal import Metadata
internal import Model
internal import Ports
internal import Records
internal import Replicas
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Transactions
internal import WireMessages

/// The handler for Produce (v3 to v13), which appends record batches to partitions.
///
/// - v3: adds the transactional ID and record format v2 (KIP-98).
/// - v4: can return KAFKA_STORAGE_ERROR. Earlier versions receive NOT_LEADER_OR_FOLLOWER instead.
/// - v8: returns per-record errors and an error message (KIP-467).
/// - v10: returns the current leader and its endpoint after a leader change (KIP-951).
/// - v12: adds the partition to the transaction implicitly (KIP-890).
/// - v13: identifies topics by ID (KIP-516).
enum ProduceHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: ProduceRequest = try scope.request()
        let context = scope.context
        let shard = scope.shard
        let connection = scope.connection
        guard connection?.usage.admitProduce(expectsResponse: request.acks != 0) != false else {
            context.closeConnection()
            return
        }
        let plan = FlattenedProduceRequest(
            request, version: context.version, shard: shard.context, connection: connection)
        let acknowledgement = RequiredAcks(rawValue: request.acks)
        // As in Kafka, a request without a response is exempt, because the client would never see the throttle time.
        if request.acks == 0 { context.quota?.isExempt = true }
        // Charge the quota before the append, so that the connection stops reading as soon as the client exceeds it.
        let throttleTime = shard.context.charge(context.frame.count, to: context, .producerByteRate)
        let throttleEnd = shard.context.loop.now + throttleTime
        connection?.mute(for: throttleTime)
        let isWide = request.acks != 0 && plan.count >= ClientConnection.wideRequestPartitionsMin
        if isWide { connection?.beginWideRequest() }
        let operation = ProduceOperation(partCount: plan.count) { outcomes in
            if isWide { connection?.hasWideRequestInFlight = false }
            let remainingThrottle = max(throttleEnd - shard.context.loop.now, .zero)
            respond(
                context, shard, plan, outcomes, acknowledgement, throttleTime: remainingThrottle)
        }
        guard let acknowledgement else {
            let image = shard.context.image
            let errors = plan.parts.map { part -> (Int, ProducePartitionResult) in
                let exists = image.partition(part.key) != nil
                return (
                    part.index, .failure(exists ? .invalidRequiredAcks : .unknownTopicOrPartition)
                )
            }
            return operation.finished(plan.rejected + errors)
        }
        if !plan.unknownTopicBatches.isEmpty {
            shard.appender.recordRejections(of: plan.unknownTopicBatches)
        }
        if !plan.rejected.isEmpty { operation.finished(plan.rejected) }
        let timeout = Duration.milliseconds(max(Int64(request.timeoutMs), 0))
        shard.appender.produce(
            plan.parts, acknowledgement, version: context.version,
            deadline: shard.context.loop.now + timeout, for: operation, quota: context.quota)
    }

    private static func respond(
        _ context: RequestContext, _ shard: Shard, _ plan: FlattenedProduceRequest,
        _ outcomes: [ProducePartitionResult],
        _ acknowledgement: RequiredAcks?, throttleTime: Duration
    ) {
        guard acknowledgement != RequiredAcks.none else {
            // With acks=0 there is no response, so closing the connection is the only way to signal an error.
            if outcomes.contains(where: { $0.error != .none }) {
                context.closeConnection()
            } else {
                context.completeWithoutResponse()
            }
            return
        }
        var response = plan.response(outcomes, context, image: shard.context.image)
        response.throttleTimeMs = Int32(clamping: throttleTime.inMilliseconds)
        context.respond(response)
    }
}

/// The first Produce version whose response includes the current leader (KIP-951).
private let currentLeaderFrom: Int16 = 10

/// The partitions of a Produce request as a flat list, each with its position in the request.
private struct FlattenedProduceRequest {
    private let request: ProduceRequest
    /// The number of partition entries in the request.
    private(set) var count = 0
    /// The partition entries of the Produce request that will be appended to their logs.
    private(set) var parts: [PartitionProduceRequest] = []
    /// The positions and errors of the entries that are rejected before the append, such as those of unknown topics.
    private(set) var rejected: [(Int, ProducePartitionResult)] = []
    /// The batches that idempotent producers have sent in this request to topics that this broker does not know.
    private(set) var unknownTopicBatches: [UnknownTopicBatch] = []

    init(
        _ request: ProduceRequest, version: Int16, shard: ShardContext,
        connection: ClientConnection?
    ) {
        self.request = request
        parts.reserveCapacity(request.topicData.reduce(0) { $0 + $1.partitionData.count })
        var hasTransactionalBatch = false
        for topic in request.topicData {
            let id = version >= 13 ? TopicID(topic.topicID) : shard.topicID(named: topic.name)
            let name = version >= 13 ? shard.image.topic(TopicID(topic.topicID))?.name : topic.name
            if let id { connection?.recordTopicUse(id) }
            for partition in topic.partitionData {
                let position = count
                count += 1
                let records = partition.records ?? .empty
                let header = RecordBatchHeader.idempotentHeader(records)
                if header?.isTransactional == true { hasTransactionalBatch = true }
                guard let id, let name else {
                    let error =
                        version >= 13 ? ErrorCode.unknownTopicId : .unknownTopicOrPartition
                    rejected.append((position, .failure(error)))
                    if let header {
                        unknownTopicBatches.append(
                            UnknownTopicBatch(
                                id: id, name: topic.name, partition: partition.index, header: header
                            ))
                    }
                    continue
                }
                guard !InternalTopics.contains(name) else {
                    rejected.append((position, .failure(.invalidTopicException)))
                    continue
                }
                var part = PartitionProduceRequest(
                    index: position, key: PartitionKey(id, partition.index), records: records)
                if let header, header.isTransactional, let id = request.transactionalID {
                    part.verification = TransactionVerificationRequest(
                        transactionalID: id,
                        producer: TransactionalProducerIdentity(
                            header.producerID, epoch: header.producerEpoch),
                        addsPartition: version >= RecordAppender.implicitAddProduceVersion)
                }
                parts.append(part)
            }
        }
        if hasTransactionalBatch, request.transactionalID == nil {
            (parts, unknownTopicBatches) = ([], [])
            rejected = (0..<count).map { ($0, .failure(.transactionalIdAuthorizationFailed)) }
        }
    }

    /// Returns true if the length and the magic describe exactly one batch. The other fields may be invalid.
    private static func isOneBatch(_ records: SharedBytes) -> Bool {
        guard records.count >= RecordBatchHeader.size else { return false }
        let length: Int32 = records.integer(at: RecordBatchHeader.FieldOffset.batchLength)
        let magic: Int8 = records.integer(at: RecordBatchHeader.FieldOffset.magic)
        return magic == 2 && Int(length) + RecordBatchHeader.lengthPrefix == records.count
    }

    func response(
        _ outcomes: [ProducePartitionResult], _ context: RequestContext, image: MetadataImage
    ) -> ProduceResponse {
        var response = ProduceResponse()
        let version = context.version
        var leaders = LeaderEndpoints(image: image, listener: context.listener.name)
        var position = 0
        for topic in request.topicData where !topic.partitionData.isEmpty {
            var entry = ProduceResponse.TopicProduceResponse()
            entry.name = topic.name
            entry.topicID = topic.topicID
            entry.partitionResponses.reserveCapacity(topic.partitionData.count)
            for partition in topic.partitionData {
                var outcome = outcomes[position]
                if outcome.error == .notLeaderOrFollower || outcome.error == .invalidRequiredAcks,
                    !Self.isOneBatch(partition.records ?? .empty)
                {
                    // Kafka checks the number of batches first.
                    outcome = .failure(
                        .invalidRecord, "A partition must have exactly one record batch.")
                }
                entry.partitionResponses.append(.init(partition.index, outcome, version))
                if outcome.error != .none, entry.name.isEmpty {
                    // Set the topic name, so that the server log can show the name with the error. The client does not
                    // receive the name, because this version of the response encodes only the topic ID.
                    entry.name = image.topic(TopicID(topic.topicID))?.name ?? ""
                }
                if version >= currentLeaderFrom { leaders.add(outcome.currentLeader) }
                position += 1
            }
            response.responses.append(entry)
        }
        response.nodeEndpoints = leaders.endpoints.map {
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
    fileprivate init(_ index: Int32, _ outcome: ProducePartitionResult, _ version: Int16) {
        self.init()
        self.index = index
        errorCode = outcome.error.downgradingStorageError(before: 4, in: version)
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
        if version >= currentLeaderFrom, let leader = outcome.currentLeader {
            currentLeader.leaderID = leader.id.rawValue
            currentLeader.leaderEpoch = leader.epoch.rawValue
        }
    }
}
