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
/// request's size limit (KIP-74). Tiered storage is not supported.
///
/// - v7: adds incremental fetch sessions (KIP-227).
/// - v9: adds the current leader epoch for fencing (KIP-320).
/// - v11: adds the rack ID, so that consumers can fetch from followers (KIP-392).
/// - v12: adds the last fetched epoch to detect log divergence (KIP-595).
/// - v13: identifies topics by ID (KIP-516).
/// - v15: adds the follower's broker epoch (KIP-903).
/// - v16: returns the endpoint of the current leader (KIP-951).
/// - v18: adds the follower's high watermark (KIP-1166).
enum FetchHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: FetchRequest = try scope.request()
        let shard = scope.shard
        let version = scope.exchange.version
        let reader = FetchReader(
            request, version: version, listener: scope.exchange.listener.name)
        if reader.isFollower { scope.isByNode() }
        // A follower's fetch or a session close completes the waiting fetches on this connection. Other consumer
        // fetches do not, because a consumer with several fetches in flight would then poll in a busy loop.
        if reader.isFollower || request.sessionEpoch == -1 && request.sessionID != 0 {
            scope.connection?.makeWay()
        }
        let sessionOwner = shard.fetchSessions.owner(ofSessionIn: request)
        if reader.isFollower, version >= 13,
            let owner = sessionOwner ?? shard.fetchSessions.owner(ofAllIn: request),
            owner != shard.context.index,
            scope.moveConnection(to: shard.peers[owner], serving: .served)
        {
            return
        }
        scope.countFetch(isFollower: reader.isFollower)
        scope.trackFetch(request, by: reader)
        let maxBytes = min(
            Int(max(request.maxBytes, 0)), shard.context.fetchMaxBytes,
            reader.isFollower ? .max : shard.context.readingLimit(of: scope.exchange))
        let terms = FetchTerms(
            reader: reader,
            isByNode: reader.isFollower || request.replicaState.replicaEpoch >= 0,
            minBytes: min(Int(request.minBytes), maxBytes), maxBytes: maxBytes,
            deadline: shard.context.loop.now + .milliseconds(waitMs(of: request, shard)))
        let (exchange, connection) = (scope.exchange, scope.connection)
        if let sessionOwner, sessionOwner != shard.context.index {
            let forwarded = ForwardedFetch(
                to: shard.peers[sessionOwner], from: connection, on: shard.context.loop
            ) { owner, completed in
                let scope = RequestScope(exchange: exchange, shard: owner, connection: nil)
                return begin(request, scope, terms, completed: completed)
            }
            connection?.park(forwarded)
        } else if let operation = begin(
            request, scope, terms, completed: { connection?.mute(for: $0) })
        {
            connection?.park(operation)
        }
    }

    /// The longest wait of a fetch while more than half of the `RequestBudget` is used. A waiting fetch holds its
    /// share of that budget, so long waits could otherwise stop the node from reading requests.
    static let pressedWaitMs: Int64 = 500

    private static func waitMs(of request: FetchRequest, _ shard: Shard) -> Int64 {
        let wanted = max(Int64(request.maxWaitMs), 0)
        guard wanted > pressedWaitMs else { return wanted }
        let budget = shard.context.node.requestBudget
        return budget.used > budget.limit / 2 ? pressedWaitMs : wanted
    }

    /// Serves a request on the loop that holds its session, and returns the operation if it has to wait.
    ///
    /// - Parameter completed: called after the response, with its throttle time.
    private static func begin(
        _ request: FetchRequest, _ scope: RequestScope, _ terms: FetchTerms,
        completed: @escaping (Duration) -> Void
    ) -> FetchOperation? {
        let (exchange, shard) = (scope.exchange, scope.shard)
        let use: FetchSessionUse
        switch shard.fetchSessions.useSession(
            request, version: exchange.version, by: terms.reader, as: exchange.principal)
        {
        case .granted(let granted): use = granted
        case .refused(let error):
            exchange.respond { () throws(EncodeError) in
                try FetchResponseRenderer.render(
                    version: exchange.version, correlationID: exchange.header.correlationID,
                    error: error, sessionID: 0, topics: [], nodes: [])
            }
            completed(.zero)
            return nil
        }
        let isFollower = terms.reader.isFollower
        let access = scope.access
        scope.charge(entries: use.targets.count)
        let operation = FetchOperation(home: shard.replicaManager, terms: terms) {
            plan(use, shard, access, terms)
        } finish: { answers in
            completed(answer(exchange, shard, use, answers, isFollower: isFollower))
        }
        use.operation = operation
        operation.begin()
        return operation.isAnswered ? nil : operation
    }

    private static func plan(
        _ use: FetchSessionUse, _ shard: Shard, _ access: Access?, _ terms: FetchTerms
    ) -> FetchPlan {
        // Avoid `Array(repeating:)`, which looks up the type metadata on every call.
        var answers = use.targets.indices.map { _ in FetchAnswer() }
        var found: [FetchPart] = []
        found.reserveCapacity(answers.count)
        var topic: (reference: TopicReference, id: TopicID?, isAllowed: Bool)?
        for (index, target) in use.targets.enumerated() {
            // The partitions of a topic are adjacent, so each topic is resolved and authorized once.
            if topic?.reference != target.key.topic {
                let found = shard.context.topic(target.key.topic)
                let isAllowed =
                    access?.mayFetch(target.key.topic, found, isByNode: terms.isByNode) ?? true
                topic = (target.key.topic, found?.id, isAllowed)
            }
            if topic?.isAllowed == false {
                answers[index] = .failure(.topicAuthorizationFailed)
            } else if let id = topic?.id {
                let key = PartitionKey(id, target.key.partition)
                var target = target
                target.isForFull = terms.isForFull
                found.append(FetchPart(index: index, key: key, target: target))
            } else {
                answers[index] = .failure(target.key.topic.errorIfUnknown)
            }
        }
        // Put this shard last, so that the other shards read their partitions in parallel with it.
        var parts = shard.context.node.byShard(found, \.key)
        if let own = parts.firstIndex(where: { $0.shard == shard.context.index }) {
            parts.append(parts.remove(at: own))
        }
        return FetchPlan(partsByShard: parts, answers: answers, mayGrow: use.isPartial)
    }

    /// Sends the response and returns the client's throttle time.
    private static func answer(
        _ exchange: Exchange, _ shard: Shard, _ use: FetchSessionUse, _ answers: [FetchAnswer],
        isFollower: Bool
    ) -> Duration {
        var leaders = LeaderEndpoints(image: shard.context.image, listener: exchange.listener.name)
        var topics = AnsweredTopics()
        for (index, answer) in answers.enumerated() {
            let target = use.targets[index]
            guard shard.fetchSessions.tell(answer, of: index, in: use) else { continue }
            leaders.note(answer.currentLeader)
            topics.add(answer, of: target.key)
        }
        for topic in topics.list { shard.fetchSessions.count(topic, isFollower: isFollower) }
        let pause =
            isFollower
            ? .zero
            : shard.context.charge(
                answers.reduce(0) { $0 + $1.recordBytes }, to: exchange,
                .consumerByteRate)
        shard.fetchSessions.endFetch(use, answers, isFollower: isFollower)
        let nodes = leaders.found.map {
            FetchResponseRenderer.Node(id: $0.id, host: $0.host, port: $0.port, rack: $0.rack)
        }
        exchange.respond { () throws(EncodeError) in
            try FetchResponseRenderer.render(
                version: exchange.version, correlationID: exchange.header.correlationID,
                error: .none, sessionID: use.sessionID, topics: topics.list, nodes: nodes,
                pause: pause)
        }
        return pause
    }
}

