internal import Configuration
internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import Replication
internal import ServerCore
internal import Wire
internal import WireMessages

/// Builds fetch requests. Within a session, a request lists only the partitions that changed.
extension ReplicaFetcher {
    func nextRequest() -> FetchRequest {
        let settings = context.node.fetching
        var request = FetchRequest()
        request.replicaState.replicaID = context.nodeID.rawValue
        request.replicaState.replicaEpoch = context.brokerEpoch.rawValue
        // A request that opens a session does not wait, so that partitions added in the meantime are not delayed.
        let wait = sessionID == 0 && !isWithoutSession ? .zero : settings.waitMax
        request.maxWaitMs = Int32(wait.inMilliseconds)
        request.minBytes = 1
        // All members are in one directory.
        let directory = members.values.first?.partition.directory
        let isFull = directory?.isFull == true || directory?.isStalled == true
        let least = Int32(FetchTerms.fullFollowersBytes)
        request.maxBytes = isFull ? least : max(settings.responseMaxBytes, least + 1)
        request.sessionID = sessionID
        request.sessionEpoch = sessionEpoch
        if sessionID != 0 { sessionEpoch = sessionEpoch == .max ? 1 : sessionEpoch + 1 }
        let keys = sessionID == 0 ? fullKeys() : changed
        changed = []
        var topics = Positions<TopicID>()
        for key in keys {
            // A partition that was removed and added again appears in the list twice.
            guard let member = members[key], member.isChanged || sessionID == 0,
                let asked = ask(member)
            else { continue }
            let position = topics.position(of: key.topicID)
            if position < request.topics.count {
                request.topics[position].partitions.append(asked)
            } else {
                var topic = FetchRequest.FetchTopic()
                topic.topicID = key.topicID.uuid
                topic.partitions = [asked]
                request.topics.append(topic)
            }
        }
        if sessionID != 0 {
            // Do not forget a partition that was added again above. A Kafka leader applies removals last.
            for key in forgotten where members[key]?.isTold != true {
                var topic = FetchRequest.ForgottenTopic()
                topic.topicID = key.topicID.uuid
                topic.partitions = [key.partition]
                request.forgottenTopicsData.append(topic)
            }
        }
        forgotten = []
        return request
    }

    /// All members by name, so that a full request does not depend on hash order.
    private func fullKeys() -> [PartitionKey] {
        for member in members.values { member.isChanged = false }
        return members.values.sorted { $0.partition.name < $1.partition.name }
            .map(\.partition.key)
    }

    /// The delay before rechecking a partition that is blocked, throttled or being repaired.
    private static let lookPause = Duration.milliseconds(100)

    /// Removes a partition from the session and reconsiders it after `pause`.
    private func leaveOut(_ member: Member, for pause: Duration) {
        untell(member)
        askAgain(member.partition.key, at: context.loop.now + pause)
    }

    /// Removes a partition from the leader's session with the next request, if the session contains it.
    private func untell(_ member: Member) {
        guard member.isTold else { return }
        member.isTold = false
        forgotten.append(member.partition.key)
    }

    private func ask(_ member: Member) -> FetchRequest.FetchPartition? {
        member.isChanged = false
        guard !member.isSyncing else { return nil }
        let partition = member.partition
        guard let follower = partition.follower else { return nil }
        // Every fetch implicitly repeats the session's last offset, which is a false acknowledgement after a
        // truncation.
        if member.toldOffset > follower.logEnd { untell(member) }
        guard member.pausedUntil <= context.loop.now else {
            untell(member)
            return nil
        }
        // Also discard the records of any response that is in flight.
        if partition.isHeld { member.toldIn = .max }
        guard !partition.isHeld, !partition.isHeldBack, !partition.isBeingFilled else {
            leaveOut(member, for: Self.lookPause)
            return nil
        }
        guard partition.mayPromiseEnd else {
            // A truncation, or records from before this leader epoch, must be synced before the partition is fetched.
            member.isSyncing = true
            syncing += 1
            partition.syncIfNeeded()
            return nil
        }
        member.isTold = true
        member.toldOffset = follower.logEnd
        member.toldStart = partition.log.logStartOffset
        member.toldEpoch = follower.leaderEpoch
        member.toldIn = requestNumber
        var asked = FetchRequest.FetchPartition()
        asked.partition = partition.key.partition
        asked.currentLeaderEpoch = follower.leaderEpoch.rawValue
        asked.fetchOffset = follower.logEnd.rawValue
        asked.lastFetchedEpoch = (partition.log.latestEpoch ?? .none).rawValue
        asked.logStartOffset = partition.log.logStartOffset.rawValue
        asked.partitionMaxBytes = context.node.fetching.partitionMaxBytes
        // Consumers may read from this follower, so it needs high watermark updates without waiting for the next
        // record.
        if context.node.fetching.sendsConsumersNear {
            asked.highWatermark = follower.highWatermark.rawValue
        }
        return asked
    }
}
