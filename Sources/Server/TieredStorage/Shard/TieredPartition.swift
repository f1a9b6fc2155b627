internal import Configuration
internal import LogStorage
internal import Model
internal import Ports
internal import RemoteLogMetadata
internal import Replicas
internal import Replication
internal import ServerCore
internal import Telemetry

/// The tiered storage state of one replica, for one role and leader epoch (Kafka's `RLMTask`). Confined to the
/// partition's loop. The `RemoteLogManager` replaces this object when the role, the epoch or `remote.storage.enable`
/// changes.
final class TieredPartition {
    /// The state of one kind of operation, such as uploads. At most one operation of each kind runs at a time.
    struct Activity {
        var isRunning = false
        /// The failure of the last operation, or nil if it succeeded.
        var failure: RemoteLogFailure?
        var failureCount = 0
        /// The earliest time at which the failed operation may be retried.
        var retryTime = Instant.zero
        /// The time at which the running operation last made progress, which means that it stopped waiting in a queue
        /// or completed a step. The partition's status uses this time to show how long an upload has been stalled.
        var progressTime: Instant?

        func mayStart(at now: Instant) -> Bool { !isRunning && now >= retryTime }
    }

    let partition: Partition
    unowned let manager: RemoteLogManager
    let metrics: TieredTopicMetrics
    let name: RemotePartitionName
    let leaderEpoch: LeaderEpoch
    let role: Partition.RoleKind
    private let isTiered: Bool

    /// True once the replayed metadata includes everything that was written before this object was created.
    private(set) var isLoaded = false
    /// True if the replica had loaded the metadata in its previous role or leader epoch. The replica can then report
    /// its status before it has loaded the metadata again.
    var wasLoaded = false
    var loading = Activity()
    var copying = Activity()
    var deleting = Activity()
    var startingFollower = Activity()
    var recovering = Activity()
    var checkingBucket = Activity()
    var recordingLogStart = Activity()
    var reloading = Activity()
    /// The state of the task that verifies the remote copies of local segments before these local segments are deleted.
    var confirming = Activity()
    /// The state of the task that verifies suspect remote segments. A segment is suspect if a read of the segment has
    /// failed, or if the segment is recorded as damaged.
    var verifyingSuspects = Activity()
    /// True once this replica, after its election as leader, has searched the bucket for segments that the remote log
    /// metadata lacks.
    var hasDiscoveredSegments = false
    /// The topic's tiered storage settings at the time when the replica last started to load the metadata.
    var loadedSettings: TieringConfiguration?
    private var hasTriedToSkip = false
    /// The time at which each unfinished copy first became due for deletion.
    var unfinishedCopyTimes: [UUID: Instant] = [:]
    /// This leader's latest withdrawal of the remote segments, or nil if the leader has not withdrawn them.
    var withdrawal: SegmentWithdrawal?
    /// The values of the gauges, as the last run of the periodic tasks computed them.
    var gaugeSamples: [(metric: MetricDefinition, value: Int64)] = []

    var readFailure: RemoteLogFailure?
    /// The segment whose missing or corrupt object has caused the latest read failure.
    var unreadableSegment: RemoteSegmentMetadata?
    /// True from the time that a read is interrupted until the readers are woken.
    var isReadPending = false
    /// The deadline of the earliest timer that wakes throttled readers.
    var wakeTime = Instant.distantFuture
    /// The positions at which recent reads stopped, keyed by the offset that each reader will request next.
    var cursors: [Offset: SegmentCursor] = [:]
    /// The offset range that the latest read from tiered storage has returned, and the position in the remote segment
    /// at which that read started.
    var latestRead: (offsets: Range<Offset>, start: SegmentCursor)?
    /// The searches for aborted transactions that a download has interrupted, keyed by the offsets of their reads.
    var abortSearches: [Range<Offset>: AbortedTransactionSearch] = [:]
    /// A cache of the aborted transactions in remote segments. A `read_committed` fetch searches the segments'
    /// transaction indexes for aborted transactions, and this cache keeps the entries from the latest search.
    var scannedAborts = ScannedAborts(at: .zero)
    /// The searches by timestamp that wait for a download.
    var waitingSearches: [() -> Void] = []
    private(set) lazy var waiter = makeWaiter()

