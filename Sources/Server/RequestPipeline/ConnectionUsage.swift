package import Model

/// A summary of how a client has used one connection. It determines whether a leader failover affects that client.
package struct ConnectionUsage {
    /// The maximum number of topics that are tracked per connection. A connection that uses more counts as using all
    /// topics.
    static let topicsMax = 64

    /// The progress of a forced metadata refresh (`ClientMetadataRefresher`).
    ///
    ///     none ◀──▶ pending ──▶ closing
    package enum MetadataRefreshState {
        case none
        /// The connection will be closed unless the client requests metadata first.
        case pending
        /// The connection closes after the outstanding responses. Further Produce requests are not processed.
        case closing
    }

    package var refresh = MetadataRefreshState.none
    /// The connection's key in the shard's `ClientMetadataRefresher`, or nil before it has used a topic.
    var registration: UInt64?
    /// The broker that replicates over this connection, if any.
    package var follower: BrokerID?
    package private(set) var lastMetadataAt: Instant?
    package private(set) var isProducer = false
    /// True if the client has produced with `acks=0`. It would not notice records that a disconnect drops.
    private var producesWithoutAcks = false
    private var topics: Set<TopicID> = []
    /// The topic that the connection used most recently. Comparing with it avoids a hash lookup for most requests.
    private var lastTopic: TopicID?

    mutating func add(_ topic: TopicID) {
        guard topic != lastTopic else { return }
        lastTopic = topic
        if topics.count <= Self.topicsMax { topics.insert(topic) }
    }

    package mutating func metadataRequested(now: Instant) {
        lastMetadataAt = now
        if refresh == .pending { refresh = .none }
    }

    /// Records a Produce request. Returns false if the broker must close the connection instead of processing it.
    package mutating func admitProduce(expectsResponse: Bool) -> Bool {
        isProducer = true
        if !expectsResponse { producesWithoutAcks = true }
        if case .pending = refresh { refresh = expectsResponse ? .closing : .none }
        if case .closing = refresh { return false }
        return true
    }

    /// Returns true if the broker should close this connection to force a metadata refresh. That is the case if the
    /// client uses a topic in `moved`, has not requested metadata since the leader change at `time`, and can be
    /// disconnected without losing records.
    func needsRefresh(of moved: Set<TopicID>, movedAt time: Instant) -> Bool {
        guard refresh == .none, !producesWithoutAcks, follower == nil else { return false }
        if let lastMetadataAt, lastMetadataAt > time { return false }
        return topics.count > Self.topicsMax || !topics.isDisjoint(with: moved)
    }
}
