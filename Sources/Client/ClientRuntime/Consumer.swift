internal import ClientCore
public import Model
internal import Ports
internal import Synchronization

/// The async face of `LoopConsumer`. It reads records from manually assigned partitions, or from the partitions that
/// its consumer group assigns to it. It corresponds to Kafka's `KafkaConsumer`.
///
///     settings.group = GroupConfiguration(id: "billing")
///     let consumer = Consumer(configuration, consumer: settings, runtime: runtime) { log.warn($0) }
///     try await consumer.subscribe(.topics(["orders"]))
///     for record in try await consumer.poll(timeout: .seconds(1)) { … }
///
/// Polling again marks the previously returned records as processed. Auto-commit commits only processed records, and
/// the consumer does not give up a partition until its returned records are processed. Any task may call the consumer,
/// but only one poll may be pending at a time. A poll or commit throws `cancelled` if its task is cancelled.
public final class Consumer: Sendable {
    private let base: LoopBound<LoopConsumer>
    private let listener: LoopBound<RebalanceListener>
    private let unread = UnreadRecords()
    private let closeTimeout: Duration
    /// The time after which buffered records make way for a poll, or nil without a group.
    private let pollReminderDelay: Duration?
    private let pollReminder = Mutex<TimerID?>(nil)

    /// - Parameter onNotice: Called on the event loop during a poll when the consumer skips or repeats records, or has
    ///   lost its group membership. The caller must report each notice to its user.
    public init(
        _ configuration: ClientConfiguration, consumer: ConsumerConfiguration,
        runtime: ClientRuntime, onNotice: @escaping @Sendable (ConsumerNotice) -> Void
    ) {
        let owned = LoopConsumer(
            configuration, consumer: consumer, runtime: runtime, onNotice: onNotice)
        base = LoopBound(owned, on: runtime.loop)
        listener = LoopBound(RebalanceListener(owned), on: runtime.loop)
        closeTimeout = consumer.group?.closeTimeout ?? .zero
        pollReminderDelay = consumer.group.map { min($0.maxPollInterval / 10, .seconds(3)) }
    }

    /// Sets the function that the event loop calls with the offsets of each successful commit.
    package func observeCommits(
        _ onCommit: @escaping @Sendable ([TopicPartition: CommittedOffset]) -> Void
    ) {
        base.post { $0.onCommit = onCommit }
    }

    /// Replaces the consumer's assignment with these partitions.
    public func assign(_ assignment: [(partition: TopicPartition, start: StartPosition)]) async {
        let unread = unread.takeFirstOffsets()
        await base.value {
            $0.rewind(from: unread)
            $0.assign(assignment)
        }
    }

    /// Reads all partitions of the subscribed topics without joining a group, starting at `offsetReset`. The consumer
    /// discovers new topics and partitions at the next metadata refresh, after `metadataMaxAge`.
    ///
    /// - Throws: `invalidPattern`, `closed`.
    public func subscribeWithoutGroup(_ subscription: Subscription) async throws(ClientError) {
        try await base.value { consumer throws(ClientError) in
            try consumer.subscribeWithoutGroup(subscription)
        }
    }

    /// Moves the consumer's position in a partition to `start`. Returns false if the partition is not assigned.
    @discardableResult
    public func seek(_ partition: TopicPartition, to start: StartPosition) async -> Bool {
        if start != .current { unread.discard(partition) }
        return await base.value { $0.seek(partition, to: start) }
    }

    /// Stops fetching from a partition. Polls still return records that were already fetched. Returns false if the
    /// partition is not assigned.
    @discardableResult
    public func pause(_ partition: TopicPartition) async -> Bool {
        await base.value { $0.setPaused(partition, true) }
    }

    /// Resumes fetching from a paused partition. Returns false if the partition is not assigned.
    @discardableResult
    public func resume(_ partition: TopicPartition) async -> Bool {
        await base.value { $0.setPaused(partition, false) }
    }

    /// Returns the offset of the next record that the consumer will return, or nil if the position is not known yet.
    public func position(of partition: TopicPartition) async -> Offset? {
        if let first = unread.firstOffsets[partition] { return first }
        return await base.value { $0.position(of: partition) }
    }

    /// Returns the next records from any assigned partitions, in offset order within each partition. Returns an empty
    /// array if no records arrive within `timeout`.
    ///
    /// Decoding stops at a corrupt batch. If records precede that batch, they are returned and the next poll throws.
    public func poll(timeout: Duration) async throws(ClientError) -> [ConsumerRecord] {
        let chunks = try await pollChunks(timeout: timeout)
        var records: [ConsumerRecord] = []
        for (index, chunk) in chunks.enumerated() {
            let earlierCount = records.count
            do throws(ClientError) {
                try chunk.forEachRecord { records.append($0) }
            } catch {
                let last = records.dropFirst(earlierCount).last
                await rewind(
                    chunks[index...], from: last.map { $0.offset + 1 } ?? chunk.firstOffset)
                guard !records.isEmpty else { throw error }
                break
            }
        }
        return records
    }

    /// Rewinds the consumer over chunks that the application did not process, starting at offset `next` in the first
    /// chunk. Later polls return these records again, and their offsets are not committed.
    public func rewind(_ chunks: ArraySlice<FetchedChunk>, from next: Offset) async {
        await base.value { $0.rewind(chunks, from: next) }
    }