    init(_ partition: Partition, manager: RemoteLogManager, metrics: TieredTopicMetrics) {
        (self.partition, self.manager, self.metrics) = (partition, manager, metrics)
        name = RemotePartitionName(topic: partition.name.topic, key: partition.key)
        (leaderEpoch, role) = (partition.assigned.leaderEpoch, partition.role)
        isTiered = partition.settings.tiering != nil
        loadedSettings = partition.settings.tiering
    }

    private func makeWaiter() -> ReadWaiter {
        let wake = LoopBound<() -> Void>({ [weak self] in self?.wakeReaders() }, on: context.loop)
        return ReadWaiter { wake.run { $0() } }
    }

    var context: ShardContext { partition.context }
    var service: RemoteLogService { manager.service }

    /// True while the replica is online and still has the role, the leader epoch and the value of
    /// `remote.storage.enable` for which this object was created.
    var isCurrent: Bool {
        !context.isClosed && manager.partitions[partition.key] === self && !partition.isOffline
            && manager.replicaManager.partitions[partition.key] === partition
            && partition.assigned.leaderEpoch == leaderEpoch && partition.role == role
            && (partition.settings.tiering != nil) == isTiered
    }

    /// True if this replica may upload and delete segments. The broker must still be renewing its lease with the
    /// controller, because another replica may otherwise have become the leader.
    var mayLead: Bool {
        isCurrent && isLoaded && role == .leader && service.metadata.loss == nil
            && context.node.lease.isRenewing(at: context.loop.clock)
    }

    /// Returns the remote segments together with the current state of the local log.
    func remoteLog() -> RemoteLog {
        let log = partition.log
        return RemoteLog(
            service.metadata[partition.key] ?? RemoteSegmentList(topic: name.topic),
            epochs: log.epochEntries.map { EpochStart($0.epoch, at: $0.startOffset) },
            startOffset: log.earliestOffset,
            localOffsets: min(log.logStartOffset, log.logEndOffset)..<log.logEndOffset)
    }

    // MARK: Tasks

    func loadMetadata() {
        guard !isLoaded, loading.mayStart(at: context.loop.now) else { return }
        loading.isRunning = true
        service.metadata.catchUp(partition.key, in: context) { [self] failure in
            isLoaded = failure == nil
            if isLoaded { reportLostRecords() }
            finish(\.loading, "load", failure) { [self] in runTasks() }
            wakeReaders()
        }
    }

    /// Logs an error if the leader's log ends before the uploaded records. Such a leader has lost committed records,
    /// and will reuse their offsets.
    private func reportLostRecords() {
        let end = partition.log.logEndOffset
        guard isCurrent, role == .leader, isTiered,
            let last = remoteLog().list.segments.last(where: { $0.state == .copyFinished }),
            last.endOffset >= end
        else { return }
        let cause =
            "The leader has lost records, or was elected uncleanly. The remote records from the log "
            + "end on are not served. Copy their objects if you need them, because retention deletes them."
        context.node.log.error(
            "logEndsBeforeRemoteSegments",
            [
                "partition": partition.name, "logEnd": end.rawValue,
                "remoteEnd": last.endOffset.rawValue, "cause": cause,
            ])
    }

    private func reportRemoteRecordsWithoutTiering() {
        guard !isTiered, partition.log.remoteStartOffset != nil else { return }
        let cause =
            "The partition has remote records, but its topic does not enable tiered storage, so retention "
            + "deletes nothing. Set remote.storage.enable=true to keep the remote records, or set "
            + "remote.log.delete.on.disable=true to delete them."
        context.node.log.write(
            .error, "remoteRecordsWithoutTieredStorage", peer: "partition",
            ["partition": partition.name, "cause": cause])
    }

