internal import Bytes
public import Model

// Transaction events and operations. The driver calls `advance` after each operation.

extension ClientStateMachine {
    private static let missingTransactionalID = ClientError.invalidTransactionState(
        "This operation requires a transactional producer. Set transactional.id.")

    /// Opens a transaction. All records sent until its commit or abort belong to it.
    public mutating func beginTransaction() throws(ClientError) {
        guard !isClosed else { throw .closed }
        guard transactions != nil, var producer = producer.take() else {
            throw Self.missingTransactionalID
        }
        defer { self.producer = producer }
        try transactions?.begin(&producer)
    }

    /// Starts or resumes a transaction operation. The result is a `transactionCompleted` effect with `operationID`.
    public mutating func perform(
        _ operation: TransactionOperation, operationID: UInt64, now: Instant
    ) {
        guard !isClosed, transactions != nil, var producer = producer.take() else {
            let error = isClosed ? .closed : Self.missingTransactionalID
            return effects.append(.transactionCompleted(operationID, error))
        }
        transactions?.start(
            operation, id: operationID, producer: &producer, now: now, effects: &effects)
        self.producer = producer
    }

    /// Makes the open transaction abortable, because one of its records failed before it reached this state machine.
    public mutating func failTransaction(because error: ClientError) {
        producer?.transaction?.recordFailure(error)
    }

    /// The member's identity for a transactional offset commit, or nil without a group.
    public var groupMetadata: ConsumerGroupMetadata? {
        group.map { group in
            ConsumerGroupMetadata(
                groupID: group.configuration.id, memberID: group.memberID,
                epoch: group.memberID == "" ? -1 : group.epoch,
                instanceID: group.memberID == "" ? nil : group.configuration.instanceID)
        }
    }

    mutating func advanceTransactions(now: Instant) {
        guard transactions != nil, var producer = producer.take() else { return }
        transactions?.advance(producer: &producer, network: &network, now: now, effects: &effects)
        self.producer = producer
    }

    mutating func handleTransactionResponse(
        _ id: UInt64, version: Int16, body: SharedBytes, now: Instant
    ) {
        guard var producer = producer.take() else { return }
        transactions?.handleResponse(
            id, version: version, body: body, producer: &producer, network: network, now: now,
            effects: &effects)
        self.producer = producer
    }
}
