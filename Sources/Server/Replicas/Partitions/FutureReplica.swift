internal import Bytes
internal import Configuration
internal import Health
internal import LogDirectories
internal import LogIntegrity
internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import Records
internal import Replication
internal import ServerCore
internal import Telemetry

/// The driver that writes a replica's future log, either to move the replica to another log directory (KIP-113) or to
/// rebuild the replica from the leader. Like Kafka's `ReplicaAlterLogDirsThread`, the driver copies the current log
/// into the future log. Once the future log has caught up, it replaces the current log. In a rebuild, a
/// `LeaderSection` first fills the beginning of the future log.
///
/// A background thread of the source directory reads the current log in chunks, and the event loop appends each chunk
/// to the future log. The partition accepts no appends while the driver copies the last chunk, syncs the future log and
/// swaps the two logs. During that time, producers wait and fetchers retry.
///
/// If the target directory fills up, the driver deletes the future log to free space for other writes.
///
/// The partition's `ReplicaLifecycle` holds the state of the move or rebuild. The partition has no reference to the
/// driver, which only its pending step retains. Confined to the partition's event loop.
final class FutureReplica {
    /// A function that starts the next step of filling the leader section of a rebuild, and returns false once that
    /// section is complete. Each step ends with a call of `scheduleStep`, `copyChunk` or `appendFetched`.
    typealias LeaderSection = (FutureReplica) -> Bool

    /// The chunk size in bytes. The swap starts only when the copy lags by at most this much.
    static let chunkBytesMax = 1 << 20
    static let retryBackoff = Duration.seconds(1)
    /// The period within which the lag must shrink. Otherwise the driver reports that the copy falls behind.
    private static let progressInterval = Duration.seconds(20)

    private let future: FutureLog
    private let partition: Partition
    private let loop: any EventLoop
    /// The value is nil for a move between log directories, which copies only the local log.
    private let leaderSection: LeaderSection?
    /// True while the future log waits for the repair or the confirmation of source data.
    private var waitsForRepair = false
    /// The source log's end offset when the copy began. The records below this offset may not be in the page cache.
    private let initialEnd: Offset
    /// The number of bytes that the previous sync before the swap has covered.
    private var lastSyncBytes = Int64.max
    /// The lag at the start of the current `progressInterval`, or nil if the next chunk starts an interval.
    private var lagSample: (lag: Int64, time: Instant)?

    init(
        filling future: FutureLog, of partition: Partition, with leaderSection: LeaderSection? = nil
    ) {
        self.leaderSection = leaderSection
        self.future = future
        self.partition = partition
        loop = partition.context.loop
        initialEnd = partition.log.logEndOffset
    }

    var log: PartitionLog { future.log }
    private var directory: LogDirectoryHandle { future.directory }
    private var isRebuild: Bool { leaderSection != nil }

    /// True once the partition has discarded the future log or swapped it in. The driver then ignores the results of
    /// its operations in flight.
    var isStopped: Bool { partition.future !== future }

    /// True until the future log begins to replace the current log, or until the driver is stopped.
    private var isCopying: Bool { !isStopped && !partition.lifecycle.isSwapping }

    func start() { step() }

    // MARK: Copying

    private func step() {
        guard isCopying, !partition.isOffline else { return }
        guard !directory.isFull else { return targetFailed(directory.noSpace) }
        let source = partition.log
        // The future log would store an unconfirmed gap as a gap that compaction has left.
        if !isRebuild, let gap = source.health.unconfirmedGaps.first { return pause(at: gap) }
        withTargetLog { () throws(LogError) in
            if log.logEndOffset < source.logStartOffset {
                try log.truncateFully(andStartAt: source.logStartOffset, now: loop.wallTime)
            }
            if log.size == 0, source.size > 0 { try log.inheritRemoteSegments(of: source) }
            if partition.context.node.world.fileSystem.descriptorPressure > .ample {
                // The copy holds four open files per segment until its next checkpoint, and each chunk may roll a
                // segment.
                source.releaseFiles()
                if log.recoveryPoint < log.activeSegmentBaseOffset,
                    let ticket = try log.prepareCheckpoint()
                {
                    return sync(ticket)
                }
            }
            if leaderSection?(self) == true { return }
            guard let isCaughtUp = withSourceLog(hasCaughtUp) else { return }
            guard !isCaughtUp else { return try syncOrBeginSwap() }
            copyChunk(next..<max(next, source.logEndOffset))
        }
    }

