internal import Bytes
internal import Metadata
internal import Model
internal import Ports
internal import Replicas
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import ShareDelivery
internal import Shares
internal import Wire
internal import WireMessages

/// The handler for ShareFetch (v1 and v2), which applies a share group member's acknowledgements and acquires records
/// for that member (KIP-932).
///
/// - v2: adds the acquire mode (KIP-1206) and acknowledgements that renew acquisition locks (KIP-1222).
enum ShareFetchHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: ShareFetchRequest = try scope.request()
        let shard = scope.shard
        let member: ShareMember
        switch shard.shares.shareMember(request.groupID, request.memberID, scope.access) {
        case .success(let found): member = found
        case .failure(let refusal): return refuse(scope.exchange, refusal.code)
        }
        // A request that renews acquisition locks must not also fetch records.
        let isRenewal = request.isRenewAck
        guard
            !isRenewal
                || (request.maxWaitMs, request.minBytes, request.maxBytes, request.maxRecords)
                    == (0, 0, 0, 0)
        else { return refuse(scope.exchange, .invalidRequest) }
        let words = request.words
        let partitions: [PartitionKey]
        do throws(ShareSessionRefusal) {
            partitions = try session(of: member, request, hasWords: !words.isEmpty, scope)
        } catch .tooMany {
            // The share session cache is full. Delay the error, because the client retries immediately.
            let wait = Duration.milliseconds(max(Int64(request.maxWaitMs), 0))
            let exchange = scope.exchange
            shard.context.loop.arm(at: shard.context.loop.now + min(wait, refusalPauseMax)) {
                refuse(exchange, ShareSessionRefusal.tooMany.code)
            }
            return
        } catch {
            return refuse(scope.exchange, error.code)
        }
        begin(scope, member, request, words, partitions)
    }

    private static let refusalPauseMax = Duration.seconds(5)

    private static func refuse(_ exchange: Exchange, _ error: ErrorCode) {
        var response = ShareFetchResponse()
        response.errorCode = error
        exchange.respond(response)
    }

    /// Opens or updates the member's share session and returns the partitions to fetch. Returns no partitions if the
    /// request closes the session.
    private static func session(
        of member: ShareMember, _ request: ShareFetchRequest, hasWords: Bool, _ scope: RequestScope
    ) throws(ShareSessionRefusal) -> [PartitionKey] {
        let shard = scope.shard
        let sessions = shard.context.node.shareSessions
        let named = request.named
        let image = shard.context.image
        switch request.shareSessionEpoch {
        case ShareSessions.lastEpoch:
            let isKnown = try sessions.use { $0.has(member) }
            guard isKnown else { throw .unknown }
            return []
        case ShareSessions.firstEpoch:
            guard !hasWords else { throw .acknowledgesTooEarly }
            let connection =
                scope.connection?.shareConnection ?? sessions.nameConnection()
            scope.connection?.shareConnection = connection
            return try sessions.use { sessions throws(ShareSessionRefusal) in
                try sessions.begin(member, with: named, on: connection) {
                    image.partition($0) != nil
                }
            }
        default:
            let forgotten = request.forgottenTopicsData.flatMap { topic in
                topic.partitions.map { PartitionKey(TopicID(topic.topicID), $0) }
            }
            return try sessions.use { sessions throws(ShareSessionRefusal) in
                try sessions.advance(
                    member, request.shareSessionEpoch, wantsRecords: request.maxRecords > 0,
                    adding: named, forgetting: forgotten, exists: { image.partition($0) != nil })
            }
        }
    }

    private static func begin(
        _ scope: RequestScope, _ member: ShareMember, _ request: ShareFetchRequest,
        _ words: [ShareWords], _ partitions: [PartitionKey]
    ) {
        let (exchange, shard, connection) = (scope.exchange, scope.shard, scope.connection)
        let access = scope.access
        var told = ToldPartitions(named: request.named)
        for key in request.named where shard.context.image.partition(key) == nil {
            told.note(key, ShareAnswer(error: shard.shares.shareRefusal(of: key, access) ?? .none))
        }
        var allowed: [PartitionKey] = []
        for key in partitions {
            if let refusal = shard.shares.shareRefusal(of: key, access) {
                told.note(key, ShareAnswer(error: refusal))
            } else {
                allowed.append(key)
            }
        }
        let isLast = request.shareSessionEpoch == ShareSessions.lastEpoch
        let parts = Gather<[ShareAnswer]>(count: 2) { answers in
            for (one, answer) in zip(words, answers[0]) { told.note(one.key, said: answer) }
            for (key, answer) in zip(allowed, answers[1]) { told.note(key, answer) }
            let pause = answer(exchange, shard, member, told)
            connection?.mute(for: pause)
            if isLast { shard.shares.endShareSession(of: member) }
        }
        let maxBytes = min(
            Int(max(request.maxBytes, 0)), shard.context.fetchMaxBytes, shard.context.readingLimit(of: exchange))
        let operation = ShareFetchOperation(
            home: shard.shares,
            terms: ShareTerms(
                member: member,
                wish: ShareWish(
                    member: member.id, recordsMax: Int(max(request.maxRecords, 0)),
                    isStrict: request.shareAcquireMode == 1, batchSize: Int(request.batchSize)),
                minBytes: min(Int(request.minBytes), maxBytes), maxBytes: maxBytes,
                deadline: shard.context.loop.now + .milliseconds(max(Int64(request.maxWaitMs), 0))),
            allowed
        ) { parts.take(1, $0) }
        // Apply the acknowledgements first, so that released records can be acquired again. The response must wait
        // until they are persisted, which can outlast the acquisition lock. Records acquired before then could count as
        // delivered without reaching the consumer.
        shard.shares.acknowledge(words, by: member, access) { answers in
            parts.take(0, answers)
            if connection?.isClosed == true {
                parts.take(1, allowed.map { _ in ShareAnswer() })
            } else {
                operation.begin()
            }
        }
        if !operation.isAnswered { connection?.park(operation) }
    }

    /// Sends the response and returns the client's throttle time.
    private static func answer(
        _ exchange: Exchange, _ shard: Shard, _ member: ShareMember, _ told: ToldPartitions
    ) -> Duration {
        var leaders = LeaderEndpoints(image: shard.context.image, listener: exchange.listener.name)
        let partitions = told.partitions
        var bytes = 0
        for partition in partitions {
            leaders.note(partition.answer.currentLeader)
            let count = partition.answer.recordBytes
            bytes += count
            if count > 0, let topic = shard.context.image.topic(partition.key.topicID)?.name {
                shard.context.metrics.read(topic: topic, bytes: count, partitions: 1, isFollower: false)
            }
        }
        let pause = shard.context.charge(bytes, to: exchange, .consumerByteRate)
        exchange.respond { () throws(EncodeError) in
            try ShareFetchResponseRenderer.render(
                .init(
                    correlationID: exchange.header.correlationID,
                    lock: shard.shares.settings(of: member.group).lock, pause: pause),
                partitions, nodes: leaders.found)
        }
        return pause
    }
}

