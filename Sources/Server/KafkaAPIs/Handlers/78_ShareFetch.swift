internal import Bytes
internal import Coordinators
internal import Metadata
internal import Model
internal import Ports
internal import Replicas
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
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
        let member: ShareSessionKey
        switch shard.shares.shareMember(request.groupID, request.memberID, scope.access) {
        case .success(let found): member = found
        case .failure(let rejection): return reject(scope.context, rejection.code)
        }
        // A request that renews acquisition locks must not also fetch records.
        let isRenewal = request.isRenewAck
        guard
            !isRenewal
                || (request.maxWaitMs, request.minBytes, request.maxBytes, request.maxRecords)
                    == (0, 0, 0, 0)
        else { return reject(scope.context, .invalidRequest) }
        let acknowledgements = request.acknowledgements
        let partitions: [PartitionKey]
        do throws(ShareSessionError) {
            partitions = try session(
                of: member, request, hasAcknowledgements: !acknowledgements.isEmpty, scope)
        } catch .limitReached {
            // The share session cache is full. Delay the error, because the client retries immediately.
            let wait = Duration.milliseconds(max(Int64(request.maxWaitMs), 0))
            let context = scope.context
            shard.context.loop.scheduleTimer(
                at: shard.context.loop.now + min(wait, rejectionDelayMax)
            ) {
                reject(context, ShareSessionError.limitReached.code)
            }
            return
        } catch {
            return reject(scope.context, error.code)
        }
        begin(scope, member, request, acknowledgements, partitions)
    }

    private static let rejectionDelayMax = Duration.seconds(5)

    private static func reject(_ context: RequestContext, _ error: ErrorCode) {
        context.respond(ShareFetchResponse(errorCode: error))
    }

    /// Opens or updates the member's share session and returns the partitions to fetch. Returns no partitions if the
    /// request closes the session.
    private static func session(
        of member: ShareSessionKey, _ request: ShareFetchRequest, hasAcknowledgements: Bool,
        _ scope: RequestScope
    ) throws(ShareSessionError) -> [PartitionKey] {
        let shard = scope.shard
        let sessions = shard.context.node.shareSessions
        let named = request.requestedPartitions
        let image = shard.context.image
        switch request.shareSessionEpoch {
        case ShareSessionCache.lastEpoch:
            let isKnown = try sessions.withSessions { $0.has(member) }
            guard isKnown else { throw .unknown }
            return []
        case ShareSessionCache.firstEpoch:
            guard !hasAcknowledgements else { throw .acknowledgementsInInitialRequest }
            let connection =
                scope.connection?.shareConnectionID ?? sessions.nextConnectionID()
            scope.connection?.shareConnectionID = connection
            return try sessions.withSessions { sessions throws(ShareSessionError) in
                try sessions.begin(member, with: named, on: connection) {
                    image.partition($0) != nil
                }
            }
        default:
            let forgotten = request.forgottenTopicsData.flatMap { topic in
                topic.partitions.map { PartitionKey(TopicID(topic.topicID), $0) }
            }
            return try sessions.withSessions { sessions throws(ShareSessionError) in
                try sessions.advance(
                    member, request.shareSessionEpoch, wantsRecords: request.maxRecords > 0,
                    adding: named, removing: forgotten, exists: { image.partition($0) != nil })
            }
        }
    }

    private static func begin(
        _ scope: RequestScope, _ member: ShareSessionKey, _ request: ShareFetchRequest,
        _ acknowledgements: [PartitionAcknowledgements], _ partitions: [PartitionKey]
    ) {
        let (context, shard, connection) = (scope.context, scope.shard, scope.connection)
        let access = scope.access
        var collected = ShareFetchResponsePartitions(named: request.requestedPartitions)
        for key in request.requestedPartitions where shard.context.image.partition(key) == nil {
            collected.record(
                key,
                SharePartitionResult(error: shard.shares.shareAccessError(of: key, access) ?? .none)
            )
        }
        var allowed: [PartitionKey] = []
        for key in partitions {
            if let rejection = shard.shares.shareAccessError(of: key, access) {
                collected.record(key, SharePartitionResult(error: rejection))
            } else {
                allowed.append(key)
            }
        }
        let isLast = request.shareSessionEpoch == ShareSessionCache.lastEpoch
        let parts = ResultCollector<[SharePartitionResult]>(count: 2) { results in
            for (entry, result) in zip(acknowledgements, results[0]) {
                collected.record(entry.key, acknowledgement: result)
            }
            for (key, result) in zip(allowed, results[1]) { collected.record(key, result) }
            let throttleTime = respond(context, shard, member, collected)
            connection?.mute(for: throttleTime)
            if isLast { shard.shares.endShareSession(of: member) }
        }
        let maxBytes = min(
            Int(max(request.maxBytes, 0)), shard.context.fetchMaxBytes,
            shard.context.fetchQuotaLimit(of: context))
        let operation = ShareFetchOperation(
            homeShard: shard.shares,
            params: ShareFetchParams(
                member: member,
                options: ShareAcquireParams(
                    member: member.id, recordsMax: Int(max(request.maxRecords, 0)),
                    isStrict: request.shareAcquireMode == 1, batchSize: Int(request.batchSize)),
                minBytes: min(Int(request.minBytes), maxBytes), maxBytes: maxBytes,
                deadline: shard.context.loop.now + .milliseconds(max(Int64(request.maxWaitMs), 0))),
            allowed
        ) { parts.record(1, $0) }
        // Apply the acknowledgements first, so that released records can be acquired again. The response must wait
        // until they are persisted, which can outlast the acquisition lock. Records acquired before then could count as
        // delivered without reaching the consumer.
        shard.shares.acknowledge(acknowledgements, by: member, access) { results in
            parts.record(0, results)
            if connection?.isClosed == true {
                parts.record(1, allowed.map { _ in SharePartitionResult() })
            } else {
                operation.begin()
            }
        }
        if !operation.isCompleted { connection?.park(operation) }
    }

    /// Sends the response and returns the client's throttle time.
    private static func respond(
        _ context: RequestContext, _ shard: Shard, _ member: ShareSessionKey,
        _ collected: ShareFetchResponsePartitions
    ) -> Duration {
        var leaders = LeaderEndpoints(image: shard.context.image, listener: context.listener.name)
        let partitions = collected.partitions
        var bytes = 0
        var errors = ResponseErrors()
        for partition in partitions {
            errors.add(
                partition.result.error,
                path: [
                    shard.context.image.topic(partition.key.topicID)?.name.text
                        ?? "\(partition.key.topicID)", "\(partition.key.partition)",
                ])
            leaders.add(partition.result.currentLeader)
            let count = partition.result.recordBytes
            bytes += count
            if count > 0, let topic = shard.context.image.topic(partition.key.topicID)?.name {
                shard.context.metrics.read(
                    topic: topic, bytes: count, partitions: 1, isFollower: false)
            }
        }
        context.recordOutcome(errors: errors)
        let throttleTime = shard.context.charge(bytes, to: context, .consumerByteRate)
        context.respond { () throws(EncodeError) in
            try ShareFetchResponseRenderer.render(
                .init(
                    correlationID: context.header.correlationID,
                    lockTimeout: shard.shares.settings(of: member.group).lockDuration,
                    throttleTime: max(throttleTime, context.requestThrottleTime)),
                partitions, nodes: leaders.endpoints)
        }
        return throttleTime
    }
}

