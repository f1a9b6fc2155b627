internal import ClientCore
public import Model
internal import Ports

/// A client that reads records from manually assigned partitions, or from the partitions that its consumer group
/// assigns to it. It corresponds to Kafka's `KafkaConsumer`.
///
///     let consumer = Consumer(configuration, runtime: runtime)
///     await consumer.assign([(TopicPartition("orders", 0), .reset(.earliest))])
///     for try await record in consumer.records { … }
///
///     settings.group = GroupConfiguration(id: "billing")
///     let member = Consumer(configuration, consumer: settings, runtime: runtime)
///     try await member.subscribe(.topics(["orders"]))
///     for try await record in member.records { … }
///
/// Polling again marks the previously returned records as processed. Auto-commit commits only processed records, and
/// the consumer does not give up a partition until its returned records are processed. Any task may call the consumer,
/// but only one poll may be pending at a time. A poll or commit throws `cancelled` if its task is cancelled.
public final class Consumer: Sendable {
    fileprivate let consumerRuntime: LoopBound<ConsumerRuntime>
    fileprivate let unread = UnreadRecords()

    public init(
        _ configuration: ClientConfiguration,
        consumer: ConsumerConfiguration = ConsumerConfiguration(), runtime: ClientRuntime
    ) {
        consumerRuntime = LoopBound(
            ConsumerRuntime(configuration, consumer, runtime: runtime), on: runtime.loop)
    }

    /// Replaces the consumer's assignment with these partitions.
    public func assign(_ assignment: [(partition: TopicPartition, start: StartPosition)]) async {
        let unread = unread.takeFirstOffsets()
        await onLoop { consumerRuntime in
            consumerRuntime.driver.rewind(from: unread)
            consumerRuntime.driver.assign(assignment)
        }
    }

    /// Reads all partitions of the subscribed topics without joining a group, starting at `offsetReset`. The consumer
    /// discovers new topics and partitions at the next metadata refresh, after `metadataMaxAge`.
    ///
    /// - Throws: `invalidPattern`, `closed`.
    public func subscribeWithoutGroup(_ subscription: Subscription) async throws(ClientError) {
        try await withDriver { driver throws(ClientError) in
            try driver.subscribeWithoutGroup(subscription)
        }
    }

    /// Moves the consumer's position in a partition to `start`. Returns false if the partition is not assigned.
    @discardableResult
    public func seek(_ partition: TopicPartition, to start: StartPosition) async -> Bool {
        if start != .current { unread.discard(partition) }
        return await onLoop { $0.driver.seek(partition, to: start) }
    }

    /// Stops fetching from a partition. Polls still return records that were already fetched. Returns false if the
    /// partition is not assigned.
    @discardableResult
    public func pause(_ partition: TopicPartition) async -> Bool {
        await onLoop { $0.driver.setPaused(partition, true) }
    }

    /// Resumes fetching from a paused partition. Returns false if the partition is not assigned.
    @discardableResult
    public func resume(_ partition: TopicPartition) async -> Bool {
        await onLoop { $0.driver.setPaused(partition, false) }
    }

    /// Returns the offset of the next record that the consumer will return, or nil if the position is not known yet.
    public func position(of partition: TopicPartition) async -> Offset? {
        if let first = unread.firstOffsets[partition] { return first }
        return await onLoop { $0.driver.position(of: partition) }
    }

    /// Returns the next records from any assigned partitions, in offset order within each partition. Returns an empty
    /// array if no records arrive within `timeout`.
    public func poll(timeout: Duration) async throws(ClientError) -> [ConsumerRecord] {
        try await pollRecordsByChunk(timeout: timeout).flatMap { $0 }
    }

    /// Like `poll`, but returns one non-empty array per fetched chunk. Decoding stops at a corrupt batch; if records
    /// precede that batch, they are returned and the next poll throws.
    fileprivate func pollRecordsByChunk(timeout: Duration) async throws(ClientError)
        -> [[ConsumerRecord]]
    {
        let chunks = try await pollChunks(timeout: timeout)
        var runs: [[ConsumerRecord]] = []
        for (index, chunk) in chunks.enumerated() {
            var run: [ConsumerRecord] = []
            var corruption: ClientError?
            do throws(ClientError) {
                try chunk.forEachRecord { run.append($0) }
            } catch {
                corruption = error
            }
            if !run.isEmpty { runs.append(run) }
            guard let corruption else { continue }
            let next = run.last.map { $0.offset + 1 } ?? chunk.firstOffset
            await rewind(chunks[index...], from: next)
            guard !runs.isEmpty else { throw corruption }
            break
        }
        return runs
    }

