public import Model
internal import Ports

/// Reads records as a member of a share group (KIP-932): the members take records from the same partitions, each
/// record is lent to one of them at a time, and comes again if it is not acknowledged before its lock ends.
///
///     let consumer = ShareConsumer(client, share: ShareConfiguration(groupID: "mail"), runtime: runtime)
///     try await consumer.subscribe(["letters"])
///     while true {
///         for letter in try await consumer.poll(timeout: .seconds(60)) { … }
///     }
///
/// Asking for the next records accepts those before, or, in explicit mode, needs an `acknowledge` of each. May be
/// used from any task, but only one at a time waits for records.
public final class ShareConsumer: Sendable {
    private let desk: LoopBound<ShareDesk>

    public init(
        _ configuration: ClientConfiguration, share: ShareConfiguration, runtime: ClientRuntime
    ) {
        desk = LoopBound(ShareDesk(configuration, share, runtime: runtime), on: runtime.loop)
    }

    /// Becomes a member of the group that reads these topics, or changes them. What the group itself refuses is
    /// thrown by `poll`.
    ///
    /// - Throws: `closed`.
    public func subscribe(_ topics: [Identifier]) async throws(ClientError) {
        try await wish { driver throws(ClientError) in try driver.subscribeShared(topics) }
    }

    /// The next records, at most `max.poll.records`; none if `timeout` passes without.
    ///
    /// - Throws: `unacknowledged` in explicit mode; what the group or a leader refuses.
    public func poll(timeout: Duration) async throws(ClientError) -> [ShareRecord] {
        let result = await withCheckedContinuation { continuation in
            desk.post { desk in
                desk.poll(timeout: timeout) { continuation.resume(returning: $0) }
            }
        }
        return try result.get()
    }

    /// Says what is to become of a record of the last poll. It is sent with the next poll, or by `commit`.
    ///
    /// - Throws: `notHeld` for any other record, or for one of which it has been said already.
    public func acknowledge(
        _ record: ShareRecord, as type: AcknowledgeType = .accept
    ) async throws(ClientError) {
        try await acknowledge([(record, type)])
    }

    /// The same for several records; the first that is not held ends it.
    public func acknowledge(
        _ records: [(record: ShareRecord, type: AcknowledgeType)]
    ) async throws(ClientError) {
        try await wish { driver throws(ClientError) in
            for (shared, type) in records {
                try driver.acknowledge(shared.record.partition, shared.record.offset, type)
            }
        }
    }

    /// Sends what was acknowledged, in implicit mode everything that was handed out. Answers with what became of it.
    @discardableResult
    public func commit(
        within limit: Duration = Consumer.operationLimit
    ) async -> [AcknowledgementOutcome] {
        await withCheckedContinuation { continuation in
            desk.post { desk in
                desk.driver.commitShared(within: limit) { continuation.resume(returning: $0) }
            }
        }
    }

    /// The same without waiting; `takeOutcomes` tells what became of it.
    public func commitLater() {
        desk.post { $0.driver.commitShared(within: Consumer.operationLimit) { _ in } }
    }

    /// What became of acknowledgements since the last call; they are kept from the first one on.
    public func takeOutcomes() async -> [AcknowledgementOutcome] {
        await withCheckedContinuation { continuation in
            desk.post { continuation.resume(returning: $0.takeOutcomes()) }
        }
    }

    /// Sends what was acknowledged, gives all other records back and leaves the group. A poll that waits fails.
    public func close() async {
        await withCheckedContinuation { continuation in
            desk.post { $0.close { continuation.resume() } }
        }
    }

    private func wish(
        _ body: @escaping @Sendable (ClientDriver) throws(ClientError) -> Void
    ) async throws(ClientError) {
        let failure = await withCheckedContinuation {
            (continuation: CheckedContinuation<ClientError?, Never>) in
            desk.post { desk in
                do throws(ClientError) {
                    try body(desk.driver)
                    continuation.resume(returning: nil)
                } catch { continuation.resume(returning: error) }
            }
        }
        if let failure { throw failure }
    }
}