/// The partitions of a ShareFetch response: those in the request, and those with acquired records or an error.
private struct ShareFetchResponsePartitions {
    private var results: [PartitionKey: SharePartitionResult] = [:]
    private var acknowledgements: [PartitionKey: ErrorCode] = [:]
    private var order: [PartitionKey] = []
    private var known: Set<PartitionKey> = []

    init(named: [PartitionKey]) {
        for key in named { add(key) }
    }

    private mutating func add(_ key: PartitionKey) {
        if known.insert(key).inserted { order.append(key) }
    }

    mutating func record(_ key: PartitionKey, _ result: SharePartitionResult) {
        results[key] = result
        if result.error != .none || !result.acquired.isEmpty { add(key) }
    }

    mutating func record(_ key: PartitionKey, acknowledgement result: SharePartitionResult) {
        acknowledgements[key] = result.error
        if result.currentLeader != nil, results[key] == nil { results[key] = result.leaderOnly }
    }

    /// The partition results, grouped by topic.
    var partitions: [ShareFetchResponseRenderer.Partition] {
        var topicOrder: [TopicID: Int] = [:]
        for key in order where topicOrder[key.topicID] == nil {
            topicOrder[key.topicID] = topicOrder.count
        }
        return order.enumerated().sorted {
            (topicOrder[$0.element.topicID] ?? 0, $0.offset) < (
                topicOrder[$1.element.topicID] ?? 0, $1.offset
            )
        }.map { _, key in
            .init(
                key: key, result: results[key] ?? SharePartitionResult(),
                acknowledgement: acknowledgements[key] ?? .none)
        }
    }
}

extension SharePartitionResult {
    /// A copy of this partition result with only the current leader set. The response reports the error in the
    /// acknowledgement error code instead.
    fileprivate var leaderOnly: SharePartitionResult {
        var result = SharePartitionResult()
        result.currentLeader = currentLeader
        return result
    }
}

extension ShareFetchRequest {
    /// The partitions listed in the ShareFetch request, which are added to the share session or carry acknowledgements.
    fileprivate var requestedPartitions: [PartitionKey] {
        topics.flatMap { topic in
            topic.partitions.map { PartitionKey(TopicID(topic.topicID), $0.partitionIndex) }
        }
    }

    fileprivate var acknowledgements: [PartitionAcknowledgements] {
        topics.flatMap { topic in
            topic.partitions.compactMap { partition in
                guard !partition.acknowledgementBatches.isEmpty else { return nil }
                return PartitionAcknowledgements(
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