    /// Rewinds the consumer over chunks that the application did not process, starting at offset `next` in the first
    /// chunk. Later polls return these records again, and their offsets are not committed.
    public func rewind(_ chunks: ArraySlice<FetchedChunk>, from next: Offset) async {
        guard let first = chunks.first else { return }
        var offsets = [first.partition: next]
        for chunk in chunks.dropFirst() where offsets[chunk.partition] == nil {
            offsets[chunk.partition] = chunk.firstOffset
        }
        let found = offsets
        await onLoop { $0.driver.rewind(from: found) }
    }

    /// Like `poll`, but returns about `limit` bytes of fetched batches without decoding their records.
    public func pollChunks(
        atMost limit: Int = 1 << 20, timeout: Duration
    ) async throws(ClientError) -> [FetchedChunk] {
        guard !Task.isCancelled else { throw .cancelled }
        let unread = unread.takeFirstOffsets()
        return try await consumerRuntime.perform(
            { consumerRuntime, result in
                if !unread.isEmpty { consumerRuntime.driver.rewind(from: unread) }
                consumerRuntime.poll(atMost: limit, timeout: timeout) { result.resolve($0) }
            }, interrupt: { consumerRuntime, _ in consumerRuntime.cancelPoll() }
        ).get()
    }

    /// Removes and returns the next record of the last `pollIntoBuffer`. Returns nil if there is none or a poll is due.
    package func nextBufferedRecord() -> ConsumerRecord? { unread.next() }

    /// Waits for records that `nextBufferedRecord` then returns. The buffer may still be empty afterwards.
    package func pollIntoBuffer() async throws(ClientError) {
        let generation = unread.fill(with: try await pollRecordsByChunk(timeout: .seconds(60)))
        consumerRuntime.post { [unread] in $0.schedulePollReminder { unread.expire(generation) } }
    }

    /// Sets whether the last record from the buffer counts as processed. If not, the next poll or `close` rewinds to
    /// it.
    package func finishLastRecord(isProcessed: Bool) { unread.finishLast(isProcessed: isProcessed) }

    /// Closes the consumer. A group member first commits its offsets and leaves the group. A pending poll fails.
    public func close() async {
        let unread = unread.takeFirstOffsets()
        await withCheckedContinuation { continuation in
            consumerRuntime.post { consumerRuntime in
                consumerRuntime.driver.rewind(from: unread)
                consumerRuntime.close { continuation.resume() }
            }
        }
    }

    /// Makes pending and future polls fail with `closed`, so that the polling task can finish its work and close the
    /// consumer. If the consumer is already closing, the close completes immediately.
    public func interrupt() { consumerRuntime.post { $0.interrupt() } }

    fileprivate func withDriver(
        _ body: @escaping @Sendable (ClientDriver) throws(ClientError) -> Void
    ) async throws(ClientError) {
        let failure = await onLoop { consumerRuntime -> ClientError? in
            do throws(ClientError) {
                try body(consumerRuntime.driver)
                return nil
            } catch { return error }
        }
        if let failure { throw failure }
    }

    fileprivate func onLoop<R: Sendable>(
        _ body: @escaping @Sendable (ConsumerRuntime) -> R
    ) async -> R {
        await withCheckedContinuation { continuation in
            consumerRuntime.post { continuation.resume(returning: body($0)) }
        }
    }
}

// MARK: - Groups

extension Consumer {
    /// The default timeout of group operations such as offset commits.
    public static let defaultOperationTimeout = Duration.seconds(60)

    /// Joins the group with this subscription, or replaces the current subscription.
    ///
    /// - Throws: `missingGroupID`, `invalidPattern`, `closed`. `poll` throws the errors that the coordinator returns.
    public func subscribe(_ subscription: Subscription) async throws(ClientError) {
        try await withDriver { driver throws(ClientError) in try driver.subscribe(subscription) }
    }

