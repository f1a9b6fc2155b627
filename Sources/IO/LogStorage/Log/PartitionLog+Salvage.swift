internal import Bytes
public import Model
internal import Ports
internal import Records

/// The settings with which log recovery preserves the data that it finds corrupt.
public struct SalvagePolicy: Sendable {
    let store: SetAsideStore
    let highWatermark: Offset
    let repairsSegments: Bool

    /// - Parameters:
    ///   - store: receives every byte that recovery removes or changes, except for the remains of a torn write.
    ///   - highWatermark: the checkpointed high watermark.
    ///   - repairsSegments: true if recovery repairs batch headers and continues after a corrupt batch. The metadata
    ///     log passes false, because Raft does not allow gaps.
    public init(store: SetAsideStore, highWatermark: Offset = .zero, repairsSegments: Bool) {
        self.store = store
        self.highWatermark = highWatermark
        self.repairsSegments = repairsSegments
    }
}

/// Log recovery after a batch has failed verification (decision 0144). Recovery tries these steps in order:
///
/// 1. It repairs a flipped bit in the batch header, which loses nothing.
/// 2. If a torn write cannot explain the damage, it replaces the corrupt bytes with an empty batch that covers their
///    offsets, and keeps the following batches.
/// 3. It truncates the log.
extension PartitionLog {
    /// The state of a segment whose verification has stopped.
    struct VerificationFailure {
        let segment: Segment
        let repair: BatchHeaderRepair
        let history: LogCheckpointState
        let now: Timestamp
        /// True if a truncation may have left a checkpointed recovery point that is too high.
        let wasTruncated: Bool

        var search: BatchSearch { repair.search }
        var offset: Offset { repair.expectedOffset }
        var isSynced: Bool {
            history.wasCleanShutdown || offset < history.recoveryPoint && !wasTruncated
        }
    }

    /// The maximum number of repairs and gaps per log. Each of them makes recovery verify the segment again.
    private static let maxSalvageSteps = 64
    private static let gapMarkerPrefix = ".martlet_gap."

    private var canSalvage: Bool {
        salvagePolicy?.repairsSegments == true
            && recoveryReport.repairedHeaders.count + recoveryReport.skippedOffsets.count
                < Self.maxSalvageSteps
    }

    // MARK: Repairing a header

    /// Returns true if a header was repaired. The caller must then verify the segment again.
    func repairHeader(_ failure: VerificationFailure) throws(LogError) -> Bool {
        guard canSalvage, let patch = try failure.repair.patch() else { return false }
        let isPredecessor = patch.batch.lowerBound < failure.repair.position
        let offset =
            (isPredecessor ? failure.repair.preceding.last?.expectedOffset : nil) ?? failure.offset
        try apply(patch, at: offset, failure)
        return true
    }

    /// Returns true if a base offset or a leader epoch was repaired. The caller must then verify the segment again.
    ///
    /// - Parameter start: The position and the offset at which the verification of the segment began.
    func repairSequence(
        from start: (position: Int, offset: Offset), _ failure: VerificationFailure
    ) throws(LogError) -> Bool {
        guard canSalvage else { return false }
        let history = failure.history
        let repair = BatchSequenceRepair(
            search: failure.search, nextSegmentOffset: failure.repair.nextSegmentOffset,
            gaps: gaps, checkpointedEpochs: checkpointedEpochs,
            epochsExactBelow: failure.wasTruncated || history.allowsOffsetGaps
                ? .zero : history.recoveryPoint)
        guard let found = try repair.firstFinding(from: start.position, at: start.offset) else {
            return false
        }
        switch found.finding {
        case .corrupt(let patch):
            try apply(patch, at: found.offset, failure)
            return true
        case .unconfirmedGap:
            gaps.firstUnconfirmed = found.offset
            return false
        }
    }

    private func apply(
        _ patch: BatchHeaderRepair.Patch, at offset: Offset, _ failure: VerificationFailure
    ) throws(LogError) {
        try keepForDiagnosis(patch.batch, of: failure.segment, at: offset, now: failure.now)
        try patch.write(to: failure.search.file)
        recoveryReport.repairedHeaders.append(offset)
    }

    /// Sets aside a copy of the damaged `bytes` of the batch at `offset`.
    func keepForDiagnosis(
        _ bytes: Range<Int>, of segment: Segment, at offset: Offset, now: Timestamp
    ) throws(LogError) {
        do throws(LogError) {
            try setAside(
                tail(offset..<offset, copying: bytes, of: segment, moving: []), .noLoss, now)
        } catch {
            // The copy is only for diagnosis, so a full disk must not prevent the repair.
            guard error.isNoSpace else { throw error }
        }
    }

    // MARK: Skipping corrupt batches

