public import Model

/// Handling of transaction requests from producers and partition leaders.
extension TransactionCoordinatorShard {
    // MARK: InitProducerId

    /// Handles InitProducerId. Fences the previous producer with this transactional ID, after aborting its ongoing
    /// transaction if it has one.
    ///
    /// - Parameter newProducerID: An unused producer ID. The driver provides one after a `needsProducerID` reply.
    public func initProducerID(
        _ request: InitProducerIDParams, newProducerID: ProducerID?, _ ticket: RequestTicket,
        time: Timestamp
    ) -> [TransactionEffect] {
        guard !request.id.isEmpty else { return [.reply(ticket, .error(.invalidRequest))] }
        guard request.timeout > .zero, request.timeout <= settings.timeoutMax else {
            return [.reply(ticket, .error(.invalidTransactionTimeout))]
        }
        guard let known = transactions[request.id] else {
            guard transactions.count < Self.idsMax else {
                return [.reply(ticket, .error(.coordinatorNotAvailable))]
            }
            guard let newProducerID else { return [.reply(ticket, .needsProducerID)] }
            let first = TransactionMetadata(
                producerID: newProducerID, timeout: request.timeout, updatedAt: time)
            return [write(request.id, first, ticket, first.identityReply)]
        }
        guard known.allowsInitialization(request.currentProducer) else {
            return [.reply(ticket, .error(.producerFenced))]
        }
        switch known.state {
        case .prepareCommit, .prepareAbort:
            return [.reply(ticket, .error(.concurrentTransactions))]
        case .ongoing:
            // Abort first. The producer retries and gets its new epoch once the abort is complete.
            var aborted = known.abortingAndFencingProducer(time)
            if request.currentProducer != nil { aborted.lastEpoch = known.epoch }
            return [write(request.id, aborted, ticket, .error(.concurrentTransactions))]
        case .empty, .completeCommit, .completeAbort:
            return begin(request, known, newProducerID: newProducerID, ticket, time)
        case .dead, .prepareEpochFence: preconditionFailure("this state is never stored")
        }
    }

    private func begin(
        _ request: InitProducerIDParams, _ known: TransactionMetadata, newProducerID: ProducerID?,
        _ ticket: RequestTicket,
        _ time: Timestamp
    ) -> [TransactionEffect] {
        var after = known
        after.state = .empty
        after.partitions = []
        after.timeout = request.timeout
        after.updatedAt = time
        after.startedAt = .none
        // A retry gets the same epoch as the first attempt. `Int16.max` is never returned; it is only used to fence.
        let isRetry =
            request.currentProducer.map { $0.epoch != known.epoch } ?? false && known.epoch < .max
        if !isRetry {
            after.lastEpoch = request.currentProducer?.epoch ?? -1
            if known.isEpochExhausted {
                guard let newProducerID else { return [.reply(ticket, .needsProducerID)] }
                after.previousProducerID = known.producerID
                after.producerID = newProducerID
                after.epoch = 0
            } else {
                after.epoch += 1
            }
        }
        return [write(request.id, after, ticket, after.identityReply)]
    }

    // MARK: AddPartitionsToTxn, AddOffsetsToTxn

    /// Adds partitions to the producer's transaction. Adding the first partition starts the transaction.
    public func addPartitions(
        _ request: AddPartitionsParams, _ ticket: RequestTicket, time: Timestamp
    ) -> [TransactionEffect] {
        switch validateProducer(request.id, request.producer) {
        case .failure(let rejection): return [.reply(ticket, .error(rejection.code))]
        case .success(let known):
            guard !known.state.isCompleting else {
                return [.reply(ticket, .error(.concurrentTransactions))]
            }
            let isOngoing = known.state == .ongoing
            if isOngoing, known.partitions.isSuperset(of: request.partitions) {
                return [.reply(ticket, .error(.none))]
            }
            var after = known
            after.state = .ongoing
            after.partitions.formUnion(request.partitions)
            after.updatedAt = time
            if !isOngoing { after.startedAt = time }
            after.clientVersion = request.clientVersion
            return [write(request.id, after, ticket)]
        }
    }

