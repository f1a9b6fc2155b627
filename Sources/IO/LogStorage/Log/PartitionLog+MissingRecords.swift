internal import Bytes
public import Model
internal import Ports
internal import ProducerState
internal import Records

/// An offset range whose records a log has lost, because segment files were deleted, emptied or shortened.
public struct MissingRecords: Hashable, Sendable {
    /// The missing offsets. The log start offset may lie within them.
    public let offsets: Range<Offset>
    /// The first offset of the oldest transaction whose marker may be among the missing records, or else the first
    /// missing offset. `read_committed` consumers must stop there.
    public let firstUndecidedOffset: Offset
    /// The path of the file that an operator creates to accept the loss.
    public let acceptancePath: String
}

/// Detection and replacement of missing records (decisions 0220 and 0221).
///
/// A placeholder segment without files stands for each range of missing offsets. Reads fail there, and the log start
/// offset stays below the range. A repair replaces the placeholder with a real segment.
extension PartitionLog {
    /// The missing records at or above the log start offset, in ascending order.
    public var missingRecords: [MissingRecords] {
        segments.filter { $0.isMissing && $0.nextOffset > logStartOffset }.map {
            MissingRecords(
                offsets: $0.offsets, firstUndecidedOffset: $0.firstUndecidedOffset,
                acceptancePath: SegmentMarker(.acceptedLoss, $0.offsets).path(in: directory))
        }
    }

    var hasMissingRecords: Bool { segments.contains(where: \.isMissing) }

    /// Returns true if an operator has accepted the loss of the missing records that start at `offset`.
    public func isLossAccepted(at offset: Offset) -> Bool {
        missingRecords.contains {
            $0.offsets.lowerBound == offset && fileSystem.exists($0.acceptancePath)
        }
    }

    /// Returns true if `segment` was synced up to `nextOffset` and ends earlier without a valid reason. The result is
    /// false for the metadata log, which Raft truncates at a gap.
    func lacksRecords(_ segment: Segment, below nextOffset: Offset) -> Bool {
        partition != .metadata && segment.recordsEnd < nextOffset
            && isSegmentSynced(upTo: nextOffset)
            && gaps.explainedEnd(from: segment.recordsEnd) < nextOffset
    }

    // MARK: Detection

    /// Determines where the batches of an unverified segment end, if they end before the next segment. Corrupt batches
    /// are left to the scrubber.
    func locateRecordsEnd(of segment: Segment, now: Timestamp) throws(LogError) {
        guard segment.recordsEnd < segment.nextOffset else { return }
        defer { segment.release() }
        let end = try segment.findRecordsEnd()
        segment.recordsEnd = end?.offset ?? segment.nextOffset
        guard let end, end.position < segment.size,
            lacksRecords(segment, below: segment.nextOffset)
        else { return }
        try removePartialBatch(end.position..<segment.size, of: segment, now: now)
    }

    /// Removes the remains of the batch in which a segment file was cut off.
    func removePartialBatch(_ bytes: Range<Int>, of segment: Segment, now: Timestamp)
        throws(LogError)
    {
        guard !bytes.isEmpty else { return }
        try keepForDiagnosis(bytes, of: segment, at: segment.recordsEnd, now: now)
        try segment.truncateFile(to: bytes.lowerBound)
        segment.size = bytes.lowerBound
        let file = try segment.file()
        try syncing { () throws(FileError) in try file.sync() }
    }

    /// Inserts the placeholders after the segments have been opened.
    func insertPlaceholders(logStart: Offset, now: Timestamp) throws(LogError) {
        let opened = segments
        if partition != .metadata, let first = syncedSegments?.lowerBound,
            max(first, logStart) < opened[0].baseOffset
        {
            let start = gaps.explainedEnd(from: first)
            if start < opened[0].baseOffset {
                try insertPlaceholder(start..<opened[0].baseOffset, at: 0, now: now)
            }
        }
        for segment in opened.dropLast() where lacksRecords(segment, below: segment.nextOffset) {
            try insertPlaceholder(after: segment, now: now)
        }
    }

    /// Ends `segment` at its last batch, and inserts a placeholder for its remaining offsets.
    ///
    /// - Parameter producers: The producer state at the end of the segment's batches, if the caller has it.
    func insertPlaceholder(
        after segment: Segment, producers: ProducerStateTable? = nil, now: Timestamp
    ) throws(LogError) {
        let (start, end) = (gaps.explainedEnd(from: segment.recordsEnd), segment.nextOffset)
        guard start < end else { return }
        guard start > segment.baseOffset else { return try replaceWithPlaceholder(segment, now) }
        try segment.shorten(to: start, configuration)
        let index = segmentIndex(for: segment.baseOffset) + 1
        try insertPlaceholder(start..<end, at: index, producers: producers, now: now)
    }

    private func replaceWithPlaceholder(_ segment: Segment, _ now: Timestamp) throws(LogError) {
        try removeFiles(of: segment)
        let index = segmentIndex(for: segment.baseOffset)
        segments.remove(at: index)
        try insertPlaceholder(segment.offsets, at: index, now: now)
    }

