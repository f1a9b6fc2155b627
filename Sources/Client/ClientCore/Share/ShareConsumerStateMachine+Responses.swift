internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

extension ShareConsumerStateMachine {
    // MARK: Failures

    /// Resets the share session with a partition leader. Drops the records from that session that the application has
    /// not received, because their acquisition locks are released with the session.
    private mutating func endSession(_ index: Int) {
        let node = leaders[index].node
        leaders[index].session = ShareSessionHandler()
        ready.removeAll { $0.source.node == node }
    }

    private mutating func failSession(
        _ index: Int, _ inFlightRequest: InFlightRequest, _ error: ClientError
    ) {
        endSession(index)
        for item in inFlightRequest.acknowledgements { completeAcknowledgements(item, error) }
    }

    private mutating func backOffLeader(_ index: Int, now: Instant) {
        leaders[index].failures += 1
        let delay = retry.delay(after: leaders[index].failures, using: &random)
        leaders[index].notBefore = now + delay
    }

    /// Handles a request to a leader that got no response or a malformed one.
    mutating func requestFailed(
        at node: BrokerID, _ error: ClientError, metadata: inout MetadataCache, now: Instant
    ) {
        guard let index = leaders.firstIndex(where: { $0.node == node }) else { return }
        guard let inFlightRequest = leaders[index].inFlightRequest else { return }
        leaders[index].inFlightRequest = nil
        failSession(index, inFlightRequest, error)
        backOffLeader(index, now: now)
        if error.isRetriable {
            metadata.requestUpdate()
        } else if inFlightRequest.kind != .close {
            failures.append(error)
        }
    }

    /// Handles a top-level error in a leader's response.
    private mutating func handleTopLevelError(
        _ index: Int, _ inFlightRequest: InFlightRequest, _ code: ErrorCode, _ message: String?,
        now: Instant
    ) {
        let error = ClientError.rejected(code, message: message)
        failSession(index, inFlightRequest, error)
        backOffLeader(index, now: now)
        switch code {
        // Do not report membership errors from a leader. Only the coordinator decides membership.
        case .unknownMemberId, .groupIdNotFound: break
        default:
            if code.retryPolicy == .fail, inFlightRequest.kind != .close { failures.append(error) }
        }
    }

    // MARK: Responses

    mutating func handleLeaderResponse(
        by node: BrokerID, version: Int16, body: SharedBytes, network: inout NetworkClient,
        metadata: inout MetadataCache, now: Instant
    ) {
        guard let index = leaders.firstIndex(where: { $0.node == node }) else { return }
        guard let inFlightRequest = leaders[index].inFlightRequest else { return }
        do {
            var reader = ByteReader(body)
            switch inFlightRequest.kind {
            case .fetch:
                let response = try ShareFetchResponse(from: &reader, version: version)
                leaders[index].inFlightRequest = nil
                updateEndpoints(
                    response.nodeEndpoints.map { ($0.nodeID, $0.host, $0.port) }, &network,
                    &metadata, now: now)
                handleFetchResponse(response, index, inFlightRequest, &metadata, now: now)
            case .acknowledge, .close:
                let response = try ShareAcknowledgeResponse(from: &reader, version: version)
                leaders[index].inFlightRequest = nil
                updateEndpoints(
                    response.nodeEndpoints.map { ($0.nodeID, $0.host, $0.port) }, &network,
                    &metadata, now: now)
                handleAcknowledgeResponse(response, index, inFlightRequest, &metadata, now: now)
            }
        } catch {
            let api = inFlightRequest.kind == .fetch ? "ShareFetch" : "ShareAcknowledge"
            requestFailed(
                at: node, .malformedResponse(api: api, error), metadata: &metadata, now: now)
        }
    }

    private func updateEndpoints(
        _ nodes: [(id: Int32, host: String, port: Int32)], _ network: inout NetworkClient,
        _ metadata: inout MetadataCache, now: Instant
    ) {
        guard !nodes.isEmpty else { return }
        for node in nodes {
            guard let port = UInt16(exactly: node.port), port > 0 else { continue }
            metadata.updateNode(BrokerID(node.id), at: ServerAddress(host: node.host, port: port))
        }
        network.update(nodes: metadata.nodes, now: now)
    }

    private mutating func recordSuccess(_ index: Int) {
        leaders[index].session.handleResponse()
        leaders[index].failures = 0
        leaders[index].notBefore = .zero
    }

    private mutating func handleAcknowledgeResponse(
        _ response: ShareAcknowledgeResponse, _ index: Int, _ inFlightRequest: InFlightRequest,
        _ metadata: inout MetadataCache, now: Instant
    ) {
        guard response.errorCode == .none else {
            return handleTopLevelError(
                index, inFlightRequest, response.errorCode, response.errorMessage, now: now)
        }
        recordSuccess(index)
        if inFlightRequest.kind == .close { endSession(index) }
        var results: [TopicIDPartition: ClientError?] = [:]
        for topic in response.responses {
            for result in topic.partitions {
                let key = TopicIDPartition(
                    topic: TopicID(topic.topicID), partition: result.partitionIndex)
                results[key] = .some(Self.failure(result.errorCode, result.errorMessage))
            }
        }
        applyAcknowledgementResults(inFlightRequest.acknowledgements, results, &metadata, now: now)
    }