    /// Commits offsets, gives up all partitions and leaves the group. The consumer may subscribe again.
    public func unsubscribe() async {
        let unread = unread.takeFirstOffsets()
        await withCheckedContinuation { continuation in
            consumerRuntime.post { consumerRuntime in
                consumerRuntime.driver.rewind(from: unread)
                consumerRuntime.driver.leave { continuation.resume() }
            }
        }
    }

    /// The partitions assigned to this consumer, in ascending order.
    public var assignment: [TopicPartition] { get async { await onLoop { $0.driver.assignment } } }

    /// The consumer's member ID and its generation or member epoch, or nil if it has no group.
    public var membership: (memberID: Identifier, epoch: Int32)? {
        get async { await onLoop { $0.driver.membership } }
    }

    /// The consumer's identity for a transactional offset commit, or nil if it has no group.
    public var groupMetadata: ConsumerGroupMetadata? {
        get async { await onLoop { $0.driver.groupMetadata } }
    }

    /// Commits `offsets`. If `offsets` is nil, commits the position after the records that `poll` has returned or
    /// `records` has yielded.
    ///
    /// - Throws: `rejected` if the group has rebalanced without this member, `timedOut`.
    public func commit(
        _ offsets: [TopicPartition: CommittedOffset]? = nil,
        within limit: Duration = defaultOperationTimeout
    ) async throws(ClientError) {
        let unread = unread.firstOffsets
        let _: Void = try await consumerRuntime.perform { consumerRuntime, result in
            consumerRuntime.driver.commit(offsets, before: unread, within: limit) { error in
                result.resolve(error.map { .failure($0) } ?? .success(()))
            }
        }
    }

    /// Commits offsets without waiting for the result, like Kafka's `commitAsync`. A failure is reported as an event in
    /// `rebalances`.
    public func commitAsync(_ offsets: [TopicPartition: CommittedOffset]? = nil) {
        let unread = unread.firstOffsets
        consumerRuntime.post { consumerRuntime in
            consumerRuntime.driver.commit(
                offsets, before: unread, within: Self.defaultOperationTimeout, then: nil)
        }
    }

    /// Returns the group's committed offsets for these partitions. Partitions without a committed offset are omitted.
    public func committed(
        _ partitions: [TopicPartition], within limit: Duration = defaultOperationTimeout
    ) async throws(ClientError) -> [TopicPartition: CommittedOffset] {
        try await consumerRuntime.perform { consumerRuntime, result in
            consumerRuntime.driver.committed(partitions, within: limit) { result.resolve($0) }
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
                await consumer.consumerRuntime.perform(
                    { consumerRuntime, result in consumerRuntime.nextEvent { result.resolve($0) } },
                    interrupt: { consumerRuntime, _ in consumerRuntime.stopListening() })
            }

            public func next(isolation: isolated (any Actor)?) async -> RebalanceEvent? {
                await next()
            }

            deinit { consumer.consumerRuntime.post { $0.stopListening() } }
        }
    }
}

extension Consumer {
    /// An unbounded sequence of the consumed records. A new iteration resumes after the last yielded record.
    public var records: Records { Records(consumer: self) }

    /// An unbounded sequence of records. It ends only by throwing an error, such as `closed`.
    public struct Records: AsyncSequence, Sendable {
        public typealias Element = ConsumerRecord
        public typealias Failure = ClientError
        fileprivate let consumer: Consumer

        public func makeAsyncIterator() -> Iterator { Iterator(consumer: consumer) }

        public struct Iterator: AsyncIteratorProtocol {
            fileprivate let consumer: Consumer

            fileprivate init(consumer: Consumer) { self.consumer = consumer }

            public mutating func next() async throws(ClientError) -> ConsumerRecord? {
                try await next(isolation: nil)
            }

            public mutating func next(
                isolation: isolated (any Actor)?
            ) async throws(ClientError) -> ConsumerRecord? {
                while true {
                    if let record = consumer.nextBufferedRecord() { return record }
                    try await consumer.pollIntoBuffer()
                }
            }
        }
    }
}
