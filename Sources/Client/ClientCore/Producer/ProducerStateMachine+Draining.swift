internal import Bytes
internal import Compression
internal import Model
internal import Wire
internal import WireMessages

extension ProducerStateMachine {
    /// Fails expired records and sends the batches that are ready.
    mutating func drain(
        network: inout NetworkClient, metadata: inout MetadataCache, now: Instant,
        effects: inout [ClientEffect]
    ) {
        expireWaiting(metadata: metadata, now: now, effects: &effects)
        for queue in active {
            for batch in queue.takeExpired(now: now) {
                let error = ClientError.timedOut(
                    operation: "delivery to \(queue.partition)",
                    limit: configuration.deliveryTimeout, cause: batch.lastFailure)
                complete(batch, of: queue, .failed(error), effects: &effects)
            }
            if let since = queue.missingSince, now >= since + slowResponseThreshold {
                let count = metadata.topics[queue.partition.topic]?.partitions.count ?? 0
                let error = ClientError.unknownPartition(queue.partition, partitionCount: count)
                failWaiting(in: queue, with: error, effects: &effects)
            }
            bumpEpochIfNeeded(of: queue, now: now)
            queue.closeIfDue(now: now, skipsLinger: skipsLinger)
        }
        active.removeAll { queue in
            queue.isActive = !queue.isIdle
            return queue.isIdle
        }
        refreshMetadataIfOverdue(metadata: &metadata, now: now)
        guard ensureProducerID(network: &network, metadata: metadata, now: now) else { return }
        sendDue(network: &network, metadata: &metadata, now: now)
        updateStalledBrokers(metadata, now: now)
    }

    /// Records the brokers for which batches are still waiting after all possible requests have been sent.
    private mutating func updateStalledBrokers(_ metadata: MetadataCache, now: Instant) {
        guard configuration.partitionAvailabilityTimeout > .zero else { return }
        let earlier = exchange(&stalledSince, with: [:])
        for queue in active where !queue.closed.isEmpty {
            guard let leader = metadata.partition(queue.partition)?.leader else { continue }
            stalledSince[leader] = earlier[leader] ?? now
        }
    }

    /// Refreshes the metadata while a response is overdue. The broker may be hung even though its kernel keeps the
    /// connection open.
    private mutating func refreshMetadataIfOverdue(metadata: inout MetadataCache, now: Instant) {
        guard now >= nextOverdueCheck else { return }
        guard requests.values.contains(where: { now >= $0.overdueAt }) else { return }
        nextOverdueCheck = now + slowResponseThreshold
        metadata.requestUpdate()
    }

    // MARK: Producer ID

    /// Returns true if the producer has a producer ID or needs none. Otherwise sends InitProducerId when it is due.
    private mutating func ensureProducerID(
        network: inout NetworkClient, metadata: MetadataCache, now: Instant
    ) -> Bool {
        switch identity {
        case .notNeeded, .known: return true
        case .requested: return false
        case .unknown(let notBefore, let failures):
            guard !active.isEmpty, now >= notBefore, metadata.isKnown,
                let peer = network.leastLoadedPeer(now: now)
            else { return false }
            var request = InitProducerIdRequest()
            request.transactionalID = nil
            request.transactionTimeoutMs = .max
            identity = .requested(failures: failures)
            network.submit(
                OutgoingRequest(request), for: .initProducerID, to: peer,
                deadline: now + network.configuration.requestTimeout, now: now)
            return false
        }
    }

    mutating func failWaiting(
        in queue: PartitionBatchQueue, with error: ClientError, effects: inout [ClientEffect]
    ) {
        for batch in queue.takeWaiting() {
            complete(batch, of: queue, .failed(error), effects: &effects)
        }
    }

    mutating func handleInitProducerIDResponse(
        _ response: InitProducerIdResponse, now: Instant, effects: inout [ClientEffect]
    ) {
        guard response.errorCode == .none else {
            let code = response.errorCode
            let error = ClientError.rejected(code, message: "InitProducerId failed: \(code.name)")
            return handleInitProducerIDFailure(error, now: now, effects: &effects)
        }
        identity = .known(
            ProducerIDAndEpoch(id: ProducerID(response.producerID), epoch: response.producerEpoch))
    }

    /// Schedules another InitProducerId attempt after a backoff. Attempts continue until the waiting records expire. A
    /// non-retriable error fails the waiting records immediately, and later records trigger a new attempt.
    mutating func handleInitProducerIDFailure(
        _ error: ClientError, now: Instant, effects: inout [ClientEffect]
    ) {
        guard case .requested(let failures) = identity else { return }
        var isFinal = !error.isRetriable
        if case .rejected(.unknownServerError, _) = error { isFinal = false }
        if case .limitExceeded = error { isFinal = false }
        for queue in active where isFinal {
            failWaiting(in: queue, with: error, effects: &effects)
        }
        let delay = retry.delay(after: failures + 1, using: &random)
        identity = .unknown(notBefore: now + delay, failures: failures + 1)
    }

    // MARK: Requests

    /// A Produce request under construction.
    private struct ProduceRequestBuilder {
        let node: BrokerID
        let connection: ConnectionID
        var size = 0
        var batches: [(queue: PartitionBatchQueue, batch: ProducerBatch)] = []
    }

