internal import Bytes
public import Model

// Share consumer events and operations. The driver calls `advance` after each operation.

extension ClientStateMachine {
    /// Runs `body` with the share consumer state machine, if there is one, and collects its events as effects.
    mutating func withShare(
        _ body: (inout ShareConsumerStateMachine, inout NetworkClient, inout MetadataCache) -> Void
    ) {
        guard var share else { return }
        // Clear the property first to avoid a copy-on-write when `body` mutates the value.
        self.share = nil
        body(&share, &network, &metadata)
        effects += share.events
        share.events.removeAll(keepingCapacity: true)
        self.share = share
    }

    mutating func handleShareResponse(
        _ purpose: RequestPurpose, version: Int16, body: SharedBytes, now: Instant
    ) {
        withShare { share, network, metadata in
            switch purpose {
            case .share(let node):
                share.handleLeaderResponse(
                    by: node, version: version, body: body, network: &network,
                    metadata: &metadata, now: now)
            case .shareGroup(let kind, let membership):
                share.handleResponse(
                    kind, membership: membership, version: version, body: body,
                    network: &network, metadata: &metadata, now: now)
            case .metadata, .call, .initProducerID, .produce, .transactionCoordinator, .transaction,
                .fetch, .listOffsets, .group:
                preconditionFailure("the request does not belong to the share consumer")
            }
        }
    }

    mutating func handleShareFailure(_ purpose: RequestPurpose, _ error: ClientError, now: Instant)
    {
        withShare { share, network, metadata in
            switch purpose {
            case .share(let node):
                share.requestFailed(at: node, error, metadata: &metadata, now: now)
            case .shareGroup(let kind, let membership):
                share.failed(kind, membership: membership, error, network: network, now: now)
            case .metadata, .call, .initProducerID, .produce, .transactionCoordinator, .transaction,
                .fetch, .listOffsets, .group:
                preconditionFailure("the request does not belong to the share consumer")
            }
        }
    }

    // MARK: Operations

    /// Joins the share group with a subscription to these topics, or replaces the current subscription.
    ///
    /// - Throws: `closed`.
    public mutating func subscribeShareGroup(_ topics: [Identifier], now: Instant)
        throws(ClientError)
    {
        guard !isClosed else { throw .closed }
        withShare { share, _, metadata in share.subscribe(topics, metadata: &metadata, now: now) }
    }

    /// Notifies the share consumer that the application has started a poll.
    ///
    /// - Throws: `unacknowledged` in explicit mode if records from the previous poll are not acknowledged.
    public mutating func sharePollStarted(now: Instant) throws(ClientError) {
        try share?.pollStarted(now: now)
    }

    /// Notifies the share consumer that the poll has returned and the application is processing records.
    public mutating func sharePollEnded(now: Instant) { share?.pollEnded(now: now) }

    /// Removes and returns up to `max.poll.records` acquired records. If there are none, throws the pending error, if
    /// any. Each error is thrown once.
    public mutating func takeShareRecords() throws(ClientError) -> [ShareRecord] {
        guard !isClosed else { throw .closed }
        defer { hadPollResult = share?.hasPollResult == true }
        let records = share?.takeRecords() ?? []
        if records.isEmpty, let failure = share?.takeFailure() { throw failure }
        return records
    }

    /// Stores the application's acknowledgement of a share group record. The next poll or commit sends it.
    ///
    /// - Throws: `recordNotAcquired`.
    public mutating func acknowledge(
        _ partition: TopicPartition, _ offset: Offset, _ type: AcknowledgeType
    ) throws(ClientError) {
        guard !isClosed else { throw .closed }
        try share?.acknowledge(partition, offset, type)
    }

    /// Sends the pending acknowledgements. The result is a `shareCommitted` effect with `operationID`.
    public mutating func commitAcknowledgements(
        operationID: UInt64, within limit: Duration, now: Instant
    ) {
        guard share != nil, !isClosed else {
            effects.append(.shareCommitted(operationID, []))
            return
        }
        withShare { share, _, _ in share.commit(operationID: operationID, within: limit, now: now) }
    }

    /// Releases the acquired records and leaves the share group, then emits `left`.
    public mutating func leaveShareGroup(now: Instant) {
        guard share != nil, !isClosed else {
            effects.append(.left)
            return
        }
        withShare { share, _, metadata in share.leave(metadata: &metadata, now: now) }
    }
}
