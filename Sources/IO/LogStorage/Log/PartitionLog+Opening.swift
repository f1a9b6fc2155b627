internal import Bytes
public import Model
public import Ports
internal import ProducerState
internal import Records

/// Log loading (Kafka's `LogLoader`): cleans up after interrupted operations, opens or recovers the segments, and then
/// rebuilds the leader epochs and the producer state.
extension PartitionLog {
    /// Opens the log in `directory`. If the directory does not exist, the first append creates it.
    ///
    /// Blocks on disk I/O. After an unclean shutdown, this method reads all batches above the recovery point.
    /// - Parameters:
    ///   - topicID: the topic id that `partition.metadata` must contain, or nil to accept the stored id.
    ///   - salvage: how recovery preserves corrupt data. Nil is for a copy whose records exist in another log.
    ///   - progress: called with the number of segments that remain to be opened or recovered.
    /// - Throws: `topicIDMismatch`, `oldFormat`, `midLogCorruption`, `missingRecords` or `.file`. Other corruption is
    ///   repaired and reported in `recoveryReport`.
    public static func open(
        _ partition: TopicPartition, topicID: TopicID?, in directory: String,
        configuration: LogConfiguration = LogConfiguration(),
        history: LogCheckpointState = LogCheckpointState(), salvage: SalvagePolicy? = nil,
        on fileSystem: any FileSystem, now: Timestamp, progress: ((Int) -> Void)? = nil
    ) throws(LogError) -> PartitionLog {
        let log = PartitionLog(
            partition, topicID: topicID, directory: directory, configuration: configuration,
            on: fileSystem, startingAt: .zero, state: .absent, now: now)
        log.recoveryPointWritten(history.recoveryPoint)
        log.cleanedUpTo = history.cleanedUpTo
        let entries: [DirectoryEntry]
        do throws(FileError) {
            entries = try fileSystem.list(directory)
        } catch {
            if error.kind == .notFound { return log }
            throw .file(error)
        }
        log.salvagePolicy = salvage
        log.openingProgress = progress
        defer { log.openingProgress = nil }
        let names = entries.filter { !$0.isDirectory }.map(\.name)
        try log.checkTopicID()
        try log.rejectLegacyFormat(names)
        try log.load(names, history, now)
        // Write the topic id now. Otherwise a recreated topic with the same name would adopt this directory.
        if topicID != nil { try log.ensureFilesExist() }
        // Startup opens thousands of logs, and after a crash each holds a file descriptor until it is synced.
        if fileSystem.descriptorPressure > .ample { try log.complete(log.prepareFlush()) }
        log.releaseFiles()
        return log
    }

    /// Throws `oldFormat` if the log starts with message format v0 or v1. Such messages can only be at the start of a
    /// log. This check runs before recovery, which would treat them as corruption.
    private func rejectLegacyFormat(_ names: [String]) throws(LogError) {
        let logs = names.compactMap { SegmentFileName($0) }.filter { $0.kind == .log }
        for name in logs.sorted(by: { $0.offset < $1.offset }) {
            let path = PathName.join(directory, name.description)
            let file = try onDisk { () throws(FileError) in try fileSystem.open(path, .read) }
            file.trackUnverifiedReads()
            guard try file.sizeOnDisk() > 0 else { continue }
            return try LegacyMessageDetector.rejectIfPresent(in: file, at: 0)
        }
    }

    private func checkTopicID() throws(LogError) {
        state = .present(hasMetadata: false)
        let file = PartitionMetadataFile(in: directory, on: fileSystem)
        do throws(LogError) {
            guard let found = try file.read() else { return }
            if let topicID, topicID != .zero, topicID != found {
                throw .topicIDMismatch(path: file.file.path, found: found, expected: topicID)
            }
            topicID = found
            state = .present(hasMetadata: true)
        } catch .corruptFile(let path, _) {
            // The caller has the topic id from the cluster metadata, so the file is rewritten.
            recoveryReport.repairedFiles.append(path)
        } catch {
            throw error
        }
    }

