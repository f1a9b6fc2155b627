internal import Bytes
internal import LogDirectories
internal import LogIntegrity
package import LogManager
package import LogStorage
internal import Model
internal import Ports
internal import Records
internal import Replication
internal import ServerCore

/// The log that a move or a rebuild writes beside a replica's current log, and the measurements of that copy. The
/// `LogReplacer` owns the future log, and the partition's `LogReplacement` has its state.
package final class FutureLog {
    /// The chunk size in bytes. The swap starts only when the copy lags by at most this much.
    static let chunkBytesMax = 1 << 20
    /// The period within which the lag must shrink. Otherwise the driver reports that the copy falls behind.
    private static let progressInterval = Duration.seconds(20)

    let partition: Partition
    /// The current log, which the future log replaces.
    let source: PartitionLog
    let sourceDirectory: LogDirectoryHandle
    package internal(set) var log: PartitionLog
    package let directory: LogDirectoryHandle
    let isRebuild: Bool
    let keepsIntactRecords: Bool
    /// The number of truncations of the source since the copy began. Each truncation invalidates the reads and the
    /// syncs in flight.
    private(set) var generation = 0
    /// True if a pause for a repair has been logged, and no chunk of the source has been copied since.
    var hasLoggedPause = false
    /// The path to which the swap has renamed the source, or nil if the source has no files.
    var retiredPath: String?
    /// The source's end offset when the copy began. The records below this offset may not be in the page cache.
    private let initialEnd: Offset
    /// The number of bytes that the previous sync before the swap has covered.
    private var lastSyncBytes = Int64.max
    /// The lag at the start of the current `progressInterval`, or nil if the next chunk starts an interval.
    private var lagSample: (lag: Int64, time: Instant)?

    /// Creates an empty future log, or continues the log that a previous process has `copied`.
    init(of partition: Partition, in directory: LogDirectoryHandle, resuming copied: PartitionLog?)
        throws(LogError)
    {
        (self.partition, self.directory) = (partition, directory)
        (source, sourceDirectory) = (partition.log, partition.directory)
        isRebuild = !partition.replacement.isMoving
        keepsIntactRecords = partition.replacement.keepsIntactRecords
        initialEnd = source.logEndOffset
        log = if let copied { copied } else { try Self.openLog(of: partition, in: directory) }
        applySettings()
        if copied != nil {
            if !isResumable { try restartAtSourceStart() }
        } else {
            try restartAtSourceStart()
            // Create the directory now, because a restart resumes the move only if it finds that directory.
            if source.isOnDisk { try log.createFiles() }
        }
    }

    private static func openLog(of partition: Partition, in directory: LogDirectoryHandle)
        throws(LogError) -> PartitionLog
    {
        let (name, context) = (partition.name, partition.context)
        let id = UUID.random { context.node.world.entropy.next() }
        // In the directory of the current log, Apache Kafka would replace that log with an incomplete `-future` log. A
        // future log in that directory therefore has the suffix `-delete` until it is complete.
        let path =
            directory === partition.directory
            ? "\(directory.path)/\(LogDirectoryName.deleted(name, id))"
            : directory.path(ofFuture: name, id)
        return try PartitionLog.open(
            name, topicID: partition.key.topicID, in: path, configuration: partition.settings.log,
            newID: LogIdentity(id), on: context.node.world.fileSystem, now: context.loop.wallTime)
    }

    /// True if the log of a previous process is an intact prefix of the source from the log start offset on.
    ///
    /// The source may have been compacted while the copy was not being updated. A power loss can drop different data
    /// from each log, and can undo a truncation. Two logs that have the same leader epoch at an offset are identical up
    /// to that offset (KIP-101).
    private var isResumable: Bool {
        guard partition.settings.cleaning == nil, !source.isCompacted(from: source.logStartOffset),
            !log.mayHaveOffsetGaps, log.health.isWhole,
            let epoch = log.latestEpoch, log.logStartOffset <= source.logStartOffset
        else { return false }
        let own = source.endOffset(of: epoch)
        return own.epoch == epoch && own.offset >= log.logEndOffset
    }

    /// Applies the topic config. A future log preallocates disk space only if the topic has `preallocate=true`.
    func applySettings() {
        log.configuration = partition.settings.log
        log.configuration.reservesAhead = partition.settings.log.preallocates
    }

    var now: Timestamp { partition.context.loop.wallTime }

    // MARK: Following the source

    /// The number of offsets by which the future log lags behind the source.
    package var lag: Int64 { max(0, source.logEndOffset - log.logEndOffset) }

    /// The next offset to copy from the source after the leader section.
    var next: Offset { max(log.logEndOffset, partition.replacement.leaderSectionEnd) }

    private func restartAtSourceStart() throws(LogError) {
        try log.truncateFully(andStartAt: source.logStartOffset, now: now)
    }

    /// Skips the records that the source has deleted, and adopts the source's remote segments before the first append.
    func followLogStart() throws(LogError) {
        if log.logEndOffset < source.logStartOffset { try restartAtSourceStart() }
        if log.size == 0, source.size > 0 { try log.inheritRemoteSegments(of: source) }
    }

    func followTruncation() throws(LogError) {
        generation += 1
        guard log.logEndOffset > source.logEndOffset else { return }
        _ = try log.truncate(to: source.logEndOffset, now: now)
    }

    func readChunk(_ offsets: Range<Offset>) throws(LogError) -> LogSlice {
        try source.read(
            from: offsets.lowerBound, upTo: offsets.upperBound, maxBytes: Self.chunkBytesMax,
            minOneBatch: true)
    }

    func append(fromSource bytes: SharedBytes) throws(LogError) {
        let starts = source.epochStarts(from: log.logEndOffset, upTo: source.logEndOffset)
        _ = try log.append(
            replicated: bytes, epochStarts: starts, sourceRemovalEnd: source.tombstoneRemovalEnd,
            now: now)
    }

    /// Appends the batches of another replica that begin below `end`.
    ///
    /// - Returns: The number of appended bytes, and the offset that the copy has reached, which is at most `end`. The
    ///   result is nil if the response has no batch.
    func append(_ response: ReplicaReader.Response, below end: Offset) throws(LogError)
        -> (size: Int, reached: Offset)?
    {
        var batches = RecordBatchSequence(response.records)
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
            replicated: response.records[0..<size], epochStarts: response.epochStarts,
            sourceRemovalEnd: response.tombstoneRemovalEnd, now: now)
        return reached.map { (size, $0) }
    }

    /// Adopts the state that the batches do not contain. The future log must have all records.
    func inheritState() throws(LogError) {
        if source.isOnDisk { try log.createFiles() }
        try log.inheritRemoteSegments(of: source)
        try log.inheritProducers(of: source, now: now)
        try log.inheritHealth(of: source, isRebuilt: isRebuild)
    }

    // MARK: Measuring the progress

    /// Returns true if the copy lacks at most one chunk of recently written records. The copy of a busy log is always a
    /// few records behind.
    func hasCaughtUp() throws(LogError) -> Bool {
        guard next >= min(initialEnd, source.logEndOffset) else { return false }
        return try source.bytes(from: next, upTo: source.logEndOffset) <= Int64(Self.chunkBytesMax)
    }

    /// Prepares a sync that runs while the partition still accepts appends, and so shortens the last sync, for which
    /// appends wait. Returns nil once these syncs no longer halve the unsynced bytes, because the unsynced bytes of a
    /// busy log never reach zero.
    func prepareEarlySync() throws(LogError) -> FlushRequest? {
        let unsynced = try log.bytes(from: log.durableOffset, upTo: log.logEndOffset)
        guard unsynced < lastSyncBytes / 2, let ticket = try log.prepareCheckpoint() else {
            return nil
        }
        (lastSyncBytes, lagSample) = (unsynced, nil)
        return ticket
    }

    /// Samples the lag, and returns true if a `progressInterval` has just ended in which the lag has not shrunk.
    func isFallingBehind(at time: Instant) -> Bool {
        let previous = lagSample ?? (lag, time)
        let hasEnded = time - previous.time >= Self.progressInterval
        lagSample = hasEnded ? (lag, time) : previous
        return hasEnded && lag >= previous.lag
    }
}
