internal import Model

/// The state machine of a transactional producer (KIP-98, KIP-360, KIP-890). It corresponds to Kafka's
/// `TransactionManager`.
///
/// At most one request to a coordinator is in flight. `nextStep` derives that request from the state, so a retry needs
/// no queue. The manager retries only while a caller or a record waits, and both have deadlines. After a timeout, the
/// caller resumes `initialize`, `commit` or `abort` by repeating it.
struct TransactionManager {
    /// The legal transitions are:
    ///
    ///     uninitialized → ready → open → committing → ready
    ///     open, committing → abortable → aborting → bumpingEpoch → ready
    ///     open, committing (before EndTxn) → aborting → ready
    ///     any state → fatal
    enum State: Hashable {
        case uninitialized
        /// No transaction is open. `didCommit` is the outcome of the previous one.
        case ready(didCommit: Bool?)
        case open
        /// Once EndTxn has been sent, the transaction may be committed and can no longer be aborted.
        case committing(hasSentEndTxn: Bool)
        /// The transaction has failed, and the application must abort it.
        case abortable(cause: ClientError)
        case aborting
        /// The transaction was aborted, and transaction version 1 needs InitProducerId to restart the sequences.
        case bumpingEpoch
        case fatal(cause: ClientError)
    }

    /// A request to a coordinator.
    enum Step: Hashable {
        case initProducerID
        case addPartitions([TopicPartition])
        case addOffsets(group: Identifier)
        case commitOffsets([TopicPartition: CommittedOffset], ConsumerGroupMetadata)
        case end(commit: Bool)
    }

    /// What the coordinator may know of the open transaction. An empty transaction needs no EndTxn request.
    struct Progress {
        var isStarted = false
        /// True if AddPartitionsToTxn or AddOffsetsToTxn was sent and has not succeeded.
        var hasUnconfirmedAdd = false
        var addedGroups: Set<Identifier> = []
    }

    /// A caller that waits for the current operation.
    struct Waiter {
        let id: UInt64
        let operation: TransactionOperation
        let deadline: Instant
    }

    struct InFlightRequest {
        let id: UInt64
        let step: Step
        let node: BrokerID
        let overdueAt: Instant
    }

    /// The maximum number of callers that wait for the same operation.
    static let waitersMax = 100

    let transactionalID: Identifier
    let configuration: ProducerConfiguration
    let client: ClientConfiguration
    var state = State.uninitialized
    var identity = ProducerIDAndEpoch(id: ProducerID(-1), epoch: -1)
    /// True if the producer uses transaction version 2. The version changes only together with the epoch.
    var usesVersion2 = false
    var progress = Progress()
    /// The waiting callers in order of their deadlines. They all wait for the same operation.
    private(set) var waiters: [Waiter] = []
    var transactionCoordinator: CoordinatorDiscovery
    var groupCoordinator: CoordinatorDiscovery?
    /// The coordinator that the last `advance` needed, if any.
    var awaitedCoordinator: CoordinatorType?
    var inFlight: InFlightRequest?
    var requestCount: UInt64 = 0
    var notBefore = Instant.zero
    var failures = 0
    var lastFailure: String?
    var random: PRNG

    /// Returns nil if the producer has no transactional ID.
    init?(_ configuration: ProducerConfiguration, client: ClientConfiguration, random: inout PRNG) {
        guard let id = configuration.transactionalID else { return nil }
        transactionalID = id
        self.configuration = configuration
        self.client = client
        self.random = PRNG(seed: random.next())
        transactionCoordinator = CoordinatorDiscovery(id, type: .transaction, client: client)
    }

    // MARK: Operations

    mutating func begin(_ producer: inout ProducerStateMachine) throws(ClientError) {
        guard case .ready = state else { throw rejection(of: "beginTransaction") }
        state = .open
        progress = Progress()
        producer.transaction = .init(addedPartitions: usesVersion2 ? nil : [])
    }

