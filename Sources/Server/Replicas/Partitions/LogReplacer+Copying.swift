internal import Bytes
internal import Configuration
internal import Health
internal import LogDirectories
internal import LogIntegrity
internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import Replication
internal import ServerCore
internal import Telemetry

/// Copies the current log into the future log, like Kafka's `ReplicaAlterLogDirsThread`. A background thread of the
/// source directory reads the current log in chunks, and the event loop appends each chunk to the future log.
extension LogReplacer {
    private typealias Chunk = (bytes: SharedBytes, outcome: ReadCheck.Outcome)

    private func isCopying(_ future: FutureLog) -> Bool {
        owns(future) && !future.partition.replacement.isSwapping && !future.partition.isOffline
    }

    func scheduleStep(of future: FutureLog, after delay: Duration) {
        guard delay > .zero else {
            return LoopBound((self, future), on: context.loop).post { $0.0.step($0.1) }
        }
        context.loop.scheduleTimer(at: context.loop.now + delay) { self.step(future) }
    }

    /// Checks that the future log can grow, and then lets the state machine choose the next operation.
    func step(_ future: FutureLog) {
        guard isCopying(future) else { return }
        let (partition, source, log) = (future.partition, future.source, future.log)
        guard !future.directory.isFull else {
            return targetFailed(future, future.directory.noSpace)
        }
        // The future log would store an unconfirmed gap as a gap that compaction has left.
        if !future.isRebuild, let gap = source.health.unconfirmedGaps.first {
            return pause(future, at: gap)
        }
        withTargetLog(of: future) { () throws(LogError) in
            try future.followLogStart()
            if context.node.world.fileSystem.descriptorPressure > .ample {
                // The copy holds four open files per segment until its next checkpoint, and each chunk may roll a
                // segment.
                source.releaseFiles()
                if log.recoveryPoint < log.activeSegmentBaseOffset,
                    let ticket = try log.prepareCheckpoint()
                {
                    return sync(ticket, of: future)
                }
            }
            guard !future.isRebuild || hasSpace(forRebuildOf: partition, isStarting: false) else {
                return fail(future, .noSpace)
            }
            partition.send {
                $0.stepBegan(
                    futureLogEnd: log.logEndOffset, logEnd: source.logEndOffset,
                    untrustedEnd: min(source.health.untrustedEnd, source.logEndOffset),
                    now: context.loop.now)
            }
        }
    }

    // MARK: Chunks

    func continueCopy(into future: FutureLog) {
        guard let isCaughtUp = withSourceLog(of: future, future.hasCaughtUp) else { return }
        guard isCaughtUp else {
            return copyChunk(
                future.next..<max(future.next, future.source.logEndOffset), into: future)
        }
        withTargetLog(of: future) { () throws(LogError) in
            if let ticket = try future.prepareEarlySync() { return sync(ticket, of: future) }
            let isTruncating = future.partition.isTruncating
            future.partition.send { $0.caughtUp(isLogTruncating: isTruncating) }
        }
    }

    /// Copies the first chunk of `offsets` from the current log, and schedules the next step.
    func copyChunk(_ offsets: Range<Offset>, into future: FutureLog) {
        let read = withSourceLog(of: future) { () throws(LogError) in try future.readChunk(offsets)
        }
        guard let slice = read else { return }
        guard !slice.isEmpty else {
            return scheduleStep(of: future, after: LogReplacement.retryBackoff)
        }
        let (bound, began) = (LoopBound((self, future), on: context.loop), future.generation)
        let check = future.source.readCheck(for: slice)
        future.sourceDirectory.background.perform {
            let chunk = Result { () throws(LogError) -> Chunk in
                let bytes = try slice.load()
                return (bytes, check.verify(bytes))
            }
            bound.post { $0.0.handle(chunk, of: $0.1, readIn: began) }
        }
    }

    private func handle(
        _ chunk: Result<Chunk, LogError>, of future: FutureLog, readIn generation: Int
    ) {
        guard isCopying(future) else { return }
        // If the current log was truncated during the read, the bytes may be stale.
        guard generation == future.generation else { return step(future) }
        switch chunk {
        case .failure(let error): sourceFailed(future, error)
        case .success((_, .corrupt(let offsets))): waitForRepair(future, of: offsets)
        case .success((let bytes, .valid)):
            withTargetLog(of: future) { () throws(LogError) in
                try future.append(fromSource: bytes)
                future.hasLoggedPause = false
                chunkAppended(bytes.count, to: future)
            }
        }
    }

    /// Reports a copy that cannot outrun the partition's writes, and schedules the next step.
    func chunkAppended(_ size: Int, to future: FutureLog) {
        if future.isFallingBehind(at: context.loop.now) {
            context.node.log.error(
                "futureLogFallsBehind",
                [
                    "partition": future.partition.name, "to": future.directory.path,
                    "lag": future.lag,
                    "cause":
                        "The partition grows faster than its move or rebuild can copy the records.",
                    "remedy": Remedy.raiseCopyThrottle,
                ])
        }
        throttle(future, after: size, copiedAt: context.loop.now)
    }

