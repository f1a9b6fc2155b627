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
    /// The session managers of all shards by index, this one included. Set before the loops serve.
    package var peers: [LoopBound<FetchSessionManager>] = []

    package init(_ replicaManager: ReplicaManager) {
        self.replicaManager = replicaManager
        context = replicaManager.context
        let shardCount = context.node.world.dataLoops.count
        sessions = FetchSessionCache(
            slots: max(1, context.node.fetchSessionSlots / shardCount), shardIndex: context.index,
            shardCount: shardCount)
    }

    func watchFired(_ watch: SessionWatch, in sessionID: Int32) {
        sessions[sessionID]?.fired(watch)
    }

    /// Breaks the reference cycles of the sessions when a simulated process ends.
    package func processEnded() {
        sessions.processEnded()
        sessions = FetchSessionCache(slots: 1)
    }

    package enum SessionVerdict {
        case granted(FetchSessionUse)
        case refused(ErrorCode)
    }

    /// Returns the shard that owns all partitions of a request that opens a session, or nil if there is no such shard.
    /// A replica fetcher requests the partitions of one of its loops. If both brokers have the same number of loops,
    /// those partitions share a loop here too, and that loop is the best one to serve the connection.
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
            fetchSessions.noteSessions()
        }
    }

    /// Finds, opens or closes the session a request names (KIP-227).
    package func useSession(
        _ request: FetchRequest, version: Int16, by reader: FetchReader,
        as principal: Identifier = AccessRule.anonymous
    ) -> SessionVerdict {
        let asked = Self.targets(of: request, version: version)
        let isOwn = sessions[request.sessionID]?.principal == principal
        guard version >= 7, request.sessionEpoch != -1 || request.sessionID != 0 else {
            return .granted(FetchSessionUse(asked))
        }
        if request.sessionEpoch == -1 {
            closeSession(request.sessionID, as: principal)
            return .granted(FetchSessionUse(asked))
        }
        if request.sessionEpoch == 0 {
            closeSession(request.sessionID, as: principal)
            let use = open(asked, usesTopicIDs: version >= 13, by: reader)
            sessions[use.sessionID]?.principal = principal
            return .granted(use)
        }
        guard isOwn else { return .refused(.fetchSessionIdNotFound) }
        return advance(request, asked, version: version, by: reader)
    }

    private func open(
        _ targets: [FetchTarget], usesTopicIDs: Bool, by reader: FetchReader
    ) -> FetchSessionUse {
        guard !targets.isEmpty,
            sessionMayCache(targets, besides: [], isFollower: reader.isFollower),
            let session = sessions.open(
                isFollower: reader.isFollower, usesTopicIDs: usesTopicIDs, now: context.loop.now,
                chance: { context.node.world.entropy.next() })
        else { return FetchSessionUse(targets) }
        for target in targets { session.update(target) }
        noteSessions()
        return session.beginFetch(by: reader, isWhole: true, now: context.loop.now)
    }

    private func advance(
        _ request: FetchRequest, _ asked: [FetchTarget], version: Int16, by reader: FetchReader
    ) -> SessionVerdict {
        let id = request.sessionID
        guard let session = sessions[id] else { return .refused(.fetchSessionIdNotFound) }
        guard session.epoch == request.sessionEpoch else {
            return .refused(.invalidFetchSessionEpoch)
        }
        guard session.usesTopicIDs == (version >= 13) else {
            return .refused(.fetchSessionTopicIdError)
        }
        session.advanceEpoch()
        session.lastUsed = context.loop.now
        for topic in request.forgottenTopicsData {
            for partition in topic.partitions {
                let reference: TopicReference =
                    version >= 13 ? .id(TopicID(topic.topicID)) : .name(topic.topic)
                session.forget(FetchKey(topic: reference, partition: partition))
            }
        }
        let countBefore = session.targets.count
        for target in asked { session.update(target) }
        if session.targets.count > countBefore,
            !sessionMayCache(
                Array(session.targets[countBefore...]), besides: session.targets[..<countBefore],
                isFollower: session.isFollower)
        {
            sessions.remove(id)
            noteSessions()
            return .refused(.fetchSessionIdNotFound)
        }
        guard !session.targets.isEmpty else {
            // The session is empty. Free its slot and report that with session ID 0 in the response.
            sessions.remove(id)
            noteSessions()
            return .granted(FetchSessionUse(asked))
        }
        noteSessions()
        // A fetch that does not wait reads all partitions, because it could miss a watch that is firing on another
        // loop.
        let isWhole =
            request.minBytes <= 0 || request.maxWaitMs <= 0
            || context.loop.now - session.lastWhole >= context.node.fetching.restMax
        return .granted(session.beginFetch(by: reader, isWhole: isWhole, now: context.loop.now))
    }

    /// Updates the session after a fetch has completed. Caught-up partitions become idle, and the others become active.
    package func endFetch(_ use: FetchSessionUse, _ answers: [FetchAnswer], isFollower: Bool) {
        guard let session = sessions[use.sessionID], session.endFetch(use) else { return }
        var resting: [(watch: SessionWatch, since: Settled)] = []
        for (answer, position) in zip(answers, use.positions) {
            let known = session.watch(at: position)
            assert(
                answer.records.isEmpty || known?.isDead != false, "new records must wake an idle partition")
            guard let settled = answer.settled else {
                session.wake(position)
                continue
            }
            guard known == nil else { continue }
            let watch = SessionWatch(
                session.targets[position].key, in: session.id, isFollower: isFollower,
                on: LoopBound(self, on: context.loop))
            session.rest(position, behind: watch)
            resting.append((watch, settled))
        }
        for (owner, resting) in context.node.byShard(resting, \.since.partition) {
            peers[owner].runGathered { fetchSessions in
                for (watch, since) in resting { fetchSessions.place(watch, since) }
            }
        }
    }

    private func place(_ watch: SessionWatch, _ since: Settled) {
        guard let partition = replicaManager.partitions[since.partition],
            partition.fetchWatches.changeCount == since.changeCount
        else { return watch.fire() }
        partition.fetchWatches.add(watch)
    }

    private func noteSessions() {
        context.metrics.sessions.set(Int64(sessions.count))
    }

    private static func targets(of request: FetchRequest, version: Int16) -> [FetchTarget] {
        var targets: [FetchTarget] = []
        for topic in request.topics {
            let reference: TopicReference =
                version >= 13 ? .id(TopicID(topic.topicID)) : .name(topic.topic)
            for partition in topic.partitions {
                targets.append(
                    FetchTarget(
                        key: FetchKey(topic: reference, partition: partition.partition),
                        fetchOffset: Offset(partition.fetchOffset),
                        maxBytes: Int(max(partition.partitionMaxBytes, 0)),
                        currentLeaderEpoch: LeaderEpoch(partition.currentLeaderEpoch),
                        lastFetchedEpoch: LeaderEpoch(partition.lastFetchedEpoch),
                        logStartOffset: Offset(partition.logStartOffset),
                        knownHighWatermark: Offset(partition.highWatermark)))
            }
        }
        return targets
    }

    /// Records a topic's fetch results in the metrics.
    package func count(_ topic: FetchResponseRenderer.Topic, isFollower: Bool) {
        let bytes = topic.partitions.reduce(0) { $0 + $1.answer.recordBytes }
        // For followers, only bytes are counted.
        guard bytes > 0 || !isFollower, let name = self.context.topic(topic.reference)?.name else { return }
        context.metrics.read(
            topic: name, bytes: bytes, partitions: topic.partitions.count, isFollower: isFollower)
    }

    /// Returns true if a partition's result belongs in the response, and records it as sent in the session.
    package func tell(_ answer: FetchAnswer, of index: Int, in use: FetchSessionUse) -> Bool {
        guard use.sessionID != 0 else { return true }
        let position = use.positions[index]
        // The session may have been evicted, or changed by a later request, in the meantime.
        guard let session = sessions[use.sessionID], position < session.targets.count,
            session.targets[position].key == use.targets[index].key
        else { return true }
        // Trimmed records may be unusable for the client, so that partition keeps its turn.
        if !answer.records.isEmpty, !answer.isCut { session.servedLast(position) }
        if answer.divergingEpoch != nil { session.diverged(use.targets[index], at: position) }
        return session.tell(answer, at: position) || !use.isIncremental
    }
}
