internal import Bytes
internal import LogDirectories
internal import LogIntegrity
internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import Replication
internal import ServerCore
internal import Telemetry

/// Starts the attempts of the rebuilds, and fetches the leader section of each future log.
extension LogReplacer {
    private typealias FetchResult = Result<ReplicaReader.Response, ReplicaReader.FetchFailure>

    private static let pollIntervalWithObstacle = Duration.seconds(1)

    // MARK: Starting an attempt

    /// Polls the partition until its rebuild has ended.
    func schedulePoll(of key: PartitionKey, after delay: Duration) {
        if let timer = pollTimers[key] { context.loop.cancelTimer(timer) }
        pollTimers[key] = context.loop.scheduleTimer(at: context.loop.now + delay) { [weak self] in
            self?.poll(key)
        }
    }

    private func poll(_ key: PartitionKey) {
        pollTimers[key] = nil
        guard !context.isClosed else { return }
        let partition = replicaManager.partitions[key]
        guard let partition, partition.replacement.needsRebuild, partition.follower != nil,
            let cause = partition.rebuildCause
        else {
            partition?.send { $0.rebuildEnded() }
            if pollTimers.isEmpty { connections.close() }
            return
        }
        startAttemptIfDue(of: partition, because: cause)
        let hasObstacle = partition.replacement.obstacle != nil
        // A follower that may not fetch must still learn when the leader has committed the damaged records.
        if hasObstacle, !partition.mayFetch { compareWithLeader(partition) { _ in } }
        schedulePoll(
            of: key,
            after: hasObstacle ? Self.pollIntervalWithObstacle : LogReplacement.pollInterval)
    }

    private func startAttemptIfDue(
        of partition: Partition, because cause: ReplicaHealth.RebuildCause
    ) {
        let (log, now) = (partition.log, context.loop.now)
        guard partition.replacement.isAttemptDue(logEnd: log.logEndOffset, now: now) else { return }
        // The swap would hide a lost segment before the check of the gaps has reported the loss.
        if cause == .missedCompaction, !log.health.unconfirmedGaps.isEmpty { return }
        let mayStart =
            partition.replacement.admitsAttempt(isLogDamaged: cause == .damage)
            && !partition.isTruncating
            && futureLogs.values.count(where: \.isRebuild) < concurrentAttemptsMax
            && replicaManager.descriptors.mayOpenFiles()
        let hasSpace = hasSpace(forRebuildOf: partition, isStarting: true)
        guard mayStart, hasSpace else {
            // A missed compaction does not keep a follower out of the ISR.
            let isQueued = !mayStart && cause != .missedCompaction
            return partition.send {
                $0.attemptDeferred(hasSpace: hasSpace, isQueued: isQueued, now: now)
            }
        }
        let keepsIntactRecords =
            partition.settings.cleaning == nil && !log.isCompacted(from: log.logStartOffset)
            && log.loss?.unreliableOffset == nil
        partition.send { $0.attemptStarted(keepsIntactRecords: keepsIntactRecords, now: now) }
    }

    /// To start, a rebuild needs free space of twice the log's size. A running rebuild is aborted if the free space
    /// falls below half the log's size, so that space remains for producers.
    ///
    /// A rebuild that has replaced a move only needs a target that is not full, as the move did.
    func hasSpace(forRebuildOf partition: Partition, isStarting: Bool) -> Bool {
        let target = futureLog(of: partition)?.directory ?? partition.directory
        guard target === partition.directory else { return !target.isFull }
        let size = partition.log.size
        let bytes = (isStarting ? 2 * size : size / 2) + LogDirectoryHandle.freeBytesMin
        do throws(FileError) {
            let free = try context.node.world.fileSystem.freeBytes(at: target.path)
            return !target.isFull && bytes <= free
        } catch {
            context.node.log.warn(
                "freeSpaceCheckFailed", ["directory": target.path, "cause": error])
            return false
        }
    }

    // MARK: Comparing with the leader

    /// Fetches from `replica`, or from the leader if `replica` is nil. Calls `handle` with the result, unless the
    /// leader epoch has changed in the meantime.
    private func fetch(
        _ partition: Partition, from offset: Offset, at replica: BrokerID? = nil,
        _ purpose: ReplicaReader.Purpose, then handle: @escaping (FetchResult) -> Void
    ) {
        guard let leadership = partition.followedLeadership else { return }
        let reader = ReplicaReader(partition, replicaManager: replicaManager, over: connections)
        reader.fetch(from: offset, at: replica ?? leadership.leader, for: purpose) { result in
            if partition.followedLeadership == leadership { handle(result) }
        }
    }

    /// Checks whether the log has diverged from the leader's log, and truncates it in that case. Otherwise, applies the
    /// leader's offsets. The replica fetcher normally does both, but it may be paused during a rebuild.
    private func compareWithLeader(
        _ partition: Partition, then handle: @escaping (FetchResult) -> Void
    ) {
        let (log, end) = (partition.log, partition.log.logEndOffset)
        let epoch = log.latestEpoch ?? .none
        fetch(partition, from: end, .comparison(lastEpoch: epoch)) { result in
            guard partition.log === log, let sender = partition.followedLeadership else { return }
            switch result {
            case .failure(let failure) where failure.error == .offsetOutOfRange:
                // The leader has deleted all records of this log, so a fetch acknowledges nothing uncommitted.
                partition.send { $0.leaderResponded(highWatermark: end) }
            case .failure: break
            case .success(let response) where response.divergence == nil:
                partition.send { $0.leaderResponded(highWatermark: response.highWatermark) }
                partition.applyLeaderHighWatermark(
                    response.highWatermark, logStart: response.logStartOffset)
            case .success(let response):
                partition.send { $0.attemptAbandoned() }
                guard let divergence = response.divergence, log.logEndOffset == end else { return }
                do throws(LogError) {
                    try partition.truncate(
                        after: divergence, leaderStart: response.logStartOffset, from: sender)
                } catch {
                    partition.storageFailed(error)
                }
            }
            handle(result)
        }
    }

