internal import Bytes
internal import Model
internal import Records
internal import Wire
internal import WireMessages

extension ConsumerStateMachine {
    /// Returns the indices in `cursors` of the request's partitions. Omits partitions that were repositioned by a seek
    /// or unassigned after the request was sent.
    private func currentCursorIndices(_ sent: InFlightRequest) -> [Int] {
        sent.partitions.compactMap { entry in
            guard let index = index(of: entry.partition) else { return nil }
            return cursors[index].generation == entry.generation ? index : nil
        }
    }

    // MARK: ListOffsets responses

    mutating func handleListOffsetsFailure(
        at node: BrokerID, _ error: ClientError, metadata: inout MetadataCache, now: Instant
    ) {
        guard let sent = listOffsetsRequests.removeValue(forKey: node) else { return }
        if error.isRetriable { metadata.requestUpdate() }
        for index in currentCursorIndices(sent) { handleListOffsetsError(index, error, now: now) }
    }

    private mutating func handleListOffsetsError(_ index: Int, _ error: ClientError, now: Instant) {
        guard case .awaitingOffset(let reset, _) = cursors[index].state else { return }
        cursors[index].state = .awaitingOffset(reset, isInFlight: false)
        handleError(error, of: "ListOffsets", index, now: now)
    }

    private mutating func handleError(
        _ error: ClientError, of operation: String, _ index: Int, now: Instant
    ) {
        guard error.isRetriable else { return fail(index, error, now: now) }
        backOff(index, after: error.description, of: operation, now: now)
    }

    mutating func handleListOffsetsResponse(
        by node: BrokerID, version: Int16, body: SharedBytes, metadata: inout MetadataCache,
        now: Instant
    ) {
        let response: ListOffsetsResponse
        do {
            var reader = ByteReader(body)
            response = try ListOffsetsResponse(from: &reader, version: version)
        } catch {
            let failure = ClientError.malformedResponse(api: "ListOffsets", error)
            return handleListOffsetsFailure(at: node, failure, metadata: &metadata, now: now)
        }
        guard let sent = listOffsetsRequests.removeValue(forKey: node) else { return }
        for index in currentCursorIndices(sent) {
            guard case .awaitingOffset(let reset, _) = cursors[index].state else { continue }
            let partition = cursors[index].partition
            let result = response.topics.first { $0.name == partition.topic }?.partitions
                .first { $0.partitionIndex == partition.partition }
            guard let result else {
                handleListOffsetsError(
                    index, .rejected(.unknownTopicOrPartition, message: nil), now: now)
                continue
            }
            guard result.errorCode == .none else {
                if result.errorCode.retryPolicy == .refreshAndRetry { metadata.requestUpdate() }
                handleListOffsetsError(index, .rejected(result.errorCode, message: nil), now: now)
                continue
            }
            if result.offset < 0, reset.isByTime {
                // No record has a timestamp at or after the target, so reset to the end of the log.
                cursors[index].state = .awaitingOffset(.latest, isInFlight: false)
                continue
            }
            let start = Offset(max(result.offset, 0))
            if let lost = cursors[index].lostOffset, lost != start {
                report(.recordsLost(partition, expected: lost, actual: start))
            }
            events.append(.positionReset(partition, to: start, reset))
            cursors[index].seek(to: start)
            cursors[index].failures = 0
        }
    }

    // MARK: Fetch responses

    mutating func handleFetchFailure(
        at node: BrokerID, _ error: ClientError, metadata: inout MetadataCache, now: Instant
    ) {
        guard let sent = fetches.removeValue(forKey: node) else { return }
        sessions[node]?.failed()
        if error.isRetriable { metadata.requestUpdate() }
        for index in currentCursorIndices(sent) {
            cursors[index].preferredReplica = nil
            handleError(error, of: "Fetch", index, now: now)
        }
    }

