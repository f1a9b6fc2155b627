internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

extension ProducerStateMachine {
    /// Removes a completed Produce request and returns its batches, except those that expired or were requeued while
    /// the request was in flight.
    private mutating func removeRequest(
        _ id: UInt64
    ) -> [(queue: PartitionBatchQueue, batch: ProducerBatch)] {
        guard let request = requests.removeValue(forKey: id) else { return [] }
        requestsByNode[request.node, default: 1] -= 1
        return request.batches.filter { $0.batch.requestID == id }
    }

    /// Completes the batches of a request that was sent and expects no response (acks=0).
    mutating func sent(_ id: UInt64, effects: inout [ClientEffect]) {
        let batches = removeRequest(id)
        for (queue, batch) in batches {
            complete(
                batch, of: queue, .written(baseOffset: .none, appendTime: .none),
                effects: &effects)
        }
    }

    /// Handles a Produce request that got no response. Retries the request's batches if the error is retriable, and
    /// fails the batches otherwise.
    ///
    /// After a request timeout, the partitions use no backoff, so they all retry together as soon as the client has
    /// reconnected to the broker. With a separate backoff for each partition, the first partition to retry would use up
    /// the limit of in-flight requests to a slow broker. The other partitions would then wait behind the requests of
    /// the first partition, and would time out in every attempt.
    mutating func requestFailed(
        _ id: UInt64, _ error: ClientError, network: NetworkClient, metadata: inout MetadataCache,
        now: Instant, effects: inout [ClientEffect]
    ) {
        let hasTimedOut = requests[id].map { network.hasTimedOut($0.node) } ?? false
        let batches = removeRequest(id)
        if error.isRetriable { metadata.requestUpdate() }
        for (queue, batch) in batches {
            if error.isRetriable {
                batch.mayBeWritten = true
                retry(batch, of: queue, because: error.description, now: now, effects: &effects)
                if hasTimedOut { queue.notBefore = .zero }
            } else {
                complete(batch, of: queue, .failed(error), effects: &effects)
            }
        }
    }

    mutating func handleResponse(
        _ id: UInt64, version: Int16, body: SharedBytes, network: inout NetworkClient,
        metadata: inout MetadataCache, now: Instant, effects: inout [ClientEffect]
    ) {
        let node = requests[id]?.node
        let batches = removeRequest(id)
        let response: ProduceResponse
        do {
            var reader = ByteReader(body)
            response = try ProduceResponse(from: &reader, version: version)
        } catch {
            let failure = ClientError.malformedResponse(api: "Produce", error)
            for (queue, batch) in batches {
                complete(batch, of: queue, .failed(failure), effects: &effects)
            }
            return
        }
        if let node { network.throttle(node, for: response.throttleTimeMs, now: now) }
        updateEndpoints(response, network: &network, metadata: &metadata, now: now)
        for (queue, batch) in batches {
            guard
                let result = Self.result(
                    for: queue.partition, in: response, version: version, metadata: metadata)
            else {
                batch.mayBeWritten = true
                retry(
                    batch, of: queue, because: "the response omits the partition", now: now,
                    effects: &effects)
                continue
            }
            handlePartitionResponse(
                result, of: batch, of: queue, metadata: &metadata, now: now, effects: &effects)
        }
    }

    private func updateEndpoints(
        _ response: ProduceResponse, network: inout NetworkClient, metadata: inout MetadataCache,
        now: Instant
    ) {
        guard !response.nodeEndpoints.isEmpty else { return }
        for node in response.nodeEndpoints {
            guard let port = UInt16(exactly: node.port), port > 0 else { continue }
            metadata.updateNode(
                BrokerID(node.nodeID), at: ServerAddress(host: node.host, port: port))
        }
        network.update(nodes: metadata.nodes, now: now)
    }

    private static func result(
        for partition: TopicPartition, in response: ProduceResponse, version: Int16,
        metadata: MetadataCache
    ) -> ProduceResponse.PartitionProduceResponse? {
        let id = metadata.topics[partition.topic]?.id.uuid
        for topic in response.responses {
            guard version >= 13 ? topic.topicID == id : topic.name == partition.topic else {
                continue
            }
            return topic.partitionResponses.first { $0.index == partition.partition }
        }
        return nil
    }

    /// Errors that indicate that the broker does not recognize the batch's producer ID, epoch or preceding sequence.
    private static let sequenceErrors: [ErrorCode] = [
        .outOfOrderSequenceNumber, .unknownProducerId, .invalidProducerEpoch,
    ]