    private func insertPlaceholder(
        _ offsets: Range<Offset>, at index: Int, producers: ProducerStateTable? = nil,
        now: Timestamp
    ) throws(LogError) {
        if index > 0, segments[index - 1].isMissing {
            segments[index - 1].nextOffset = offsets.upperBound
            return
        }
        let placeholder = Segment(
            at: offsets.lowerBound, in: directory, on: fileSystem, isOnDisk: false, now: now)
        placeholder.nextOffset = offsets.upperBound
        // The placeholder must block reads even if its producer state cannot be read.
        placeholder.producersBeforeLoss = ProducerStateTable(expiration: .zero)
        segments.insert(placeholder, at: index)
        if let producers {
            placeholder.producersBeforeLoss = producers
        } else {
            placeholder.producersBeforeLoss = try producerState(before: placeholder, now: now)
        }
    }

    /// Detects that the newest segments were deleted. Call this before `syncedSegments` is limited to the opened log.
    ///
    /// - Throws: `missingRecords` for a log that is the only copy, even if the deleted segment may have been empty.
    func detectMissingEnd(logStart: Offset) throws(LogError) {
        let reached = max(logEndOffset, logStart)
        guard let end = syncedSegments?.upperBound, active.baseOffset < end, reached <= end else {
            return
        }
        if configuration.isOnlyCopy { throw .missingRecords(reached..<max(end, reached.next)) }
        // If recovery has truncated the log itself, its set-aside entry reports the records.
        if reached < end, recoveryReport.truncatedBytes == 0 { missingUpTo = end }
    }

    /// Inserts placeholders for the sealed segments whose files were deleted or shortened while the log was open.
    /// Returns true if it found such a segment. Blocks on disk I/O.
    ///
    /// - Throws: `.file` if the disk fails.
    public func detectLostSegments(now: Timestamp) throws(LogError) -> Bool {
        guard isOnDisk, partition != .metadata, fileSystem.exists(directory) else { return false }
        var isFound = false
        for segment in segments.dropLast() where segment.isOnDisk {
            let size = try segment.sizeAtPath()
            guard size ?? -1 < segment.size,
                size == nil || isSegmentSynced(upTo: segment.nextOffset)
            else { continue }
            isFound = true
            try endCleaning()
            if size != nil {
                try reopen(shortened: segment, now: now)
            } else if segment.size > 0 {
                try replaceWithPlaceholder(segment, now)
            } else {
                try onDisk { () throws(FileError) in
                    try fileSystem.open(segment.path(.log), .create).close()
                }
            }
        }
        return isFound
    }

    private func reopen(shortened old: Segment, now: Timestamp) throws(LogError) {
        old.release()
        let segment = Segment(
            at: old.baseOffset, in: directory, on: fileSystem, isOnDisk: true, now: now)
        try segment.openSealed(nextOffset: old.nextOffset, configuration)
        try locateRecordsEnd(of: segment, now: now)
        segments[segmentIndex(for: old.baseOffset)] = segment
        try insertPlaceholder(after: segment, now: now)
        try rebuildTransactionIndexes(now: now) { $0 === segment }
    }

    /// Throws `.file` if the active segment's file was deleted or shortened. Appends through an open descriptor would
    /// still succeed, but a restart would lose their records. Blocks on disk I/O.
    public func checkActiveSegmentFile() throws(LogError) {
        guard isOnDisk, active.isOnDisk, try active.sizeAtPath() ?? -1 < active.size else { return }
        let reason = "the file was deleted or shortened"
        throw .file(FileError(.failed, operation: "stat", path: active.path(.log), reason: reason))
    }

    /// Makes a follower fetch the log again from the first missing records that the producer state was replayed
    /// across. Without a later snapshot, the state of the log's transactions is unreliable.
    ///
    /// - Parameter limit: The highest offset from which the replay was allowed to start.
    func refetchIfTransactionsAreUnknown(snapshotLimit limit: Offset) throws(LogError) {
        let replayStart = snapshots.last { $0 <= limit } ?? .none
        guard let skipped = missingRecords.first(where: { $0.offsets.upperBound > replayStart }),
            producers?.sortedEntries.contains(where: {
                $0.coordinatorEpoch >= 0 || $0.transactionFirstOffset != nil
            }) == true
        else { return }
        try writeGapMarker(at: skipped.offsets.lowerBound)
        recoveryReport.hasLostSyncedData = true
    }

    // MARK: Replacement

    /// Returns the task that replaces `placeholder` with another replica's batches, or with batches without records.
    func repairTask(
        for placeholder: Segment, isCompacted: Bool, acceptsLoss: Bool, now: Timestamp
    ) throws(LogError) -> MissingRecordsRepairTask {
        var task = MissingRecordsRepairTask(
            placeholder, logStart: logStartOffset, isCompacted: isCompacted,
            epochs: epochs, configuration: configuration)
        guard acceptsLoss else { return task }
        let previous = segments.last { $0.baseOffset < placeholder.baseOffset && $0.size > 0 }
        try task.acceptLoss(
            stillOpen: try readSnapshot(placeholder.nextOffset, now)?.open ?? [],
            timestamp: max(previous?.maxTimestamp ?? .none, Timestamp(0)))
        return task
    }
}
