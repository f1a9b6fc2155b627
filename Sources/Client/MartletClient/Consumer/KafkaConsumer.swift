internal import ClientRuntime
internal import ClientSetup
internal import Model
internal import Synchronization

/// A client that reads records as a member of a consumer group, or from partitions that the application assigns.
///
/// Obtain a consumer from ``KafkaClient/withConsumer(of:group:_:)``. One task at a time iterates over ``records``, and
/// any task may call the other methods. A record counts as processed when the application requests the next record, or
/// when the consumer's scope returns normally. Automatic commits cover only processed records, so delivery is at least
/// once.
///
/// ``KafkaConfiguration/logger`` receives a warning when the consumer skips records that retention has deleted, when
/// it starts to read a topic that was deleted and created again, and when it loses its group membership.
public final class KafkaConsumer<Key: Sendable, Value: Sendable>: Sendable {
    private let base: Consumer
    private let thread: ClientThread
    private let deserializer: RecordDeserializer<Key, Value>
    private let operationTimeout: Duration
    private let isStopped = Atomic(false)
    /// True once `close` has begun. Interrupting the consumer then would abort its final commit and its leave request.
    private let isClosing = Mutex(false)

    init(
        _ client: ClientConfiguration, _ consumer: ConsumerConfiguration,
        deserializer: RecordDeserializer<Key, Value>, thread: ClientThread
    ) {
        // The runtime passes each notice to the application's logger.
        base = Consumer(client, consumer: consumer, runtime: thread.runtime, onNotice: { _ in })
        if !deserializer.interceptors.isEmpty {
            base.observeCommits { committed in
                let offsets = [TopicPartition: Int64](committed)
                for interceptor in deserializer.interceptors { interceptor.didCommit(offsets) }
            }
        }
        self.thread = thread
        self.deserializer = deserializer
        operationTimeout = client.operationTimeout
    }

    // MARK: Selecting partitions

    /// Joins the group with a subscription to these topics, or replaces the subscription.
    ///
    /// - Throws: ``KafkaError/Code/invalidConfiguration`` if the consumer has no group.
    public func subscribe(to topics: [String]) async throws {
        let names = try topics.map { try Identifier(topic: $0) }
        try await translatingErrors { try await base.subscribe(.topics(names)) }
    }

    /// Joins the group with a subscription to all current and future topics whose whole name matches `pattern`.
    ///
    /// - Throws: ``KafkaError/Code/invalidArgument`` for an invalid pattern, or
    ///   ``KafkaError/Code/invalidConfiguration`` if the consumer has no group.
    public func subscribe(matching pattern: String) async throws {
        try await translatingErrors { try await base.subscribe(.pattern(Identifier(pattern))) }
    }

    /// Reads exactly these partitions from the given positions, instead of a subscription.
    ///
    /// - Throws: ``KafkaError/Code/invalidArgument`` for an invalid topic name, or a negative partition, offset or
    ///   timestamp.
    public func assign(_ positions: [TopicPartition: SeekPosition]) async throws {
        let assignment = try positions.sorted { $0.key < $1.key }.map {
            (partition: try $0.key.validated(), start: try $0.value.validated())
        }
        await base.assign(assignment)
    }

    /// Returns the partitions that the consumer currently reads, in ascending order.
    public func assignment() async -> [TopicPartition] {
        await base.assignment.map { TopicPartition($0) }
    }

    /// Moves the consumer's position in an assigned partition.
    ///
    /// - Throws: ``KafkaError/Code/invalidState`` if the partition is not assigned, or
    ///   ``KafkaError/Code/invalidArgument`` for a negative offset or timestamp.
    public func seek(_ partition: TopicPartition, to position: SeekPosition) async throws {
        let isAssigned = await base.seek(try partition.validated(), to: try position.validated())
        guard isAssigned else { throw Self.notAssigned(partition) }
    }

    /// Moves each assigned partition back to its committed offset, or to its beginning if it has none. Call this method
    /// after an aborted transaction to process its input again.
    ///
    /// - Throws: ``KafkaError/Code/invalidConfiguration`` if the consumer has no group, ``KafkaError/Code/timedOut``,
    ///   ``KafkaError/Code/rejected``, or `CancellationError`.
    public func seekToCommitted() async throws {
        let partitions = await base.assignment
        guard !partitions.isEmpty else { return }
        let offsets = try await translatingErrors {
            try await base.committed(partitions, within: operationTimeout)
        }
        for partition in partitions {
            await base.seek(
                partition, to: offsets[partition].map { .offset($0.offset) } ?? .reset(.earliest))
        }
    }