    func compareWithLeader(for future: FutureLog) {
        let (partition, log) = (future.partition, future.source)
        compareWithLeader(partition) { [unowned self] result in
            guard owns(future) else { return }
            switch result {
            case .failure(let failure): fetchFailed(failure, for: future)
            case .success(let response):
                let highWatermark = response.highWatermark
                let isCompacted =
                    highWatermark < log.logEndOffset
                    && log.isCompacted(from: max(highWatermark, log.logStartOffset))
                partition.send {
                    $0.matchedLeader(
                        highWatermark: highWatermark, logEnd: log.logEndOffset,
                        isCompactedAboveHighWatermark: isCompacted)
                }
            }
        }
    }

    private func fetchFailed(_ failure: ReplicaReader.FetchFailure, for future: FutureLog) {
        guard failure.isRetriable else {
            return fail(future, .failure("the leader returned \(failure.cause)"))
        }
        future.partition.send { $0.fetchFailed(backsOff: true) }
    }

    // MARK: Filling the leader section

    /// Copies the first chunk of `offsets`, from the leader or from the intact part of the current log.
    func readLeaderSection(_ offsets: Range<Offset>, into future: FutureLog) {
        let (partition, offset) = (future.partition, offsets.lowerBound)
        var (end, others) = (offsets.upperBound, [BrokerID]())
        if future.keepsIntactRecords {
            let damage = future.source.health.firstUnreadableRange(
                from: offset, isReadCommitted: false, stopsAtGaps: true)
            guard let damage, damage.from <= offset else {
                partition.send {
                    $0.sectionCopied(upTo: offset, highWatermark: .zero, now: context.loop.now)
                }
                return copyChunk(offset..<(damage?.from ?? end), into: future)
            }
            end = min(end, damage.to)
            // A follower returns only committed records, and the committed records of all ISR members are the same.
            let state = partition.assigned
            others = state.inSyncReplicas.filter { $0 != context.nodeID && $0 != state.leader }
        }
        let copy = LogCopyField(follower: context.nodeID, end: offsets.upperBound)
        fetch(partition, from: offset, .replacement(copy)) { [unowned self, end, others] result in
            fallBack(after: result, to: others[...], partition, from: offset) { result in
                if self.owns(future) { self.handleRecords(result, offset..<end, future) }
            }
        }
    }

    /// Calls `handle` with the leader's `result`, unless the leader's records are damaged too and one of `followers`
    /// returns them.
    private func fallBack(
        after result: FetchResult, to followers: ArraySlice<BrokerID>, _ partition: Partition,
        from offset: Offset, then handle: @escaping (FetchResult) -> Void
    ) {
        guard case .failure(let failure) = result, let follower = followers.first,
            failure.error == .corruptMessage || failure.error == .kafkaStorageError
        else { return handle(result) }
        fetch(partition, from: offset, at: follower, .records) { [unowned self] other in
            if case .success(let response) = other, !response.records.isEmpty {
                return handle(other)
            }
            fallBack(
                after: result, to: followers.dropFirst(), partition, from: offset, then: handle)
        }
    }

    private func handleRecords(_ result: FetchResult, _ offsets: Range<Offset>, _ future: FutureLog)
    {
        let partition = future.partition
        switch result {
        case .failure(let failure) where failure.error == .offsetOutOfRange:
            partition.send { $0.fetchFailed(backsOff: false) }
        case .failure(let failure)
        where failure.error == .corruptMessage
            && future.source.health.damagedRanges.contains(where: {
                $0.offsets.contains(offsets.lowerBound)
            }):
            fail(future, .noIntactCopy)
        case .failure(let failure): fetchFailed(failure, for: future)
        case .success(let response):
            let highWatermark = response.highWatermark
            partition.send { $0.leaderResponded(highWatermark: highWatermark) }
            // An Apache Kafka leader returns only committed records for a rebuild. If the next records are not
            // committed yet, give up instead of waiting. The wait could last forever, because the leader may need this
            // follower in the ISR before it can commit.
            if response.records.isEmpty, highWatermark <= offsets.lowerBound {
                return fail(
                    future, .failure("the leader has not committed the records that the copy needs")
                )
            }
            withTargetLog(of: future) { () throws(LogError) in
                guard let (size, end) = try future.append(response, below: offsets.upperBound)
                else { return scheduleStep(of: future, after: LogReplacement.retryBackoff) }
                partition.send {
                    $0.sectionCopied(upTo: end, highWatermark: highWatermark, now: context.loop.now)
                }
                chunkAppended(size, to: future)
            }
        }
    }

    /// The result of the fetch does not matter. If the fetch fails, the leader resumes its removals after a timeout.
    func releaseLeader(at end: Offset, for future: FutureLog) {
        let copy = LogCopyField(follower: context.nodeID, end: end)
        fetch(future.partition, from: end, .replacement(copy)) { [unowned self] _ in
            scheduleStep(of: future, after: .zero)
        }
    }
}
