internal import Bytes
internal import ClientRuntime
public import InvariantChecking
public import Model
internal import Ports

/// A transactional producer that repeatedly writes one record to each of some partitions and then commits or aborts. It
/// runs the client's transaction manager with either transaction protocol (KIP-98 and KIP-890).
public final class SimulatedTransactionalProducer: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    /// The backoff before a failed producer is replaced.
    static let retryBackoff = Duration.milliseconds(100)
    static let requestTimeout = Duration.seconds(3)

    private struct PlannedTransaction {
        let name: String
        let isCommit: Bool
        let partitions: [Int32]
        func text(_ partition: Int32) -> String { "\(name)/\(partition)" }
    }

    let id: Identifier
    private let host: SimulatedClientHost
    private let topic: Identifier
    private let partitionCount: Int32
    private let history: TransactionHistory
    private let timeline: Timeline
    /// True if the producer uses the `transaction.version` 2 protocol, which bumps the epoch after every transaction.
    private let usesTransactionV2: Bool
    private var random: PRNG
    private var client: LoopProducer?
    private var transaction: PlannedTransaction?
    /// The incarnation number, which distinguishes producers that share a transactional id.
    private let incarnation: Int
    private var transactionCount = 0
    private var hasCrashed = false
    private var isFinishing = false
    /// True once the producer has committed its final transaction, which spans all partitions.
    public private(set) var isDone = false
    /// The time for which each transaction stays open, or nil to end each transaction as soon as possible.
    var transactionLength: Duration?
    /// The time between two transactions, or nil to begin the next transaction at once.
    var pause: Duration?
    /// True if the producer gives each record a key, because the topic is compacted. The keys are unique, so compaction
    /// removes no committed record.
    private let hasKeys: Bool

    public init(
        on host: SimulatedClientHost, id: Identifier, incarnation: Int, _ workload: Workload,
        usesTransactionV2: Bool, history: TransactionHistory, timeline: Timeline
    ) {
        self.host = host
        self.id = id
        self.incarnation = incarnation
        topic = workload.topic
        partitionCount = workload.partitionCount
        hasKeys = workload.isCompacted
        self.usesTransactionV2 = usesTransactionV2
        self.history = history
        self.timeline = timeline
        random = PRNG(seed: host.runtime.entropy.next())
    }

    public func start() {
        host.run { [self] in initialize() }
    }

    /// Stops the producer abruptly and abandons its open transaction.
    public func crash() {
        host.run { [self] in
            hasCrashed = true
            client.take()?.close()
            abandonTransaction()
        }
    }

    /// Tells the producer to commit one final transaction that spans all partitions, and then to stop.
    public func finish() { isFinishing = true }

    // MARK: Transaction lifecycle

    private func initialize() {
        guard !hasCrashed else { return }
        var configuration = host.configuration
        configuration.requestTimeout = Self.requestTimeout
        var settings = ProducerConfiguration()
        settings.transactionalID = id
        settings.transactionTimeout = .seconds(10)
        settings.transactionVersionMax = usesTransactionV2 ? 2 : 1
        settings.blockMax = .seconds(5)
        settings.deliveryTimeout = .seconds(8)
        client = LoopProducer(configuration, producer: settings, runtime: host.runtime)
        perform(.initialize) { $0.open() }
    }

    private func open() {
        transactionCount += 1
        let all = Array(0..<partitionCount)
        let some = all.filter { _ in Int.random(in: 0...1, using: &random) == 0 }
        let next = PlannedTransaction(
            name: "\(id)/\(incarnation)/\(transactionCount)",
            isCommit: isFinishing || Int.random(in: 0...2, using: &random) > 0,
            partitions: isFinishing || some.isEmpty ? all : some)
        transaction = next
        history.began(next.name, next.partitions.map(next.text), by: id.text)
        do {
            try client?.beginTransaction()
            for partition in next.partitions {
                let value = SharedBytes(utf8: next.text(partition))
                let record = ProducerRecord(
                    topic: topic, partition: partition, key: hasKeys ? value : nil, value: value)
                _ = try client?.tryAppend(record, token: 0)
            }
        } catch {
            preconditionFailure(
                "a producer without an open transaction rejected a record: \(error)")
        }
        if let transactionLength {
            return schedule(after: transactionLength) { $0.end(next, commit: next.isCommit) }
        }
        guard !next.isCommit else { return end(next, commit: true) }
        // Most aborts follow the acknowledgement of all records. The others race with the Produce requests.
        guard Int.random(in: 0...3, using: &random) > 0 else {
            let delay = Duration.milliseconds(Int64.random(in: 0...10, using: &random))
            return schedule(after: delay) { $0.end(next, commit: false) }
        }
        client?.flush { [weak self] in self?.end(next, commit: false) }
    }

    private func end(_ transaction: PlannedTransaction, commit: Bool) {
        if commit { history.commitRequested(transaction.name) }
        perform(commit ? .commit : .abort) { producer in
            producer.history.ended(transaction.name, isCommit: commit)
            producer.transaction = nil
            producer.isDone =
                commit && producer.isFinishing
                && transaction.partitions.count == Int(producer.partitionCount)
            guard !producer.isDone else { return }
            guard let pause = producer.pause else { return producer.open() }
            producer.schedule(after: pause) { if $0.client != nil { $0.open() } }
        }
    }

    /// Performs an operation and handles its errors as an application must.
    private func perform(
        _ operation: TransactionOperation, then: @escaping (SimulatedTransactionalProducer) -> Void
    ) {
        client?.perform(operation) { [weak self] error in
            guard let self, client != nil else { return }
            guard let error else { return then(self) }
            timeline.add("\(id)/\(incarnation) fails to \(operation): \(error)")
            switch (error, transaction) {
            case (.timedOut, _): perform(operation, then: then)
            case (.transactionAbortable, let transaction?): end(transaction, commit: false)
            case (.transactionFatal, _):
                abandonTransaction()
                client.take()?.close()
                schedule(after: Self.retryBackoff) { $0.initialize() }
            default: preconditionFailure("\(operation) failed with an unexpected error: \(error)")
            }
        }
    }

    private func abandonTransaction() {
        if let transaction { history.abandoned(transaction.name) }
        transaction = nil
    }

    private func schedule(
        after delay: Duration, _ body: @escaping (SimulatedTransactionalProducer) -> Void
    ) {
        let loop = host.runtime.loop
        loop.scheduleTimer(at: loop.now + delay) { [weak self] in self.map(body) }
    }
}
