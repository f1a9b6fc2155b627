public import ClientCore
public import Model
public import Ports
internal import Records

/// The consumer that all other consumers wrap. It is confined to the event loop of its `ClientRuntime`.
///
///     let consumer = LoopConsumer(client, consumer: settings, runtime: runtime) { log.warn($0) }
///     consumer.assign([(TopicPartition("orders", 0), .reset(.earliest))])
///     consumer.poll(timeout: .seconds(1)) { result in … }
///
/// There are two ways to read. `poll` waits for records and tracks `max.poll.interval.ms`. A consumer without a group
/// can instead call `take` whenever `onRecords` is called. Both return `FetchedChunk`s, which hold raw record batches.
public final class LoopConsumer {
    /// The result of an offset fetch. Partitions without a committed offset are omitted.
    public typealias CommittedOffsets = Result<[TopicPartition: CommittedOffset], ClientError>

    /// Called when `take` has records, an error or a notice.
    public var onRecords: () -> Void = {}
    /// Called for each rebalance event of the consumer's group.
    public var onRebalance: (RebalanceEvent) -> Void = { _ in }
    /// Called with the offsets of each successful commit, including automatic commits.
    public var onCommit: ([TopicPartition: CommittedOffset]) -> Void = { _ in }

    private let driver: ClientDriver
    private let onNotice: (ConsumerNotice) -> Void
    private let pendingPoll: PendingPoll<FetchedChunk>
    private var commits = CompletionTable<ClientError?>()
    private var offsetFetches = CompletionTable<CommittedOffsets>()

    /// - Parameter onNotice: Called when the consumer skips or repeats records, or loses its group membership. It is
    ///   called from `take` or `poll`, before they return the records that follow the event. The owner must report
    ///   each notice to its user, unless the runtime has a logger, which receives every notice too.
    public init(
        _ client: ClientConfiguration, consumer: ConsumerConfiguration, runtime: ClientRuntime,
        onNotice: @escaping (ConsumerNotice) -> Void
    ) {
        self.onNotice = onNotice
        pendingPoll = PendingPoll(on: runtime.loop)
        driver = ClientDriver(client, consumer: consumer, runtime: runtime)
        driver.onEffect = { [weak self] in self?.handle($0) }
    }

    public var loop: any EventLoop { driver.runtime.loop }

    private func handle(_ effect: ClientEffect) {
        switch effect {
        case .recordsReady:
            pendingPoll.completeIfReady()
            onRecords()
        case .rebalanced(let event): onRebalance(event)
        case .committed(let id, let error): commits.remove(id)?(error)
        case .committedOffsets(let id, let result): offsetFetches.remove(id)?(result)
        case .report(.offsetsCommitted(let offsets)): onCommit(offsets)
        default: break
        }
    }

    // MARK: Partitions and positions

    /// Replaces the consumer's assignment with these partitions.
    public func assign(_ assignment: [(partition: TopicPartition, start: StartPosition)]) {
        driver.core.assign(assignment)
        driver.scheduleAdvance()
    }

    /// Reads all current and future partitions of the subscribed topics without joining a group.
    public func subscribeWithoutGroup(_ subscription: Subscription) throws(ClientError) {
        try driver.core.subscribeWithoutGroup(subscription)
        driver.scheduleAdvance()
    }

    /// The partitions assigned to the consumer, in ascending order.
    public var assignment: [TopicPartition] { driver.core.assignment }

    /// Moves the consumer's position in a partition to `start`. Returns false if the partition is not assigned.
    @discardableResult
    public func seek(_ partition: TopicPartition, to start: StartPosition) -> Bool {
        driver.scheduleAdvance()
        return driver.core.seek(partition, to: start)
    }

    /// Rewinds each partition to the given offset, which is the first offset that the application has not processed.
    public func rewind(from offsets: [TopicPartition: Offset]) {
        driver.core.rewind(from: offsets)
        driver.scheduleAdvance()
    }

    /// Rewinds over chunks that the application did not process, starting at offset `next` in the first chunk. The
    /// consumer returns these records again, and does not commit their offsets.
    public func rewind(_ chunks: ArraySlice<FetchedChunk>, from next: Offset) {
        guard let first = chunks.first else { return }
        let offsets = [(first.partition, next)] + chunks.map { ($0.partition, $0.firstOffset) }
        rewind(from: Dictionary(offsets) { earlier, _ in earlier })
    }

    /// Pauses or resumes fetching from a partition. Returns false if the partition is not assigned.
    @discardableResult
    public func setPaused(_ partition: TopicPartition, _ isPaused: Bool) -> Bool {
        driver.scheduleAdvance()
        return driver.core.setPaused(partition, isPaused)
    }

    /// Returns the offset of the next record to return to the application, or nil if it is not known yet.
    public func position(of partition: TopicPartition) -> Offset? {
        driver.core.position(of: partition)
    }

