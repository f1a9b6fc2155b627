internal import Bytes
public import Model

// The share consumer, and what its application wants of it. Each wish is followed by `advance`.

extension ClientCore {
    /// Runs `body` with the share consumer, if there is one, and takes over what it has to tell.
    mutating func withShare(
        _ body: (inout ShareCore, inout Network, inout MetadataCache) -> Void
    ) {
        guard var share else { return }
        // Emptied first, so that it is not copied when it changes.
        self.share = nil
        body(&share, &network, &metadata)
        effects += share.events
        share.events.removeAll(keepingCapacity: true)
        self.share = share
    }

    mutating func shareAnswered(
        _ purpose: RequestPurpose, version: Int16, body: SharedBytes, now: Instant
    ) {
        withShare { share, network, metadata in
            switch purpose {
            case .share(let node):
                share.requestAnswered(
                    by: node, version: version, body: body, network: &network,
                    metadata: &metadata, now: now)
            case .shareGroup(let question, let membership):
                share.answered(
                    question, membership: membership, version: version, body: body,
                    network: &network, metadata: &metadata, now: now)
            case .metadata, .call, .initProducerID, .produce, .fetch, .listOffsets, .group:
                preconditionFailure("others answer for themselves")
            }
        }
    }

    mutating func shareFailed(_ purpose: RequestPurpose, _ error: ClientError, now: Instant) {
        withShare { share, network, metadata in
            switch purpose {
            case .share(let node):
                share.requestFailed(at: node, error, metadata: &metadata, now: now)
            case .shareGroup(let question, let membership):
                share.failed(question, membership: membership, error, network: network, now: now)
            case .metadata, .call, .initProducerID, .produce, .fetch, .listOffsets, .group:
                preconditionFailure("others answer for themselves")
            }
        }
    }

    // MARK: Wishes

    /// Becomes a member of the share group that reads these topics, or changes them.
    ///
    /// - Throws: `closed`.
    public mutating func subscribeShared(_ topics: [Identifier], now: Instant) throws(ClientError) {
        guard !isClosed else { throw .closed }
        withShare { share, _, metadata in share.subscribe(topics, metadata: &metadata, now: now) }
    }

    /// The application waits for borrowed records.
    ///
    /// - Throws: `unacknowledged` if it has yet to say what became of those before.
    public mutating func sharedPollBegan(now: Instant) throws(ClientError) {
        try share?.pollBegan(now: now)
    }

    /// The application has something to do.
    public mutating func sharedPollEnded(now: Instant) { share?.pollEnded(now: now) }

    /// Borrowed records, up to `max.poll.records`. Throws a failure, each once.
    public mutating func takeShared() throws(ClientError) -> [ShareRecord] {
        guard !isClosed else { throw .closed }
        defer { hadNews = share?.hasNews == true }
        let records = share?.takeRecords() ?? []
        if records.isEmpty, let failure = share?.takeFailure() { throw failure }
        return records
    }

    /// Says what is to become of a record.
    ///
    /// - Throws: `notHeld`.
    public mutating func acknowledge(
        _ partition: TopicPartition, _ offset: Offset, _ type: AcknowledgeType
    ) throws(ClientError) {
        guard !isClosed else { throw .closed }
        try share?.acknowledge(partition, offset, type)
    }

    /// Sends what was acknowledged; `shareCommitted` with `wish` follows.
    public mutating func commitShared(wish: UInt64, within limit: Duration, now: Instant) {
        guard share != nil, !isClosed else {
            effects.append(.shareCommitted(wish, []))
            return
        }
        withShare { share, _, _ in share.commit(wish: wish, within: limit, now: now) }
    }

    /// Gives back what was borrowed and leaves the share group; `left` follows.
    public mutating func leaveShared(now: Instant) {
        guard share != nil, !isClosed else {
            effects.append(.left)
            return
        }
        withShare { share, _, metadata in share.leave(metadata: &metadata, now: now) }
    }
}