    mutating func handleFetchResponse(
        by node: BrokerID, version: Int16, body: SharedBytes, network: inout NetworkClient,
        metadata: inout MetadataCache, now: Instant
    ) {
        let response: FetchResponse
        do {
            var reader = ByteReader(body)
            response = try FetchResponse(from: &reader, version: version)
        } catch {
            let failure = ClientError.malformedResponse(api: "Fetch", error)
            return handleFetchFailure(at: node, failure, metadata: &metadata, now: now)
        }
        network.throttle(node, for: response.throttleTimeMs, now: now)
        guard response.errorCode == .none else {
            // If the broker rejects the session of an incremental fetch, retry with a full fetch.
            let isSessionLost =
                Self.sessionErrors.contains(response.errorCode) && sessions[node]?.isFull == false
            guard !isSessionLost else {
                sessions[node]?.reset()
                fetches[node] = nil
                return
            }
            let failure = ClientError.rejected(response.errorCode, message: nil)
            return handleFetchFailure(at: node, failure, metadata: &metadata, now: now)
        }
        guard let sent = fetches.removeValue(forKey: node) else { return }
        sessions[node]?.handleResponse(response.sessionID)
        updateEndpoints(response, network: &network, metadata: &metadata, now: now)
        let interested = currentCursorIndices(sent)
        for topic in response.responses {
            let name = version >= 13 ? metadata.names[TopicID(topic.topicID)] : topic.topic
            guard let name else { continue }
            for result in topic.partitions {
                let partition = TopicPartition(name, result.partitionIndex)
                guard let index = interested.first(where: { cursors[$0].partition == partition })
                else { continue }
                handlePartitionData(result, for: index, metadata: &metadata, now: now)
            }
        }
    }

    private static let sessionErrors: [ErrorCode] = [
        .fetchSessionIdNotFound, .invalidFetchSessionEpoch, .fetchSessionTopicIdError,
    ]

