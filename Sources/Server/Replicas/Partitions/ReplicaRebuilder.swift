internal import Bytes
internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import Replication
internal import ServerCore
internal import Telemetry

/// Rebuilds a follower's log from the leader during one leader epoch. This class performs the I/O for the state machine
/// `LogRebuild` (decision 0507). Confined to the partition's event loop.
///
/// Each attempt builds a future log next to the current log, in three steps:
///
/// - This class fetches the older records from the leader. These records are called the *leader section*.
/// - The `FutureReplica` copies the remaining records from the current log.
/// - The future log replaces the current log.
///
/// If the attempt fails, the future log is discarded, and the current log stays in use.
final class ReplicaRebuilder {
    /// The maximum number of follower logs that one event loop rebuilds from their leaders at the same time. Any
    /// further log must wait for its turn. The limit exists because each rebuild needs a connection, a response buffer
    /// and disk space.
    static let concurrentAttemptsMax = 4
    private static let pollInterval = Duration.milliseconds(50)
    private static let pollIntervalWithObstacle = Duration.seconds(1)
    private static let readRetryBackoff = Duration.milliseconds(200)

    private unowned let partition: Partition
    private let leadership: PartitionLeadership
    private var state = LogRebuild()
    /// The client that fetches the leader's records in order to rebuild this follower's log. The value is nil while no
    /// rebuild is running.
    private var reader: ReplicaReader?
    /// True while this rebuilder has paused the partition's normal replication. During the pause, the replica fetcher
    /// omits the partition from its Fetch requests.
    private var isFetchDelayed = false
    private var context: ShardContext { partition.context }

    /// Creates the rebuilder for the partition's current leader epoch.
    init(_ partition: Partition) {
        self.partition = partition
        leadership = PartitionLeadership(
            leader: partition.assigned.leader, epoch: partition.assigned.leaderEpoch)
        schedulePoll()
    }

    var obstacle: LogRebuild.Obstacle? { state.obstacle }
    var leaderSectionEnd: Offset { state.replacement?.leaderSectionEnd ?? .zero }

    /// Stops the rebuild, discards the incomplete future log, and lets the follower resume normal fetching.
    func stop() {
        if reader != nil { partition.abandonCopyFromLeader() }
        resumeFetching()
    }

    // MARK: Following the leader

    /// Returns true if normal replication may fetch this partition now.
    ///
    /// A follower sometimes pauses normal replication during a rebuild. If the result is false, the replica fetcher
    /// must wait until `resumeFetching` wakes it.
    func admitFetch() -> Bool {
        // Try to start rebuilding the log first. If that is impossible, for example because the disk is full, the call
        // records the obstacle in `state`. `state.admitsFetch` needs this information, because it must not pause the
        // follower's fetches for a rebuild that cannot run.
        startAttemptIfDue()
        let lacksRecords =
            !partition.assigned.inSyncReplicas.contains(context.nodeID)
            && [.damage, .unreliableRecords].contains(partition.rebuildCause)
        isFetchDelayed = lacksRecords && !state.admitsFetch(from: partition.log.logEndOffset)
        return !isFetchDelayed
    }

    func leaderResponded(highWatermark: Offset) {
        state.leaderResponded(highWatermark: highWatermark)
        if partition.log.logEndOffset < highWatermark { resumeFetching() }
    }

    /// Handles an offset gap below `end` in the batches that the follower has fetched.
    ///
    /// If the follower is building a replacement for its log, it must now copy all records below `end` from the leader.
    /// If the copy from the leader has already finished below `end`, it cannot be extended, so this method discards the
    /// replacement log.
    func missedRecords(below end: Offset) {
        if state.replacement?.extendLeaderSection(to: end) == false {
            partition.abandonCopyFromLeader()
        }
    }

    private func resumeFetching() {
        guard isFetchDelayed else { return }
        isFetchDelayed = false
        partition.replicaManager.followerListener?.followerOffsetsChanged(partition)
    }

    // MARK: Starting and ending an attempt

    private func schedulePoll() {
        let interval = state.obstacle == nil ? Self.pollInterval : Self.pollIntervalWithObstacle
        context.loop.scheduleTimer(at: context.loop.now + interval) {
            [weak self, weak partition] in
            guard let self, let partition, partition.rebuilder === self, !context.isClosed else {
                return
            }
            guard partition.rebuildCause != nil else { return partition.endRebuild() }
            startAttemptIfDue()
            resumeFetching()
            schedulePoll()
        }
    }