    /// Returns true if corrupt bytes were replaced with an empty batch. The caller must then verify the segment again.
    func skipCorruptBytes(_ failure: VerificationFailure) throws(LogError) -> Bool {
        guard canSalvage, let policy = salvagePolicy, let gap = try gap(at: failure) else {
            return false
        }
        let isCorrupt = try !isTornWrite(failure, upTo: gap.bytes.upperBound) || failure.isSynced
        guard isCorrupt || failure.offset < policy.highWatermark else { return false }
        try setAside(
            tail(gap.offsets, copying: gap.bytes, of: failure.segment, moving: []), .committed,
            failure.now)
        try writeGapMarker(at: failure.offset)
        let epoch = failure.repair.preceding.last?.header.partitionLeaderEpoch ?? .none
        let empty = RecordBatchBuilder.emptyBatch(gap.offsets, epoch: epoch)
        try replace(gap.bytes, of: failure, with: empty)
        recoveryReport.skippedOffsets.append(gap.offsets)
        if isCorrupt { recoveryReport.hasRemovedCorruptRecords = true }
        return true
    }

    /// Returns the bytes and offsets up to the next valid batch, or nil if the log cannot continue after them.
    private func gap(
        at failure: VerificationFailure
    ) throws(LogError) -> (bytes: Range<Int>, offsets: Range<Offset>)? {
        let (repair, search) = (failure.repair, failure.search)
        guard repair.position < search.end else { return nil }
        let corrupt = try search.header(at: repair.position)
        // Without its marker, an aborted transaction could be read as committed.
        guard corrupt?.isControl != true else { return nil }
        var end: (position: Int, offset: Offset?) = (search.end, repair.nextSegmentOffset)
        if let corrupt, repair.position + corrupt.sizeInBytes == search.end {
            if end.offset == nil, try repair.hasFlippedRecordBit() {
                end.offset = corrupt.nextOffset
            }
        } else if let next = try search.nextBatch(
            after: repair.position, expected: failure.offset,
            minEpoch: repair.preceding.last?.header.partitionLeaderEpoch ?? .none)
        {
            end = (next.position, next.header.baseOffset)
        }
        guard let offset = end.offset, offset > failure.offset,
            offset <= repair.nextSegmentOffset ?? offset,
            offset - failure.segment.baseOffset <= Int64(Int32.max)
        else { return nil }
        return (repair.position..<end.position, failure.offset..<offset)
    }

    /// Returns true if a power failure can explain the failed batch: the file ends within the batch, or the bytes up to
    /// `end` include a part of a sector that was never written and therefore reads as zeros.
    private func isTornWrite(_ failure: VerificationFailure, upTo end: Int) throws(LogError) -> Bool
    {
        let (start, search) = (failure.repair.position, failure.search)
        guard let header = try search.headerBytes(at: start) else { return true }
        let length: Int32 = header.integer(at: RecordBatchHeader.FieldOffset.batchLength)
        let batchEnd = start + Int(length) + RecordBatchHeader.lengthPrefix
        if batchEnd > search.end, Offset(header.integer(at: 0)) >= failure.offset,
            header[RecordBatchHeader.FieldOffset.magic] == 2
        {
            return true
        }
        if try failure.repair.hasFlippedRecordBit() { return false }
        var position = start
        while position < end {
            let sectorEnd = min(end, (position / Self.sectorBytes + 1) * Self.sectorBytes)
            let partEnd =
                position > start && batchEnd > position ? min(batchEnd, sectorEnd) : sectorEnd
            let count = min(partEnd - position, RecordBatchHeader.probeSize)
            let part = try search.file.readExactly(at: Int64(position), count: count)
            if (0..<count).allSatisfy({ part[$0] == 0 }) { return true }
            position = sectorEnd
        }
        return false
    }

    /// Atomically replaces the segment file with a copy in which `replacement` takes the place of `range`.
    private func replace(
        _ range: Range<Int>, of failure: VerificationFailure, with replacement: SharedBytes
    ) throws(LogError) {
        let (source, path) = (failure.search.file, failure.segment.path(.log))
        let temporary = path + SegmentRewriter.cleanedSuffix
        let target = try onDisk { () throws(FileError) in try fileSystem.open(temporary, .replace) }
        defer { target.close() }
        var written: Int64 = 0
        func write(_ bytes: SharedBytes) throws(LogError) {
            try onDisk { () throws(FileError) in try target.write([bytes], at: written) }
            written += Int64(bytes.count)
        }
        func copy(_ range: Range<Int>) throws(LogError) {
            for start in stride(
                from: range.lowerBound, to: range.upperBound, by: LogLimits.scanWindow)
            {
                let count = min(LogLimits.scanWindow, range.upperBound - start)
                try write(try source.readExactly(at: Int64(start), count: count))
            }
        }
        try copy(0..<range.lowerBound)
        try write(replacement)
        try copy(range.upperBound..<failure.search.end)
        try syncing { () throws(FileError) in
            try target.sync()
            try fileSystem.rename(temporary, to: path)
        }
        try syncDirectory()
    }