    private mutating func handlePartitionResponse(
        _ result: ProduceResponse.PartitionProduceResponse, of batch: ProducerBatch,
        of queue: PartitionBatchQueue, metadata: inout MetadataCache, now: Instant,
        effects: inout [ClientEffect]
    ) {
        let code = result.errorCode
        switch code {
        case .none, .duplicateSequenceNumber:
            let isKnown = code == .none
            complete(
                batch, of: queue,
                .written(
                    baseOffset: isKnown ? Offset(result.baseOffset) : .none,
                    appendTime: Timestamp(result.logAppendTimeMs)),
                effects: &effects)
        case _ where batch.sequence != nil && Self.sequenceErrors.contains(code):
            handleSequenceError(batch, of: queue, code: code, now: now, effects: &effects)
        case .messageTooLarge where batch.recordCount > 1,
            .recordListTooLarge where batch.recordCount > 1:
            queue.split(batch)
        case _ where code.retryPolicy != .fail:
            // Only NOT_ENOUGH_REPLICAS is always returned before the append.
            if code != .notEnoughReplicas { batch.mayBeWritten = true }
            if code.retryPolicy == .refreshAndRetry { metadata.requestUpdate() }
            retry(batch, of: queue, because: code.name, now: now, effects: &effects)
            // If the response names the new leader, the retry skips the backoff (KIP-951).
            _ = metadata.leaderChanged(
                of: queue.partition, to: BrokerID(result.currentLeader.leaderID),
                epoch: LeaderEpoch(result.currentLeader.leaderEpoch))
        default:
            let error = ClientError.rejected(code, message: result.errorMessage)
            complete(batch, of: queue, .failed(error), effects: &effects)
        }
    }

    /// Handles a batch that the broker has rejected because of a gap in the sequence numbers. There are three cases:
    ///
    /// - An earlier batch is still pending and will close the gap. The producer retries the rejected batch.
    /// - No earlier batch is pending, and the rejected batch was certainly never written. The producer starts a new
    ///   epoch, which restarts the sequence numbers, and retries the batch.
    /// - No earlier batch is pending, but a previous send may have written the rejected batch. The rejection does not
    ///   rule that out, because brokers remember only a producer's last five batches (only the last batch after a
    ///   restart). A retry could create a duplicate, so the batch fails. The producer starts a new epoch, so that later
    ///   batches do not fail on the same gap.
    ///
    /// A transactional producer cannot start a new epoch itself, so its batch fails in both of the last two cases.
    private mutating func handleSequenceError(
        _ batch: ProducerBatch, of queue: PartitionBatchQueue, code: ErrorCode, now: Instant,
        effects: inout [ClientEffect]
    ) {
        guard queue.isFirst(batch) else {
            retry(batch, of: queue, because: code.name, now: now, effects: &effects)
            return
        }
        // Only the transaction coordinator may bump the epoch of a transactional producer.
        guard configuration.transactionalID == nil, !batch.mayBeWritten else {
            if configuration.transactionalID == nil {
                queue.requestEpochBump(.afterSequencedBatches)
            }
            let message =
                batch.mayBeWritten ? "An earlier attempt may have written the batch." : nil
            complete(
                batch, of: queue, .failed(.rejected(code, message: message)), effects: &effects)
            return
        }
        queue.requestEpochBump(.afterInFlightBatches)
        retry(batch, of: queue, because: code.name, now: now, effects: &effects)
        bumpEpochIfNeeded(of: queue, now: now)
    }

    /// Performs a pending bump of the producer epoch for the partition of `queue`. The bump stays pending while the
    /// partition has batches that must complete with the old epoch. If the epoch is already at its maximum, this method
    /// requests a new producer ID instead.
    mutating func bumpEpochIfNeeded(of queue: PartitionBatchQueue, now: Instant) {
        if queue.bumpEpochIfNeeded(), case .known = identity {
            identity = .unknown(notBefore: now, failures: 0)
        }
    }

    private mutating func retry(
        _ batch: ProducerBatch, of queue: PartitionBatchQueue, because reason: String, now: Instant,
        effects: inout [ClientEffect]
    ) {
        effects.append(
            .report(
                .retrying(
                    operation: "Produce", queue.partition, attempts: batch.attempts, cause: reason))
        )
        batch.lastFailure = reason
        queue.reenqueue(batch)
        let delay = retry.delay(after: max(batch.attempts, 1), using: &random)
        // The first batch determines the partition's backoff, because all others are queued behind it.
        if queue.closed.first === batch { queue.notBefore = now + delay }
    }
}