    /// Returns the end of the readable records according to the last fetch response, or nil if it is not known yet.
    public func endOffset(of partition: TopicPartition) -> Offset? {
        driver.core.endOffset(of: partition)
    }

    /// Returns true if the consumer has reported `topicDeleted` for a topic, and the topic is still missing.
    public func isDeleted(_ topic: Identifier) -> Bool { driver.core.isDeleted(topic) }

    // MARK: Reading

    /// Reports the pending notices, and then removes and returns about `limit` bytes of fetched data. Throws a
    /// partition's error once the records that precede it have been returned. A limit of 0 only reports the notices.
    public func take(atMost limit: Int = .max) throws(ClientError) -> [FetchedChunk] {
        driver.scheduleAdvance()
        for notice in driver.core.takeNotices() { onNotice(notice) }
        let chunks = limit > 0 ? try driver.core.take(atMost: limit) : []
        for chunk in chunks {
            driver.monitor?.count(
                .fetchedRecords, chunk.batches.reduce(0) { $0 + Int($1.recordCount) })
        }
        return chunks
    }

    /// Passes the result of `take` to `then` as soon as there are records or an error, or an empty array after
    /// `timeout`. The start of a poll marks the records of the previous poll as processed.
    public func poll(
        atMost limit: Int = 1 << 20, timeout: Duration,
        then: @escaping (Result<[FetchedChunk], ClientError>) -> Void
    ) {
        do { try pendingPoll.checkCanStart() } catch { return then(.failure(error)) }
        markPollStarted()
        pendingPoll.start(
            timeout: timeout,
            take: { [unowned self] () throws(ClientError) in try take(atMost: limit) },
            then: { [driver] result in
                driver.core.pollEnded(now: driver.now)
                driver.scheduleAdvance()
                then(result)
            })
    }

    /// Marks all returned records as processed, for a group member that reads with `take` instead of `poll`.
    public func markPollStarted() {
        driver.core.pollStarted(now: driver.now)
        driver.scheduleAdvance()
    }

    /// Ends the pending poll early, with `error` or with an empty array. No records are lost, because a poll takes
    /// records only as it completes.
    public func endPoll(with error: ClientError? = nil) {
        pendingPoll.complete(with: error.map { .failure($0) } ?? .success([]))
    }

    // MARK: Closing

    /// Fails the pending poll and all later polls with `closed`. If the consumer is leaving its group in order to
    /// close, it closes immediately.
    public func interrupt() { if driver.isClosing { close() } else { pendingPoll.interrupt() } }

    /// Closes the consumer. A group member first tries to commit and to leave its group, for at most `limit`.
    public func close(within limit: Duration, then: @escaping () -> Void) {
        pendingPoll.interrupt()
        driver.close(afterLeavingWithin: limit, then: then)
        driver.core.leave(now: driver.now)
        driver.scheduleAdvance()
    }

    /// Fails all pending operations and closes the connections, without leaving the group.
    public func close() {
        pendingPoll.interrupt()
        driver.close()
    }
}

// MARK: - Groups

extension LoopConsumer {
    /// Joins the group with this subscription, or replaces the current subscription.
    public func subscribe(_ subscription: Subscription) throws(ClientError) {
        try driver.core.subscribe(subscription, now: driver.now)
        driver.scheduleAdvance()
    }

    /// The consumer's identity in its group, or nil if it has no group.
    public var groupMetadata: ConsumerGroupMetadata? { driver.core.groupMetadata }

    /// Commits `offsets`, or the consumer's positions if `offsets` is nil.
    ///
    /// - Parameters:
    ///   - unread: The first offset of each partition that the application has not seen. Positions are not committed
    ///     beyond these offsets.
    ///   - then: The receiver of the result. If it is nil, a failure is reported as a `commitFailed` event.
    public func commit(
        _ offsets: [TopicPartition: CommittedOffset]?,
        before unread: [TopicPartition: Offset] = [:],
        within limit: Duration, then: ((ClientError?) -> Void)?
    ) {
        let id = then.map { commits.add($0) }
        driver.core.commit(offsets, before: unread, operationID: id, within: limit, now: driver.now)
        driver.scheduleAdvance()
    }

    /// Fetches the group's committed offsets of these partitions.
    public func committed(
        _ partitions: [TopicPartition], within limit: Duration,
        then: @escaping (CommittedOffsets) -> Void
    ) {
        let id = offsetFetches.add(then)
        driver.core.committed(partitions, operationID: id, within: limit, now: driver.now)
        driver.scheduleAdvance()
    }

    /// Sets whether the consumer waits for `finishRebalanceEvent` after each `assigned` and `revoked` event.
    public func setWaitsForRebalanceListener(_ waits: Bool) {
        driver.core.setHasRebalanceListener(waits)
        if !waits { finishRebalanceEvent() }
    }

    /// Notifies the consumer that the application has handled the last rebalance event.
    public func finishRebalanceEvent() {
        driver.core.rebalanceListenerFinished()
        driver.scheduleAdvance()
    }
}
