public import Coordination
public import Model

/// Handling of transaction requests from producers and partition leaders.
extension TransactionShard {
    // MARK: InitProducerId

    /// Handles InitProducerId. Fences the previous producer with this transactional ID, after aborting its ongoing
    /// transaction if it has one.
    ///
    /// - Parameter fresh: An unused producer ID. The driver provides one after a `needsProducerID` reply.
    public func initialize(
        _ request: InitializeRequest, fresh: ProducerID?, _ ticket: Ticket, time: Timestamp
    ) -> [TransactionEffect] {
        guard !request.id.isEmpty else { return [.reply(ticket, .error(.invalidRequest))] }
        guard request.timeout > .zero, request.timeout <= settings.timeoutMax else {
            return [.reply(ticket, .error(.invalidTransactionTimeout))]
        }
        guard let known = transactions[request.id] else {
            guard transactions.count < Self.idsMax else {
                return [.reply(ticket, .error(.coordinatorNotAvailable))]
            }
            guard let fresh else { return [.reply(ticket, .needsProducerID)] }
            let first = Transaction(
                producerID: fresh, timeout: request.timeout, updatedAt: time)
            return [write(request.id, first, ticket, first.identity)]
        }
        guard known.mayGoOn(request.former) else {
            return [.reply(ticket, .error(.producerFenced))]
        }
        switch known.state {
        case .prepareCommit, .prepareAbort:
            return [.reply(ticket, .error(.concurrentTransactions))]
        case .ongoing:
            // Abort first. The producer retries and gets its new epoch once the abort is complete.
            var aborted = known.fenced(time)
            if request.former != nil { aborted.lastEpoch = known.epoch }
            return [write(request.id, aborted, ticket, .error(.concurrentTransactions))]
        case .empty, .completeCommit, .completeAbort:
            return begin(request, known, fresh: fresh, ticket, time)
        case .dead, .prepareEpochFence: preconditionFailure("this state is never stored")
        }
    }

    private func begin(
        _ request: InitializeRequest, _ known: Transaction, fresh: ProducerID?, _ ticket: Ticket,
        _ time: Timestamp
    ) -> [TransactionEffect] {
        var after = known
        after.state = .empty
        after.partitions = []
        after.timeout = request.timeout
        after.updatedAt = time
        after.startedAt = .none
        // A retry gets the same epoch as the first attempt. `Int16.max` is never returned; it is only used to fence.
        let isRepeated =
            request.former.map { $0.epoch != known.epoch } ?? false && known.epoch < .max
        if !isRepeated {
            after.lastEpoch = request.former?.epoch ?? -1
            if known.isEpochExhausted {
                guard let fresh else { return [.reply(ticket, .needsProducerID)] }
                after.previousProducerID = known.producerID
                after.producerID = fresh
                after.epoch = 0
            } else {
                after.epoch += 1
            }
        }
        return [write(request.id, after, ticket, after.identity)]
    }

    // MARK: AddPartitionsToTxn, AddOffsetsToTxn

