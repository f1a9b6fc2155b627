internal import ClientCore
public import Model
internal import Ports
internal import Synchronization

/// A client that reads records as a member of a share group (KIP-932). It corresponds to Kafka's `KafkaShareConsumer`.
/// Members consume from the same partitions. Each record is acquired by one member at a time, and is redelivered if it
/// is not acknowledged before its acquisition lock expires.
///
///     let consumer = ShareConsumer(client, share: ShareConfiguration(groupID: "mail"), runtime: runtime)
///     try await consumer.subscribe(["letters"])
///     while true {
///         for letter in try await consumer.poll(timeout: .seconds(60)) { … }
///     }
///
/// In implicit mode, each poll accepts the records of the previous poll. In explicit mode, the application must call
/// `acknowledge` for each record first. Any task may call the consumer, but only one poll may be pending at a time.
public final class ShareConsumer: Sendable {
    /// The maximum number of retained acknowledgement results. At the limit, the older half is dropped.
    private static let outcomesMax = 10_000

    private let base: LoopBound<LoopShareConsumer>
    /// The collected acknowledgement results, or nil before the first call of `takeOutcomes`.
    private let outcomes = Mutex<[AcknowledgementOutcome]?>(nil)

    public init(
        _ configuration: ClientConfiguration, share: ShareConfiguration, runtime: ClientRuntime
    ) {
        let consumer = LoopShareConsumer(configuration, share: share, runtime: runtime)
        base = LoopBound(consumer, on: runtime.loop)
        consumer.onAcknowledged = { [weak self] outcome in
            self?.outcomes.withLock {
                if $0?.count == Self.outcomesMax { $0?.removeFirst(Self.outcomesMax / 2) }
                $0?.append(outcome)
            }
        }
    }

    /// Joins the group with a subscription to these topics, or replaces the current subscription. `poll` throws the
    /// errors that the coordinator returns.
    ///
    /// - Throws: `closed`.
    public func subscribe(_ topics: [Identifier]) async throws(ClientError) {
        try await base.value { consumer throws(ClientError) in try consumer.subscribe(topics) }
    }

    /// Returns up to `max.poll.records` records, or an empty array if none arrive within `timeout`.
    ///
    /// - Throws: `unacknowledged` in explicit mode, or an error returned by the coordinator or a partition leader.
    public func poll(timeout: Duration) async throws(ClientError) -> [ShareRecord] {
        guard !Task.isCancelled else { throw .cancelled }
        return try await base.perform(
            { consumer, result in consumer.poll(timeout: timeout) { result.resolve($0) } },
            interrupt: { consumer, _ in consumer.cancelPoll() }
        ).get()
    }

    /// Acknowledges a record from the last poll. The next poll or `commit` sends the acknowledgement.
    ///
    /// - Throws: `recordNotAcquired` if the record is not from the last poll or has already been acknowledged.
    public func acknowledge(
        _ record: ShareRecord, as type: AcknowledgeType = .accept
    ) async throws(ClientError) {
        try await acknowledge([(record, type)])
    }

    /// Acknowledges several records in order. Stops and throws `recordNotAcquired` at the first record that the
    /// consumer does not hold.
    public func acknowledge(
        _ records: [(record: ShareRecord, type: AcknowledgeType)]
    ) async throws(ClientError) {
        try await base.value { consumer throws(ClientError) in
            for (record, type) in records { try consumer.acknowledge(record, as: type) }
        }
    }

    /// Sends the pending acknowledgements and returns their results. In implicit mode, accepts all delivered records
    /// first. If the task is cancelled, returns no results.
    @discardableResult
    public func commit(
        within limit: Duration = Consumer.defaultOperationTimeout
    ) async -> [AcknowledgementOutcome] {
        await base.perform(
            { consumer, result in
                consumer.commit(within: limit) { result.resolve($0) }
            }, interrupt: { $1.resolve([]) })
    }

    /// Sends the pending acknowledgements without waiting for their results, which `takeOutcomes` returns later.
    public func commitAsync() {
        base.post {
            $0.commit(within: Consumer.defaultOperationTimeout) { _ in }
        }
    }

    /// Returns the acknowledgement results since the previous call. The consumer starts collecting results at the first
    /// call.
    public func takeOutcomes() async -> [AcknowledgementOutcome] {
        await base.value { [self] _ in outcomes.withLock { exchange(&$0, with: []) ?? [] } }
    }

    /// Makes pending and future polls fail with `closed`, so that the polling task can close the consumer.
    public func interrupt() { base.post { $0.interrupt() } }

    /// Sends the pending acknowledgements, releases all other acquired records and leaves the group. A pending poll
    /// fails.
    public func close() async {
        await base.completion { $0.close(then: $1) }
    }

}
