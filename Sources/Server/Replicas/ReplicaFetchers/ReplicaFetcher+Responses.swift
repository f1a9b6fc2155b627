internal import Bytes
internal import Health
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports
internal import Replication
internal import ServerCore
internal import Telemetry
internal import Wire
internal import WireMessages

/// Handles fetch responses: records, truncations, and partition-level and request-level errors.
extension ReplicaFetcher {
    func handleResponse(_ result: Result<FetchResponse, PeerError>, to number: UInt64) {
        inFlight -= 1
        switch result {
        case .failure(let error):
            handleRequestFailure("\(error)")
        case .success(let response) where response.errorCode == .fetchSessionIdNotFound:
            sessionNotFound()
        case .success(let response) where response.errorCode != .none:
            handleRequestFailure(response.errorCode.name)
        case .success(let response):
            failures = 0
            if sessionID == 0, response.sessionID != 0 {
                sessionID = response.sessionID
                sessionEpoch = 1
            } else if sessionID != 0, response.sessionID == 0 {
                // The leader closed a session that had become empty.
                sessionID = 0
                sessionEpoch = 0
                forgotten = []
            }
            var omitted = unappliedOffsets
            for topic in response.responses {
                for partition in topic.partitions {
                    let key = PartitionKey(TopicID(topic.topicID), partition.partitionIndex)
                    if !omitted.isEmpty { omitted[key] = nil }
                    handlePartitionData(partition, of: key, to: number)
                }
            }
            if !omitted.isEmpty { applyOffsets(ofOmitted: omitted, to: number) }
            isWithoutSession = sessionID == 0
            if sessionID == 0 { for member in members.values { member.isInSession = false } }
            scheduleFetch()
        }
    }

    /// Handles a request-level failure. Closes the connection and, after a backoff, fetches all partitions in a new
    /// session.
    func handleRequestFailure(_ cause: String) {
        if failures == 0 {
            context.node.log.info(
                "replicaFetchFailed", ["leader": leader.rawValue, "cause": cause])
        }
        if let connection { peerBackoff = connection.backoff }
        connection?.close()
        connection = nil
        resetSession()
        backOff()
    }

    /// The leader has closed or evicted the session. That is not a failure: the next request opens a new session on the
    /// same connection (KIP-227).
    private func sessionNotFound() {
        // The previous response has already closed the session, and this request was in flight behind it.
        guard sessionID != 0 else { return scheduleFetch() }
        context.node.log.debug("fetchSessionEvicted", ["leader": leader.rawValue])
        resetSession()
        backOff()
    }

    private func resetSession() {
        sessionID = 0
        sessionEpoch = 0
        forgotten = []
        unappliedOffsets = [:]
        for member in members.values { member.isInSession = false }
    }

    func backOff() {
        backoffUntil = context.loop.now + Self.backoff.doubled(failures, upTo: Self.backoffMax)
        failures += 1
        context.loop.scheduleTimer(at: backoffUntil) { self.scheduleFetch() }
    }

    /// Applies the saved offsets of the partitions that a response omits. The leader omits a partition if its offsets
    /// have not changed.
    private func applyOffsets(
        ofOmitted omitted: [PartitionKey: FetchResponse.PartitionData], to number: UInt64
    ) {
        for key in omitted.keys where members[key] == nil { unappliedOffsets[key] = nil }
        let partitions = omitted.keys.compactMap { members[$0]?.partition }
        for partition in partitions.sorted(by: { $0.name < $1.name }) {
            guard members[partition.key]?.isInSession == true, let data = omitted[partition.key]
            else { continue }
            handlePartitionData(data, of: partition.key, to: number)
        }
    }

    /// Keeps the high watermark and the log start offset of a result that the follower does not apply.
    private func keepOffsets(of data: FetchResponse.PartitionData, for key: PartitionKey) {
        guard data.errorCode == .none else { return }
        var offsets = FetchResponse.PartitionData()
        (offsets.highWatermark, offsets.logStartOffset) = (data.highWatermark, data.logStartOffset)
        unappliedOffsets[key] = offsets
    }

    private func handlePartitionData(
        _ data: FetchResponse.PartitionData, of key: PartitionKey, to number: UInt64
    ) {
        if !unappliedOffsets.isEmpty { unappliedOffsets[key] = nil }
        guard let member = members[key], let follower = member.partition.follower else { return }
        // Ignore the result if the partition changed while the request was in flight. It will be fetched again.
        guard member.sentRequestNumber <= number, member.sentLeaderEpoch == follower.leaderEpoch,
            member.sentFetchOffset == follower.logEnd, !member.isSyncing
        else { return keepOffsets(of: data, for: key) }
        guard data.errorCode == .none else {
            handlePartitionError(data, member.partition)
            return
        }
        let isIdle = data.records?.isEmpty != false && data.divergingEpoch.endOffset < 0
        guard isIdle || replicaManager.descriptors.mayOpenFiles() else {
            return delayPartition(key)
        }
        if let remoteLogs = replicaManager.remoteLogs, !isIdle,
            remoteLogs.skipUploadedRecords(
                of: member.partition, leaderStart: Offset(data.logStartOffset))
        {
            return delayPartition(key)
        }
        do throws(LogError) {
            let leaderStart = Offset(data.logStartOffset)
            if let divergence = data.divergence
                ?? member.partition.unverifiableEnd(leaderStart: leaderStart)
            {
                keepOffsets(of: data, for: key)
                try member.partition.truncate(
                    after: divergence, leaderStart: leaderStart,
                    from: PartitionLeadership(leader: leader, epoch: member.sentLeaderEpoch))
            } else {
                try append(data, to: member)
            }
            member.failures = 0
        } catch {
            handleLogError(error, member.partition)
        }
    }

