internal import Bytes
internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import Replication
internal import ServerCore
internal import Telemetry

/// The driver of a follower's `LogRebuild` in one leader epoch (decision 0507). Confined to the partition's event loop.
///
/// Each attempt builds a `FutureReplica` beside the replica's log. This class reads the leader section for that future
/// replica, which then copies the local section and swaps the logs. A failure discards only the future log.
final class ReplicaRebuilder {
    /// The limit on the replacements that one event loop builds at a time. Each replacement needs a connection, a
    /// response buffer and disk space. The other replicas wait.
    static let concurrentAttemptsMax = 4
    private static let pollInterval = Duration.milliseconds(50)
    private static let pollIntervalWithObstacle = Duration.seconds(1)
    private static let readRetryBackoff = Duration.milliseconds(200)

    private unowned let partition: Partition
    private let leadership: PartitionLeadership
    private var state: LogRebuild
    /// The client for the leader during an attempt, and nil between attempts.
    private var reader: ReplicaReader?
    /// True if the fetcher has left the partition out of its requests, and waits for a notification.
    private var isFetchDelayed = false
    private var context: ShardContext { partition.context }

    /// - Parameter isOutsideISR: See `LogRebuild.init`.
    init(_ partition: Partition, isOutsideISR: Bool) {
        self.partition = partition
        leadership = PartitionLeadership(
            leader: partition.assigned.leader, epoch: partition.assigned.leaderEpoch)
        state = LogRebuild(isOutsideISR: isOutsideISR)
        schedulePoll()
    }

    var obstacle: LogRebuild.Obstacle? { state.obstacle }
    var leaderSectionEnd: Offset { state.replacement?.leaderSectionEnd ?? .zero }

    /// Discards an incomplete replacement, and lets the follower fetch without a delay.
    func stop() {
        if reader != nil { partition.abandonCopyFromLeader() }
        resumeFetching()
    }

    // MARK: Following the leader

    /// Returns true if the follower may fetch now. Otherwise the fetcher receives a notification later.
    func admitFetch() -> Bool {
        // Look for an obstacle first, because the follower must not wait for a replacement that cannot be built.
        startAttemptIfDue()
        let assigned = partition.assigned
        let wanted = min(max(partition.settings.minInSync, 2), assigned.replicas.count)
        let lacksRecords =
            !assigned.inSyncReplicas.contains(context.nodeID)
            && [.damage, .unreliableRecords].contains(partition.rebuildCause)
        isFetchDelayed = !state.admitFetch(
            from: partition.log.logEndOffset, isNeededInISR: assigned.inSyncReplicas.count < wanted,
            lacksRecords: lacksRecords, now: context.loop.now)
        return !isFetchDelayed
    }

    func leaderResponded(highWatermark: Offset) {
        let logEnd = partition.log.logEndOffset
        state.leaderResponded(highWatermark: highWatermark, logEnd: logEnd, now: context.loop.now)
        if logEnd < highWatermark { resumeFetching() }
    }

    /// Records that the log is about to receive batches with offset gaps below `end`.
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
        // A follower that has only missed a compaction joins the ISR without waiting for its turn.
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

    /// Returns the condition that prevents an attempt. An attempt requires free space for twice the log's size, and
    /// ends when less than half the log's size is free, so that producers do not find the disk full.
    private func findObstacle(isStarting: Bool) -> LogRebuild.Obstacle? {
        let size = partition.log.size
        let bytes = (isStarting ? 2 * size : size / 2) + LogDirectoryHandle.freeBytesMin
        return partition.hasFreeBytes(bytes, in: partition.rebuildDirectory) ? nil : .noSpace
    }

    /// Ends the attempt and discards its replacement. The replica keeps its log.
    func fail(_ obstacle: LogRebuild.Obstacle) {
        guard reader != nil else { return }
        attemptEnded(failure: obstacle)
        report(obstacle)
        partition.abandonCopyFromLeader()
        resumeFetching()
    }

    /// Frees the resources of the attempt. Does nothing if the attempt has already ended.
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

    /// Performs the next step of the leader section, and resumes `future` afterwards. Returns false, without resuming
    /// `future`, if the leader section is complete.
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
            // Ignore the result, because the leader also stops retaining its tombstones after a timeout.
            fetch(from: copy.end, .replacement(copy)) { _, _ in future.scheduleStep(after: .zero) }
        case .abandon: fail(.failure("the copy has made no progress for several minutes"))
        case .finish: return false
        case nil: preconditionFailure("a future replica must stop when its attempt ends")
        }
        return true
    }

    private typealias FetchResult = Result<ReplicaReader.Response, ReplicaReader.FetchFailure>

    /// Fetches from the leader, and calls `handle` unless the attempt has ended in the meantime.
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

    /// Ends the attempt, and truncates the log. A follower that stays out of the ISR sends no fetch that could reveal
    /// the divergence.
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
            // A Kafka leader returns only committed records, and may need this follower in the ISR to commit them.
            if response.records.isEmpty, response.highWatermark <= future.log.logEndOffset {
                return fail(
                    .failure("the leader has not committed the records that the copy needs"))
            }
            guard let end = future.appendFromLeader(response.records, below: leaderSectionEnd)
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