    /// Stops fetching from an assigned partition. ``records`` still yields the records that were already fetched.
    ///
    /// - Throws: ``KafkaError/Code/invalidState`` if the partition is not assigned.
    public func pause(_ partition: TopicPartition) async throws {
        guard await base.pause(try partition.validated()) else { throw Self.notAssigned(partition) }
    }

    /// Resumes fetching from a paused partition.
    ///
    /// - Throws: ``KafkaError/Code/invalidState`` if the partition is not assigned.
    public func resume(_ partition: TopicPartition) async throws {
        guard await base.resume(try partition.validated()) else {
            throw Self.notAssigned(partition)
        }
    }

    private static func notAssigned(_ partition: TopicPartition) -> KafkaError {
        KafkaError(.invalidState, "The partition \(partition) is not assigned to this consumer.")
    }

    // MARK: Offsets

    /// Commits `offsets`. If `offsets` is nil, commits all records that ``records`` has yielded, including the latest.
    ///
    /// - Throws: ``KafkaError/Code/rejected`` if the group has rebalanced without this consumer.
    public func commit(_ offsets: [TopicPartition: Int64]? = nil) async throws {
        let validated = try offsets?.validated()
        try await translatingErrors { try await base.commit(validated, within: operationTimeout) }
        if offsets == nil { base.finishLastRecord(isProcessed: true) }
    }

    /// Returns the group's committed offsets. Partitions without a committed offset are omitted.
    ///
    /// - Throws: ``KafkaError/Code/invalidConfiguration`` if the consumer has no group, ``KafkaError/Code/timedOut``,
    ///   ``KafkaError/Code/rejected``, or `CancellationError`.
    public func committedOffsets(of partitions: [TopicPartition]) async throws -> [TopicPartition:
        Int64]
    {
        let validated = try partitions.map { try $0.validated() }
        return try await translatingErrors {
            [TopicPartition: Int64](try await base.committed(validated, within: operationTimeout))
        }
    }

    /// Returns the consumer's current identity, for ``KafkaProducer/sendOffsetsToTransaction(_:groupMetadata:)``.
    ///
    /// - Throws: ``KafkaError/Code/invalidConfiguration`` if the consumer has no group.
    public func groupMetadata() async throws -> ConsumerGroupMetadata {
        guard let metadata = await base.groupMetadata else {
            throw KafkaError(ClientError.missingGroupID)
        }
        return ConsumerGroupMetadata(base: metadata)
    }

    // MARK: Shutdown

    /// Ends ``records`` after the current record. Call this method from any thread for a graceful shutdown.
    public func stop() {
        isStopped.store(true, ordering: .relaxed)
        isClosing.withLock { if !$0 { base.interrupt() } }
    }

    /// Ends the consumer's scope. If the scope threw an error, the record that was being processed is not committed.
    func close(isLastRecordProcessed: Bool) async {
        isClosing.withLock { $0 = true }
        base.finishLastRecord(isProcessed: isLastRecordProcessed)
        await base.close()
    }
}

extension KafkaConsumer {
    /// The consumed records, in offset order within each partition. The sequence ends after ``stop()``.
    ///
    /// Iteration throws `CancellationError` or ``KafkaError``. A new iteration continues where the previous one ended.
    /// After ``KafkaError/Code/serialization``, a new iteration skips the record that could not be deserialized.
    public var records: Records { Records(consumer: self) }

    /// A record that a worker thread has deserialized, and that the consumer has not yielded yet.
    fileprivate struct PreparedRecord: Sendable {
        /// The record as it was fetched, before any interceptor changed it.
        let source: RawRecord
        let result: Result<ConsumerRecord<Key, Value>, any Error>
    }

    /// Deserializes the record that was just taken from the buffer on a worker thread.
    ///
    /// The record returns to the buffer first. Therefore neither a commit nor a cancellation during the wait counts
    /// the record as processed, and a seek or a rebalance can still discard the record.
    fileprivate func prepare(_ record: RawRecord, from source: RawRecord) async throws
        -> PreparedRecord
    {
        base.finishLastRecord(isProcessed: false)
        return PreparedRecord(
            source: source, result: try await deserializer.deserializeOnWorker(record))
    }

