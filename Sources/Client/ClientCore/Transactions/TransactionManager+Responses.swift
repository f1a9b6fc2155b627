internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

extension TransactionManager {
    /// The first backoff after CONCURRENT_TRANSACTIONS, which lasts only until the previous transaction's markers are
    /// written.
    private static let concurrentTransactionsBackoff = Duration.milliseconds(10)

    /// Returns true if the producer cannot continue after `error`, regardless of the request that caused it.
    static func isFatal(_ error: ClientError) -> Bool {
        switch error {
        case .rejected(let code, _):
            [
                .producerFenced, .transactionalIdAuthorizationFailed, .clusterAuthorizationFailed,
                .invalidProducerIdMapping, .unsupportedVersion, .unsupportedForMessageFormat,
            ].contains(code)
        case .authenticationFailed, .unsupportedVersion: true
        default: false
        }
    }

    // MARK: FindCoordinator

    mutating func handleLookupResult(
        _ type: CoordinatorType, key: Identifier,
        _ result: Result<(version: Int16, body: SharedBytes), ClientError>,
        network: inout NetworkClient, now: Instant, effects: inout [ClientEffect]
    ) {
        guard var discovery = self[type], discovery.groupID == key else { return }
        var rejection: ClientError?
        switch result {
        case .success(let response):
            rejection = discovery.handleResponse(
                version: response.version, body: response.body, network: &network, now: now,
                random: &random)
        case .failure(let error):
            discovery.failed(now: now, random: &random)
            lastFailure = error.description
            if Self.isFatal(error) { rejection = error }
        }
        self[type] = discovery
        guard let rejection, awaitedCoordinator == type else { return }
        fail(rejection, isFatal: type == .transaction || Self.isFatal(rejection), effects: &effects)
    }

    // MARK: Coordinator requests

    /// Handles a request that got no response.
    mutating func handleFailure(
        _ id: UInt64, _ error: ClientError, metadata: inout MetadataCache, now: Instant,
        effects: inout [ClientEffect]
    ) {
        guard let request = inFlight, request.id == id else { return }
        inFlight = nil
        if case .limitExceeded = error { return backOff(because: error.description, now: now) }
        guard error.isRetriable else { return fail(error, isFatal: true, effects: &effects) }
        // The coordinator may be a broker that the metadata does not list yet.
        metadata.requestUpdateWithBackoff()
        lastFailure = error.description
        rediscover(request.step.coordinator, now: now)
    }

    mutating func handleResponse(
        _ id: UInt64, version: Int16, body: SharedBytes, producer: inout ProducerStateMachine,
        network: NetworkClient, now: Instant, effects: inout [ClientEffect]
    ) {
        guard let request = inFlight, request.id == id else { return }
        inFlight = nil
        let response: (code: ErrorCode, identity: ProducerIDAndEpoch?)
        do {
            response = try Self.decode(body, version: version, of: request.step)
        } catch {
            let failure = ClientError.malformedResponse(api: "\(request.step.apiKey)", error)
            return fail(failure, isFatal: true, effects: &effects)
        }
        if case .fatal = state { return }
        // An abort finds no transaction if the unconfirmed request never reached the coordinator.
        let wasNeverStarted =
            response.code == .invalidTxnState && request.step == .end(commit: false)
            && !progress.isStarted
        guard response.code == .none || wasNeverStarted else {
            return handleError(response.code, of: request.step, now: now, effects: &effects)
        }
        (failures, lastFailure) = (0, nil)
        self[request.step.coordinator]?.resetBackoff()
        if let next = response.identity {
            identity = next
            producer.setTransactionalIdentity(next)
        }
        if request.step == .initProducerID {
            let offered = network.versions(of: request.node)?.transactionVersion ?? 0
            usesVersion2 = min(offered, configuration.transactionVersionMax) >= 2
        }
        handleSuccess(of: request.step, producer: &producer, effects: &effects)
    }

    private mutating func handleSuccess(
        of step: Step, producer: inout ProducerStateMachine, effects: inout [ClientEffect]
    ) {
        switch step {
        case .initProducerID:
            state = .ready(didCommit: state == .bumpingEpoch ? false : nil)
            completeWaiters(with: nil, effects: &effects)
        case .addPartitions(let partitions):
            producer.transaction?.addedPartitions?.formUnion(partitions)
            (progress.isStarted, progress.hasUnconfirmedAdd) = (true, false)
        case .addOffsets(let group):
            progress.addedGroups.insert(group)
            (progress.isStarted, progress.hasUnconfirmedAdd) = (true, false)
        case .commitOffsets:
            if state == .open { completeWaiters(with: nil, effects: &effects) }
        case .end(let commit):
            // The bump also fences any request of this transaction that is still on its way to a broker.
            let needsBump =
                producer.transaction?.hasSequenceGap == true || progress.hasUnconfirmedAdd
            state = needsBump && !commit ? .bumpingEpoch : .ready(didCommit: commit)
            if state != .bumpingEpoch { completeWaiters(with: nil, effects: &effects) }
        }
    }

