package import Bytes
internal import Model
package import Ports
package import RequestPipeline
internal import ServerCore
package import Wire

/// The context of one request that is passed to its API handler. Valid only on the connection's event loop.
package struct RequestScope {
    package let context: RequestContext
    package let shard: Shard
    /// The connection on which the request arrived. Nil for a request that was forwarded in an Envelope.
    package let connection: ClientConnection?
    /// The decoded request after normalization or authorization has removed entries from it.
    var authorizedRequest: (any RequestMessage)?

    package init(context: RequestContext, shard: Shard, connection: ClientConnection?) {
        self.context = context
        self.shard = shard
        self.connection = connection
    }

    /// Marks the connection as another node's, which moves it to a `PeerReserve`, and exempts this request from the
    /// request quota. Handlers of inter-node requests call this. It has no effect if ACLs deny CLUSTER_ACTION to the
    /// client.
    ///
    /// - Parameter hasCurrentEpoch: True if the request carries the current epoch of a registered broker.
    package func markAsFromNode(hasCurrentEpoch: Bool = false) {
        guard access?.isAllowed(.clusterAction) != false else { return }
        if hasCurrentEpoch { connection?.identity.isVerifiedFollower = true }
        connection?.isFromNode = true
        context.quota?.isExempt = true
    }

    /// Counts a Fetch request in the follower or consumer metrics.
    package func countFetch(isFollower: Bool) {
        connection?.isFromFollower = isFollower
        shard.context.metrics.network.requestStarted(
            .fetch, version: context.version, isFollower: isFollower)
    }

    /// Decodes the whole body as `Request`.
    package func request<Request: RequestMessage>(
        _ type: Request.Type = Request.self
    ) throws(DecodeError) -> Request {
        guard let authorizedRequest else { return try decodeBody() }
        return try cast(authorizedRequest)
    }

    /// Returns `authorized` if it is a `Request`, and otherwise decodes the body. This is a separate function because
    /// the cast looks up type metadata on entry, which requests without authorization do not need.
    @inline(never)
    private func cast<Request: RequestMessage>(
        _ authorized: any RequestMessage
    ) throws(DecodeError) -> Request {
        if let request = authorized as? Request { return request }
        return try decodeBody()
    }

    private func decodeBody<Request: RequestMessage>() throws(DecodeError) -> Request {
        // Each entry takes at least one byte, so a small body cannot reach a limit on entries.
        guard context.body.count > RequestEntryLimits.comparedMax else {
            var reader = ByteReader(context.body)
            return try Request(from: &reader, version: context.version)
        }
        let (request, entries): (Request, Int) = try RequestEntryLimits.decode(
            context.body, version: context.version,
            memoryMax: shard.context.node.memory.requestEntryBytes)
        charge(entries: entries)
        return request
    }
}

extension RequestScope {
    /// Charges the memory of `count` entries to the connection and to the node until the request completes.
    package func charge(entries count: Int) {
        guard count > RequestEntryLimits.unchargedMax else { return }
        // The connection releases the request's charge with the response, so increase both charges or neither. The
        // request inside an Envelope has no connection, and only its budget is charged.
        guard connection != nil || context.isForwarded else { return }
        let added = context.raiseEntryBytes(to: count * RequestEntryLimits.memoryPerEntry)
        connection?.inFlightBytes += added
    }

    /// Returns `entries` with each key limited to its first `RequestEntryLimits.repeatsMax` occurrences.
    ///
    /// Describe APIs use this where one entry can produce a large result. Their responses then stay proportional to
    /// the state of the broker. An entry whose key is nil is always kept.
    package func droppingExcessDuplicates<Entry, Key: Hashable>(
        _ entries: [Entry], by key: (Entry) -> Key?
    ) -> [Entry] {
        guard entries.count > RequestEntryLimits.repeatsMax else { return entries }
        var counts: [Key: Int] = [:]
        let limited = entries.filter { entry in
            guard let key = key(entry) else { return true }
            let count = counts[key, default: 0] + 1
            counts[key] = count
            return count <= RequestEntryLimits.repeatsMax
        }
        if limited.count < entries.count { shard.context.metrics.network.limitReached(.repeats) }
        return limited
    }

    /// Returns `names` with each name limited to its first `RequestEntryLimits.repeatsMax` occurrences.
    package func droppingExcessDuplicates<Name: Hashable>(_ names: [Name]) -> [Name] {
        droppingExcessDuplicates(names) { Optional($0) }
    }
}

extension RequestScope {
    /// Moves the connection to the loop of `owner`, which then handles this request with `table`. Returns false if the
    /// connection cannot be moved now.
    package func moveConnection(to owner: LoopBound<Shard>, serving table: APITable) -> Bool {
        guard let connection else { return false }
        let listener = connection.server.listener
        return connection.move(to: owner.loop, with: context.frame) {
            RequestDispatcher(listener: listener, shard: owner.take(), table: table)
        }
    }
}
