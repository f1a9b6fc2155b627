internal import Bytes
internal import Configuration
package import LogManager
package import LogStorage
internal import Model
internal import Ports
internal import Records
internal import Replication
internal import ServerCore
internal import Telemetry

/// The driver that writes a replica's future log, either to move the replica to another log directory (KIP-113) or to
/// rebuild the replica from the leader. Like Kafka's `ReplicaAlterLogDirsThread`, the driver copies the current log
/// into the future log. Once the future log has caught up, it replaces the current log. In a rebuild, the
/// `ReplicaRebuilder` first fills the beginning of the future log with the leader's batches.
///
/// A background thread of the source directory reads the current log in chunks, and the event loop appends each chunk
/// to the future log. The partition accepts no appends while the driver copies the last chunk, syncs the future log and
/// swaps the two logs. During that time, producers wait and fetchers retry.
///
/// If the target directory fills up, the driver deletes the future log to free space for other writes.
///
/// The partition's `ReplicaLifecycle` holds the state of the move or rebuild. Confined to the partition's event loop.
package final class FutureReplica {
    /// The chunk size in bytes. The swap starts only when the copy lags by at most this much.
    static let chunkBytesMax = 1 << 20
    static let retryBackoff = Duration.seconds(1)
    /// The period within which the lag must shrink. Otherwise the driver reports that the copy falls behind.
    private static let progressInterval = Duration.seconds(20)

    package let directory: LogDirectoryHandle
    package let log: PartitionLog
    private unowned let partition: Partition
    private let loop: any EventLoop
    /// The component that rebuilds this replica from the leader. The value is nil for a move between log directories,
    /// which copies only the local log.
    let rebuilder: ReplicaRebuilder?
    private var isStopped = false
    /// True while the future log waits for corrupt source data to be repaired.
    private var waitsForRepair = false
    /// Incremented when the source log changes in a way that invalidates a chunk in flight.
    private var generation = 0
    /// The source log's end offset when the copy began. The records below this offset may not be in the page cache.
    private let initialEnd: Offset
    /// The number of bytes that the previous sync before the swap has covered.
    private var lastSyncBytes = Int64.max
    /// The lag at the start of the current `progressInterval`, or nil if the next chunk starts an interval.
    private var lagSample: (lag: Int64, time: Instant)?

    init(
        _ log: PartitionLog, in directory: LogDirectoryHandle, of partition: Partition,
        for rebuilder: ReplicaRebuilder?
    ) {
        self.rebuilder = rebuilder
        self.log = log
        self.directory = directory
        self.partition = partition
        loop = partition.context.loop
        initialEnd = partition.log.logEndOffset
    }

    /// The number of offsets by which the future log lags behind the current log.
    package var lag: Int64 { max(0, partition.log.logEndOffset - log.logEndOffset) }

    package var isMove: Bool { directory !== partition.directory }

    /// True until the future log begins to replace the current log, or until this future replica is stopped.
    private var isCopying: Bool { !isStopped && !partition.lifecycle.isSwapping }

    func start() { step() }

    /// Stops copying to the future log. The results of operations in flight are ignored.
    func stop() {
        isStopped = true
        rebuilder?.attemptEnded()
    }

    /// Handles a truncation of the source log, or its restart at another offset.
    func sourceChanged() {
        // The local records that were to follow the section fetched from the leader may have been truncated.
        guard rebuilder == nil else { return partition.abandonCopyFromLeader() }
        generation += 1
        guard isCopying else { return }
        let source = partition.log
        withTargetLog { () throws(LogError) in
            if log.logEndOffset > source.logEndOffset {
                _ = try log.truncate(to: source.logEndOffset, now: loop.wallTime)
            }
        }
    }

    // MARK: Copying

    private func step() {
        guard isCopying, !partition.isOffline else { return }
        guard !directory.isFull else { return handleTargetFull() }
        let source = partition.log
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
            if rebuilder?.continueLeaderSection(of: self) == true { return }
            guard let isCaughtUp = withSourceLog(hasCaughtUp) else { return }
            guard !isCaughtUp else { return try syncOrBeginSwap() }
            guard let slice = withSourceLog(readChunk) else { return }
            guard !slice.isEmpty else { return scheduleStep(after: Self.retryBackoff) }
            copy(slice)
        }
    }

    /// The next offset to copy from the source log.
    private var next: Offset { max(log.logEndOffset, rebuilder?.leaderSectionEnd ?? .zero) }

    /// Returns true if the copy lacks at most one chunk of recently written records. The copy of a busy log is
    /// always a few records behind.
    private func hasCaughtUp() throws(LogError) -> Bool {
        let source = partition.log
        guard next >= min(initialEnd, source.logEndOffset) else { return false }
        return try source.bytes(from: next, upTo: source.logEndOffset) <= Int64(Self.chunkBytesMax)
    }

    private func readChunk() throws(LogError) -> LogSlice {
        try partition.log.read(
            from: next, upTo: partition.log.logEndOffset, maxBytes: Self.chunkBytesMax,
            minOneBatch: true)
    }

    private func copy(_ slice: LogSlice) {
        let (me, began) = (LoopBound(self, on: loop), generation)
        partition.directory.background.perform {
            let bytes: Result<SharedBytes, LogError>
            do throws(LogError) {
                bytes = .success(try slice.load())
            } catch {
                bytes = .failure(error)
            }
            me.post { $0.handleChunk(bytes, began) }
        }
    }

    private func handleChunk(_ bytes: Result<SharedBytes, LogError>, _ began: Int) {
        guard isCopying, !partition.isOffline else { return }
        // If the source log was truncated during the read, the bytes may be stale.
        guard began == generation else { return step() }
        switch bytes {
        case .failure(let error): sourceFailed(error)
        case .success(let bytes):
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
        if let sample = lagSample, loop.now - sample.time >= Self.progressInterval {
            if lag >= sample.lag { partition.reportGrowingLag(of: self) }
            lagSample = nil
        }
        lagSample = lagSample ?? (lag, loop.now)
        throttle(count, copiedAt: loop.now)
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
        loop.scheduleTimer(at: loop.now + .seconds(1)) { [weak self] in
            self?.throttle(count, copiedAt: start)
        }
    }

    func scheduleStep(after delay: Duration) {
        guard delay > .zero else {
            let me = LoopBound(self, on: loop)
            return me.post { $0.step() }
        }
        loop.scheduleTimer(at: loop.now + delay) { [weak self] in self?.step() }
    }

    // MARK: Fetching from the leader

    /// Appends batches from the leader to the future log, and schedules the next step of the copy. Ignores the batches
    /// that begin at or after `end`.
    ///
    /// - Returns: The offset that the copy has reached, which is at most `end`. The result is nil if the copy has made
    ///   no progress.
    func appendFromLeader(_ response: ReplicaReader.Response, below end: Offset) -> Offset? {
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
        let (me, began) = (LoopBound(self, on: loop), generation)
        directory.flusher.sync([ticket], on: loop) { failure in
            me.take().synced(ticket, failure, began)
        }
    }

    private func synced(_ ticket: FlushRequest, _ failure: FileError?, _ began: Int) {
        guard !isStopped, !partition.isOffline else { return }
        withTargetLog { () throws(LogError) in
            if let failure { throw .file(failure.asSyncFailure) }
            guard began == generation else { return step() }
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
            guard let slice = withSourceLog(readChunk) else { return }
            precondition(!slice.isEmpty, "a read below the log end must return data")
            guard let bytes = withSourceLog({ () throws(LogError) in try slice.load() }) else {
                return
            }
            try appendFromSource(bytes)
        }
        // The section fetched from the leader may end before the local log end offset if no local records follow it.
        guard log.logEndOffset == source.logEndOffset else {
            rebuilder?.fail(.failure("the leader's batches end before the local log"))
            return partition.abandonCopyFromLeader()
        }
        if source.isOnDisk { try log.createFiles() }
        try log.inheritRemoteSegments(of: source)
        try log.inheritProducers(of: source, now: loop.wallTime)
        try log.inheritHealth(of: source, isRebuilt: rebuilder != nil)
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
        let decision = partition.decideReplacement(by: self)
        guard decision.isPermitted else { return partition.discardReplacement() }
        let left = withSourceLog { () throws(LogError) in try partition.renameForSwap(with: self) }
        guard let left else { return }
        try partition.swapLog(for: self, leaving: left, decision)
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
        if error.isCorruption { return waitForRepair(error) }
        partition.storageFailed(error)
        // Retry reading the source log later, unless the error has taken its log directory offline. A full disk or a
        // missing segment does not take the directory offline.
        guard !partition.directory.isOffline else { return }
        scheduleStep(after: Self.retryBackoff)
    }

    /// Retries the copy later, after corrupt data was read from the source log. Corruption does not take a directory
    /// offline. The scrubber repairs the data from another replica.
    private func waitForRepair(_ error: LogError) {
        // If `rebuilder` is set, this follower is rebuilding its log. In that case, report a failure instead of waiting
        // for a repair. The follower will start over, and will then fetch the affected records from the leader.
        guard rebuilder == nil else {
            return partition.reportFailure(of: rebuilder, in: directory, error)
        }
        if !waitsForRepair {
            partition.context.node.log.warn(
                "replicaMoveAwaitsRepair",
                ["partition": partition.name, "to": directory.path, "cause": error])
        }
        waitsForRepair = true
        scheduleStep(after: Self.retryBackoff)
    }

    private func handleTargetFull() {
        partition.reportFailure(of: rebuilder, in: directory, directory.noSpace)
        partition.discardReplacement()
    }

    /// Runs `body`, which accesses the future log, and treats a failure as one of the target directory. The partition
    /// then stays in the source directory. A corrupt batch is not blamed on the target directory, because it came from
    /// the source log.
    private func withTargetLog(_ body: () throws(LogError) -> Void) {
        do throws(LogError) {
            try body()
        } catch {
            partition.unblockAppends()
            if error.isCorruption { return waitForRepair(error) }
            guard !error.isNoSpace else {
                directory.markFull()
                return handleTargetFull()
            }
            // Take the future log's directory offline, unless both of these conditions hold:
            // - The error is a resource shortage, such as too many open files.
            // - The future log belongs to a rebuild (`rebuilder` is set). Such a future log usually shares its log
            //   directory with the current log, so the current log would go offline too.
            if rebuilder == nil || !error.isResourceShortage {
                // Take the directory offline before calling `reportFailure`, so that the future log is not deleted. The
                // error may have interrupted the swap of the current log and the future log. In that case, the future
                // log may be the partition's only log at the next startup.
                partition.replicaManager.failDirectory(directory, error, partition.name)
            }
            partition.reportFailure(of: rebuilder, in: directory, error)
            stop()
        }
    }
}