    private func updateEndpoints(
        _ response: FetchResponse, network: inout NetworkClient, metadata: inout MetadataCache,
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

    private mutating func handlePartitionData(
        _ result: FetchResponse.PartitionData, for index: Int, metadata: inout MetadataCache,
        now: Instant
    ) {
        guard result.errorCode == .none else {
            return handlePartitionError(result, for: index, metadata: &metadata, now: now)
        }
        if cursors[index].topicID == .zero {
            cursors[index].topicID = metadata.topics[cursors[index].partition.topic]?.id ?? .zero
        }
        // The fetch succeeded, so drop any pending error for this partition.
        failures.removeAll { $0.partition == cursors[index].partition }
        cursors[index].notBefore = .zero
        cursors[index].highWatermark = Offset(result.highWatermark)
        cursors[index].lastStableOffset = Offset(result.lastStableOffset)
        cursors[index].logStartOffset = Offset(result.logStartOffset)
        if result.divergingEpoch.endOffset >= 0 {
            handleTruncation(index, to: Offset(result.divergingEpoch.endOffset), now: now)
            return
        }
        if result.preferredReadReplica >= 0 {
            cursors[index].preferredReplica = (
                BrokerID(result.preferredReadReplica), now + preferredReplicaMax
            )
            return
        }
        guard let records = result.records, !records.isEmpty else {
            cursors[index].failures = 0
            return
        }
        let isCommitted = configuration.isolationLevel == .readCommitted
        bufferBatches(
            records, for: index, highWatermark: Offset(result.highWatermark),
            aborted: AbortedTransactionFilter(isCommitted ? result.abortedTransactions : nil),
            now: now)
    }

    /// Handles log truncation, which means that an unclean election lost records that the consumer has fetched. Resumes
    /// at the divergence point or at the current position, whichever is lower. Reports an error instead if
    /// `auto.offset.reset` is `none`.
    private mutating func handleTruncation(_ index: Int, to offset: Offset, now: Instant) {
        guard configuration.offsetReset != .none else {
            let partition = cursors[index].partition
            return fail(
                index, .offsetOutOfRange(partition, offset: cursors[index].fetchOffset), now: now)
        }
        let (partition, position) = (cursors[index].partition, cursors[index].position)
        let target = min(offset, position)
        if target < position { report(.recordsLost(partition, expected: position, actual: target)) }
        chunks.removeAll { $0.chunk.partition == cursors[index].partition }
        cursors[index].seek(to: target)
        recomputeBufferedBytes()
    }

    /// Errors that are usually transient: brokers repair corrupt data from other replicas, and an internal error may
    /// not recur. The consumer reports them only if they persist.
    private static let transientErrors: [ErrorCode] = [.corruptMessage, .unknownServerError]
    /// The number of consecutive failures after which the consumer reports a transient fetch error. With backoff, the
    /// retries take ten seconds.
    private static let transientFailuresMax = 12

    private mutating func handlePartitionError(
        _ result: FetchResponse.PartitionData, for index: Int, metadata: inout MetadataCache,
        now: Instant
    ) {
        let partition = cursors[index].partition
        let code = result.errorCode
        let wasPreferred = cursors[index].preferredReplica != nil
        cursors[index].preferredReplica = nil
        if code == .offsetOutOfRange {
            // A preferred read replica may just be lagging. Retry at the leader.
            if wasPreferred { return }
            guard configuration.offsetReset != .none else {
                let offset = cursors[index].fetchOffset
                return fail(index, .offsetOutOfRange(partition, offset: offset), now: now)
            }
            // The buffered records are still valid. Reset the position only after they have been returned.
            guard cursors[index].bufferedBytes == 0 else { return backOff(index, now: now) }
            cursors[index].reset(to: configuration.offsetReset)
            cursors[index].lostOffset = cursors[index].fetchOffset
            return
        }
        let isTransient = Self.transientErrors.contains(code)
        guard
            isTransient
                ? cursors[index].failures < Self.transientFailuresMax : code.retryPolicy != .fail
        else {
            let place = "\(partition) at offset \(cursors[index].fetchOffset.rawValue)"
            let message = "\(place) cannot be read: \(code.name)"
            return fail(index, .rejected(code, message: message), now: now)
        }
        metadata.requestUpdate()
        backOff(index, after: code.name, of: "Fetch", now: now)
        _ = metadata.leaderChanged(
            of: partition, to: BrokerID(result.currentLeader.leaderID),
            epoch: LeaderEpoch(result.currentLeader.leaderEpoch))
    }

    /// Validates and buffers the batches of a fetch response, up to the first corrupt batch.
    private mutating func bufferBatches(
        _ records: SharedBytes, for index: Int, highWatermark: Offset,
        aborted: AbortedTransactionFilter,
        now: Instant
    ) {
        var aborted = aborted
        var corruption: ClientError?
        let start = cursors[index].fetchOffset
        var batches: [RecordBatchView] = []
        var next = start
        var epoch = LeaderEpoch.none
        var size = 0
        var sequence = RecordBatchSequence(records)
        do {
            while let batch = try sequence.next() {
                guard batch.nextOffset > next else { continue }
                if configuration.checksCRC { try batch.checkCRC() }
                next = batch.nextOffset
                epoch = batch.partitionLeaderEpoch
                let isLeftOut = aborted.isAborted(batch)
                guard !batch.isControl, !isLeftOut else { continue }
                size += batch.sizeInBytes
                batches.append(batch)
            }
        } catch {
            corruption = .corruptBatch(cursors[index].partition, offset: next, reason: "\(error)")
        }
        if next > start || corruption == nil { cursors[index].failures = 0 }
        defer { if let corruption { fail(index, corruption, now: now) } }
        guard next > start else { return }
        cursors[index].fetchOffset = next
        cursors[index].fetchEpoch = epoch
        cursors[index].bufferedBytes += size
        bufferedBytes += size
        let chunk = FetchedChunk(
            partition: cursors[index].partition, topicID: cursors[index].topicID,
            firstOffset: start, batches: batches,
            nextOffset: next, lastEpoch: epoch, highWatermark: highWatermark, size: size)
        chunks.append((cursors[index].generation, chunk))
    }
}
