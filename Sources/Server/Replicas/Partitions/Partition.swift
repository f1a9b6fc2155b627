internal import Bytes
package import LogDirectories
package import LogManager
package import LogStorage
package import Model
package import Ports
package import Replication
package import ServerCore
internal import Telemetry

/// A partition replica hosted on this broker, with its log, its role and its waiting requests. It corresponds to
/// Kafka's `Partition` and is confined to one event loop.
///
/// The `LeaderReplica` and `FollowerReplica` state machines make the replication decisions. This class performs the
/// appends, reads and truncations, and completes waiting requests. The shard's `GroupCommit` batches the syncs.
package final class Partition {
    package let key: PartitionKey
    package let name: TopicPartition
    package private(set) var log: PartitionLog
    package private(set) var directory: LogDirectoryHandle
    /// The state of a move to another log directory, or of a rebuild. Only events change the state (see `send`).
    private(set) var replacement = LogReplacement.idle
    /// True while a truncation waits for syncs, or for its records to be set aside. The log is still unchanged.
    var isTruncating = false {
        willSet {
            precondition(
                newValue ? !isPaused : isTruncating,
                "a truncation must wait for a swap and for another truncation, and ends only once")
        }
    }
    var truncationClassifier: TruncationClassifier
    package unowned let replicaManager: ReplicaManager
    package let context: ShardContext
    package var settings: TopicSettings
    /// The mirroring state of this partition, or nil unless the topic is or was mirrored from another cluster.
    package internal(set) var mirror: PartitionMirrorState?
    /// The partition's leader, epochs, replicas and ISR, as last applied to this replica.
    package private(set) var assigned: ReplicaAssignmentState

    /// The leader state machine, or nil if this replica has another role. The roles are not cases of an enum, because
    /// Swift copies an enum's payload for each access, and each Produce request accesses this state several times.
    package var leader: LeaderReplica?
    /// The follower state machine, or nil if this replica has another role.
    package var follower: FollowerReplica?
    /// The high watermark while the replica is neither a leader nor a follower.
    var idleHighWatermark: Offset
    /// The `TailBatchCache` handle of the last batch appended as leader, if that batch was small enough to cache.
    var tailBatchHandle: TailBatchCache.Handle?
    /// The highest high watermark that the checkpoint file may contain, including the writes in flight. It does not
    /// cover an entry that is already marked as stale.
    var maxCheckpointedHighWatermark: Offset
    /// True once this process has confirmed that the local log does not end below the records in tiered storage.
    var isLogEndConfirmed = false
    var remoteEndCheck: RemoteEndCheck?

    var produceWaiters: [DelayedProduce] = []
    var deletionWaiters: [DelayedDeleteRecords] = []
    /// The offset to which this leader still has to advance its log start offset. The value is set if a follower has a
    /// higher log start offset after an unclean election, or if all replicas have lost their oldest segments. The
    /// leader advances its log start offset in steps, because that offset must not exceed the high watermark.
    var pendingLogStart: Offset?
    var fetchWatches = PartitionWatchers()
    /// The end of the last batch that was appended with `acks=0` or `acks=1` while this replica has been the leader.
    var uncommittedAckEnd = Offset.zero
    /// Reads that wait for the high watermark to reach an offset.
    var readBarriers: [(offset: Offset, barrier: ReadBarrier)] = []
    /// The coordinator that stores its state in this partition. Set only on the leader.
    package weak var coordinator: (any PartitionCoordinator)?
    /// The share partitions of the share groups that consume this partition while this replica is the leader.
    package var sharePartitions: [any PartitionLogListener] = []
    /// The partition's sync state, managed by `GroupCommit`.
    var syncState = GroupCommit.SyncState.idle
    /// True while the partition's replication latencies are being measured to detect slow replicas. The partition is
    /// then listed in `ReplicaManager.measuredPartitions`.
    var isMeasured = false
    var gaugeShare = GaugeShare()
    var flushPolicy: FlushPolicyState
    /// True after the log directory has failed or the log was closed. Reads and writes then return
    /// `ReplicaManager.offlineReplicaError`.
    package private(set) var isOffline = false

    init(
        key: PartitionKey, name: TopicPartition, log: PartitionLog, directory: LogDirectoryHandle,
        settings: TopicSettings, highWatermark: Offset, replicaManager: ReplicaManager
    ) {
        self.key = key
        self.name = name
        self.log = log
        self.directory = directory
        self.settings = settings
        mirror = PartitionMirrorState(
            replicaManager.mirroredTopics[key.topicID], partition: key.partition)
        assigned = .unknown
        truncationClassifier = TruncationClassifier(logEnd: log.logEndOffset)
        flushPolicy = FlushPolicyState(flushPoint: log.durableOffset)
        self.replicaManager = replicaManager
        context = replicaManager.context
        maxCheckpointedHighWatermark = highWatermark
        let known = min(max(highWatermark, log.logStartOffset), log.logEndOffset)
        idleHighWatermark = known
        log.highWatermarkAdvanced(to: known)
        log.restartRepair()
    }

    /// True while appends are temporarily blocked: after a truncation until the checkpoint is written, or during a log
    /// swap.
    package var areAppendsBlocked: Bool { replacement.isSwapping || log.isRecoveryPointLowered }

    /// True during a truncation or a swap. No further truncation may start during that time.
    var isPaused: Bool { isTruncating || replacement.isSwapping }

    /// Returns the offset up to which `reader` may read, exclusive.
    package func readableEnd(for reader: FetchClient) -> Offset {
        switch reader {
        case .follower: log.logEndOffset
        case .consumer(let readCommitted, _): readCommitted ? lastStableOffset : highWatermark
        }
    }

    /// The leader hint for a NOT_LEADER_OR_FOLLOWER response (KIP-951).
    package var currentLeader: FetchPartitionResult.Leader {
        FetchPartitionResult.Leader(id: assigned.leader, epoch: assigned.leaderEpoch)
    }

    // MARK: Roles

    /// Applies the partition's leader, ISR and replicas from the metadata or, if `isFromResponse` is true, from an
    /// AlterPartition response. An update with an older partition epoch is ignored.
    ///
    /// An update with the current partition epoch is applied only if it adds to an earlier AlterPartition response.
    /// Such a response has no replica list, and replicas that it removes from the ISR still count until the metadata
    /// confirms their removal.
    func apply(_ state: ReplicaAssignmentState, isFromResponse: Bool = false) {
        let isAlreadyApplied =
            state.replicas == assigned.replicas
            && (isFromResponse || leader?.pendingRemovals.isEmpty != false)
        guard
            state.partitionEpoch > assigned.partitionEpoch
                || (state.partitionEpoch == assigned.partitionEpoch && !isAlreadyApplied)
        else { return }
        replicaManager.recount(self)
        guard !isOffline else {
            assigned = state
            return
        }
        let before = assigned
        assigned = state
        // Each leader epoch retries a failed repair. The new role depends on the repair state (see `committableEnd`).
        if before.leaderEpoch != state.leaderEpoch { log.restartRepair() }
        truncationClassifier.stateChanged(from: before, to: state, logEnd: log.logEndOffset)
        prepareRecoveredLog(for: state)
        guard !isOffline else { return }
        fetchWatches.recordChange()
        if state.leader == context.nodeID {
            becomeLeader(state, isFromResponse: isFromResponse)
        } else if state.leader == .none {
            stepDown()
        } else {
            becomeFollower(state)
        }
        if before.leaderEpoch != state.leaderEpoch || before.leader != state.leader {
            context.node.log.debug(
                "leaderChanged",
                [
                    "partition": name, "leader": state.leader.rawValue,
                    "epoch": state.leaderEpoch.rawValue, "logEnd": log.logEndOffset.rawValue,
                    "highWatermark": highWatermark.rawValue,
                ])
            checkForDamage()
        }
    }

    /// Returns true if the log has a newer leader epoch than the metadata, which means that metadata was lost. The
    /// replica must not lead until the metadata has caught up.
    private func isNewer(_ log: PartitionLog, than state: ReplicaAssignmentState) -> Bool {
        guard let latest = log.latestEpoch, latest > state.leaderEpoch else { return false }
        context.node.log.error(
            "metadataOlderThanLog",
            [
                "partition": name, "leaderEpoch": state.leaderEpoch.rawValue,
                "logEpoch": latest.rawValue,
            ])
        return true
    }

    func becomeLeader(_ state: ReplicaAssignmentState, isFromResponse: Bool) {
        if leader?.leaderEpoch == state.leaderEpoch {
            let moved =
                leader?.stateChanged(state, isResponse: isFromResponse, now: context.loop.now)
                ?? false
            if moved { highWatermarkMoved() }
            finishDeletions()
            // Another state change has superseded the pending proposal, so propose it again.
            if let change = leader?.recoveryFinished() { replicaManager.propose(change, for: self) }
            return
        }
        let known = highWatermark
        guard !isNewer(log, than: state), !hasRecordsBeyondCut else {
            stepDown()
            return
        }
        guard !needsRemoteEndCheck(toLead: state) else {
            stepDown()
            remoteEndCheck = .pending(state.leaderEpoch)
            replicaManager.remoteLogs?.prepareToLead(self)
            return
        }
        isLogEndConfirmed = true
        reportAndClearLoss()
        guard !isOffline else { return }
        // Record the epoch's start offset first, so that queries for the previous epoch's end are correct (KIP-101).
        do throws(LogError) {
            if !keepsSourceEpochs { try log.beginEpoch(state.leaderEpoch) }
        } catch {
            stepDown()
            storageFailed(error)
            return
        }
        // A re-elected leader does not truncate, so its waiting produce requests can commit in the new epoch.
        if leader == nil { stepDown() }
        setLeaderRole(
            LeaderReplica(
                id: context.nodeID, state: state, logEnd: log.logEndOffset,
                durableEnd: min(acknowledgeableEnd, committableEnd),
                highWatermark: known, minInSync: settings.minInSync, now: context.loop.now))
        awaitHandOverIfOutdated()
        replicaManager.partitionListener?.leadershipBegan(self, state.leaderEpoch)
        fetchWatches.fireAll()
        syncIfNeeded()
        if leader?.initializeHighWatermark() == true { highWatermarkMoved() }
        if state.isRecovering, let change = leader?.recoveryFinished() {
            replicaManager.propose(change, for: self)
        }
    }

    private func becomeFollower(_ state: ReplicaAssignmentState) {
        if follower?.leaderEpoch == state.leaderEpoch {
            follower?.stateChanged(state)
            return
        }
        let known = highWatermark
        stepDown()
        setFollowerRole(
            FollowerReplica(
                state: state, logEnd: log.logEndOffset, acknowledgedEnd: acknowledgeableEnd,
                highWatermark: known))
        startRebuildIfNeeded()
        syncIfNeeded()
        replicaManager.followerListener?.followingBegan(self)
    }

    /// Ends the replica's role as leader or follower. Waiting produce requests fail with NOT_LEADER_OR_FOLLOWER, and
    /// waiting fetches are woken.
    private func stepDown() {
        send { $0.rebuildEnded() }
        let (wasLeader, wasFollower) = (leader != nil, follower != nil)
        setIdleRole(highWatermark: highWatermark)
        if wasLeader {
            (uncommittedAckEnd, pendingLogStart) = (.zero, nil)
            replicaManager.partitionListener?.leadershipEnded(self)
            failWaiters(.notLeaderOrFollower)
            fetchWatches.fireAll()
        }
        if wasFollower {
            replicaManager.followerListener?.followingEnded(self)
            fetchWatches.fireAll()
        }
    }

    /// The offset up to which this replica may acknowledge records: the end of the synced data if the records need a
    /// sync, and the log end offset otherwise.
    var acknowledgeableEnd: Offset {
        needsSyncBeforeAck ? log.durableEndOffset : log.logEndOffset
    }

    /// The offset up to which this replica may have acknowledged records, including the records of `acks=1` requests.
    package var acknowledgedEnd: Offset { max(acknowledgeableEnd, uncommittedAckEnd) }

    /// Applies a topic configuration change. Changes that weaken a guarantee, such as a lower `min.insync.replicas`,
    /// take effect only after `useNewSettings`.
    func apply(_ settings: TopicSettings) {
        self.settings = settings
        log.configuration = settings.log
        future?.applySettings()
        replicaManager.partitionsWithNewSettings.append(self)
        replicaManager.recount(self)
        guard let minInSync = leader?.minInSync, settings.minInSync > minInSync else { return }
        // A higher minimum commits nothing by itself, but an ISR expansion that failed may have held records back.
        if leader?.minInSyncChanged(to: settings.minInSync) == true { highWatermarkMoved() }
    }

    /// Applies topic settings that weaken a guarantee, such as a lower `min.insync.replicas`, after the partition
    /// changes of the same metadata update. Applying them earlier could commit records wrongly, because that update may
    /// also contain the election of a new leader.
    func useNewSettings() {
        forgetRemoteSegmentsIfDisabled()
        if leader?.minInSyncChanged(to: settings.minInSync) == true { highWatermarkMoved() }
        // `flush.before.ack`, `flush.messages` or `flush.ms` may have changed.
        if role != .idle { syncIfNeeded() }
    }

    // MARK: Replacing the log

    /// The future log, or nil unless the replica is moving to another log directory or is rebuilding its log.
    package var future: FutureLog? { replicaManager.replacer.futureLog(of: self) }

    /// Passes an event to the `LogReplacement`, and its effects to the shard's `LogReplacer`.
    func send(_ event: (inout LogReplacement) -> [LogReplacement.Effect]) {
        let effects = event(&replacement)
        if !effects.isEmpty { replicaManager.replacer.perform(effects, for: self) }
    }

    /// Starts moving the replica to `target`, or resumes from the log that was `copied` before a restart. Cancels a
    /// move to any other directory. If `target` is the current directory, the call only cancels.
    package func move(to target: LogDirectoryHandle, resuming copied: PartitionLog? = nil) {
        if let copied, target === directory {
            // A crash has interrupted a rebuild. If the replica still needs the rebuild, it starts from the beginning.
            return replicaManager.placement.remove(copied, of: self, in: target, after: .zero)
        }
        let effects = replacement.moveRequested(
            to: target === directory ? .currentDirectory : .directory(target.id))
        replicaManager.replacer.perform(effects, for: self, resuming: copied)
    }

    /// Continues with the log `opened` in the log directory `new`. That log has the same end offset as the current log.
    func replaceLog(_ opened: PartitionLog, in new: LogDirectoryHandle) {
        let isFollowing = follower != nil
        if isFollowing { replicaManager.followerListener?.followingEnded(self) }
        if new !== directory { syncState = .idle }
        (log, directory) = (opened, new)
        log.configuration = settings.log
        do throws(LogError) {
            if let leader { try log.beginEpoch(leader.leaderEpoch) }
            try log.setHasOtherReplicas(assigned.replicas != [context.nodeID])
            if new.journal != nil { try log.setJournalDirectory(new.id) }
            // The checkpoint files of the new directory do not have the log start offset yet.
            try log.persistLogStart(after: log.earliestOffset)
            if log.logStartOffset > .zero { replicaManager.groupCommit.add(self) }
        } catch {
            storageFailed(error)
        }
        log.highWatermarkAdvanced(to: highWatermark)
        if isFollowing { replicaManager.followerListener?.followingBegan(self) }
        syncIfNeeded()
        // A DeleteRecords request may still be waiting for a sync of the old log.
        logStartBecameDurable()
        replicaManager.placement.reportDirectory(of: self)
        if rebuildCause == nil { send { $0.rebuildEnded() } }
        replicaManager.corruptionListener?.logReplaced(key)
        checkForDamage()
        if new.hasStaleCheckpoints(name) { log.markRecoveryPointUnknown() }
        context.controlPlane?.run { $0.requestCheckpoints() }
    }

    // MARK: Progress

    /// True if a truncation has not been synced yet. A follower must not fetch until it is. Otherwise a newer high
    /// watermark could be checkpointed first, and truncated records that reappear after a power loss would count as
    /// committed.
    var hasUnsyncedTruncation: Bool { log.isTruncationUnsynced && settings.flushBeforeAck }

    /// True if this follower may send its log end offset as its fetch offset: the log is as durable as the topic
    /// requires.
    var canAcknowledgeLogEnd: Bool {
        follower.map { $0.acknowledgedEnd == $0.logEnd } == true && !hasUnsyncedTruncation
    }

    /// Acknowledges the log end offset locally, after a sync if the topic requires one.
    func syncIfNeeded() {
        flushPolicy.flushPoint = flushPoint
        guard log.durableOffset < log.logEndOffset || hasUnsyncedTruncation else {
            acknowledged(upTo: log.logEndOffset)
            return
        }
        if settings.flushBeforeAck {
            replicaManager.groupCommit.add(self)
        } else if needsSyncBeforeAck {
            syncUnlessInFlight()
        } else {
            acknowledged(upTo: log.logEndOffset)
            scheduleFlush()
        }
    }

    /// Starts to sync the log to disk if the log has unsynced records, and returns true in that case. Returns false if
    /// all records are synced, or if the topic disables `flush.before.ack`. After a broker was killed, its log can have
    /// records that are only in the page cache.
    package func startSyncOfUnsyncedRecords() -> Bool {
        guard settings.flushBeforeAck, log.durableOffset < log.logEndOffset else { return false }
        replicaManager.groupCommit.add(self)
        return true
    }

    /// Records that all offsets below `end` are durable locally, or that the topic does not require a sync.
    func acknowledged(upTo end: Offset) {
        if !flushPolicy.waiters.isEmpty { resumeFlushedWaiters() }
        if leader != nil {
            // A leader never truncates, so the log cannot have been truncated since the sync began.
            let counted = min(end, committableEnd)
            if leader?.acknowledgedBySelf(upTo: counted, now: context.loop.now) == true {
                highWatermarkMoved()
            }
            replicaManager.trackLatencies(of: self)
        } else if follower != nil {
            follower?.acknowledged(upTo: min(end, log.logEndOffset))
            replicaManager.followerListener?.followerAdvanced(self)
        }
    }

    /// Completes produce requests and wakes readers after the high watermark has advanced.
    func highWatermarkMoved() {
        let committed = highWatermark
        log.highWatermarkAdvanced(to: committed)
        if pendingLogStart != nil { applyPendingLogStart() }
        if leader != nil { finishWaiters(upTo: committed) }
        coordinator?.highWatermarkMoved()
        fetchWatches.fireForHighWatermark()
        for sharePartition in sharePartitions { sharePartition.logAdvanced() }
        releaseReadBarriers(upTo: committed)
    }

    /// Adds a delayed produce request to the list, which is sorted by required offset. A retried batch may wait for a
    /// lower offset than earlier requests.
    func wait(_ waiter: DelayedProduce) {
        var place = produceWaiters.count
        while place > 0, produceWaiters[place - 1].requiredOffset > waiter.requiredOffset {
            place -= 1
        }
        produceWaiters.insert(waiter, at: place)
    }

    /// Removes timed-out produce requests from the front of the list, because the high watermark may not advance for a
    /// long time.
    func dropExpiredWaiters() {
        produceWaiters.removeFirst(produceWaiters.prefix { $0.isDone }.count)
        flushPolicy.waiters.removeFirst(flushPolicy.waiters.prefix { $0.produce.isDone }.count)
    }

    private func finishWaiters(upTo committed: Offset) {
        var count = 0
        let failure = leader?.hasEnoughInSync == true ? nil : ErrorCode.notEnoughReplicasAfterAppend
        while count < produceWaiters.count,
            produceWaiters[count].isDone || produceWaiters[count].requiredOffset <= committed
        {
            produceWaiters[count].finish(failure: failure)
            count += 1
        }
        produceWaiters.removeFirst(count)
    }

    private func failWaiters(_ error: ErrorCode) {
        let waiters = produceWaiters
        (produceWaiters, flushPolicy.waiters) = ([], [])
        for waiter in waiters { waiter.finish(failure: error) }
        failDeletions(error)
        releaseReadBarriers(upTo: Offset(.max))
    }

    /// Handles a storage error. A full disk blocks writes until space is freed, and a lost segment is repaired.
    /// Any other error fails the log directory, and the replica stays offline until the broker restarts.
    package func storageFailed(_ error: LogError) {
        if !handleLostSegments(after: error) { replicaManager.storageFailed(error, in: self) }
    }

    /// Fails the log directory after any sync error, even a full disk, because written data may have been lost.
    package func syncFailed(_ error: FileError, in directory: LogDirectoryHandle) {
        replicaManager.failDirectory(directory, .file(error), name)
    }

    /// Takes the replica offline, because its log directory has failed, or because its log is closed or removed.
    ///
    /// - Parameter error: The error with which the waiting requests fail.
    func goOffline(with error: ErrorCode = .kafkaStorageError) {
        guard !isOffline else { return }
        send { $0.cancelled() }
        stepDown()
        isOffline = true
        failWaiters(error)
        fetchWatches.fireAll()
    }
}
