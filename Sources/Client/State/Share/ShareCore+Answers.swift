internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

extension ShareCore {
    // MARK: Failures

    /// Resets the session with a leader and drops its undelivered records, because their locks end with the session.
    private mutating func endSession(_ index: Int) {
        let node = leaders[index].node
        leaders[index].session = ShareSession()
        ready.removeAll { $0.lender.node == node }
    }

    private mutating func lose(_ index: Int, _ flight: Flight, _ error: ClientError) {
        endSession(index)
        for item in flight.acknowledgements { settle(item, error) }
    }

    private mutating func postponeLeader(_ index: Int, now: Instant) {
        leaders[index].failures += 1
        let pause = retry.pause(after: leaders[index].failures, using: &random)
        leaders[index].notBefore = now + pause
    }

    /// Handles a request to a leader that got no response or a malformed one.
    mutating func requestFailed(
        at node: BrokerID, _ error: ClientError, metadata: inout MetadataCache, now: Instant
    ) {
        guard let index = leaders.firstIndex(where: { $0.node == node }) else { return }
        guard let flight = leaders[index].flight else { return }
        leaders[index].flight = nil
        lose(index, flight, error)
        postponeLeader(index, now: now)
        if error.isRetriable {
            metadata.requestUpdate()
        } else if flight.kind != .close {
            failures.append(error)
        }
    }

    /// Handles a top-level error in a leader's response.
    private mutating func refused(
        _ index: Int, _ flight: Flight, _ code: ErrorCode, _ message: String?, now: Instant
    ) {
        let error = ClientError.refused(code, message: message)
        lose(index, flight, error)
        postponeLeader(index, now: now)
        switch code {
        // Do not report membership errors from a leader. Only the coordinator decides membership.
        case .unknownMemberId, .groupIdNotFound: break
        default:
            if code.advice == .fail, flight.kind != .close { failures.append(error) }
        }
    }

    // MARK: Responses

    mutating func requestAnswered(
        by node: BrokerID, version: Int16, body: SharedBytes, network: inout Network,
        metadata: inout MetadataCache, now: Instant
    ) {
        guard let index = leaders.firstIndex(where: { $0.node == node }) else { return }
        guard let flight = leaders[index].flight else { return }
        do {
            var reader = ByteReader(body)
            switch flight.kind {
            case .fetch:
                let answer = try ShareFetchResponse(from: &reader, version: version)
                leaders[index].flight = nil
                learn(
                    answer.nodeEndpoints.map { ($0.nodeID, $0.host, $0.port) }, &network,
                    &metadata, now: now)
                fetchAnswered(answer, index, flight, &metadata, now: now)
            case .acknowledge, .close:
                let answer = try ShareAcknowledgeResponse(from: &reader, version: version)
                leaders[index].flight = nil
                learn(
                    answer.nodeEndpoints.map { ($0.nodeID, $0.host, $0.port) }, &network,
                    &metadata, now: now)
                acknowledgeAnswered(answer, index, flight, &metadata, now: now)
            }
        } catch {
            let api = flight.kind == .fetch ? "ShareFetch" : "ShareAcknowledge"
            requestFailed(
                at: node, .malformedAnswer(api: api, error), metadata: &metadata, now: now)
        }
    }

    private func learn(
        _ nodes: [(id: Int32, host: String, port: Int32)], _ network: inout Network,
        _ metadata: inout MetadataCache, now: Instant
    ) {
        guard !nodes.isEmpty else { return }
        for node in nodes {
            guard let port = UInt16(exactly: node.port), port > 0 else { continue }
            metadata.learned(BrokerID(node.id), at: ServerAddress(host: node.host, port: port))
        }
        network.update(nodes: metadata.nodes, now: now)
    }

    private mutating func served(_ index: Int) {
        leaders[index].session.answered()
        leaders[index].failures = 0
        leaders[index].notBefore = .zero
    }

    private mutating func acknowledgeAnswered(
        _ answer: ShareAcknowledgeResponse, _ index: Int, _ flight: Flight,
        _ metadata: inout MetadataCache, now: Instant
    ) {
        guard answer.errorCode == .none else {
            return refused(index, flight, answer.errorCode, answer.errorMessage, now: now)
        }
        served(index)
        if flight.kind == .close { endSession(index) }
        var results: [TopicIDPartition: ClientError?] = [:]
        for topic in answer.responses {
            for result in topic.partitions {
                let key = TopicIDPartition(
                    topic: TopicID(topic.topicID), partition: result.partitionIndex)
                results[key] = .some(Self.failure(result.errorCode, result.errorMessage))
            }
        }
        settle(flight.acknowledgements, results, &metadata, now: now)
    }