    /// The sequence of a consumer's records.
    public struct Records: AsyncSequence, Sendable {
        fileprivate let consumer: KafkaConsumer

        /// Creates an iterator, which continues after the last record that any iterator has yielded.
        public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(consumer) }

        /// An iterator over a consumer's records.
        public struct AsyncIterator: AsyncIteratorProtocol {
            private let consumer: KafkaConsumer
            /// The batch of the previous record. The consumer closes the batch if its records are no longer valid.
            private var batch: OpenBatch?

            fileprivate init(_ consumer: KafkaConsumer) { self.consumer = consumer }

            /// Marks the previous record as processed, and waits for the next record. Returns nil after `stop()`.
            ///
            /// - Throws: ``KafkaError``, or `CancellationError`.
            public mutating func next() async throws -> ConsumerRecord<Key, Value>? {
                try await next(isolation: nil)
            }

            /// Like ``next()``, but stays on the caller's actor while buffered records are available.
            ///
            /// - Throws: ``KafkaError``, or `CancellationError`.
            public mutating func next(
                isolation: isolated (any Actor)?
            ) async throws -> ConsumerRecord<Key, Value>? {
                // Almost every record takes this path, which never suspends.
                if consumer.deserializer.isDirect, !consumer.isStopped.load(ordering: .relaxed),
                    !Task.isCancelled, let record = batch?.takeRecord()
                {
                    return try consumer.deserializer.deserialize(record, mayBlock: true)
                }
                return try await waitForNext(isolation: isolation)
            }

            private mutating func waitForNext(
                isolation: isolated (any Actor)?
            ) async throws -> ConsumerRecord<Key, Value>? {
                var prepared: [TopicPartition: PreparedRecord] = [:]
                while !consumer.isStopped.load(ordering: .relaxed), !Task.isCancelled {
                    if let source = batch?.takeRecord() {
                        if let known = prepared[source.topicPartition], known.source == source {
                            return try known.result.get()
                        }
                        var record = source
                        try consumer.deserializer.intercept(&record)
                        if let result = try consumer.deserializer.deserialize(
                            record, mayBlock: false)
                        {
                            return result
                        }
                        prepared[source.topicPartition] = try await consumer.prepare(
                            record, from: source)
                        continue
                    }
                    do {
                        batch = try consumer.base.nextBufferedBatch()
                        if batch == nil { try await consumer.base.pollIntoBuffer() }
                    } catch {
                        guard consumer.isStopped.load(ordering: .relaxed) else {
                            throw error.publicError
                        }
                    }
                }
                consumer.base.finishLastRecord(isProcessed: true)
                try Task.checkCancellation()
                return nil
            }
        }
    }

    /// The changes to the consumer's assignment. Only one listener may iterate over this sequence, and the listener
    /// must run in a different task from the loop over ``records``.
    ///
    /// Before the consumer releases revoked partitions or fetches from assigned partitions, it waits until the listener
    /// requests the next event. The listener can therefore commit or seek first. The sequence ends when the listener's
    /// task is cancelled.
    public var rebalances: Rebalances { Rebalances(consumer: self) }

    /// The sequence of a consumer's rebalance events.
    public struct Rebalances: AsyncSequence, Sendable {
        fileprivate let consumer: KafkaConsumer

        /// Creates the listener's iterator. Rebalances no longer wait once the iterator is released.
        public func makeAsyncIterator() -> AsyncIterator {
            AsyncIterator(
                base: consumer.base.rebalances.makeAsyncIterator(), thread: consumer.thread)
        }

        /// An iterator over a consumer's rebalance events.
        public struct AsyncIterator: AsyncIteratorProtocol {
            fileprivate let base: Consumer.Rebalances.Iterator
            /// The reference keeps the event loop running.
            fileprivate let thread: ClientThread

            /// Marks the previous event as handled, and waits for the next event. Returns nil once the consumer has
            /// closed or the task is cancelled.
            public mutating func next() async -> RebalanceEvent? {
                await base.next().map { RebalanceEvent($0) }
            }
        }
    }
}