    /// Checks which of the partitions belong to the producer's transaction. Partition leaders request this before they
    /// accept transactional records (KIP-890).
    public func verifyPartitions(_ request: AddPartitionsParams, _ ticket: RequestTicket)
        -> [TransactionEffect]
    {
        switch validateProducer(request.id, request.producer) {
        case .failure(let rejection): return [.reply(ticket, .error(rejection.code))]
        case .success(let known):
            guard !known.state.isCompleting else {
                return [.reply(ticket, .error(.concurrentTransactions))]
            }
            let codes = request.partitions.map {
                known.partitions.contains($0) ? ErrorCode.none : .transactionAbortable
            }
            return [.reply(ticket, .partitions(codes))]
        }
    }

    /// Confirms that this coordinator still owns the transactional ID, by rewriting its unchanged state and sending
    /// `reply` when that write commits. Returns nil if the ID is unknown or its transaction is completing.
    public func confirmOwnership(
        _ id: Identifier, _ ticket: RequestTicket, _ reply: TransactionReply
    ) -> TransactionEffect? {
        guard let known = transactions[id], !known.state.isCompleting else { return nil }
        return write(id, known, ticket, reply)
    }

    private struct Rejection: Error { let code: ErrorCode }

    /// Returns the state of a transactional ID after validating the request's producer ID and epoch.
    private func validateProducer(
        _ id: Identifier, _ producer: TransactionalProducerIdentity
    ) -> Result<TransactionMetadata, Rejection> {
        guard !id.isEmpty else { return .failure(Rejection(code: .invalidRequest)) }
        guard let known = transactions[id] else {
            return .failure(Rejection(code: .invalidProducerIdMapping))
        }
        guard !known.isNextProducerID(producer.id) else {
            return .failure(Rejection(code: .concurrentTransactions))
        }
        guard known.producerID == producer.id else {
            return .failure(Rejection(code: .invalidProducerIdMapping))
        }
        guard known.isHeld(by: producer) else {
            return .failure(Rejection(code: .producerFenced))
        }
        return .success(known)
    }

    // MARK: EndTxn

    /// Handles EndTxn. The response is sent once the decision is committed, and the markers are written afterwards.
    public func endTransaction(
        _ request: EndTransactionParams, newProducerID: ProducerID?, _ ticket: RequestTicket,
        time: Timestamp
    ) -> [TransactionEffect] {
        guard !request.id.isEmpty else { return [.reply(ticket, .error(.invalidRequest))] }
        guard let known = transactions[request.id] else {
            return [.reply(ticket, .error(.invalidProducerIdMapping))]
        }
        switch known.validate(request) {
        case .rejected(let error): return [.reply(ticket, .error(error))]
        case .alreadyCompleted: return [.reply(ticket, known.identityReply)]
        case .accepted:
            var after = known
            after.state = request.isCommit ? .prepareCommit : .prepareAbort
            after.updatedAt = time
            if known.state != .ongoing { after.startedAt = time }
            if request.bumpsEpoch {
                if known.isEpochExhausted {
                    guard let newProducerID else { return [.reply(ticket, .needsProducerID)] }
                    after.nextProducerID = newProducerID
                }
                after.lastEpoch = known.epoch
                after.epoch += 1
                after.clientVersion = 2
            } else {
                after.clientVersion = 0
            }
            return [write(request.id, after, ticket, after.identityReply)]
        }
    }
}

extension TransactionMetadata {
    /// Returns true if an InitProducerId with this producer ID and epoch is allowed (KIP-360). The producer must be the
    /// current one, or be retrying a request whose response it did not receive.
    fileprivate func allowsInitialization(_ currentProducer: TransactionalProducerIdentity?) -> Bool
    {
        guard let currentProducer, !isNextProducerID(currentProducer.id) else { return true }
        if currentProducer.id == producerID {
            return currentProducer.epoch == epoch || isLastEpoch(currentProducer.epoch)
        }
        return currentProducer.id == previousProducerID && currentProducer.epoch >= Self.epochMax
            && isLastEpoch(currentProducer.epoch)
    }

