internal import Bytes
internal import Model
internal import Records
internal import Wire
internal import WireMessages

extension ConsumerCore {
    /// Returns the indices of the request's cursors that have not been moved or unassigned since it was sent.
    private func wanted(_ asked: Asked) -> [Int] {
        asked.partitions.compactMap { entry in
            guard let index = index(of: entry.partition) else { return nil }
            return cursors[index].generation == entry.generation ? index : nil
        }
    }

    // MARK: ListOffsets responses

    mutating func offsetsFailed(
        at node: BrokerID, _ error: ClientError, metadata: inout MetadataCache, now: Instant
    ) {
        guard let asked = offsetQuestions.removeValue(forKey: node) else { return }
        if error.isRetriable { metadata.requestUpdate() }
        for index in wanted(asked) { offsetRefused(index, error, now: now) }
    }

    private mutating func offsetRefused(_ index: Int, _ error: ClientError, now: Instant) {
        guard case .awaitingOffset(let reset, _) = cursors[index].state else { return }
        cursors[index].state = .awaitingOffset(reset, isAsked: false)
        if error.isRetriable { postpone(index, now: now) } else { fail(index, error, now: now) }
    }

    mutating func offsetsAnswered(
        by node: BrokerID, version: Int16, body: SharedBytes, metadata: inout MetadataCache,
        now: Instant
    ) {
        let answer: ListOffsetsResponse
        do {
            var reader = ByteReader(body)
            answer = try ListOffsetsResponse(from: &reader, version: version)
        } catch {
            let failure = ClientError.malformedAnswer(api: "ListOffsets", error)
            return offsetsFailed(at: node, failure, metadata: &metadata, now: now)
        }
        guard let asked = offsetQuestions.removeValue(forKey: node) else { return }
        for index in wanted(asked) {
            guard case .awaitingOffset(let reset, _) = cursors[index].state else { continue }
            let partition = cursors[index].partition
            let result = answer.topics.first { $0.name == partition.topic }?.partitions
                .first { $0.partitionIndex == partition.partition }
            guard let result else {
                offsetRefused(
                    index, .refused(.unknownTopicOrPartition, message: nil), now: now)
                continue
            }
            guard result.errorCode == .none else {
                if result.errorCode.advice == .refreshAndRetry { metadata.requestUpdate() }
                offsetRefused(index, .refused(result.errorCode, message: nil), now: now)
                continue
            }
            if result.offset < 0, reset.isByTime {
                // No record has a timestamp at or after the target, so reset to the end of the log.
                cursors[index].state = .awaitingOffset(.latest, isAsked: false)
                continue
            }
            cursors[index].seek(to: Offset(max(result.offset, 0)))
            cursors[index].failures = 0
        }
    }

    // MARK: Fetch responses

    mutating func fetchFailed(
        at node: BrokerID, _ error: ClientError, metadata: inout MetadataCache, now: Instant
    ) {
        guard let asked = fetches.removeValue(forKey: node) else { return }
        sessions[node]?.failed()
        if error.isRetriable { metadata.requestUpdate() }
        for index in wanted(asked) {
            cursors[index].preferredReplica = nil
            if error.isRetriable { postpone(index, now: now) } else { fail(index, error, now: now) }
        }
    }

    mutating func fetchAnswered(
        by node: BrokerID, version: Int16, body: SharedBytes, network: inout Network,
        metadata: inout MetadataCache, now: Instant
    ) {
        let answer: FetchResponse
        do {
            var reader = ByteReader(body)
            answer = try FetchResponse(from: &reader, version: version)
        } catch {
            let failure = ClientError.malformedAnswer(api: "Fetch", error)
            return fetchFailed(at: node, failure, metadata: &metadata, now: now)
        }
        network.pause(node, for: answer.throttleTimeMs, now: now)
        guard answer.errorCode == .none else {
            // If the broker rejects the session of an incremental fetch, retry with a full fetch.
            let isSessionLost =
                Self.sessionRefusals.contains(answer.errorCode) && sessions[node]?.isFull == false
            guard !isSessionLost else {
                sessions[node]?.refused()
                fetches[node] = nil
                return
            }
            let failure = ClientError.refused(answer.errorCode, message: nil)
            return fetchFailed(at: node, failure, metadata: &metadata, now: now)
        }
        guard let asked = fetches.removeValue(forKey: node) else { return }
        sessions[node]?.answered(answer.sessionID)
        learnEndpoints(answer, network: &network, metadata: &metadata, now: now)
        let interested = wanted(asked)
        for topic in answer.responses {
            let name = version >= 13 ? metadata.names[TopicID(topic.topicID)] : topic.topic
            guard let name else { continue }
            for result in topic.partitions {
                let partition = TopicPartition(name, result.partitionIndex)
                guard let index = interested.first(where: { cursors[$0].partition == partition })
                else { continue }
                take(result, for: index, metadata: &metadata, now: now)
            }
        }
    }