/// The partitions of a ShareFetch response: those in the request, and those with acquired records or an error.
private struct ToldPartitions {
    private var answers: [PartitionKey: ShareAnswer] = [:]
    private var words: [PartitionKey: ErrorCode] = [:]
    private var order: [PartitionKey] = []
    private var known: Set<PartitionKey> = []

    init(named: [PartitionKey]) {
        for key in named { add(key) }
    }

    private mutating func add(_ key: PartitionKey) {
        if known.insert(key).inserted { order.append(key) }
    }

    mutating func note(_ key: PartitionKey, _ answer: ShareAnswer) {
        answers[key] = answer
        if answer.error != .none || !answer.acquired.isEmpty { add(key) }
    }

    mutating func note(_ key: PartitionKey, said answer: ShareAnswer) {
        words[key] = answer.error
        if answer.currentLeader != nil, answers[key] == nil { answers[key] = answer.leaderOnly }
    }

    /// The partition results, grouped by topic.
    var partitions: [ShareFetchResponseRenderer.Partition] {
        var place: [TopicID: Int] = [:]
        for key in order where place[key.topicID] == nil { place[key.topicID] = place.count }
        return order.enumerated().sorted {
            (place[$0.element.topicID] ?? 0, $0.offset) < (
                place[$1.element.topicID] ?? 0, $1.offset
            )
        }.map { _, key in
            .init(
                key: key, answer: answers[key] ?? ShareAnswer(),
                acknowledgement: words[key] ?? .none)
        }
    }
}

extension ShareAnswer {
    /// A copy with only the current leader. The response reports the error in the acknowledgement error code instead.
    fileprivate var leaderOnly: ShareAnswer {
        var answer = ShareAnswer()
        answer.currentLeader = currentLeader
        return answer
    }
}

extension ShareFetchRequest {
    /// The partitions in the request, which join the session or carry acknowledgements.
    fileprivate var named: [PartitionKey] {
        topics.flatMap { topic in
            topic.partitions.map { PartitionKey(TopicID(topic.topicID), $0.partitionIndex) }
        }
    }

    fileprivate var words: [ShareWords] {
        topics.flatMap { topic in
            topic.partitions.compactMap { partition in
                guard !partition.acknowledgementBatches.isEmpty else { return nil }
                return ShareWords(
                    PartitionKey(TopicID(topic.topicID), partition.partitionIndex),
                    partition.acknowledgementBatches.map {
                        .init(
                            first: Offset($0.firstOffset), last: Offset($0.lastOffset),
                            types: $0.acknowledgeTypes)
                    }, mayRenew: isRenewAck)
            }
        }
    }
}