    private func isLastEpoch(_ epoch: Int16) -> Bool { epoch >= 0 && epoch == lastEpoch }

    /// Returns true if the producer has the current ID and epoch. No producer can hold the epoch `Int16.max`.
    fileprivate func isHeld(by producer: TransactionalProducerIdentity) -> Bool {
        producer.id == producerID && producer.epoch == epoch && epoch < .max
    }

    fileprivate enum EndTxnValidation {
        case rejected(ErrorCode)
        /// The request retries an EndTxn that already completed, and gets the same response.
        case alreadyCompleted
        case accepted
    }

    fileprivate func validate(_ request: EndTransactionParams) -> EndTxnValidation {
        request.bumpsEpoch ? validateWithEpochBump(request) : validateWithoutEpochBump(request)
    }

    /// Validates an EndTxn request that does not bump the producer epoch. Retries are detected from the transaction
    /// state alone.
    private func validateWithoutEpochBump(_ request: EndTransactionParams) -> EndTxnValidation {
        guard request.producer.id == producerID else { return .rejected(.invalidProducerIdMapping) }
        guard isHeld(by: request.producer) else { return .rejected(.producerFenced) }
        let isCommit = request.isCommit
        switch state {
        case .ongoing: return .accepted
        case .prepareCommit: return .rejected(isCommit ? .concurrentTransactions : .invalidTxnState)
        case .prepareAbort: return .rejected(isCommit ? .invalidTxnState : .concurrentTransactions)
        case .completeCommit: return isCommit ? .alreadyCompleted : .rejected(.invalidTxnState)
        case .completeAbort: return isCommit ? .rejected(.invalidTxnState) : .alreadyCompleted
        case .empty, .dead, .prepareEpochFence: return .rejected(.invalidTxnState)
        }
    }

    /// Validates an EndTxn request that bumps the producer epoch (KIP-890). A request with the previous epoch is a
    /// retry. A request with the current epoch ends a new transaction, and may abort it even if it has no partitions.
    private func validateWithEpochBump(_ request: EndTransactionParams) -> EndTxnValidation {
        let (id, epoch) = (request.producer.id, request.producer.epoch)
        guard !isNextProducerID(id) else { return .rejected(.concurrentTransactions) }
        let isPresent = isHeld(by: request.producer)
        let isBumped = self.epoch < .max || nextProducerID != .none
        let hasPreviousEpoch =
            id == producerID && epoch < .max && epoch + 1 == self.epoch && isBumped
            || id == previousProducerID && epoch == Self.epochMax && self.epoch == 0
        // If the last transaction ended without an epoch bump, the previous epoch belongs to a fenced producer. That
        // producer must not learn its successor's epoch, because partitions would then drop one producer's batches as
        // duplicates of the other producer's batches.
        let isRetry = hasPreviousEpoch && clientVersion >= 2
        guard id == producerID || hasPreviousEpoch else {
            return .rejected(.invalidProducerIdMapping)
        }
        let isCommit = request.isCommit
        switch state {
        case .ongoing: return isPresent ? .accepted : .rejected(.producerFenced)
        case .empty:
            guard isPresent else { return .rejected(.producerFenced) }
            return isCommit ? .rejected(.invalidTxnState) : .accepted
        case .prepareCommit, .prepareAbort:
            // The producer is ending its next transaction while the previous one's markers are still in flight.
            if isPresent { return .rejected(.concurrentTransactions) }
            guard isRetry else { return .rejected(.producerFenced) }
            return .rejected(
                isCommit == (state == .prepareCommit) ? .concurrentTransactions : .invalidTxnState)
        case .completeCommit, .completeAbort:
            if isRetry {
                return isCommit == (state == .completeCommit)
                    ? .alreadyCompleted : .rejected(.invalidTxnState)
            }
            guard isPresent else { return .rejected(.producerFenced) }
            return isCommit ? .rejected(.invalidTxnState) : .accepted
        case .dead, .prepareEpochFence: return .rejected(.invalidTxnState)
        }
    }
}