    // MARK: Truncating

    /// Sets aside the bytes from the failed batch on, and the later segments, before recovery truncates them. The
    /// remains of a torn write are not kept if they contain no valid batch.
    func setAsideRemainder(_ failure: VerificationFailure) throws(LogError) {
        guard let policy = salvagePolicy else { return }
        let (start, search) = (failure.repair.position, failure.search)
        var later: [Segment] = []
        var end = try search.firstValidBatch(from: start).flatMap { position throws(LogError) in
            try search.chain(from: position).nextOffset
        }
        for segment in segments.drop(while: { $0 !== failure.segment }).dropFirst() {
            let file = try segment.file()
            defer { segment.release() }
            let size = Int(try file.sizeOnDisk())
            guard size > 0 else { continue }
            later.append(segment)
            end =
                try BatchSearch(file: file, end: size).chain(from: 0).nextOffset
                ?? segment.baseOffset
        }
        let isStale = try search.validHeader(at: start) != nil
        let isCorrupt = try !isTornWrite(failure, upTo: search.end) && !isStale
        guard end != nil || isCorrupt || failure.isSynced else { return }
        let wasCommitted =
            (failure.isSynced || failure.offset < policy.highWatermark) && !hasTruncationMarker
        // The offsets of a corrupt batch are unreliable, so the copy must not take the name of a later segment.
        let first = max(
            failure.segment.baseOffset,
            min(failure.offset, later.first.map { $0.baseOffset - 1 } ?? failure.offset))
        let remainder = tail(
            first..<max(first, end ?? first), copying: start..<search.end, of: failure.segment,
            moving: later)
        let destination = try setAside(
            remainder, isCorrupt || wasCommitted ? .committed : .possiblyCommitted, failure.now)
        for segment in later.reversed() { try moveLogFile(of: segment, to: destination) }
        if !later.isEmpty { try syncDestination(destination) }
        if isCorrupt { recoveryReport.hasRemovedCorruptRecords = true }
    }

    /// Creates a durable entry for `tail`, and returns the directory of its segment files.
    @discardableResult
    private func setAside(
        _ tail: LogTail?, _ impact: SetAsideImpact, _ now: Timestamp
    ) throws(LogError) -> String? {
        guard let tail, let policy = salvagePolicy else { return nil }
        // Logs are recovered in parallel with the same time, so the id includes a hash of the partition's name.
        let name = SharedBytes(utf8: partition.description)
        var entry = SetAsideEntry(
            .corruption, of: partition, topicID: topicID, offsets: tail.offsets, at: now,
            uniqueID: UInt64(name.crc32c(0..<name.count)) << 32
                | UInt64(recoveryReport.setAside.count))
        entry.impact = impact
        let task = SetAsideCopyTask(tail, as: entry, in: policy.store)
        try onDisk { () throws(FileError) in try task.run() }
        recoveryReport.setAside.append(entry)
        return task.destination
    }

    // MARK: The gap marker

    /// Returns the lowest offset in the names of the gap markers among `names`.
    static func gapOffset(in names: [String]) -> Offset? {
        names.filter { $0.hasPrefix(gapMarkerPrefix) }
            .compactMap { Int64($0.dropFirst(gapMarkerPrefix.count)) }.filter { $0 >= 0 }.min()
            .map { Offset($0) }
    }

    func writeGapMarker(at offset: Offset) throws(LogError) {
        guard offset < gapOffset ?? Offset(.max) else { return }
        let name = Self.gapMarkerPrefix + String(offset.rawValue)
        try onDisk { () throws(FileError) in try fileSystem.createMarkerFile(name, in: directory) }
        gapOffset = offset
    }

    /// Clears `gapOffset`, after the log was truncated there or because the replica leads with the gap. Blocks briefly
    /// on disk I/O.
    public func removeGapMarker() throws(LogError) {
        guard gapOffset != nil else { return }
        // A leader's batches define the partition, so an unconfirmed gap becomes valid.
        gaps.firstUnconfirmed = nil
        refreshMarkers()
        // A power failure must not undo the truncation once the marker is gone.
        try complete(prepareFlush())
        for entry in try onDisk({ () throws(FileError) in try fileSystem.list(directory) })
        where entry.name.hasPrefix(Self.gapMarkerPrefix) {
            try removeIfPresent(PathName.join(directory, entry.name))
        }
        try syncDirectory()
        gapOffset = nil
    }
}