    private func append(
        _ data: FetchResponse.PartitionData, to member: PartitionFetchState
    ) throws(LogError) {
        let partition = member.partition
        let records = data.records ?? .empty
        if partition.isThrottledFollower, !records.isEmpty {
            context.node.followerQuota.record(records.count, at: context.loop.now)
        }
        let removalEnd = data.tombstoneRemovalEnd.map { Offset($0) }
        try partition.checkForMissedCompaction(
            in: records, leaderHighWatermark: Offset(data.highWatermark),
            leaderRemovalEnd: removalEnd)
        try partition.appendFetched(
            records, epochStarts: EpochStartsField.entries(in: data),
            leaderRemovalEnd: removalEnd)
        partition.applyLeaderHighWatermark(
            Offset(data.highWatermark), logStart: Offset(data.logStartOffset))
        member.lag = max(0, data.highWatermark - partition.log.logEndOffset.rawValue)
        // Report the new log start offset promptly, because a DeleteRecords request may be waiting for it.
        if member.sentLogStartOffset != partition.log.durableLogStartOffset { markChanged(member) }
        guard !records.isEmpty, partition.follower != nil else { return }
        if partition.canAcknowledgeLogEnd {
            markChanged(member)
        } else {
            if syncing == 0 { syncStart = context.loop.now }
            member.isSyncing = true
            syncing += 1
        }
    }

    private func handlePartitionError(_ data: FetchResponse.PartitionData, _ partition: Partition) {
        let error = data.errorCode
        if error == .offsetOutOfRange {
            handleOffsetOutOfRange(partition)
            return
        }
        if error == .offsetMovedToTieredStorage, let remoteLogs = replicaManager.remoteLogs {
            remoteLogs.startFollower(partition, leaderStart: Offset(data.logStartOffset))
        } else if error == .offsetMovedToTieredStorage {
            // Skipping to the leader's local log would let this replica join the ISR without the remote records. As
            // leader it would then report a higher log start offset, and the records would be deleted.
            context.node.log.write(
                .error, "tieredReplicaCannotCatchUp", peer: partition.name.topic.text,
                [
                    "partition": partition.name,
                    "cause": "The next records are in tiered storage, which this broker lacks.",
                    "remedy": Remedy.configureStore,
                ])
        }
        delayPartition(partition.key)
    }

    private func handleLogError(_ error: LogError, _ partition: Partition) {
        context.node.log.write(
            .warn, "replicaAppendFailed", peer: partition.name.description, ["cause": error])
        switch error {
        case .file where error.isNoSpace:
            partition.storageFailed(error)
            delayPartition(partition.key)
        case .file, .partialWrite, .closed: partition.storageFailed(error)
        default: delayPartition(partition.key)
        }
    }

    /// Backs off one partition after an error, which usually means that the leader's metadata is behind or ahead of
    /// this broker's.
    private func delayPartition(_ key: PartitionKey) {
        guard let member = members[key] else { return }
        let backoff = Self.partitionBackoff.doubled(member.failures, upTo: Self.backoffMax)
        let until = context.loop.now + backoff
        member.failures += 1
        member.backoffUntil = until
        markChanged(member)
        refetch(key, at: until)
    }

    /// Handles OFFSET_OUT_OF_RANGE by requesting the leader's log start offset and restarting the log there.
    private func handleOffsetOutOfRange(_ partition: Partition) {
        guard let connection, let follower = partition.follower else { return }
        var request = ListOffsetsRequest()
        request.replicaID = context.nodeID.rawValue
        var topic = ListOffsetsRequest.ListOffsetsTopic()
        topic.name = partition.name.topic
        var requestPartition = ListOffsetsRequest.ListOffsetsPartition()
        requestPartition.partitionIndex = partition.name.partition
        requestPartition.currentLeaderEpoch = follower.leaderEpoch.rawValue
        requestPartition.timestamp = -2
        topic.partitions = [requestPartition]
        request.topics = [topic]
        let epoch = follower.leaderEpoch
        connection.send(request, versions: 4...9, timeout: timeout) { result in
            guard self.members[partition.key]?.partition === partition else { return }
            guard partition.follower?.leaderEpoch == epoch,
                case .success(let response) = result,
                let partitionResponse = response.topics.first?.partitions.first,
                partitionResponse.errorCode == .none
            else {
                self.delayPartition(partition.key)
                return
            }
            do throws(LogError) {
                let before = partition.log.logEndOffset
                try partition.truncateFullyAndStart(at: Offset(partitionResponse.offset))
                guard partition.log.logEndOffset != before else {
                    // The log end offset is unchanged, so back off to avoid a busy loop of OFFSET_OUT_OF_RANGE errors.
                    self.delayPartition(partition.key)
                    return
                }
                self.offsetsChanged(partition)
            } catch {
                self.handleLogError(error, partition)
            }
        }
    }
}