    private mutating func handleError(
        _ code: ErrorCode, of step: Step, now: Instant, effects: inout [ClientEffect]
    ) {
        switch code {
        case .notCoordinator, .coordinatorNotAvailable, .requestTimedOut:
            lastFailure = code.name
            rediscover(step.coordinator, now: now)
        case .concurrentTransactions:
            backOff(because: code.name, initial: Self.concurrentTransactionsBackoff, now: now)
        case _ where code.retryPolicy != .fail:
            backOff(because: code.name, now: now)
        // With transaction version 2, the commit of a transaction that has timed out gets INVALID_TXN_STATE.
        case .producerFenced, .invalidProducerEpoch,
            .invalidTxnState where usesVersion2 && step == .end(commit: true):
            let message =
                "Another producer uses the transactional ID \(transactionalID), or the transaction "
                + "lasted longer than transaction.timeout.ms."
            fail(.rejected(.producerFenced, message: message), isFatal: true, effects: &effects)
        default:
            let cause = ClientError.rejected(code, message: "\(step.apiKey) failed: \(code.name)")
            let isAbortable =
                switch step {
                case .initProducerID, .end(commit: false): false
                case .end: code == .transactionAbortable
                case .addPartitions, .addOffsets, .commitOffsets:
                    !Self.isFatal(cause) && code != .invalidTxnState
                }
            fail(cause, isFatal: !isAbortable, effects: &effects)
        }
    }

    private mutating func rediscover(_ type: CoordinatorType, now: Instant) {
        var discovery = self[type]
        discovery?.markUnknown(now: now, random: &random)
        self[type] = discovery
    }

    private mutating func backOff(because reason: String, initial: Duration? = nil, now: Instant) {
        failures += 1
        lastFailure = reason
        let backoff = ExponentialBackoff(
            initial: initial ?? client.retryBackoff, maximum: client.retryBackoffMax)
        notBefore = now + backoff.delay(after: failures, using: &random)
    }

    // MARK: Decoding

    /// Returns a response's error code, and the producer's new ID and epoch if the response assigns them.
    private static func decode(
        _ body: SharedBytes, version: Int16, of step: Step
    ) throws(DecodeError) -> (code: ErrorCode, identity: ProducerIDAndEpoch?) {
        var reader = ByteReader(body)
        switch step {
        case .initProducerID:
            let response = try InitProducerIdResponse(from: &reader, version: version)
            let id = ProducerID(response.producerID)
            return (response.errorCode, ProducerIDAndEpoch(id: id, epoch: response.producerEpoch))
        case .addPartitions:
            let response = try AddPartitionsToTxnResponse(from: &reader, version: version)
            let results = response.resultsByTopicV3AndBelow.flatMap(\.resultsByPartition)
            return (mostSevere(results.map { ErrorCode(rawValue: $0.partitionErrorCode) }), nil)
        case .addOffsets:
            return (try AddOffsetsToTxnResponse(from: &reader, version: version).errorCode, nil)
        case .commitOffsets:
            let response = try TxnOffsetCommitResponse(from: &reader, version: version)
            return (mostSevere(response.topics.flatMap(\.partitions).map(\.errorCode)), nil)
        case .end:
            let response = try EndTxnResponse(from: &reader, version: version)
            let next = ProducerIDAndEpoch(
                id: ProducerID(response.producerID), epoch: response.producerEpoch)
            return (response.errorCode, response.producerID < 0 ? nil : next)
        }
    }

    /// Reduces per-partition error codes to one, preferring a non-retriable code. OPERATION_NOT_ATTEMPTED only means
    /// that another partition failed.
    private static func mostSevere(_ codes: [ErrorCode]) -> ErrorCode {
        let errors = codes.filter { $0 != .none }
        let causes = errors.filter { $0 != .operationNotAttempted }
        return causes.first { $0.retryPolicy == .fail } ?? causes.first ?? errors.first
            ?? (codes.isEmpty ? .unknownServerError : .none)
    }
}