    /// The next offset to copy from the source log.
    private var next: Offset {
        max(log.logEndOffset, partition.lifecycle.rebuild?.replacement?.leaderSectionEnd ?? .zero)
    }

    /// Returns true if the copy lacks at most one chunk of recently written records. The copy of a busy log is
    /// always a few records behind.
    private func hasCaughtUp() throws(LogError) -> Bool {
        let source = partition.log
        guard next >= min(initialEnd, source.logEndOffset) else { return false }
        return try source.bytes(from: next, upTo: source.logEndOffset) <= Int64(Self.chunkBytesMax)
    }

    private func readChunk(_ offsets: Range<Offset>) -> LogSlice? {
        withSourceLog { () throws(LogError) in
            try partition.log.read(
                from: offsets.lowerBound, upTo: offsets.upperBound, maxBytes: Self.chunkBytesMax,
                minOneBatch: true)
        }
    }

    /// Copies the first chunk of `offsets` from the source log, and schedules the next step.
    func copyChunk(_ offsets: Range<Offset>) {
        guard let slice = readChunk(offsets) else { return }
        guard !slice.isEmpty else { return scheduleStep(after: Self.retryBackoff) }
        let (me, began) = (LoopBound(self, on: loop), future.generation)
        let check = partition.log.readCheck(for: slice)
        partition.directory.background.perform {
            let chunk = Result { () throws(LogError) -> Chunk in
                let bytes = try slice.load()
                return (bytes, check.verify(bytes))
            }
            me.post { $0.handleChunk(chunk, began) }
        }
    }

    private typealias Chunk = (bytes: SharedBytes, outcome: ReadCheck.Outcome)

    private func handleChunk(_ chunk: Result<Chunk, LogError>, _ began: Int) {
        guard isCopying, !partition.isOffline else { return }
        // If the source log was truncated during the read, the bytes may be stale.
        guard began == future.generation else { return step() }
        switch chunk {
        case .failure(let error): sourceFailed(error)
        case .success((_, .corrupt(let offsets))): waitForRepair(of: offsets)
        case .success((let bytes, .valid)):
            withTargetLog { () throws(LogError) in
                try appendFromSource(bytes)
                waitsForRepair = false
                chunkAppended(bytes.count)
            }
        }
    }

    private func appendFromSource(_ bytes: SharedBytes) throws(LogError) {
        let source = partition.log
        let starts = source.epochStarts(from: log.logEndOffset, upTo: source.logEndOffset)
        _ = try log.append(
            replicated: bytes, epochStarts: starts, sourceRemovalEnd: source.tombstoneRemovalEnd,
            now: loop.wallTime)
    }

    /// Reports a copy that cannot outrun the partition's writes, and schedules the next step.
    private func chunkAppended(_ count: Int) {
        let lag = partition.futureLogLag
        if let sample = lagSample, loop.now - sample.time >= Self.progressInterval {
            if lag >= sample.lag { reportGrowingLag(lag) }
            lagSample = nil
        }
        lagSample = lagSample ?? (lag, loop.now)
        throttle(count, copiedAt: loop.now)
    }

    private func reportGrowingLag(_ lag: Int64) {
        partition.context.node.log.error(
            "futureLogFallsBehind",
            [
                "partition": partition.name, "to": directory.path, "lag": lag,
                "cause":
                    "The partition grows faster than its move or rebuild can copy the records.",
                "remedy": Remedy.raiseCopyThrottle,
            ])
    }

