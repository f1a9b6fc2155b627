public import ClientCore
public import Model

/// The share consumer (KIP-932) that all other share consumers wrap. It is confined to the event loop of its
/// `ClientRuntime`.
public final class LoopShareConsumer {
    /// Called with the result of the acknowledgements for one partition.
    public var onAcknowledged: (AcknowledgementOutcome) -> Void = { _ in }

    private let driver: ClientDriver
    private let closeTimeout: Duration
    private let pendingPoll: PendingPoll<ShareRecord>
    private var commits = CompletionTable<[AcknowledgementOutcome]>()

    public init(_ client: ClientConfiguration, share: ShareConfiguration, runtime: ClientRuntime) {
        closeTimeout = share.closeTimeout
        pendingPoll = PendingPoll(on: runtime.loop)
        driver = ClientDriver(client, share: share, runtime: runtime)
        driver.onEffect = { [weak self] in self?.handle($0) }
    }

    private func handle(_ effect: ClientEffect) {
        switch effect {
        case .recordsReady: pendingPoll.completeIfReady()
        case .acknowledged(let outcome): onAcknowledged(outcome)
        case .shareCommitted(let id, let outcomes): commits.remove(id)?(outcomes)
        default: break
        }
    }

    /// Joins the share group with a subscription to these topics, or replaces the current subscription.
    public func subscribe(_ topics: [Identifier]) throws(ClientError) {
        try driver.core.subscribeShareGroup(topics, now: driver.now)
        driver.scheduleAdvance()
    }

    /// Passes up to `max.poll.records` records or an error to `then`, or an empty array after `timeout`.
    public func poll(
        timeout: Duration, then: @escaping (Result<[ShareRecord], ClientError>) -> Void
    ) {
        do {
            try pendingPoll.checkCanStart()
            try driver.core.sharePollStarted(now: driver.now)
        } catch {
            return then(.failure(error))
        }
        pendingPoll.start(
            timeout: timeout,
            take: { [driver] () throws(ClientError) in
                driver.scheduleAdvance()
                let records = try driver.core.takeShareRecords()
                driver.monitor?.count(.fetchedRecords, records.count)
                return records
            },
            then: { [driver] result in
                driver.core.sharePollEnded(now: driver.now)
                driver.scheduleAdvance()
                then(result)
            })
    }

    /// Fails the pending poll with `cancelled`.
    public func cancelPoll() { pendingPoll.complete(with: .failure(.cancelled)) }

    /// Stores the application's acknowledgement of a record. The next poll or commit sends the acknowledgement.
    public func acknowledge(_ record: ShareRecord, as type: AcknowledgeType) throws(ClientError) {
        try driver.core.acknowledge(record.record.partition, record.record.offset, type)
    }

    /// Sends the pending acknowledgements and passes their results to `then`.
    public func commit(within limit: Duration, then: @escaping ([AcknowledgementOutcome]) -> Void) {
        let id = commits.add(then)
        driver.core.commitAcknowledgements(operationID: id, within: limit, now: driver.now)
        driver.scheduleAdvance()
    }

    /// Fails the pending poll and all later polls with `closed`.
    public func interrupt() { pendingPoll.interrupt() }

    /// Sends the pending acknowledgements, releases the other records and leaves the group, for at most the configured
    /// `closeTimeout`. Then closes the connections.
    public func close(then: @escaping () -> Void) {
        interrupt()
        driver.close(afterLeavingWithin: closeTimeout, then: then)
        driver.core.leaveShareGroup(now: driver.now)
        driver.scheduleAdvance()
    }

    /// Closes the connections without leaving the group.
    public func close() {
        interrupt()
        driver.close()
    }
}
