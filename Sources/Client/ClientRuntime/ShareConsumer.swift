internal import ClientCore
public import Model
internal import Ports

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
    private let shareRuntime: LoopBound<ShareConsumerRuntime>

    public init(
        _ configuration: ClientConfiguration, share: ShareConfiguration, runtime: ClientRuntime
    ) {
        shareRuntime = LoopBound(
            ShareConsumerRuntime(configuration, share, runtime: runtime), on: runtime.loop)
    }

    /// Joins the group with a subscription to these topics, or replaces the current subscription. `poll` throws the
    /// errors that the coordinator returns.
    ///
    /// - Throws: `closed`.
    public func subscribe(_ topics: [Identifier]) async throws(ClientError) {
        try await withDriver { driver throws(ClientError) in try driver.subscribeShareGroup(topics)
        }
    }

    /// Returns up to `max.poll.records` records, or an empty array if none arrive within `timeout`.
    ///
    /// - Throws: `unacknowledged` in explicit mode, or an error returned by the coordinator or a partition leader.
    public func poll(timeout: Duration) async throws(ClientError) -> [ShareRecord] {
        guard !Task.isCancelled else { throw .cancelled }
        return try await shareRuntime.perform(
            { shareRuntime, result in shareRuntime.poll(timeout: timeout) { result.resolve($0) } },
            interrupt: { shareRuntime, _ in shareRuntime.cancelPoll() }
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
        try await withDriver { driver throws(ClientError) in
            for (shared, type) in records {
                try driver.acknowledge(shared.record.partition, shared.record.offset, type)
            }
        }
    }

    /// Sends the pending acknowledgements and returns their results. In implicit mode, accepts all delivered records
    /// first. If the task is cancelled, returns no results.
    @discardableResult
    public func commit(
        within limit: Duration = Consumer.defaultOperationTimeout
    ) async -> [AcknowledgementOutcome] {
        await shareRuntime.perform(
            { shareRuntime, result in
                shareRuntime.driver.commitAcknowledgements(within: limit) { result.resolve($0) }
            }, interrupt: { $1.resolve([]) })
    }

    /// Sends the pending acknowledgements without waiting for their results, which `takeOutcomes` returns later.
    public func commitAsync() {
        shareRuntime.post {
            $0.driver.commitAcknowledgements(within: Consumer.defaultOperationTimeout) { _ in }
        }
    }

    /// Returns the acknowledgement results since the previous call. The consumer starts collecting results at the first
    /// call.
    public func takeOutcomes() async -> [AcknowledgementOutcome] {
        await withCheckedContinuation { continuation in
            shareRuntime.post { continuation.resume(returning: $0.takeOutcomes()) }
        }
    }

    /// Makes pending and future polls fail with `closed`, so that the polling task can close the consumer.
    public func interrupt() { shareRuntime.post { $0.interrupt() } }

    /// Sends the pending acknowledgements, releases all other acquired records and leaves the group. A pending poll
    /// fails.
    public func close() async {
        await withCheckedContinuation { continuation in
            shareRuntime.post { $0.close { continuation.resume() } }
        }
    }

    private func withDriver(
        _ body: @escaping @Sendable (ClientDriver) throws(ClientError) -> Void
    ) async throws(ClientError) {
        let failure = await withCheckedContinuation {
            (continuation: CheckedContinuation<ClientError?, Never>) in
            shareRuntime.post { shareRuntime in
                do throws(ClientError) {
                    try body(shareRuntime.driver)
                    continuation.resume(returning: nil)
                } catch { continuation.resume(returning: error) }
            }
        }
        if let failure { throw failure }
    }
}
