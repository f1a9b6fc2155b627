internal import ClientRuntime
internal import Synchronization

extension KafkaProducer {
    /// Runs `body` in a transaction. The transaction commits if `body` returns, and aborts if `body` throws, a record
    /// fails or the task is cancelled.
    ///
    /// A producer has one transaction at a time, which includes the records of all tasks that share the producer. If
    /// the task is cancelled during the commit, the method still waits up to ``KafkaConfiguration/shutdownTimeout``.
    ///
    /// - Throws: The error of `body`, or ``KafkaError``. After ``KafkaError/Code/transactionAbortable``, the
    ///   transaction has been aborted and may be retried. See <doc:Transactions> for the other codes.
    nonisolated(nonsending) public func withTransaction<Output>(
        _ body: nonisolated(nonsending) () async throws -> Output
    ) async throws -> Output {
        try await beginTransaction()
        let output: Output
        do {
            output = try await body()
            try Task.checkCancellation()
        } catch {
            try await end(.abort, isGraceful: true)
            throw error
        }
        do {
            try await end(.commit, isGraceful: true)
        } catch let error as KafkaError where error.code == .transactionAbortable {
            try await end(.abort, isGraceful: true)
            throw error
        }
        return output
    }

    /// Opens a transaction. Prefer ``withTransaction(_:)``, which always ends it.
    ///
    /// - Throws: ``KafkaError/Code/invalidState`` if the producer has no transactional ID or a transaction is open.
    public func beginTransaction() async throws {
        try Task.checkCancellation()
        // The wait is graceful, because abandoning it would leave a transaction open. The operation sends no request.
        try await run(isGraceful: true) { producer, complete in
            producer.whenBuffered {
                complete(Result { () throws(ClientError) in try producer.beginTransaction() }.error)
            }
        }
        isInTransaction.store(true, ordering: .relaxed)
    }

    /// Makes a consumer group's offsets part of the open transaction, so that they commit together with its records.
    ///
    /// - Parameters:
    ///   - offsets: The ``ConsumerRecord/nextOffset`` of each partition's last processed record.
    ///   - groupMetadata: The result of ``KafkaConsumer/groupMetadata()``.
    /// - Throws: ``KafkaError/Code/transactionAbortable`` if the consumer has lost its membership.
    public func sendOffsetsToTransaction(
        _ offsets: [TopicPartition: Int64], groupMetadata: ConsumerGroupMetadata
    ) async throws {
        let operation = TransactionOperation.sendOffsets(
            try offsets.validated(), groupMetadata.base)
        try await run(isGraceful: false) { $0.perform(operation, then: $1) }
    }

    /// Delivers the transaction's records and commits it.
    ///
    /// After a timeout or a cancellation the outcome is unknown. Call this method again, or end the producer's scope.
    ///
    /// - Throws: ``KafkaError/Code/transactionAbortable`` if the transaction must be aborted,
    ///   ``KafkaError/Code/transactionFatal``, ``KafkaError/Code/invalidState`` if no transaction is open,
    ///   ``KafkaError/Code/timedOut``, or `CancellationError`.
    public func commitTransaction() async throws { try await end(.commit, isGraceful: false) }

    /// Aborts the transaction. In a cancelled task, waits for at most ``KafkaConfiguration/shutdownTimeout``.
    ///
    /// - Throws: ``KafkaError/Code/transactionFatal``, ``KafkaError/Code/invalidState`` if no transaction is open,
    ///   ``KafkaError/Code/timedOut``, or `CancellationError`.
    public func abortTransaction() async throws { try await end(.abort, isGraceful: true) }

    func initializeTransactions() async throws {
        try await run(isGraceful: false) { $0.perform(.initialize, then: $1) }
    }

    func end(_ operation: TransactionOperation, isGraceful: Bool) async throws {
        try await run(isGraceful: isGraceful) { $0.perform(operation, then: $1) }
        isInTransaction.store(false, ordering: .relaxed)
        // The failures of an aborted transaction's records must not affect the next transaction.
        if operation == .abort { _ = inbox.takeFailure() }
    }
}
