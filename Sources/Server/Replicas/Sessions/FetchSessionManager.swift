internal import Metadata
package import Model
package import Ports
internal import ServerCore
internal import Telemetry
package import WireMessages

/// The incremental fetch sessions (KIP-227) that were opened on one shard.
package final class FetchSessionManager: SessionWatchListener {
    let replicaManager: ReplicaManager
    let context: ShardContext
    var sessions: FetchSessionCache
    /// The session managers of all shards by shard index, including this one. Set before the loops serve requests.
    package var peers: [LoopBound<FetchSessionManager>] = []
    /// The count of the fetch sessions on the whole node. All shards share this object. The property is set before the
    /// event loops start to serve requests.
    package var budget: FetchSessionBudget

    package init(_ replicaManager: ReplicaManager) {
        self.replicaManager = replicaManager
        context = replicaManager.context
        let shardCount = context.node.world.dataLoops.count
        budget = FetchSessionBudget(shardCount: shardCount)
        sessions = FetchSessionCache(
            shardIndex: context.index,
            shardCount: shardCount)
    }

    func watchFired(_ watch: IdlePartitionWatch, in sessionID: Int32) {
        sessions[sessionID]?.handleFiredWatch(watch)
    }

    /// Breaks the reference cycles of the sessions when a simulated process ends.
    package func processEnded() {
        sessions.processEnded()
        sessions = FetchSessionCache()
    }

    package enum FetchSessionLookup {
        case granted(FetchContext)
        case rejected(ErrorCode)
    }

    /// Returns the shard that owns all partitions of a Fetch request that opens a session, or nil if no single shard
    /// does.
    ///
    /// A replica fetcher requests only the partitions of one event loop on the follower. If both brokers have the same
    /// number of loops, those partitions also share a loop on this broker, and that loop should serve the connection.
    package func owner(ofAllIn request: FetchRequest) -> Int? {
        guard request.sessionEpoch == 0 else { return nil }
        var owner: Int?
        for topic in request.topics {
            for partition in topic.partitions {
                let key = PartitionKey(TopicID(topic.topicID), partition.partition)
                let shard = context.node.shardIndex(of: key)
                guard owner == nil || owner == shard else { return nil }
                owner = shard
            }
        }
        return owner
    }

    /// The shard that holds the session of an incremental fetch request; nil for a full fetch request.
    package func owner(ofSessionIn request: FetchRequest) -> Int? {
        guard request.sessionEpoch != 0, request.sessionEpoch != -1 else { return nil }
        return sessions.owner(of: request.sessionID)
    }

    /// Closes a session on the loop that holds it, unless it belongs to another principal.
    private func closeSession(_ id: Int32, as principal: Identifier) {
        guard let owner = sessions.owner(of: id) else { return }
        peers[owner].run { fetchSessions in
            guard fetchSessions.sessions[id]?.principal == principal else { return }
            fetchSessions.sessions.remove(id)
            fetchSessions.publishUsage()
        }
    }

    /// Looks up, opens or closes the fetch session that a Fetch request refers to (KIP-227).
    package func resolveSession(
        _ request: FetchRequest, version: Int16, by reader: FetchClient,
        as principal: Identifier = AclBinding.anonymous
    ) -> FetchSessionLookup {
        let requested = Self.targets(of: request, version: version)
        guard version >= 7, request.sessionEpoch != -1 || request.sessionID != 0 else {
            return .granted(FetchContext(requested))
        }
        if request.sessionEpoch == -1 {
            closeSession(request.sessionID, as: principal)
            return .granted(FetchContext(requested))
        }
        if request.sessionEpoch == 0 {
            closeSession(request.sessionID, as: principal)
            let context = open(requested, usesTopicIDs: version >= 13, by: reader)
            sessions[context.sessionID]?.principal = principal
            return .granted(context)
        }
        guard sessions[request.sessionID]?.principal == principal else {
            return .rejected(.fetchSessionIdNotFound)
        }
        return advance(request, requested, version: version, by: reader)
    }

    private func open(
        _ targets: [FetchPartitionParams], usesTopicIDs: Bool, by reader: FetchClient
    ) -> FetchContext {
        let isFollower = hasCurrentEpoch(reader)
        guard !targets.isEmpty, hasFreeSlot(forFollower: isFollower),
            sessionMayCache(targets, besides: [], isFollower: isFollower)
        else { return FetchContext(targets) }
        let session = sessions.open(
            isFollower: isFollower, usesTopicIDs: usesTopicIDs, now: context.loop.now,
            random: { context.node.world.entropy.next() })
        for target in targets { session.update(target) }
        publishUsage()
        return session.beginFetch(by: reader, readsAll: true, now: context.loop.now)
    }

    private func advance(
        _ request: FetchRequest, _ requested: [FetchPartitionParams], version: Int16,
        by reader: FetchClient
    ) -> FetchSessionLookup {
        let id = request.sessionID
        guard let session = sessions[id] else { return .rejected(.fetchSessionIdNotFound) }
        guard session.epoch == request.sessionEpoch else {
            return .rejected(.invalidFetchSessionEpoch)
        }
        guard session.usesTopicIDs == (version >= 13) else {
            return .rejected(.fetchSessionTopicIdError)
        }
        let cachedCount = session.targets.count
        session.advanceEpoch()
        session.lastUsed = context.loop.now
        for topic in request.forgottenTopicsData {
            for partition in topic.partitions {
                let reference: TopicReference =
                    version >= 13 ? .id(TopicID(topic.topicID)) : .name(topic.topic)
                session.remove(FetchKey(topic: reference, partition: partition))
            }
        }
        let countBefore = session.targets.count
        for target in requested { session.update(target) }
        if session.targets.count > countBefore,
            !sessionMayCache(
                Array(session.targets[countBefore...]), besides: session.targets[..<countBefore],
                isFollower: session.isFollower)
        {
            sessions.remove(id)
            publishUsage()
            return .rejected(.fetchSessionIdNotFound)
        }
        guard !session.targets.isEmpty else {
            // The session is empty. Free its slot and report that with session ID 0 in the response.
            sessions.remove(id)
            publishUsage()
            return .granted(FetchContext(requested))
        }
        if session.targets.count != cachedCount { publishUsage() }
        // A fetch that does not wait reads all partitions, because it could miss a watch that is firing on another
        // loop.
        let readsAll =
            request.minBytes <= 0 || request.maxWaitMs <= 0
            || context.loop.now - session.lastFullRead >= context.node.fetchSettings.idleMax
        return .granted(session.beginFetch(by: reader, readsAll: readsAll, now: context.loop.now))
    }

    /// Updates the session after a fetch has completed. Caught-up partitions become idle, and the others become active.
    package func endFetch(
        _ context: FetchContext, _ results: [FetchPartitionResult], isFollower: Bool
    ) {
        guard let session = sessions[context.sessionID], session.endFetch(context) else { return }
        var idle: [(watch: IdlePartitionWatch, since: CaughtUpState)] = []
        for (result, position) in zip(results, context.positions) {
            let known = session.watch(at: position)
            assert(
                result.records.isEmpty || known?.isDead != false,
                "new records must wake an idle partition")
            guard let caughtUpState = result.caughtUpState else {
                session.wake(position)
                continue
            }
            guard known == nil else { continue }
            let watch = IdlePartitionWatch(
                session.targets[position].key, in: session.id, isFollower: isFollower,
                on: LoopBound(self, on: self.context.loop))
            session.markIdle(position, with: watch)
            idle.append((watch, caughtUpState))
        }
        for (owner, idle) in self.context.node.byShard(idle, \.since.partition) {
            peers[owner].runCoalesced { fetchSessions in
                for (watch, since) in idle { fetchSessions.registerWatch(watch, since) }
            }
        }
    }

    private func registerWatch(_ watch: IdlePartitionWatch, _ since: CaughtUpState) {
        guard let partition = replicaManager.partitions[since.partition],
            partition.fetchWatches.changeCount == since.changeCount
        else { return watch.fire() }
        partition.fetchWatches.add(watch)
    }

    /// Publishes the number of this loop's fetch sessions to the metrics and to the node's `FetchSessionBudget`.
    func publishUsage() {
        budget.report(
            consumers: sessions.usage(ofFollowers: false),
            followers: sessions.usage(ofFollowers: true),
            ofShard: context.index)
        context.metrics.sessions.set(Int64(sessions.count))
    }

    private static func targets(of request: FetchRequest, version: Int16) -> [FetchPartitionParams]
    {
        var targets: [FetchPartitionParams] = []
        for topic in request.topics {
            let reference: TopicReference =
                version >= 13 ? .id(TopicID(topic.topicID)) : .name(topic.topic)
            for partition in topic.partitions {
                targets.append(
                    FetchPartitionParams(
                        key: FetchKey(topic: reference, partition: partition.partition),
                        fetchOffset: Offset(partition.fetchOffset),
                        maxBytes: Int(max(partition.partitionMaxBytes, 0)),
                        // As in Kafka, every negative epoch means that the client has no epoch.
                        currentLeaderEpoch: LeaderEpoch(max(partition.currentLeaderEpoch, -1)),
                        lastFetchedEpoch: LeaderEpoch(max(partition.lastFetchedEpoch, -1)),
                        logStartOffset: Offset(partition.logStartOffset),
                        knownHighWatermark: Offset(partition.highWatermark),
                        logCopy: LogCopyField(in: partition)))
            }
        }
        return targets
    }

    /// Records a topic's fetch results in the metrics.
    package func recordFetchMetrics(_ topic: FetchResponseEncoder.Topic, isFollower: Bool) {
        let bytes = topic.partitions.reduce(0) { $0 + $1.result.recordBytes }
        // For followers, only bytes are counted.
        guard bytes > 0 || !isFollower, let name = context.topicName(of: topic.reference) else {
            return
        }
        context.metrics.read(
            topic: name, bytes: bytes, partitions: topic.partitions.count, isFollower: isFollower)
    }

    /// Returns true if a partition's result belongs in the response, and records it as sent in the session.
    package func recordSent(_ result: FetchPartitionResult, of index: Int, in context: FetchContext)
        -> Bool
    {
        guard context.sessionID != 0 else { return true }
        let position = context.positions[index]
        // The session may have been evicted, or changed by a later request, in the meantime.
        guard let session = sessions[context.sessionID], position < session.targets.count,
            session.targets[position].key == context.targets[index].key
        else { return true }
        // Trimmed records may be unusable for the client, so the next response starts with that partition again.
        if !result.records.isEmpty, !result.isTrimmed { session.recordLastServed(position) }
        if result.divergingEpoch != nil {
            session.markDiverged(context.targets[index], at: position)
        }
        return session.recordSent(result, at: position) || !context.isIncremental
    }
}
