internal import Bytes
internal import Metadata
internal import Model
internal import Ports
internal import Replicas
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// The handler for Fetch (v4 to v18) on a broker listener, which returns records to consumers and followers, up to the
/// request's size limit (KIP-74).
///
/// - v7: adds incremental fetch sessions (KIP-227).
/// - v9: adds the current leader epoch for fencing (KIP-320).
/// - v11: adds the rack ID, so that consumers can fetch from followers (KIP-392).
/// - v12: adds the last fetched epoch to detect log divergence (KIP-595).
/// - v13: identifies topics by ID (KIP-516).
/// - v15: adds the follower's broker epoch (KIP-903).
/// - v16: returns the current leader and its endpoint after a leader change (KIP-951).
/// - v18: adds the follower's high watermark (KIP-1166).
enum FetchHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: FetchRequest = try scope.request()
        let shard = scope.shard
        let version = scope.context.version
        let reader = FetchClient(
            request, version: version, listener: scope.context.listener.name)
        if case .follower(let id, let epoch) = reader {
            scope.markAsFromNode(hasCurrentEpoch: shard.context.image.broker(id)?.epoch == epoch)
        }
        // A follower's fetch or a session close completes the waiting fetches on this connection. Other consumer
        // fetches do not, because a consumer with several fetches in flight would then poll in a busy loop.
        if reader.isFollower || request.sessionEpoch == -1 && request.sessionID != 0 {
            scope.connection?.completeParkedFetches()
        }
        let sessionOwner = shard.fetchSessions.owner(ofSessionIn: request)
        if reader.isFollower, version >= 13,
            let owner = sessionOwner ?? shard.fetchSessions.owner(ofAllIn: request),
            owner != shard.context.index,
            scope.moveConnection(to: shard.peers[owner], serving: .supported)
        {
            return
        }
        scope.countFetch(isFollower: reader.isFollower)
        scope.trackFetch(request, by: reader)
        let maxBytes = min(
            Int(max(request.maxBytes, 0)), shard.context.fetchMaxBytes,
            reader.isFollower ? .max : shard.context.fetchQuotaLimit(of: scope.context))
        let params = FetchParams(
            reader: reader,
            isByNode: reader.isFollower || request.replicaState.replicaEpoch >= 0,
            minBytes: min(Int(request.minBytes), maxBytes), maxBytes: maxBytes,
            deadline: shard.context.loop.now + .milliseconds(waitMs(of: request, scope.context)),
            quota: scope.context.quota)
        let (context, connection) = (scope.context, scope.connection)
        if let sessionOwner, sessionOwner != shard.context.index {
            let forwarded = ForwardedFetch(
                to: shard.peers[sessionOwner], from: connection, on: shard.context.loop
            ) { owner, completed in
                let scope = RequestScope(context: context, shard: owner, connection: nil)
                return begin(request, scope, params, completed: completed)
            }
            connection?.park(forwarded)
        } else if let operation = begin(
            request, scope, params, completed: { connection?.mute(for: $0) })
        {
            connection?.park(operation)
        }
    }

    /// The maximum wait time of a fetch, in milliseconds, while more than half of the `RequestBudget` is used. A
    /// waiting fetch keeps its request memory, so long waits could otherwise stop the node from reading requests.
    static let memoryPressureWaitMs: Int64 = 500

    private static func waitMs(of request: FetchRequest, _ context: RequestContext) -> Int64 {
        let requestedMs = max(Int64(request.maxWaitMs), 0)
        guard requestedMs > memoryPressureWaitMs else { return requestedMs }
        return context.isBudgetHalfUsed ? memoryPressureWaitMs : requestedMs
    }

    /// Serves a Fetch request on the event loop that holds its fetch session. Returns the operation if it is delayed.
    ///
    /// - Parameter completed: called after the response, with its throttle time.
    private static func begin(
        _ request: FetchRequest, _ scope: RequestScope, _ params: FetchParams,
        completed: @escaping (Duration) -> Void
    ) -> FetchOperation? {
        let (context, shard) = (scope.context, scope.shard)
        let use: FetchContext
        switch shard.fetchSessions.resolveSession(
            request, version: context.version, by: params.reader, as: context.principal)
        {
        case .granted(let granted): use = granted
        case .rejected(let error):
            context.respond { () throws(EncodeError) in
                try FetchResponseEncoder.render(
                    version: context.version, correlationID: context.header.correlationID,
                    error: error, sessionID: 0, topics: [], nodes: [],
                    throttleTime: context.requestThrottleTime)
            }
            completed(.zero)
            return nil
        }
        let isFollower = params.reader.isFollower
        let access = scope.access
        // Capturing all of `params` in the closure would copy its strings.
        let (isByNode, isDiskFull) = (params.isByNode, params.isFollowerDiskFull)
        scope.charge(entries: use.targets.count)
        let operation = FetchOperation(home: shard.replicaManager, params: params) {
            plan(use, shard, access, isByNode: isByNode, isFollowerDiskFull: isDiskFull)
        } finish: { results in
            completed(respond(context, shard, use, results, isFollower: isFollower))
        }
        use.operation = operation
        operation.begin()
        return operation.isCompleted ? nil : operation
    }

    private static func plan(
        _ use: FetchContext, _ shard: Shard, _ access: RequestAuthorizer?, isByNode: Bool,
        isFollowerDiskFull: Bool
    ) -> FetchPlan {
        // Avoid `Array(repeating:)`, which looks up the type metadata on every call.
        var results = use.targets.indices.map { _ in FetchPartitionResult() }
        var found: [ResolvedFetchPartition] = []
        found.reserveCapacity(results.count)
        var topic: (reference: TopicReference, id: TopicID?, isAllowed: Bool)?
        for index in use.targets.indices {
            var target = use.targets[index]
            let reference = target.key.topic
            // The partitions of a topic are adjacent, so each topic is resolved and authorized once.
            if topic?.reference != reference {
                let isAllowed = access?.mayFetch(reference, in: shard.context, isFromNode: isByNode)
                topic = (reference, shard.context.topicID(of: reference), isAllowed ?? true)
            }
            if topic?.isAllowed == false {
                results[index] = .failure(.topicAuthorizationFailed)
            } else if let id = topic?.id {
                let key = PartitionKey(id, target.key.partition)
                target.isFollowerDiskFull = isFollowerDiskFull
                // A follower sets `logCopy` when it rebuilds its log. The leader then delays the removal of tombstones.
                // A client must not be able to cause that delay, so ignore the field unless the request comes from a
                // broker.
                if !isByNode { target.logCopy = nil }
                found.append(ResolvedFetchPartition(index: index, key: key, target: target))
            } else {
                results[index] = .failure(reference.errorIfUnknown)
            }
        }
        // Put this shard last, so that the other shards read their partitions in parallel with it.
        var parts = shard.context.node.byShard(found)
        if let localIndex = parts.firstIndex(where: { $0.shard == shard.context.index }) {
            parts.append(parts.remove(at: localIndex))
        }
        return FetchPlan(partsByShard: parts, results: results, mayGainPartitions: use.isPartial)
    }

    /// Sends the response and returns the client's throttle time.
    private static func respond(
        _ context: RequestContext, _ shard: Shard, _ use: FetchContext,
        _ results: [FetchPartitionResult],
        isFollower: Bool
    ) -> Duration {
        var leaders = LeaderEndpoints(image: shard.context.image, listener: context.listener.name)
        var topics = FetchResultsByTopic()
        // As in Kafka, the partitions that were not read come last, starting with those of unknown topic IDs.
        var (unknownIDs, unread): ([Int], [Int]) = ([], [])
        for index in results.indices {
            let result = results[index]
            guard shard.fetchSessions.recordSent(result, of: index, in: use) else { continue }
            leaders.add(result.currentLeader)
            switch result.error {
            case .unknownTopicId: unknownIDs.append(index)
            case .unknownTopicOrPartition, .topicAuthorizationFailed: unread.append(index)
            default: topics.add(result, of: use.targets[index].key)
            }
        }
        for index in unknownIDs + unread { topics.add(results[index], of: use.targets[index].key) }
        for topic in topics.list {
            shard.fetchSessions.recordFetchMetrics(topic, isFollower: isFollower)
        }
        let throttleTime =
            isFollower
            ? .zero
            : shard.context.charge(
                results.reduce(0) { $0 + $1.recordBytes }, to: context,
                .consumerByteRate)
        if !isFollower { recordFailures(results, of: use, in: context, image: shard.context.image) }
        shard.fetchSessions.endFetch(use, results, isFollower: isFollower)
        let nodes = leaders.endpoints.map {
            FetchResponseEncoder.Node(id: $0.id, host: $0.host, port: $0.port, rack: $0.rack)
        }
        context.respond { () throws(EncodeError) in
            try FetchResponseEncoder.render(
                version: context.version, correlationID: context.header.correlationID,
                error: .none, sessionID: use.sessionID, topics: topics.list, nodes: nodes,
                throttleTime: max(throttleTime, context.requestThrottleTime))
        }
        return throttleTime
    }

    /// Records the partition errors of a consumer's fetch, so that the broker can log them. If the response has no
    /// records, this method also notes each partition in which the consumer has to wait for an open transaction to end,
    /// or for the high watermark to advance.
    private static func recordFailures(
        _ results: [FetchPartitionResult], of use: FetchContext, in context: RequestContext,
        image: @autoclosure () -> MetadataImage
    ) {
        guard results.contains(where: { $0.error != .none || $0.obstacle != nil }) else { return }
        func name(at index: Int) -> String {
            let key = use.targets[index].key
            switch key.topic {
            case .name(let name): return "\(name)-\(key.partition)"
            case .id(let id): return "\(image().topic(id)?.name.text ?? "\(id)")-\(key.partition)"
            }
        }
        var errors = ResponseErrors()
        for (index, result) in results.enumerated() where result.error != .none {
            errors.add(result.error, message: result.obstacle?.description, path: [name(at: index)])
        }
        context.recordOutcome(errors: errors)
        guard results.allSatisfy({ $0.recordBytes == 0 }) else { return }
        let waiting = results.indices.lazy.filter {
            results[$0].error == .none && results[$0].obstacle != nil
        }
        for index in waiting.prefix(ResponseErrors.entriesMax) {
            context.recordWait(
                for: name(at: index), at: results[index].readableEnd,
                cause: results[index].obstacle?.description ?? "")
        }
    }
}