    private static func failure(_ code: ErrorCode, _ message: String?) -> ClientError? {
        code == .none ? nil : .refused(code, message: message)
    }

    /// Completes acknowledgements with their per-partition results, and requeues those with a retriable error.
    private mutating func settle(
        _ given: [OutgoingAcknowledgements], _ results: [TopicIDPartition: ClientError?],
        _ metadata: inout MetadataCache, now: Instant
    ) {
        for item in given {
            let key = TopicIDPartition(
                topic: item.lender.topicID, partition: item.lender.partition.partition)
            let silence = ClientError.refused(
                .unknownServerError, message: "The response omits \(item.lender.partition).")
            let failure = results[key] ?? silence
            if case .refused(let code, _)? = failure {
                if code.advice == .refreshAndRetry { metadata.requestUpdate() }
                // Do not retry after a leader change, because the lock is lost.
                if code.advice == .retry, phase != .closing, now < item.deadline {
                    outbox.append(item)
                    if let index = leaders.firstIndex(where: { $0.node == item.lender.node }) {
                        postponeLeader(index, now: now)
                    }
                    continue
                }
            }
            settle(item, failure)
        }
    }

    // MARK: Records

    private mutating func fetchAnswered(
        _ answer: ShareFetchResponse, _ index: Int, _ flight: Flight,
        _ metadata: inout MetadataCache, now: Instant
    ) {
        guard answer.errorCode == .none else {
            return refused(index, flight, answer.errorCode, answer.errorMessage, now: now)
        }
        served(index)
        var results: [TopicIDPartition: ClientError?] = [:]
        for topic in answer.responses {
            let topicID = TopicID(topic.topicID)
            for result in topic.partitions {
                let key = TopicIDPartition(topic: topicID, partition: result.partitionIndex)
                let code = ErrorCode(rawValue: result.acknowledgeErrorCode)
                results[key] = .some(Self.failure(code, result.acknowledgeErrorMessage))
                guard let name = metadata.names[topicID] else { continue }
                let lender = Lender(
                    node: leaders[index].node, session: leaders[index].sessionCount,
                    partition: TopicPartition(name, result.partitionIndex), topicID: topicID)
                take(result, from: lender, &metadata, now: now)
            }
        }
        settle(flight.acknowledgements, results, &metadata, now: now)
    }

    private mutating func take(
        _ result: ShareFetchResponse.PartitionData, from lender: Lender,
        _ metadata: inout MetadataCache, now: Instant
    ) {
        let place = assigned.firstIndex {
            $0.partition == lender.partition && $0.topicID == lender.topicID
        }
        guard result.errorCode == .none else {
            if let place { partitionRefused(result, place, &metadata, now: now) }
            return
        }
        if let place {
            assigned[place].failures = 0
            assigned[place].notBefore = .zero
        }
        guard !result.acquiredRecords.isEmpty else { return }
        var reader = AcquiredRecords(
            lender.partition, result.acquiredRecords.map(AcquiredRecords.Lent.init),
            checksCRC: configuration.checksCRC)
        let lent = Holding(lender: lender, items: reader.read(result.records))
        if let damage = reader.damage { failures.append(damage) }
        guard !lent.items.isEmpty else { return }
        guard lent.pendingCount == 0 else { return ready.append(lent) }
        // The acquired offsets contain no deliverable record, so acknowledge them without involving the application.
        outgoingCount += 1
        outbox.append(
            OutgoingAcknowledgements(
                number: outgoingCount, lender: lender, items: lent.items,
                deadline: now + operationTimeout))
    }

    private mutating func partitionRefused(
        _ result: ShareFetchResponse.PartitionData, _ index: Int,
        _ metadata: inout MetadataCache, now: Instant
    ) {
        let partition = assigned[index].partition
        assigned[index].failures += 1
        let pause = retry.pause(after: assigned[index].failures, using: &random)
        assigned[index].notBefore = now + pause
        guard result.errorCode.advice != .fail else {
            let message = result.errorMessage ?? "\(partition): \(result.errorCode)"
            return failures.append(.refused(result.errorCode, message: message))
        }
        metadata.requestUpdate()
        _ = metadata.leaderChanged(
            of: partition, to: BrokerID(result.currentLeader.leaderID),
            epoch: LeaderEpoch(result.currentLeader.leaderEpoch))
    }
}