    func runTasks() {
        if role == .idle { prepareToLead() }
        guard isCurrent else { return }
        guard isLoaded else {
            loadMetadata()
            return updateGauges(dueForDeletion: [])
        }
        guard !wasNeverTiered else { return forgetRemoteStartIfBucketIsEmpty() }
        let lost = remoteLog().lostEpochs()
        if !lost.isEmpty {
            context.node.log.warn("leaderEpochsRestored", ["partition": partition.name])
            partition.log.restoreLeaderEpochs(
                lost.map { LeaderEpochCache.Entry(epoch: $0.epoch, startOffset: $0.startOffset) })
        }
        if let loss = metadataLoss, !lacksAttachedSegments {
            context.node.log.write(
                .error, "remoteLogMetadataLost", peer: "partition",
                ["partition": partition.name, "cause": loss.description])
        }
        restoreProducers()
        verifySuspectSegments()
        guard role == .leader else { return }
        indexAttachedSegments()
        expireSegments()
        reportRemoteRecordsWithoutTiering()
        withdrawSegments()
        let due = segmentsToDelete()
        if due.isEmpty { recordLogStartWithinSegment() } else { scheduleDeletion() }
        partition.finishDeletions()
        scheduleCopy()
        updateGauges(dueForDeletion: due)
    }

    /// Records the end of an operation. Calls `next` immediately after a success, or after an exponential backoff if
    /// the operation failed.
    func finish(
        _ activity: ReferenceWritableKeyPath<TieredPartition, Activity>, _ operation: String,
        _ failure: RemoteLogFailure?, next: @escaping () -> Void
    ) {
        guard let failure else {
            self[keyPath: activity] = Activity()
            return next()
        }
        let (settings, count) = (context.brokerSettings, self[keyPath: activity].failureCount)
        let backoff = settings.duration("remote.log.manager.task.retry.backoff.ms").doubled(
            count, upTo: settings.duration("remote.log.manager.task.retry.backoff.max.ms"))
        let time = context.loop.now + backoff
        self[keyPath: activity] = Activity(
            failure: report(failure, operation), failureCount: count + 1, retryTime: time)
        context.loop.scheduleTimer(at: time, next)
    }

    /// Logs a failure, and returns a copy of the failure whose `time` is the current time.
    func report(_ failure: RemoteLogFailure, _ operation: String) -> RemoteLogFailure {
        context.node.log.write(
            failure.logLevel, "remoteLogOperationFailed", peer: operation,
            failure.logFields(operation: operation, partition: partition.name))
        var stamped = failure
        stamped.time = context.loop.wallTime
        return stamped
    }

    // MARK: Followers

    /// Tries to start a new, empty follower at the end of the uploaded segments (KIP-1023). The follower makes only one
    /// attempt in each leader epoch. Returns true while that attempt is in progress.
    func skipUploadedRecords(leaderStart: Offset) -> Bool {
        guard FollowerStart.maySkipUploadedRecords(partition),
            !partition.assigned.inSyncReplicas.contains(context.nodeID)
        else { return false }
        if !hasTriedToSkip { startFollower(leaderStart: leaderStart) }
        hasTriedToSkip = true
        return startingFollower.isRunning
    }

    func startFollower(leaderStart: Offset) {
        guard startingFollower.mayStart(at: context.loop.now), case .follower(let leader) = role
        else {
            return
        }
        startingFollower.isRunning = true
        manager.followerStarts.enqueue { [self] done in
            let completion = { [self] (failure: RemoteLogFailure?) in
                if failure != nil { metrics.count(MetricCatalog.buildRemoteLogAuxStateErrors) }
                done()
                // No retry is scheduled here, because the replica fetcher requests the next attempt.
                finish(\.startingFollower, "startFollower", failure) {}
            }
            guard isCurrent, let connection = manager.connections.peer(of: leader) else {
                return completion(nil)
            }
            metrics.count(MetricCatalog.buildRemoteLogAuxStateRequests)
            FollowerStart(
                partition: partition, leaderStart: leaderStart, leader: connection,
                service: service,
                isWanted: { [self] in isCurrent }, completion: completion
            ).run()
        }
    }
}