    /// Sends Produce requests until no broker can accept another one. Each pass over the partition queues builds at
    /// most one request per broker, with one batch per partition as the protocol requires.
    private mutating func sendDue(
        network: inout NetworkClient, metadata: inout MetadataCache, now: Instant
    ) {
        while true {
            var drafts: [ProduceRequestBuilder] = []
            for queue in active where !queue.closed.isEmpty {
                addBatch(queue, into: &drafts, network: &network, metadata: &metadata, now: now)
            }
            guard !drafts.isEmpty else { break }
            for draft in drafts {
                submit(draft, network: &network, metadata: metadata, now: now)
            }
            // Rotate the queues for fairness, because a request may fill up before the last queue is reached.
            if active.count > 1 { active.append(active.removeFirst()) }
            for queue in active { queue.closeIfDue(now: now, skipsLinger: skipsLinger) }
        }
    }

    private mutating func addBatch(
        _ queue: PartitionBatchQueue, into drafts: inout [ProduceRequestBuilder],
        network: inout NetworkClient,
        metadata: inout MetadataCache, now: Instant
    ) {
        guard transaction?.allowsSending(to: queue.partition) != false else { return }
        guard let view = metadata.partition(queue.partition) else {
            return metadata.requestUpdateWithBackoff()
        }
        guard view.leader != .none else { return metadata.requestUpdate() }
        let node = view.leader
        guard let connection = network.readyConnection(of: node) else {
            network.ensureConnection(to: .node(node), now: now)
            return
        }
        guard queue.maySend(on: connection, leaderEpoch: view.leaderEpoch, now: now) else { return }
        var index = drafts.firstIndex { $0.node == node }
        if index == nil {
            guard requestsByNode[node, default: 0] < configuration.inFlightMax else { return }
            drafts.append(ProduceRequestBuilder(node: node, connection: connection))
            index = drafts.count - 1
        }
        guard let index else { return }
        let size = queue.closed.first?.bytes.count ?? 0
        guard drafts[index].size == 0 || drafts[index].size + size <= configuration.requestBytesMax
        else { return }
        var fresh: ProducerIDAndEpoch?
        if case .known(let known) = identity { fresh = known }
        let batch = queue.send(on: connection, leaderEpoch: view.leaderEpoch, identity: fresh)
        drafts[index].size += size
        drafts[index].batches.append((queue, batch))
    }

    private mutating func submit(
        _ draft: ProduceRequestBuilder, network: inout NetworkClient, metadata: MetadataCache,
        now: Instant
    ) {
        var request = ProduceRequest()
        request.transactionalID = configuration.transactionalID
        request.acks = configuration.acks.rawValue
        request.timeoutMs = Int32(clamping: network.configuration.requestTimeout.inMilliseconds)
        var hasIDs = true
        for (queue, batch) in draft.batches {
            var data = ProduceRequest.PartitionProduceData()
            data.index = queue.partition.partition
            data.records = batch.bytes
            let name = queue.partition.topic
            if let at = request.topicData.firstIndex(where: { $0.name == name }) {
                request.topicData[at].partitionData.append(data)
                continue
            }
            var topic = ProduceRequest.TopicProduceData()
            let id = metadata.topics[name]?.id ?? .zero
            topic.name = name
            topic.topicID = id.uuid
            topic.partitionData = [data]
            hasIDs = hasIDs && id != .zero
            request.topicData.append(topic)
        }
        let id = nextRequest
        nextRequest += 1
        for (_, batch) in draft.batches { batch.requestID = id }
        requests[id] = Request(
            node: draft.node, batches: draft.batches, overdueAt: now + slowResponseThreshold)
        requestsByNode[draft.node, default: 0] += 1
        stalledSince[draft.node] = nil
        // zstd requires version 7. Version 12 adds the partition to the transaction implicitly. Version 13 replaces
        // topic names with topic IDs.
        var lowest: Int16 = configuration.compression == .zstd ? 7 : 3
        var highest = hasIDs ? ProduceRequest.validVersions.upperBound : 12
        if let transaction {
            if transaction.addedPartitions == nil { lowest = 12 } else { highest = 11 }
        }
        network.submit(
            OutgoingRequest(
                request, versions: lowest...highest, expectsResponse: configuration.acks != .none,
                sizeHint: draft.size + 64 * draft.batches.count),
            for: .produce(id), to: .node(draft.node),
            deadline: now + network.configuration.requestTimeout, now: now)
    }

    // MARK: Deadlines

    /// Returns the time at which `drain` must run if no event arrives first.
    mutating func nextDeadline(now: Instant) -> Instant {
        var next = Instant.distantFuture
        if case .unknown(let notBefore, _) = identity, notBefore > now, !active.isEmpty {
            next = notBefore
        }
        for request in requests.values {
            next = min(next, max(request.overdueAt, nextOverdueCheck))
        }
        for queue in active {
            next = min(next, queue.nextExpiry)
            if let since = queue.missingSince, since + slowResponseThreshold > now {
                next = min(next, since + slowResponseThreshold)
            }
            if queue.notBefore > now, !queue.closed.isEmpty { next = min(next, queue.notBefore) }
            if queue.hasOpen, queue.closed.isEmpty {
                next = min(next, queue.openedAt + configuration.linger)
            }
        }
        for topic in topics {
            if let first = topic.waiting.first { next = min(next, first.deadline) }
        }
        return next
    }
}