    private static func failure(_ code: ErrorCode, _ message: String?) -> ClientError? {
        code == .none ? nil : .rejected(code, message: message)
    }

    /// Completes acknowledgements with their per-partition results, and requeues those with a retriable error.
    private mutating func applyAcknowledgementResults(
        _ acknowledgements: [OutgoingAcknowledgements], _ results: [TopicIDPartition: ClientError?],
        _ metadata: inout MetadataCache, now: Instant
    ) {
        for item in acknowledgements {
            let key = TopicIDPartition(
                topic: item.source.topicID, partition: item.source.partition.partition)
            let missingResult = ClientError.rejected(
                .unknownServerError, message: "The response omits \(item.source.partition).")
            let failure = results[key] ?? missingResult
            if case .rejected(let code, _)? = failure {
                if code.retryPolicy == .refreshAndRetry { metadata.requestUpdate() }
                // Do not retry after a leader change, because the lock is lost.
                if code.retryPolicy == .retry, phase != .closing, now < item.deadline {
                    outbox.append(item)
                    if let index = leaders.firstIndex(where: { $0.node == item.source.node }) {
                        backOffLeader(index, now: now)
                    }
                    continue
                }
            }
            completeAcknowledgements(item, failure)
        }
    }

    // MARK: Records

    private mutating func handleFetchResponse(
        _ response: ShareFetchResponse, _ index: Int, _ inFlightRequest: InFlightRequest,
        _ metadata: inout MetadataCache, now: Instant
    ) {
        guard response.errorCode == .none else {
            return handleTopLevelError(
                index, inFlightRequest, response.errorCode, response.errorMessage, now: now)
        }
        recordSuccess(index)
        var results: [TopicIDPartition: ClientError?] = [:]
        for topic in response.responses {
            let topicID = TopicID(topic.topicID)
            for result in topic.partitions {
                let key = TopicIDPartition(topic: topicID, partition: result.partitionIndex)
                let code = ErrorCode(rawValue: result.acknowledgeErrorCode)
                results[key] = .some(Self.failure(code, result.acknowledgeErrorMessage))
                guard let name = metadata.names[topicID] else { continue }
                let source = AcquisitionSource(
                    node: leaders[index].node, session: leaders[index].sessionCount,
                    partition: TopicPartition(name, result.partitionIndex), topicID: topicID)
                handlePartitionData(result, from: source, &metadata, now: now)
            }
        }
        applyAcknowledgementResults(inFlightRequest.acknowledgements, results, &metadata, now: now)
    }

    private mutating func handlePartitionData(
        _ result: ShareFetchResponse.PartitionData, from source: AcquisitionSource,
        _ metadata: inout MetadataCache, now: Instant
    ) {
        let place = assigned.firstIndex {
            $0.partition == source.partition && $0.topicID == source.topicID
        }
        guard result.errorCode == .none else {
            if let place { handlePartitionError(result, place, &metadata, now: now) }
            return
        }
        if let place {
            assigned[place].failures = 0
            assigned[place].notBefore = .zero
        }
        guard !result.acquiredRecords.isEmpty else { return }
        var reader = AcquiredRecordsDecoder(
            source.partition, result.acquiredRecords.map(AcquiredRecordsDecoder.AcquiredRange.init),
            checksCRC: configuration.checksCRC)
        let acquired = AcquiredPartitionRecords(source: source, items: reader.read(result.records))
        if let corruption = reader.corruption { failures.append(corruption) }
        guard !acquired.items.isEmpty else { return }
        guard acquired.pendingCount == 0 else { return ready.append(acquired) }
        // The acquired offsets contain no deliverable record, so acknowledge them without involving the application.
        outgoingCount += 1
        outbox.append(
            OutgoingAcknowledgements(
                number: outgoingCount, source: source, items: acquired.items,
                deadline: now + operationTimeout))
    }

    private mutating func handlePartitionError(
        _ result: ShareFetchResponse.PartitionData, _ index: Int,
        _ metadata: inout MetadataCache, now: Instant
    ) {
        let partition = assigned[index].partition
        assigned[index].failures += 1
        let delay = retry.delay(after: assigned[index].failures, using: &random)
        assigned[index].notBefore = now + delay
        guard result.errorCode.retryPolicy != .fail else {
            let message = result.errorMessage ?? "\(partition): \(result.errorCode)"
            return failures.append(.rejected(result.errorCode, message: message))
        }
        metadata.requestUpdate()
        _ = metadata.leaderChanged(
            of: partition, to: BrokerID(result.currentLeader.leaderID),
            epoch: LeaderEpoch(result.currentLeader.leaderEpoch))
    }
}
