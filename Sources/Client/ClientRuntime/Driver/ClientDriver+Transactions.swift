internal import ClientCore

extension ClientDriver {
    /// Opens a transaction. All records sent until its commit or abort belong to it.
    public func beginTransaction() throws(ClientError) {
        try core.beginTransaction()
    }

    /// Starts or resumes a transaction operation, and passes its error or nil to `then` within `max.block.ms`.
    ///
    /// After `transactionAbortable`, abort the transaction. After `transactionFatal`, close the producer. After
    /// `timedOut`, the outcome is unknown: repeat the same operation or close the producer.
    public func perform(
        _ operation: TransactionOperation, then: @escaping (ClientError?) -> Void
    ) {
        operationCount += 1
        transactionCompletions[operationCount] = then
        core.perform(operation, operationID: operationCount, now: now)
        scheduleAdvance()
    }

    /// Makes the open transaction abortable, because one of its records failed before it reached the driver.
    public func failTransaction(because error: ClientError) {
        core.failTransaction(because: error)
        scheduleAdvance()
    }

    /// The consumer's identity for a transactional offset commit, or nil if it has no group.
    public var groupMetadata: ConsumerGroupMetadata? { core.groupMetadata }
}