    /// Delays the next step after a chunk of `size` bytes to enforce `replica.alter.log.dirs.io.max.bytes.per.second`.
    /// A long wait reads the rate again every second, so that raising or removing the throttle ends the wait.
    private func throttle(_ future: FutureLog, after size: Int, copiedAt start: Instant) {
        guard isCopying(future) else { return }
        let rate = context.brokerSettings.int("replica.alter.log.dirs.io.max.bytes.per.second")
        guard rate < .max, rate > 0 else { return scheduleStep(of: future, after: .zero) }
        let now = context.loop.now
        let remaining = Duration.seconds(Double(size) / Double(rate)) - (now - start)
        guard remaining > .seconds(1) else { return scheduleStep(of: future, after: remaining) }
        context.loop.scheduleTimer(at: now + .seconds(1)) {
            self.throttle(future, after: size, copiedAt: start)
        }
    }

    /// Reports corrupt data in the current log to the scrubber, and retries the copy later. A rebuild then fetches the
    /// records from another replica, and a move is superseded by a rebuild.
    ///
    /// - Parameter offsets: The corrupt offsets, or nil if the read of the next offset has failed.
    func waitForRepair(_ future: FutureLog, of offsets: Range<Offset>? = nil) {
        let start = future.keepsIntactRecords ? future.log.logEndOffset : future.next
        let offsets = offsets ?? start..<start.next
        replicaManager.corruptionListener?.reportCorruption(in: future.partition.key, offsets)
        pause(future, at: offsets)
    }

    /// Retries the copy later, because the current log has corrupt records or an unconfirmed gap at `offsets`.
    private func pause(_ future: FutureLog, at offsets: Range<Offset>) {
        if !future.hasLoggedPause {
            context.node.log.warn(
                "replicaMoveAwaitsRepair",
                [
                    "partition": future.partition.name, "to": future.directory.path,
                    "from": offsets.lowerBound.rawValue,
                ])
        }
        future.hasLoggedPause = true
        scheduleStep(of: future, after: LogReplacement.retryBackoff)
    }

    // MARK: Completing the future log

    /// Copies the remaining records while appends wait. These records were written recently, so they are read on the
    /// event loop.
    func complete(_ future: FutureLog) {
        let source = future.source
        withTargetLog(of: future) { () throws(LogError) in
            while future.next < source.logEndOffset {
                let bytes = withSourceLog(of: future) { () throws(LogError) in
                    let slice = try future.readChunk(future.next..<source.logEndOffset)
                    precondition(!slice.isEmpty, "a read below the log end must return data")
                    return try slice.load()
                }
                guard let bytes else { return }
                try future.append(fromSource: bytes)
            }
            // The leader section may end before the log end offset if no local records follow it.
            guard future.log.logEndOffset == source.logEndOffset else {
                return fail(future, .failure("the copy and the log end at different offsets"))
            }
            try future.inheritState()
            try syncCompleteLog(future)
        }
    }

    private func syncCompleteLog(_ future: FutureLog) throws(LogError) {
        guard let ticket = try future.log.prepareCheckpoint() else {
            return try completeLogSynced(future)
        }
        sync(ticket, of: future)
    }

    /// Syncs the future log, and then continues the copy or the swap.
    private func sync(_ ticket: FlushRequest, of future: FutureLog) {
        let (bound, began) = (LoopBound((self, future), on: context.loop), future.generation)
        future.directory.flusher.sync([ticket], on: context.loop) { failure in
            let (driver, future) = bound.take()
            driver.synced(ticket, of: future, failure, begunIn: began)
        }
    }

    private func synced(
        _ ticket: FlushRequest, of future: FutureLog, _ failure: FileError?, begunIn generation: Int
    ) {
        guard owns(future), !future.partition.isOffline else { return }
        withTargetLog(of: future) { () throws(LogError) in
            if let failure { throw .file(failure.asSyncFailure) }
            guard generation == future.generation else { return step(future) }
            future.log.flushCompleted(ticket)
            if isCopying(future) { step(future) } else { try completeLogSynced(future) }
        }
    }

    private func completeLogSynced(_ future: FutureLog) throws(LogError) {
        let (partition, source, log) = (future.partition, future.source, future.log)
        // DeleteRecords may have advanced the log start offset during the sync. The future log must sync the new offset
        // before the swap. Otherwise the deleted records could reappear after a power loss.
        guard try !log.inheritStartOffset(of: source) else { return try syncCompleteLog(future) }
        let (end, sender) = (
            log.logEndOffset, future.isRebuild ? partition.followedLeadership : nil
        )
        let decision = partition.decideRemoval(
            of: source.logStartOffset..<source.logEndOffset,
            sender.map { .rebuilt($0, end: end) } ?? .moved(end: end))
        partition.send { $0.futureLogCompleted(decision) }
    }
}
