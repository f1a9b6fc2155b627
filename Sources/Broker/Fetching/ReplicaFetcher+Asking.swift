internal import Configuration
internal import LogStorage
internal import Model
internal import Ports
internal import Replication
internal import Wire
internal import WireMessages

/// What the next fetch asks for: in a session, only what is news.
extension ReplicaFetcher {
    func nextRequest() -> FetchRequest {
        let settings = shard.node.fetching
        var request = FetchRequest()
        request.replicaState.replicaID = shard.nodeID.rawValue
        request.replicaState.replicaEpoch = shard.brokerEpoch.rawValue
        // What opens a session is answered at once, so that members who join meanwhile do not wait.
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
            // A member that left and came back stands in the list twice.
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
            // One that is back is told above: a Kafka leader forgets last.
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

    /// How long a partition that is held, throttled or being repaired is left out before it is looked at again.
    private static let lookPause = Duration.milliseconds(100)

    /// Leaves a partition out of the session, and takes it in again later.
    private func leaveOut(_ member: Member, for pause: Duration) {
        untell(member)
        askAgain(member.partition.key, at: shard.loop.now + pause)
    }

    /// The leader's session has to forget a partition, if it knows of it.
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
        // Each fetch repeats what the session was told last, and a log that was cut keeps that promise no more.
        if member.toldOffset > follower.logEnd { untell(member) }
        guard member.pausedUntil <= shard.loop.now else {
            untell(member)
            return nil
        }
        // An answer that is on its way must not be appended either.
        if partition.isHeld { member.toldIn = .max }
        guard !partition.isHeld, !partition.isHeldBack, !partition.isBeingFilled else {
            leaveOut(member, for: Self.lookPause)
            return nil
        }
        guard partition.mayPromiseEnd else {
            // Cut, or written before this leadership, and not synced yet: ask once it is.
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
        asked.partitionMaxBytes = shard.node.fetching.partitionMaxBytes
        // Consumers read here: what is committed must be known without waiting for the next record.
        if shard.node.fetching.sendsConsumersNear {
            asked.highWatermark = follower.highWatermark.rawValue
        }
        return asked
    }
}