    func startAttemptIfDue() {
        let (manager, now) = (partition.replicaManager, context.loop.now)
        guard state.isAttemptDue(logEnd: partition.log.logEndOffset, now: now),
            let cause = partition.rebuildCause
        else { return }
        let previous = state.obstacle
        let mayStart =
            partition.lifecycle.mayStartRebuild(isLogDamaged: cause == .damage)
            && manager.rebuildAttempts < Self.concurrentAttemptsMax
            && manager.descriptors.mayOpenFiles()
        // A rebuild may have to wait, because only a limited number of rebuilds can run at a time. Report a long wait
        // as a problem.
        //
        // The exception is a follower that may merely have missed tombstones or transaction markers
        // (`.missedCompaction`). Its wait is not reported, because that follower can join the ISR in the meantime.
        let delay = mayStart || cause == .missedCompaction ? nil : state.attemptQueued(now: now)
        state.setObstacle(findObstacle(isStarting: true) ?? delay)
        if let obstacle = state.obstacle {
            if obstacle != previous { report(obstacle) }
            return
        }
        guard mayStart else { return }
        state.attemptStarted(now: now)
        reader = ReplicaReader(partition, replicaManager: manager)
        manager.rebuildAttempts += 1
        partition.copyFromLeader(for: self)
    }

    /// Checks whether the disk has space to rebuild the log. Returns `.noSpace` if the disk is too full, and nil
    /// otherwise.
    ///
    /// To start, a rebuild needs free space of twice the log's size. A running rebuild is aborted if the free space
    /// falls below half the log's size, so that space remains for producers.
    private func findObstacle(isStarting: Bool) -> LogRebuild.Obstacle? {
        let size = partition.log.size
        let bytes = (isStarting ? 2 * size : size / 2) + LogDirectoryHandle.freeBytesMin
        return partition.hasFreeBytes(bytes, in: partition.rebuildDirectory) ? nil : .noSpace
    }

    /// Aborts the attempt to rebuild this replica's log. The future log is discarded, and the replica keeps its current
    /// log.
    func fail(_ obstacle: LogRebuild.Obstacle) {
        guard reader != nil else { return }
        attemptEnded(failure: obstacle)
        report(obstacle)
        partition.abandonCopyFromLeader()
        resumeFetching()
    }

    /// Ends the current attempt to rebuild the log, and closes the attempt's connection. The attempt then no longer
    /// counts toward the limit on concurrent rebuilds. Does nothing if the attempt has already ended.
    func attemptEnded(failure: LogRebuild.Obstacle? = nil) {
        guard let ended = reader.take() else { return }
        partition.replicaManager.rebuildAttempts -= 1
        state.attemptEnded(failure: failure, now: context.loop.now)
        ended.close()
    }

    private func report(_ obstacle: LogRebuild.Obstacle) {
        partition.markUnrepairedByRebuild()
        context.node.log.write(
            .warn, "replicaRebuildPostponed", peer: partition.name.description,
            [
                "cause": obstacle.description,
                "effect": "The replica keeps its log, follows the leader and retries.",
            ])
    }

    // MARK: Reading the leader section

    /// Starts the next step of copying the leader's records into `future`. The step runs asynchronously, and schedules
    /// the following step when it has finished.
    ///
    /// - Returns: False if the rebuild needs no more records from the leader. In that case, no step is started.
    func continueLeaderSection(of future: FutureReplica) -> Bool {
        if let obstacle = findObstacle(isStarting: false) {
            fail(obstacle)
            return true
        }
        let log = partition.log
        let untrustedEnd = min(log.health.untrustedEnd, log.logEndOffset)
        guard state.replacement?.extendLeaderSection(to: untrustedEnd) != false else {
            fail(.failure("the log was damaged during the copy"))
            return true
        }
        let step = state.replacement?.nextStep(
            replacementEnd: future.log.logEndOffset, logEnd: log.logEndOffset, now: context.loop.now
        )
        let copy = LogCopyField(follower: context.nodeID, end: leaderSectionEnd)
        switch step {
        case .compareWithLeader:
            fetch(from: log.logEndOffset, .comparison(lastEpoch: log.latestEpoch ?? .none)) {
                $0.handleComparison($1, for: future)
            }
        case .read(let offset):
            fetch(from: offset, .replacement(copy)) { $0.handleRecords($1, for: future) }
        case .waitForLog: future.scheduleStep(after: Self.pollInterval)
        case .releaseLeader:
            // Notify the leader that this follower has finished copying the leader's log. The leader has paused the
            // removal of tombstones during the copy, and can now resume it. The signal is a fetch at `copy.end`, the
            // end of the copied range. Ignore the result: if the fetch fails, the leader resumes after a timeout.
            fetch(from: copy.end, .replacement(copy)) { _, _ in future.scheduleStep(after: .zero) }
        case .abandon: fail(.failure("the copy has made no progress for several minutes"))
        case .finish: return false
        case nil: preconditionFailure("a future replica must stop when its attempt ends")
        }
        return true
    }