    private static let sessionRefusals: [ErrorCode] = [
        .fetchSessionIdNotFound, .invalidFetchSessionEpoch, .fetchSessionTopicIdError,
    ]

    private func learnEndpoints(
        _ answer: FetchResponse, network: inout Network, metadata: inout MetadataCache,
        now: Instant
    ) {
        guard !answer.nodeEndpoints.isEmpty else { return }
        for node in answer.nodeEndpoints {
            guard let port = UInt16(exactly: node.port), port > 0 else { continue }
            metadata.learned(
                BrokerID(node.nodeID), at: ServerAddress(host: node.host, port: port))
        }
        network.update(nodes: metadata.nodes, now: now)
    }

    private mutating func take(
        _ result: FetchResponse.PartitionData, for index: Int, metadata: inout MetadataCache,
        now: Instant
    ) {
        guard result.errorCode == .none else {
            return refused(result, for: index, metadata: &metadata, now: now)
        }
        // The fetch succeeded, so drop any pending error for this partition.
        failures.removeAll { $0.partition == cursors[index].partition }
        cursors[index].notBefore = .zero
        cursors[index].highWatermark = Offset(result.highWatermark)
        cursors[index].logStartOffset = Offset(result.logStartOffset)
        if result.divergingEpoch.endOffset >= 0 {
            truncated(index, to: Offset(result.divergingEpoch.endOffset), now: now)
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
        keep(
            records, for: index, highWatermark: Offset(result.highWatermark),
            aborted: AbortedFilter(isCommitted ? result.abortedTransactions : nil), now: now)
    }

    /// Handles log truncation, which means that an unclean election lost records that the consumer has fetched. Resumes
    /// at the divergence point or at the current position, whichever is lower. Reports an error instead if
    /// `auto.offset.reset` is `none`.
    private mutating func truncated(_ index: Int, to offset: Offset, now: Instant) {
        guard configuration.offsetReset != .none else {
            let partition = cursors[index].partition
            return fail(
                index, .offsetOutOfRange(partition, offset: cursors[index].fetchOffset), now: now)
        }
        let target = min(offset, cursors[index].position)
        chunks.removeAll { $0.chunk.partition == cursors[index].partition }
        cursors[index].seek(to: target)
        recount()
    }

    /// Errors that are usually transient: brokers repair corrupt data from other replicas, and an internal error may
    /// not recur. The consumer reports them only if they persist.
    private static let passing: [ErrorCode] = [.corruptMessage, .unknownServerError]
    /// The number of consecutive failures after which such an error is reported. With backoff, they take ten seconds.
    private static let passingMax = 12

    private mutating func refused(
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
            guard cursors[index].bufferedBytes == 0 else { return postpone(index, now: now) }
            return cursors[index].reset(to: configuration.offsetReset)
        }
        let mayPass = Self.passing.contains(code)
        guard mayPass ? cursors[index].failures < Self.passingMax : code.advice != .fail else {
            let place = "\(partition) at offset \(cursors[index].fetchOffset.rawValue)"
            let words = "\(place) cannot be read: \(code.name)"
            return fail(index, .refused(code, message: words), now: now)
        }
        metadata.requestUpdate()
        postpone(index, now: now)
        _ = metadata.leaderChanged(
            of: partition, to: BrokerID(result.currentLeader.leaderID),
            epoch: LeaderEpoch(result.currentLeader.leaderEpoch))
    }

    /// Validates and buffers the batches of a fetch response, up to the first corrupt batch.
    private mutating func keep(
        _ records: SharedBytes, for index: Int, highWatermark: Offset, aborted: AbortedFilter,
        now: Instant
    ) {
        var aborted = aborted
        var damage: ClientError?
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
                let isLeftOut = aborted.leavesOut(batch)
                guard !batch.isControl, !isLeftOut else { continue }
                size += batch.sizeInBytes
                batches.append(batch)
            }
        } catch {
            damage = .damagedBatch(cursors[index].partition, offset: next, reason: "\(error)")
        }
        if next > start || damage == nil { cursors[index].failures = 0 }
        defer { if let damage { fail(index, damage, now: now) } }
        guard next > start else { return }
        cursors[index].fetchOffset = next
        cursors[index].fetchEpoch = epoch
        cursors[index].bufferedBytes += size
        bufferedBytes += size
        let chunk = FetchedChunk(
            partition: cursors[index].partition, firstOffset: start, batches: batches,
            nextOffset: next, lastEpoch: epoch, highWatermark: highWatermark, size: size)
        chunks.append((cursors[index].generation, chunk))
    }
}
