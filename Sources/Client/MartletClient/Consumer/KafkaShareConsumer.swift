internal import ClientRuntime
internal import ClientSetup
internal import Model
internal import Synchronization

/// A client that reads records from a queue as a member of a share group (KIP-932). Members share partitions, and each
/// record is acknowledged individually.
///
/// Obtain a share consumer from ``KafkaClient/withShareConsumer(of:group:_:)``. One task at a time iterates over
/// ``records``. The consumer accepts a record when the application requests the next record or the scope returns
/// normally, and releases the record if the scope throws. Call ``acknowledge(as:)`` to choose another outcome. The
/// broker redelivers records whose acquisition lock expires, so set `max.poll.records` to a number of records that the
/// application processes within `share.record.lock.duration.ms`.
public final class KafkaShareConsumer<Key: Sendable, Value: Sendable>: Sendable {
    /// The outcome of processing a record.
    public enum Acknowledgement: Hashable, Sendable {
        /// The record was processed.
        case accept
        /// The record becomes available to any member again, until it reaches the group's delivery limit.
        case release
        /// The record cannot be processed and is not delivered again.
        case reject
    }

    private struct State {
        var unread: ArraySlice<ShareRecord> = []
        /// The record that is being processed, with the acknowledgement that the application chose.
        var current: (record: ShareRecord, type: AcknowledgeType?)?
        var finished: [(record: ShareRecord, type: AcknowledgeType)] = []
        var isStopped = false

        mutating func finishCurrent(default fallback: AcknowledgeType) {
            guard let (record, type) = current.take() else { return }
            finished.append((record, type ?? fallback))
        }
    }

    private let base: ShareConsumer
    private let thread: ClientThread
    private let deserializer: RecordDeserializer<Key, Value>
    private let operationTimeout: Duration
    private let state = Mutex(State())

    init(
        _ client: ClientConfiguration, _ share: ShareConfiguration,
        deserializer: RecordDeserializer<Key, Value>, thread: ClientThread
    ) {
        base = ShareConsumer(client, share: share, runtime: thread.runtime)
        self.thread = thread
        self.deserializer = deserializer
        operationTimeout = client.operationTimeout
    }

    /// Replaces the subscription with these topics.
    ///
    /// - Throws: ``KafkaError/Code/invalidArgument`` for an invalid topic name, or ``KafkaError/Code/closed``.
    public func subscribe(to topics: [String]) async throws {
        let names = try topics.map { try Identifier(topic: $0) }
        try await translatingErrors { try await base.subscribe(names) }
    }

    /// Sets the acknowledgement of the latest record that ``records`` yielded or failed to deserialize. The consumer
    /// sends the acknowledgement with the next fetch or commit.
    ///
    /// - Throws: ``KafkaError/Code/invalidState`` if no record is being processed.
    public func acknowledge(as acknowledgement: Acknowledgement) throws {
        let type: AcknowledgeType =
            switch acknowledgement {
            case .accept: .accept
            case .release: .release
            case .reject: .reject
            }
        guard state.withLock({ ($0.current?.type = type) != nil }) else {
            throw KafkaError(.invalidState, "No record is in process, so none can be acknowledged.")
        }
    }

    /// Acknowledges all records that ``records`` has yielded, including the latest, and waits for the brokers.
    ///
    /// - Throws: ``KafkaError`` if a broker did not store an acknowledgement. Those records may be delivered again.
    public func commit() async throws {
        try await translatingErrors {
            try await submitAcknowledgements(default: .accept)
            let outcomes = await base.commit(within: operationTimeout)
            try Task.checkCancellation()
            if let failure = outcomes.lazy.compactMap(\.failure).first { throw failure }
        }
    }

    /// Ends ``records`` after the current record. Call this method from any thread for a graceful shutdown.
    public func stop() {
        state.withLock { $0.isStopped = true }
        base.interrupt()
    }

    private func submitAcknowledgements(default fallback: AcknowledgeType) async throws(ClientError)
    {
        let finished = state.withLock { state in
            state.finishCurrent(default: fallback)
            defer { state.finished = [] }
            return state.finished
        }
        if !finished.isEmpty { try await base.acknowledge(finished) }
    }

    private func next() async throws -> ConsumerRecord<Key, Value>? {
        while true {
            let isCancelled = Task.isCancelled
            let (shared, isStopped) = state.withLock { state -> (ShareRecord?, Bool) in
                state.finishCurrent(default: .accept)
                guard !state.isStopped, !isCancelled else { return (nil, true) }
                return (state.unread.first, false)
            }
            if let shared { return try await take(shared) }
            try Task.checkCancellation()
            if isStopped { return nil }
            do {
                try await submitAcknowledgements(default: .accept)
                let records = try await base.poll(timeout: .seconds(60))
                state.withLock { $0.unread = records[...] }
            } catch {
                guard state.withLock({ $0.isStopped }) else { throw error.publicError }
            }
        }
    }

    /// Deserializes the first unread record and makes it the current record. The record remains unread while a serde
    /// blocks, so that neither a commit nor a cancellation during the wait accepts the record.
    private func take(_ shared: ShareRecord) async throws -> ConsumerRecord<Key, Value> {
        var record = RawRecord(shared.record)
        record.deliveryCount = Int(shared.deliveryCount)
        let attempt = Result {
            try deserializer.intercept(&record)
            return try deserializer.deserialize(record, mayBlock: false)
        }
        let result: Result<ConsumerRecord<Key, Value>, any Error> =
            switch attempt {
            case .success(let deserialized?): .success(deserialized)
            case .success(nil): try await deserializer.deserializeOnWorker(record)
            case .failure(let error): .failure(error)
            }
        let type: AcknowledgeType? = if case .failure = result { .release } else { nil }
        state.withLock { $0.current = $0.unread.popFirst().map { ($0, type) } }
        return try result.get()
    }

    /// Ends the consumer's scope. The records that it has not yielded are released.
    func close(isLastRecordProcessed: Bool) async -> (any Error)? {
        var failure: (any Error)?
        do {
            try await submitAcknowledgements(default: isLastRecordProcessed ? .accept : .release)
        } catch {
            failure = error.publicError
        }
        state.withLock { $0.unread = [] }
        await base.close()
        return failure
    }
}

extension KafkaShareConsumer {
    /// The acquired records. The sequence ends after ``stop()``.
    ///
    /// Iteration throws `CancellationError` or ``KafkaError``. A new iteration continues where the previous one ended.
    /// A record that cannot be deserialized is released, unless the application calls ``acknowledge(as:)``.
    public var records: Records { Records(consumer: self) }

    /// The sequence of a share consumer's records.
    public struct Records: AsyncSequence, Sendable {
        fileprivate let consumer: KafkaShareConsumer

        /// Creates an iterator, which continues after the last record that any iterator has yielded.
        public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(consumer: consumer) }

        /// An iterator over a share consumer's records.
        public struct AsyncIterator: AsyncIteratorProtocol {
            fileprivate let consumer: KafkaShareConsumer

            /// Acknowledges the previous record, and waits for the next record. Returns nil after `stop()`.
            ///
            /// - Throws: ``KafkaError``, or `CancellationError`.
            public mutating func next() async throws -> ConsumerRecord<Key, Value>? {
                try await consumer.next()
            }
        }
    }
}