    /// Throws unless a record may be added to the transaction.
    mutating func willSend() throws(ClientError) {
        guard case .open = state else { throw rejection(of: "send") }
        if usesVersion2 { progress.isStarted = true }
    }

    /// Starts or resumes an operation. The result is a `transactionCompleted` effect with `id`.
    mutating func start(
        _ operation: TransactionOperation, id: UInt64, producer: inout ProducerStateMachine,
        now: Instant, effects: inout [ClientEffect]
    ) {
        func complete(_ error: ClientError?) { effects.append(.transactionCompleted(id, error)) }
        guard waiters.count < Self.waitersMax else {
            return complete(.limitExceeded(limit: Self.waitersMax, of: "transaction operations"))
        }
        switch (operation, state) {
        case (.initialize, .ready), (.commit, .ready(true)), (.abort, .ready(false)):
            return complete(nil)
        case (.initialize, .uninitialized), (.commit, .committing), (.abort, .aborting),
            (.abort, .bumpingEpoch):
            break
        case (.sendOffsets(let offsets, _), .open) where waiters.isEmpty:
            if offsets.isEmpty { return complete(nil) }
        case (.commit, .open) where waiters.isEmpty:
            state = .committing(hasSentEndTxn: false)
            producer.transaction?.isCommitting = true
        case (.abort, .open), (.abort, .abortable), (.abort, .committing(hasSentEndTxn: false)):
            completeWaiters(with: .transactionAborted, effects: &effects)
            state = .aborting
            producer.transaction?.recordFailure(.transactionAborted)
        default:
            return complete(rejection(of: operation.name))
        }
        waiters.append(Waiter(id: id, operation: operation, deadline: now + configuration.blockMax))
    }

    private func rejection(of operation: String) -> ClientError {
        let reason: String
        switch state {
        case .abortable(let cause): return .transactionAbortable(cause: cause)
        case .fatal(let cause): return .transactionFatal(cause: cause)
        case .uninitialized: reason = "initTransactions has not completed"
        case .ready: reason = "no transaction is open. Call beginTransaction first"
        case .open where waiters.isEmpty: reason = "a transaction is open. Commit or abort it first"
        case .open: reason = "sendOffsetsToTransaction has not completed"
        case .committing: reason = "a commit is in progress. Call commitTransaction to complete it"
        case .aborting, .bumpingEpoch:
            reason = "an abort is in progress. Call abortTransaction to complete it"
        }
        return .invalidTransactionState("\(operation) is not allowed, because \(reason).")
    }

    // MARK: Completion and failure

    mutating func completeWaiters(with error: ClientError?, effects: inout [ClientEffect]) {
        for waiter in waiters { effects.append(.transactionCompleted(waiter.id, error)) }
        waiters = []
    }

    /// Fails the open transaction or, if `isFatal`, the producer. An abortable error is ignored during an abort.
    mutating func fail(_ cause: ClientError, isFatal: Bool, effects: inout [ClientEffect]) {
        switch state {
        case .fatal: return
        case _ where isFatal:
            state = .fatal(cause: cause)
            completeWaiters(with: .transactionFatal(cause: cause), effects: &effects)
        case .open, .committing:
            state = .abortable(cause: cause)
            completeWaiters(with: .transactionAbortable(cause: cause), effects: &effects)
        case .uninitialized, .ready, .abortable, .aborting, .bumpingEpoch: return
        }
    }

    mutating func expireWaiters(now: Instant, effects: inout [ClientEffect]) {
        while let waiter = waiters.first, now >= waiter.deadline {
            let timeout = ClientError.timedOut(
                operation: waiter.operation.name, limit: configuration.blockMax, cause: lastFailure)
            if case .sendOffsets = waiter.operation {
                // The offsets may or may not be part of the transaction.
                return fail(timeout, isFatal: false, effects: &effects)
            }
            waiters.removeFirst()
            effects.append(.transactionCompleted(waiter.id, timeout))
        }
    }
}