    private typealias FetchResult = Result<ReplicaReader.Response, ReplicaReader.FetchFailure>

    /// Fetches from the leader, and calls `handle` with the result unless the rebuild attempt has ended in the
    /// meantime.
    private func fetch(
        from offset: Offset, _ purpose: ReplicaReader.Purpose,
        then handle: @escaping (ReplicaRebuilder, FetchResult) -> Void
    ) {
        reader?.fetch(from: offset, at: leadership.leader, for: purpose) {
            [weak self, weak reader] result in
            guard let self, let reader, self.reader === reader else { return }
            handle(self, result)
        }
    }

    private func handleComparison(_ result: FetchResult, for future: FutureReplica) {
        switch result {
        case .failure(let failure) where failure.isRetriable:
            future.scheduleStep(after: Self.readRetryBackoff)
        case .failure(let failure): fail(.failure("the leader returned \(failure.cause)"))
        case .success(let response):
            guard response.divergence == nil else { return truncate(after: response) }
            let (log, highWatermark) = (partition.log, response.highWatermark)
            state.replacement?.matchedLeader(
                highWatermark: highWatermark, logEnd: log.logEndOffset,
                isCompactedAboveHighWatermark: highWatermark < log.logEndOffset
                    && log.isCompacted(from: max(highWatermark, log.logStartOffset)))
            leaderResponded(highWatermark: highWatermark)
            future.scheduleStep(after: .zero)
            partition.applyLeaderHighWatermark(highWatermark, logStart: response.logStartOffset)
        }
    }

    /// Handles a response in which the leader reports a log divergence. This method stops the rebuild, and truncates
    /// the follower's current log at the divergence.
    ///
    /// Normally the replica fetcher truncates a diverged log. However, that fetcher may be paused during the rebuild,
    /// so that the follower stays out of the ISR. A paused fetcher would not find the divergence.
    private func truncate(after response: ReplicaReader.Response) {
        partition.abandonCopyFromLeader()
        guard let divergence = response.divergence else { return }
        do throws(LogError) {
            try partition.truncate(
                after: divergence, leaderStart: response.logStartOffset, from: leadership)
        } catch {
            partition.storageFailed(error)
        }
    }

    private func handleRecords(_ result: FetchResult, for future: FutureReplica) {
        switch result {
        case .failure(let failure) where failure.isRetriable || failure.error == .offsetOutOfRange:
            state.replacement?.readFailed()
            future.scheduleStep(after: failure.isRetriable ? Self.readRetryBackoff : .zero)
        case .failure(let failure): fail(.failure("the leader returned \(failure.cause)"))
        case .success(let response):
            leaderResponded(highWatermark: response.highWatermark)
            // An Apache Kafka leader returns only committed records for a rebuild. If the next records are not
            // committed yet, give up instead of waiting. The wait could last forever, because the leader may need this
            // follower in the ISR before it can commit.
            if response.records.isEmpty, response.highWatermark <= future.log.logEndOffset {
                return fail(
                    .failure("the leader has not committed the records that the copy needs"))
            }
            guard let end = future.appendFromLeader(response, below: leaderSectionEnd)
            else { return }
            state.replacement?.copied(
                upTo: end, highWatermark: response.highWatermark, now: context.loop.now)
        }
    }
}

extension LogRebuild.Obstacle {
    var description: String {
        switch self {
        case .noSpace: "the log directory has no space for a second copy of the log"
        case .busy: "the copy waits for a move, for other copies or for file descriptors"
        case .failure(let cause): cause
        }
    }
}
