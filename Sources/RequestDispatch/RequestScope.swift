package import Bytes
internal import Model
package import Ports
package import RequestPipeline
internal import ServerCore
package import Wire

/// The context in which a handler starts a request. Valid only on the event loop of the connection.
package struct RequestScope {
    package let exchange: Exchange
    package let shard: Shard
    /// Nil for a request that came inside an Envelope.
    package let connection: ClientConnection?
    /// The decoded request after authorization has removed the entries that the client may not access.
    var limitedRequest: (any RequestMessage)?

    package init(exchange: Exchange, shard: Shard, connection: ClientConnection?) {
        self.exchange = exchange
        self.shard = shard
        self.connection = connection
    }

    /// Marks the connection as another node's, which exempts it from the `RequestBudget`. Handlers of inter-node
    /// requests call this. It has no effect if ACLs deny CLUSTER_ACTION to the client.
    package func isByNode() {
        if access?.isAllowed(.clusterAction) != false { connection?.isNodes = true }
    }

    /// Counts a Fetch request in the follower or consumer metrics.
    package func countFetch(isFollower: Bool) {
        connection?.isFollowers = isFollower
        shard.context.metrics.network.requestBegun(
            .fetch, version: exchange.version, isFollower: isFollower)
    }

    /// Decodes the whole body as `Request`.
    package func request<Request: RequestMessage>(
        _ type: Request.Type = Request.self
    ) throws(DecodeError) -> Request {
        if let limitedRequest, let limited = limitedRequest as? Request { return limited }
        // Each entry takes at least one byte, so a small body cannot reach a limit on entries.
        guard exchange.body.count > RequestEntries.comparedMax else {
            var reader = ByteReader(exchange.body)
            return try Request(from: &reader, version: exchange.version)
        }
        let (request, entries): (Request, Int) = try RequestEntries.decode(
            exchange.body, version: exchange.version)
        charge(entries: entries)
        return request
    }
}

extension RequestScope {
    /// Charges the memory of `count` entries to the connection and to the node until the request completes.
    package func charge(entries count: Int) {
        // The connection subtracts the exchange's charge with the response, so both are raised or neither is.
        guard count > RequestEntries.unchargedMax, let connection else { return }
        connection.inFlightBytes += exchange.raiseEntryBytes(to: count * RequestEntries.memoryEach)
    }

    /// Returns `entries` without those that repeat a key more than `RequestEntries.repeatsMax` times.
    ///
    /// Describe APIs use this where one entry can produce a large result. Their responses then stay proportional to
    /// the state of the broker. An entry whose key is nil is always kept.
    package func limitingRepeats<Entry, Key: Hashable>(
        _ entries: [Entry], by key: (Entry) -> Key?
    ) -> [Entry] {
        guard entries.count > RequestEntries.repeatsMax else { return entries }
        var counts: [Key: Int] = [:]
        let kept = entries.filter { entry in
            guard let key = key(entry) else { return true }
            let count = counts[key, default: 0] + 1
            counts[key] = count
            return count <= RequestEntries.repeatsMax
        }
        if kept.count < entries.count { shard.context.metrics.network.limitReached(.repeats) }
        return kept
    }

    /// Returns `names` without those that occur more than `RequestEntries.repeatsMax` times.
    package func limitingRepeats<Name: Hashable>(_ names: [Name]) -> [Name] {
        limitingRepeats(names) { Optional($0) }
    }
}

extension RequestScope {
    /// Moves the connection to the loop of `owner`, which then handles this request with `table`. Returns false if the
    /// connection cannot be moved now.
    package func moveConnection(to owner: LoopBound<Shard>, serving table: APITable) -> Bool {
        guard let connection else { return false }
        let listener = connection.server.listener
        return connection.move(to: owner.loop, with: exchange.frame) {
            RequestServer(listener: listener, shard: owner.take(), table: table)
        }
    }
}
