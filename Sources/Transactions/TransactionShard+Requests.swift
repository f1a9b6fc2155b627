public import Coordination
public import Model

/// What producers ask for.
extension TransactionShard {
    // MARK: InitProducerId

    /// A producer begins, or goes on after an error: its predecessor is fenced, and what that had under way is aborted
    /// first. `fresh` is a producer id that nobody has, when the answer was that one is needed.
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
            // Asked again, it gets an epoch of its own when this is over.
            var aborted = known.fenced(time)
            if request.former != nil { aborted.lastEpoch = known.epoch }
            return [write(request.id, aborted, ticket, .error(.concurrentTransactions))]
        case .empty, .completeCommit, .completeAbort:
            return begin(request, known, fresh: fresh, ticket, time)
        case .dead, .prepareEpochFence: preconditionFailure("a state that nobody stores")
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
        // Asked once more, it is told what it was told before. Nobody is told the last epoch: it only fences.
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

    /// Partitions become a part of the producer's transaction, which begins with the first.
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

    /// Which partitions are a part of the producer's transaction (KIP-890): their leaders ask before they take records.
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

    /// Writes the state on which an answer rests once more, unchanged: if it is committed, nobody else has coordinated
    /// `id` meanwhile. Nil for an id without a state, and while its end is on its way.
    public func confirm(
        _ id: Identifier, _ ticket: Ticket, _ reply: TransactionReply
    ) -> TransactionEffect? {
        guard let known = transactions[id], !known.state.isEnding else { return nil }
        return write(id, known, ticket, reply)
    }

    private struct Refusal: Error { let code: ErrorCode }

    /// The transaction of a producer, if it is who it says.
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

    /// The producer commits or aborts. The answer leaves when that is decided; the markers follow.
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
    /// Whether a producer that says who it was may go on (KIP-360): it is the newest, or it asks again because it never
    /// heard the answer.
    fileprivate func mayGoOn(_ former: ProducerClaim?) -> Bool {
        guard let former, !isNext(former.id) else { return true }
        if former.id == producerID { return former.epoch == epoch || isLast(former.epoch) }
        return former.id == previousProducerID && former.epoch >= Self.epochMax
            && isLast(former.epoch)
    }

    private func isLast(_ epoch: Int16) -> Bool { epoch >= 0 && epoch == lastEpoch }

    /// Whether a producer is the newest. Nobody has the last epoch, whatever is claimed.
    fileprivate func isHeld(by producer: ProducerClaim) -> Bool {
        producer.id == producerID && producer.epoch == epoch && epoch < .max
    }

    fileprivate enum Verdict {
        case refused(ErrorCode)
        /// Asked once more, it is told what it was told before.
        case done
        case ends
    }

    fileprivate func verdict(on request: EndRequest) -> Verdict {
        request.raisesEpoch ? raisingVerdict(on: request) : plainVerdict(on: request)
    }

    /// The epoch stays: whether an end was asked for before shows in the state alone.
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

    /// Each end raises the epoch: the one before asks again, the present one asks for the next end, and may abort what
    /// has nothing in it (KIP-890).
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
            // It ends the next one, while the last is on its way to the partitions.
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