    /// Delays the next step after a chunk of `count` bytes to enforce `replica.alter.log.dirs.io.max.bytes.per.second`.
    /// A long wait reads the rate again every second, so that raising or removing the throttle ends the wait.
    private func throttle(_ count: Int, copiedAt start: Instant) {
        guard isCopying else { return }
        let rate = partition.context.brokerSettings.int(
            "replica.alter.log.dirs.io.max.bytes.per.second")
        guard rate < .max, rate > 0 else { return scheduleStep(after: .zero) }
        let remaining = Duration.seconds(Double(count) / Double(rate)) - (loop.now - start)
        guard remaining > .seconds(1) else { return scheduleStep(after: remaining) }
        loop.scheduleTimer(at: loop.now + .seconds(1)) { self.throttle(count, copiedAt: start) }
    }

    func scheduleStep(after delay: Duration) {
        guard delay > .zero else {
            let me = LoopBound(self, on: loop)
            return me.post { $0.step() }
        }
        loop.scheduleTimer(at: loop.now + delay) { self.step() }
    }

    // MARK: Fetching from other replicas

    /// Appends another replica's batches to the future log, and schedules the next step of the copy. Ignores the
    /// batches that begin at or after `end`.
    ///
    /// - Returns: The offset that the copy has reached, which is at most `end`. The result is nil if the copy has made
    ///   no progress.
    func appendFetched(_ response: ReplicaReader.Response, below end: Offset) -> Offset? {
        let bytes = response.records
        var copiedEnd: Offset?
        withTargetLog { () throws(LogError) in
            var batches = RecordBatchSequence(bytes)
            var (size, reached) = (0, Offset?.none)
            do throws(RecordBatchError) {
                while reached != end, let batch = try batches.next() {
                    if batch.baseOffset < end { size = batches.position }
                    reached = min(batch.nextOffset, end)
                }
            } catch {
                throw .corruptBatch(error)
            }
            _ = try log.append(
                replicated: bytes[0..<size], epochStarts: response.epochStarts,
                sourceRemovalEnd: response.tombstoneRemovalEnd, now: loop.wallTime)
            guard reached != nil else { return scheduleStep(after: Self.retryBackoff) }
            copiedEnd = reached
            chunkAppended(size)
        }
        return copiedEnd
    }

    // MARK: Swapping the logs

    /// Continues a copy that has caught up. Appends wait for the last sync of the future log, so earlier syncs run
    /// while the partition still accepts appends. These syncs end when they no longer halve the unsynced bytes, because
    /// the unsynced bytes of a busy log never reach zero.
    private func syncOrBeginSwap() throws(LogError) {
        let unsynced = try log.bytes(from: log.durableOffset, upTo: log.logEndOffset)
        guard unsynced < lastSyncBytes / 2, let ticket = try log.prepareCheckpoint() else {
            return try beginSwap()
        }
        (lastSyncBytes, lagSample) = (unsynced, nil)
        sync(ticket)
    }

    /// Syncs the future log, and then continues the copy or the swap.
    private func sync(_ ticket: FlushRequest) {
        let (me, began) = (LoopBound(self, on: loop), future.generation)
        directory.flusher.sync([ticket], on: loop) { failure in
            me.take().synced(ticket, failure, began)
        }
    }

    private func synced(_ ticket: FlushRequest, _ failure: FileError?, _ began: Int) {
        guard !isStopped, !partition.isOffline else { return }
        withTargetLog { () throws(LogError) in
            if let failure { throw .file(failure.asSyncFailure) }
            guard began == future.generation else { return step() }
            log.flushCompleted(ticket)
            if isCopying { step() } else { try finishSwap() }
        }
    }