    /// Adds partitions to the producer's transaction. Adding the first partition starts the transaction.
    public func enlist(
        _ request: EnlistRequest, _ ticket: Ticket, time: Timestamp
    ) -> [TransactionEffect] {
        switch claimed(request.id, request.producer) {
        case .failure(let refusal): return [.reply(ticket, .error(refusal.code))]
        case .success(let known):
            guard !known.state.isEnding else {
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
    public func verify(_ request: EnlistRequest, _ ticket: Ticket) -> [TransactionEffect] {
        switch claimed(request.id, request.producer) {
        case .failure(let refusal): return [.reply(ticket, .error(refusal.code))]
        case .success(let known):
            guard !known.state.isEnding else {
                return [.reply(ticket, .error(.concurrentTransactions))]
            }
            let codes = request.partitions.map {
                known.partitions.contains($0) ? ErrorCode.none : .transactionAbortable
            }
            return [.reply(ticket, .partitions(codes))]
        }
    }

    /// Rewrites the ID's unchanged state and sends `reply` when that write commits. The commit proves that no other
    /// coordinator has taken over `id`. Returns nil if the ID is unknown or its transaction is completing.
    public func confirm(
        _ id: Identifier, _ ticket: Ticket, _ reply: TransactionReply
    ) -> TransactionEffect? {
        guard let known = transactions[id], !known.state.isEnding else { return nil }
        return write(id, known, ticket, reply)
    }

    private struct Refusal: Error { let code: ErrorCode }

    /// Returns the state of a transactional ID after validating the request's producer ID and epoch.
    private func claimed(
        _ id: Identifier, _ producer: ProducerClaim
    ) -> Result<Transaction, Refusal> {
        guard !id.isEmpty else { return .failure(Refusal(code: .invalidRequest)) }
        guard let known = transactions[id] else {
            return .failure(Refusal(code: .invalidProducerIdMapping))
        }
        guard !known.isNext(producer.id) else {
            return .failure(Refusal(code: .concurrentTransactions))
        }
        guard known.producerID == producer.id else {
            return .failure(Refusal(code: .invalidProducerIdMapping))
        }
        guard known.isHeld(by: producer) else {
            return .failure(Refusal(code: .producerFenced))
        }
        return .success(known)
    }

    // MARK: EndTxn

    /// Handles EndTxn. The response is sent once the decision is committed, and the markers are written afterwards.
    public func end(
        _ request: EndRequest, fresh: ProducerID?, _ ticket: Ticket, time: Timestamp
    ) -> [TransactionEffect] {
        guard !request.id.isEmpty else { return [.reply(ticket, .error(.invalidRequest))] }
        guard let known = transactions[request.id] else {
            return [.reply(ticket, .error(.invalidProducerIdMapping))]
        }
        switch known.verdict(on: request) {
        case .refused(let error): return [.reply(ticket, .error(error))]
        case .done: return [.reply(ticket, known.identity)]
        case .ends:
            var after = known
            after.state = request.isCommit ? .prepareCommit : .prepareAbort
            after.updatedAt = time
            if known.state != .ongoing { after.startedAt = time }
            if request.raisesEpoch {
                if known.isEpochExhausted {
                    guard let fresh else { return [.reply(ticket, .needsProducerID)] }
                    after.nextProducerID = fresh
                }
                after.lastEpoch = known.epoch
                after.epoch += 1
                after.clientVersion = 2
            } else {
                after.clientVersion = 0
            }
            return [write(request.id, after, ticket, after.identity)]
        }
    }
}

extension Transaction {
    /// Returns true if an InitProducerId with this producer ID and epoch is allowed (KIP-360). The producer must be the
    /// current one, or be retrying a request whose response it did not receive.
    fileprivate func mayGoOn(_ former: ProducerClaim?) -> Bool {
        guard let former, !isNext(former.id) else { return true }
        if former.id == producerID { return former.epoch == epoch || isLast(former.epoch) }
        return former.id == previousProducerID && former.epoch >= Self.epochMax
            && isLast(former.epoch)
    }

    private func isLast(_ epoch: Int16) -> Bool { epoch >= 0 && epoch == lastEpoch }

    /// Returns true if the producer has the current ID and epoch. No producer can hold the epoch `Int16.max`.
    fileprivate func isHeld(by producer: ProducerClaim) -> Bool {
        producer.id == producerID && producer.epoch == epoch && epoch < .max
    }

    fileprivate enum Verdict {
        case refused(ErrorCode)
        /// The request retries an EndTxn that already completed, and gets the same response.
        case done
        case ends
    }

    fileprivate func verdict(on request: EndRequest) -> Verdict {
        request.raisesEpoch ? raisingVerdict(on: request) : plainVerdict(on: request)
    }

    /// Validates an EndTxn that does not bump the epoch. Only the state shows whether the request is a retry.
    private func plainVerdict(on request: EndRequest) -> Verdict {
        guard request.producer.id == producerID else { return .refused(.invalidProducerIdMapping) }
        guard isHeld(by: request.producer) else { return .refused(.producerFenced) }
        let isCommit = request.isCommit
        switch state {
        case .ongoing: return .ends
        case .prepareCommit: return .refused(isCommit ? .concurrentTransactions : .invalidTxnState)
        case .prepareAbort: return .refused(isCommit ? .invalidTxnState : .concurrentTransactions)
        case .completeCommit: return isCommit ? .done : .refused(.invalidTxnState)
        case .completeAbort: return isCommit ? .refused(.invalidTxnState) : .done
        case .empty, .dead, .prepareEpochFence: return .refused(.invalidTxnState)
        }
    }

    /// Validates an EndTxn that bumps the epoch (KIP-890). The previous epoch indicates a retry. The current epoch ends
    /// the next transaction, and may abort one that has no partitions.
    private func raisingVerdict(on request: EndRequest) -> Verdict {
        let (id, epoch) = (request.producer.id, request.producer.epoch)
        guard !isNext(id) else { return .refused(.concurrentTransactions) }
        let isPresent = isHeld(by: request.producer)
        let isRaised = self.epoch < .max || nextProducerID != .none
        let isRepeated =
            id == producerID && epoch < .max && epoch + 1 == self.epoch && isRaised
            || id == previousProducerID && epoch == Self.epochMax && self.epoch == 0
        guard id == producerID || isRepeated else { return .refused(.invalidProducerIdMapping) }
        let isCommit = request.isCommit
        switch state {
        case .ongoing: return isPresent ? .ends : .refused(.producerFenced)
        case .empty:
            guard isPresent else { return .refused(.producerFenced) }
            return isCommit ? .refused(.invalidTxnState) : .ends
        case .prepareCommit, .prepareAbort:
            // The producer is ending its next transaction while the previous one's markers are still in flight.
            if isPresent { return .refused(.concurrentTransactions) }
            guard isRepeated else { return .refused(.producerFenced) }
            return .refused(
                isCommit == (state == .prepareCommit) ? .concurrentTransactions : .invalidTxnState)
        case .completeCommit, .completeAbort:
            if isRepeated {
                return isCommit == (state == .completeCommit) ? .done : .refused(.invalidTxnState)
            }
            guard isPresent else { return .refused(.producerFenced) }
            return isCommit ? .refused(.invalidTxnState) : .ends
        case .dead, .prepareEpochFence: return .refused(.invalidTxnState)
        }
    }
}