    private func load(
        _ names: [String], _ checkpoints: LogCheckpointState, _ now: Timestamp
    ) throws(LogError) {
        var history = checkpoints
        try loadLogStartMarker(names)
        history.logStartOffset = max(history.logStartOffset, markedLogStart ?? .zero)
        gaps = OffsetGaps(history, highWatermark: salvagePolicy?.highWatermark ?? .zero)
        try loadCompactedMarker(names)
        hasTieredMarker = names.contains(Self.tieredMarker)
        hasTruncationMarker = names.contains(Self.truncationMarker)
        gapOffset = Self.gapOffset(in: names)
        // The previous process may have stopped before it reported the loss.
        recoveryReport.hasRemovedCorruptRecords = gapOffset != nil
        try loadMarkers(names, wasUsedByKafka: history.wasUsedByKafka)
        let files = try removeLeftoverFiles(names)
        try loadEpochs()
        let bases = files.filter { $0.kind == .log }.map(\.offset).sorted()
        guard !bases.isEmpty else {
            try detectMissingEnd(logStart: history.logStartOffset)
            try limitSyncedSegments(below: .zero)
            try startEmpty(at: history.logStartOffset, now)
            return try forgetGaps(above: .zero)
        }
        segments = bases.map { base in
            Segment(
                at: base, in: directory, on: fileSystem, isOnDisk: true,
                hasTransactionIndex: files.contains(SegmentFileName(base, .transactionIndex)),
                now: now)
        }
        snapshots = files.filter { $0.kind == .producerSnapshot }.map(\.offset).sorted()
        let checkedFrom = try openSegmentsAndFindLosses(history, now)
        try rebuildEpochs()
        try initializeOffsets(history, now)
        cleanedUpTo = min(cleanedUpTo, logEndOffset)
        try loadProducers(upTo: min(checkedFrom ?? logEndOffset, logEndOffset), now: now)
        try checkStartSnapshot(now: now)
        try refetchIfTransactionsAreUnknown(snapshotLimit: checkedFrom ?? logEndOffset)
        // Replaying the producer state may have added entries to the transaction indexes of sealed segments.
        for segment in segments.dropLast() {
            if let file = try segment.transactionIndex.write() {
                flushState.addUnsyncedForCheckpoint(file)
            }
        }
        try forgetGaps(above: logEndOffset)
        gapOffset = [gapOffset, gaps.firstUnconfirmed].compactMap { $0 }.min()
        refreshMarkers()
    }

    /// Opens the segments, inserts placeholders for missing records and rebuilds damaged transaction indexes. Returns
    /// the offset from which the producer state must be replayed, or nil if any snapshot is valid.
    private func openSegmentsAndFindLosses(
        _ history: LogCheckpointState, _ now: Timestamp
    ) throws(LogError) -> Offset? {
        let incomplete = try incompleteTransactionIndexes()
        let checkedFrom = try openSegments(history, now: now)
        try detectMissingEnd(logStart: history.logStartOffset)
        try insertPlaceholders(logStart: history.logStartOffset, now: now)
        try limitSyncedSegments(from: segments[0].baseOffset)
        try limitSyncedSegments(below: active.baseOffset)
        // The replay must not cross missing records, so it cannot restore the earlier index entries that recovery
        // removed.
        let missingEnd = segments.last(where: \.isMissing)?.nextOffset ?? .zero
        try rebuildTransactionIndexes(now: now) { segment in
            incomplete.contains(segment.baseOffset)
                || segment.baseOffset < missingEnd && segment.nextOffset > checkedFrom ?? missingEnd
        }
        return checkedFrom.map { max($0, missingEnd) }
    }

    /// Initializes a log whose directory exists but contains no segment.
    private func startEmpty(at start: Offset, _ now: Timestamp) throws(LogError) {
        recoveryReport.hasLostSyncedData =
            maxCheckpointedRecoveryPoint > start && !hasTruncationMarker
            || missingUpTo != nil
        segments = [
            Segment(at: start, in: directory, on: fileSystem, isOnDisk: false, now: now)
        ]
        logStartOffset = start
        cleanedUpTo = min(cleanedUpTo, start)
        durableOffset = start
        recoveryPoint = start
        if epochs.truncateEnd(at: start) { flushState.epochsChanged += 1 }
        try removeSnapshots()
        producers?.truncateFully(at: start)
    }

    /// Sets the log start offset, the durable offset and the recovery point after the segments are loaded.
    private func initializeOffsets(_ history: LogCheckpointState, _ now: Timestamp) throws(LogError)
    {
        let wasTruncated = hasTruncationMarker && recoveryReport.truncatedBytes == 0
        recoveryReport.hasLostSyncedData =
            logEndOffset < history.recoveryPoint && !wasTruncated
            || recoveryReport.hasRemovedCorruptRecords || missingUpTo != nil
        logStartOffset = max(history.logStartOffset, segments[0].baseOffset)
        if logStartOffset > logEndOffset {
            // The log ends below its checkpointed start offset, so all remaining records count as deleted.
            try truncateFully(andStartAt: logStartOffset, now: now)
            return
        }
        try restoreRemoteStart(history)
        if recoveryReport.wasRecovered {
            durableOffset = min(max(history.recoveryPoint, logStartOffset), logEndOffset)
            flushState.isTruncationUnsynced = true
            flushState.directoryChanges += 1
            flushState.parentChanges += 1
            // A killed process may have written these segments without syncing them.
            for segment in segments.dropLast()
            where segment.nextOffset > durableOffset && segment.isOnDisk {
                try addToNextFlush([try segment.file()], of: segment)
            }
            // If it was killed before the first sync, `partition.metadata` may be unsynced too.
            if history.recoveryPoint == .zero, case .present(hasMetadata: true) = state {
                flushState.isTopicIDUnsynced = true
            }
            // Only a file name records the offset of an empty log, and a killed process may not have synced it.
            if size == 0 { durableOffset = min(history.recoveryPoint, logEndOffset) }
        } else {
            durableOffset = logEndOffset
        }
        recoveryPoint = durableOffset
        if epochs.truncateEnd(at: logEndOffset) { flushState.epochsChanged += 1 }
        if epochs.truncateStart(at: earliestOffset) { flushState.epochsChanged += 1 }
    }
}