extension RequestAuthorizer {
    /// Returns whether the client may fetch a topic. A topic given by name is authorized whether or not it exists, so
    /// that the error does not reveal its existence.
    fileprivate func mayFetch(
        _ reference: TopicReference, in context: ShardContext, isFromNode: Bool
    ) -> Bool {
        guard !isFromNode else { return authorize(.clusterAction) }
        switch reference {
        case .name(let name): return authorize(.read, .topic, name)
        case .id(let id):
            return context.image.topic(id).map { authorize(.read, .topic, $0.name) } ?? true
        }
    }
}

/// The partition results of a fetch, in the order in which they were read. As in Kafka, only adjacent partitions of a
/// topic share an entry, so a topic can have several entries.
private struct FetchResultsByTopic {
    private(set) var list: [FetchResponseEncoder.Topic] = []

    mutating func add(_ result: FetchPartitionResult, of key: FetchKey) {
        if let last = list.indices.last, list[last].reference == key.topic {
            list[last].partitions.append((key.partition, result))
        } else {
            list.append(.init(reference: key.topic, partitions: [(key.partition, result)]))
        }
    }
}

extension FetchClient {
    /// Identifies the sender of a Fetch request. Replica ID -2, which debugging tools send, may read from any replica.
    init(_ request: borrowing FetchRequest, version: Int16, listener: String) {
        let replica = version >= 15 ? request.replicaState.replicaID : request.replicaID
        if replica >= 0 {
            self = .follower(BrokerID(replica), BrokerEpoch(request.replicaState.replicaEpoch))
        } else {
            let isTool = replica == -2
            let location = ClientLocation(rack: request.rackID, listener: listener, isTool: isTool)
            self = .consumer(
                readCommitted: request.isolationLevel == 1,
                at: version >= 11 || isTool ? location : nil)
        }
    }
}