extension Access {
    /// A topic that is named is authorized whether or not it exists, so that the error does not reveal its existence.
    fileprivate func mayFetch(
        _ reference: TopicReference, _ topic: TopicImage?, isByNode: Bool
    ) -> Bool {
        guard !isByNode else { return may(.clusterAction) }
        switch reference {
        case .name(let name): return may(.read, .topic, name)
        case .id: return topic.map { may(.read, .topic, $0.name) } ?? true
        }
    }
}

/// The partition results of a fetch, grouped by topic in order of first appearance.
private struct AnsweredTopics {
    private(set) var list: [FetchResponseRenderer.Topic] = []
    private var positions = Positions<TopicReference>()

    mutating func add(_ answer: FetchAnswer, of key: FetchKey) {
        let position = positions.position(of: key.topic)
        if position < list.count {
            list[position].partitions.append((key.partition, answer))
        } else {
            list.append(.init(reference: key.topic, partitions: [(key.partition, answer)]))
        }
    }
}

extension FetchReader {
    /// A replica id of -2, which debugging tools send, reads from any replica.
    init(_ request: FetchRequest, version: Int16, listener: String) {
        let replica = version >= 15 ? request.replicaState.replicaID : request.replicaID
        if replica >= 0 {
            self = .follower(BrokerID(replica), BrokerEpoch(request.replicaState.replicaEpoch))
        } else {
            let isTool = replica == -2
            let place = ClientPlace(rack: request.rackID, listener: listener, isTool: isTool)
            self = .consumer(
                readCommitted: request.isolationLevel == 1,
                at: version >= 11 || isTool ? place : nil)
        }
    }
}