    /// Like `poll`, but returns about `limit` bytes of fetched batches without decoding their records.
    public func pollChunks(
        atMost limit: Int = 1 << 20, timeout: Duration
    ) async throws(ClientError) -> [FetchedChunk] {
        guard !Task.isCancelled else { throw .cancelled }
        let unread = unread.takeFirstOffsets()
        return try await base.perform(
            { consumer, result in
                if !unread.isEmpty { consumer.rewind(from: unread) }
                consumer.poll(atMost: limit, timeout: timeout) { result.resolve($0) }
            }, interrupt: { consumer, _ in consumer.endPoll(with: .cancelled) }
        ).get()
    }

    /// Returns the batch that has the next record of the last `pollIntoBuffer`. Returns nil if there is no such record
    /// or a poll is due.
    ///
    /// - Throws: `corruptBatch` once the records before the corruption have been taken.
    package func nextBufferedBatch() throws(ClientError) -> OpenBatch? { try unread.nextBatch() }

    /// Waits for records that `nextBufferedBatch` then returns. The buffer may still be empty afterwards.
    ///
    /// The buffer expires after `pollReminderDelay`. A slow application then polls before it has processed all buffered
    /// records, so that commits and rebalances proceed and `max.poll.interval.ms` applies to a single record.
    package func pollIntoBuffer() async throws(ClientError) {
        let generation = unread.fill(with: try await pollChunks(timeout: .seconds(60)))
        guard let pollReminderDelay else { return }
        base.post { [self] consumer in
            let loop = consumer.loop
            let timer = loop.scheduleTimer(at: loop.now + pollReminderDelay) { [unread] in
                unread.expire(generation)
            }
            pollReminder.withLock { exchange(&$0, with: timer) }.map(loop.cancelTimer)
        }
    }

    /// Sets whether the last record from the buffer counts as processed. If not, the next poll or `close` rewinds to
    /// it.
    package func finishLastRecord(isProcessed: Bool) { unread.finishLast(isProcessed: isProcessed) }

    /// Closes the consumer. A group member first commits its offsets and leaves the group. A pending poll fails.
    public func close() async {
        let unread = unread.takeFirstOffsets()
        await base.completion { [closeTimeout] consumer, done in
            consumer.rewind(from: unread)
            consumer.close(within: closeTimeout, then: done)
        }
        await listener.value { $0.close() }
    }

    /// Makes pending and future polls fail with `closed`, so that the polling task can finish its work and close the
    /// consumer. If the consumer is already closing, the close completes immediately.
    public func interrupt() { base.post { $0.interrupt() } }

}

// MARK: - Groups

extension Consumer {
    /// The default timeout of group operations such as offset commits.
    public static let defaultOperationTimeout = Duration.seconds(60)

    /// Joins the group with this subscription, or replaces the current subscription.
    ///
    /// - Throws: `missingGroupID`, `invalidPattern`, `closed`. `poll` throws the errors that the coordinator returns.
    public func subscribe(_ subscription: Subscription) async throws(ClientError) {
        try await base.value { consumer throws(ClientError) in try consumer.subscribe(subscription)
        }
    }

    /// The partitions assigned to this consumer, in ascending order.
    public var assignment: [TopicPartition] { get async { await base.value { $0.assignment } } }

    /// The consumer's identity for a transactional offset commit, or nil if it has no group.
    public var groupMetadata: ConsumerGroupMetadata? {
        get async { await base.value { $0.groupMetadata } }
    }

    /// Commits `offsets`. If `offsets` is nil, commits the position after the records that `poll` has returned or
    /// that the application has taken from the buffer.
    ///
    /// - Throws: `rejected` if the group has rebalanced without this member, `timedOut`.
    public func commit(
        _ offsets: [TopicPartition: CommittedOffset]? = nil,
        within limit: Duration = defaultOperationTimeout
    ) async throws(ClientError) {
        let unread = unread.firstOffsets
        let _: Void = try await base.perform { consumer, result in
            consumer.commit(offsets, before: unread, within: limit) { error in
                result.resolve(error.map { .failure($0) } ?? .success(()))
            }
        }
    }

    /// Returns the group's committed offsets for these partitions. Partitions without a committed offset are omitted.
    public func committed(
        _ partitions: [TopicPartition], within limit: Duration = defaultOperationTimeout
    ) async throws(ClientError) -> [TopicPartition: CommittedOffset] {
        try await base.perform { consumer, result in
            consumer.committed(partitions, within: limit) { result.resolve($0) }
        }
    }

    /// A sequence of this member's rebalance events, for one listener at a time. Requesting the next event marks the
    /// previous event as handled. The consumer waits for an event to be handled before it releases revoked partitions
    /// or fetches from assigned partitions, so the listener can commit or seek first.
    public var rebalances: Rebalances { Rebalances(consumer: self) }

    /// A sequence of rebalance events that ends when the consumer is closed or the task is cancelled.
    public struct Rebalances: AsyncSequence, Sendable {
        public typealias Element = RebalanceEvent
        public typealias Failure = Never
        fileprivate let consumer: Consumer

        public func makeAsyncIterator() -> Iterator { Iterator(consumer: consumer) }

        /// An iterator over rebalance events. Once it is deallocated, rebalances no longer wait for a listener.
        public final class Iterator: AsyncIteratorProtocol, Sendable {
            private let consumer: Consumer

            fileprivate init(consumer: Consumer) { self.consumer = consumer }

            public func next() async -> RebalanceEvent? {
                await consumer.listener.perform(
                    { listener, result in listener.next { result.resolve($0) } },
                    interrupt: { listener, _ in listener.stop() })
            }

            public func next(isolation: isolated (any Actor)?) async -> RebalanceEvent? {
                await next()
            }

            deinit { consumer.listener.post { $0.stop() } }
        }
    }
}