    /// Blocks appends, and copies the remaining records.
    private func beginSwap() throws(LogError) {
        let source = partition.log
        // The remaining records were written recently, so they are read on the loop.
        guard partition.blockAppends() else { return scheduleStep(after: Self.retryBackoff) }
        while next < source.logEndOffset {
            guard let slice = readChunk(next..<source.logEndOffset) else { return }
            precondition(!slice.isEmpty, "a read below the log end must return data")
            guard let bytes = withSourceLog({ () throws(LogError) in try slice.load() }) else {
                return
            }
            try appendFromSource(bytes)
        }
        // The section fetched from the leader may end before the local log end offset if no local records follow it.
        guard log.logEndOffset == source.logEndOffset else {
            return partition.rebuildFailed(
                .failure("the leader's batches end before the local log"))
        }
        if source.isOnDisk { try log.createFiles() }
        try log.inheritRemoteSegments(of: source)
        try log.inheritProducers(of: source, now: loop.wallTime)
        try log.inheritHealth(of: source, isRebuilt: isRebuild)
        try syncAndFinishSwap()
    }

    private func syncAndFinishSwap() throws(LogError) {
        guard let ticket = try log.prepareCheckpoint() else { return try finishSwap() }
        sync(ticket)
    }

    /// Replaces the current log with the future log, which is complete and durable.
    private func finishSwap() throws(LogError) {
        // DeleteRecords may have advanced the log start offset during the sync. The future log must sync the new offset
        // before the swap. Otherwise the deleted records could reappear after a power loss.
        guard try !log.inheritStartOffset(of: partition.log) else { return try syncAndFinishSwap() }
        let decision = partition.decideReplacement(by: future)
        guard decision.isPermitted else { return partition.discardReplacement() }
        let left = withSourceLog { () throws(LogError) in try partition.renameForSwap(with: future)
        }
        guard let left else { return }
        try partition.swapLog(for: future, leaving: left, decision)
    }

    // MARK: Failures

    /// Runs `body`, which accesses the source log, and returns nil if it fails. The failure is not attributed to the
    /// target directory.
    private func withSourceLog<Read>(_ body: () throws(LogError) -> Read) -> Read? {
        do throws(LogError) {
            return try body()
        } catch {
            partition.unblockAppends()
            sourceFailed(error)
            return nil
        }
    }

    private func sourceFailed(_ error: LogError) {
        if error.isCorruption { return waitForRepair() }
        partition.storageFailed(error)
        // Retry reading the source log later, unless the error has taken its log directory offline. A full disk or a
        // missing segment does not take the directory offline.
        guard !partition.directory.isOffline else { return }
        scheduleStep(after: Self.retryBackoff)
    }

    /// Reports corrupt data in the source log to the scrubber, and retries the copy later. A rebuild then fetches the
    /// records from another replica, and a move is superseded by a rebuild.
    ///
    /// - Parameter offsets: The corrupt offsets, or nil if the read of the next offset has failed.
    private func waitForRepair(of offsets: Range<Offset>? = nil) {
        let keepsIntactRecords =
            partition.lifecycle.rebuild?.replacement?.keepsIntactRecords == true
        let start = keepsIntactRecords ? log.logEndOffset : next
        let offsets = offsets ?? start..<start.next
        partition.replicaManager.corruptionListener?.reportCorruption(in: partition.key, offsets)
        pause(at: offsets)
    }

    /// Retries the copy later, because the source log has corrupt records or an unconfirmed gap at `offsets`.
    private func pause(at offsets: Range<Offset>) {
        if !waitsForRepair {
            partition.context.node.log.warn(
                "replicaMoveAwaitsRepair",
                [
                    "partition": partition.name, "to": directory.path,
                    "from": offsets.lowerBound.rawValue,
                ])
        }
        waitsForRepair = true
        scheduleStep(after: Self.retryBackoff)
    }

    private func targetFailed(_ error: LogError) {
        partition.futureLogFailed(in: directory, error, isRebuild: isRebuild)
    }

    /// Runs `body`, which accesses the future log, and treats a failure as one of the target directory. A corrupt
    /// batch in a move came from the source log, so the move waits for the repair of that log.
    private func withTargetLog(_ body: () throws(LogError) -> Void) {
        do throws(LogError) {
            try body()
        } catch {
            partition.unblockAppends()
            if error.isCorruption, !isRebuild { waitForRepair() } else { targetFailed(error) }
        }
    }
}
