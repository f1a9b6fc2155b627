internal import ClientRuntime
internal import Model
internal import Ports

/// A producer that commits records together with a group's offsets. Its methods must not be called concurrently.
struct TransactionalWriter: Sendable {
    private typealias Completion = @Sendable (ClientError?) -> Void

    /// The part that is confined to the event loop.
    private final class Appender {
        let driver: ClientDriver
        private var pending: (records: ArraySlice<ProducerRecord>, then: Completion)?

        init(_ driver: ClientDriver) {
            self.driver = driver
            driver.onBufferAvailable = { [weak self] in self?.drain() }
        }

        /// Opens a transaction, and calls `then` when the producer's buffer has accepted all records.
        func begin(with records: [ProducerRecord], then: @escaping Completion) {
            do { try driver.beginTransaction() } catch { return then(error) }
            pending = (records[...], then)
            drain()
        }

        private func drain() {
            guard let (unsent, then) = pending.take() else { return }
            var records = unsent
            while let record = records.first {
                do {
                    guard try driver.send(record, token: 0) != .bufferFull else {
                        return pending = (records, then)
                    }
                } catch {
                    return then(error)
                }
                records.removeFirst()
            }
            then(nil)
        }
    }

    private let appender: LoopBound<Appender>

    init(_ client: ClientConfiguration, _ settings: ProducerConfiguration, runtime: ClientRuntime) {
        appender = LoopBound(
            Appender(ClientDriver(client, producer: settings, runtime: runtime)), on: runtime.loop)
    }

    /// Fences earlier producers with the same transactional ID, and ends their transactions.
    func initialize() async throws(ClientError) { try await perform(.initialize) }

    /// Writes records and offsets in one transaction. The commit fails if Kafka has rejected one of the records.
    func commit(
        _ records: [ProducerRecord], positions: [TopicPartition: Offset], of group: Identifier
    )
        async throws(ClientError)
    {
        do {
            try await run { $0.begin(with: records, then: $1) }
            let offsets = positions.mapValues { CommittedOffset($0) }
            try await perform(.sendOffsets(offsets, ConsumerGroupMetadata(groupID: group)))
            try await perform(.commit)
        } catch {
            // An open transaction blocks read_committed consumers. If the abort fails too, the transaction times out.
            _ = await outcome { $0.driver.perform(.abort, then: $1) }
            throw error
        }
    }

    private func perform(_ operation: TransactionOperation) async throws(ClientError) {
        try await run { $0.driver.perform(operation, then: $1) }
    }

    private func run(_ start: @escaping @Sendable (Appender, @escaping Completion) -> Void)
        async throws(ClientError)
    {
        if let error = await outcome(start) { throw error }
    }

    private func outcome(_ start: @escaping @Sendable (Appender, @escaping Completion) -> Void)
        async -> ClientError?
    {
        await withCheckedContinuation { continuation in
            appender.post { start($0) { continuation.resume(returning: $0) } }
        }
    }
}
