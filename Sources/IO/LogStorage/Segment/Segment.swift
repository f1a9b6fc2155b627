internal import Bytes
internal import LogDirectories
internal import LogIntegrity
internal import Model
internal import Ports
internal import ProducerState
internal import Records

/// A log segment: a `.log` file of record batches with its indexes (Kafka's `LogSegment`).
///
/// A segment is *active* while it is the last one of its log, and *sealed* after the log rolls. Recovery and truncation
/// can make it active again. Its files are created by the first append (or `create`), so an unused log takes no disk
/// space.
///
/// Invariants:
///
/// - `size` is the valid length. Bytes beyond it remain from a failed write and are truncated before the next write.
/// - Only the active segment can have a tail. The file has the bytes below `writtenSize`, and the tail has the rest.
/// - Index entries point to batches below `size`.
/// - Batch offsets are in `baseOffset ..< nextOffset`, and fit 31 bits relative to `baseOffset`.
final class Segment {
    let baseOffset: Offset
    let directory: String
    let fileSystem: any FileSystem

    /// The total size in bytes of the segment's valid batches, including the tail.
    var size = 0
    /// The size of the segment file when this process loaded the log. The bytes up to this size must be verified
    /// against their checksums even if they are in the page cache. Another program may have changed these bytes, or may
    /// have loaded them into the page cache from a damaged disk.
    var inheritedSize = 0
    /// The offset after the last batch. For a sealed segment, the base offset of the next segment.
    var nextOffset: Offset
    /// The offset after this segment's last batch. In a sealed segment, an offset gap can follow this offset.
    var recordsEnd: Offset
    /// The producer state at `baseOffset` if the segment is a placeholder for missing records, and nil otherwise.
    var producersBeforeLoss: ProducerStateTable?
    /// The largest timestamp of any batch in the segment, or -1 if the segment is empty.
    var maxTimestamp = Timestamp.none
    var offsetOfMaxTimestamp: Offset
    /// The part of the segment file that may have a timestamp above `maxTimestamp` (`TimestampCheck`).
    var uncheckedTimestamps = 0..<0

    var offsetIndex: OffsetIndex
    var timeIndex: TimeIndex
    var transactionIndex: TransactionIndex
    var bytesSinceIndexEntry = 0

    /// The time at which the segment was created or opened. Time-based rolling uses it if records have no timestamps.
    let createdAt: Timestamp
    /// The largest timestamp of the first batch, once known.
    var firstTimestamp: Timestamp?

    /// The segment's spans, which are stored in the manifest.
    var spans: SegmentSpans
    /// The spans that have passed their integrity check and need no second check. Each span is identified by its start
    /// position in the segment file.
    ///
    /// The check happens when a sparse span is first read. It compares the span's digest with the digest in the
    /// manifest.
    var verifiedSpans: Set<Int> = []
    /// The corrupt ranges that recovery or the scrubber has found, in ascending order.
    var damage: [SegmentDamage] = []
    var recents = RecentBatchPositions()
    var hints = ReadPositionCache()
    /// The segment's tail, or nil if all batches have been written to the segment file.
    var buffered: BufferedTail?

    /// Whether the segment's `.log` file has been created.
    private(set) var isOnDisk: Bool
    private var openFile: (any File)?
    /// The number of bytes of disk space that are preallocated for the segment file, or `.max` after
    /// `endPreallocation`.
    private var reserved = 0
    /// True if a failed write left bytes beyond `size`.
    private var hasPartialWrite = false

    /// Creates the in-memory segment without any I/O. With `isOnDisk`, the caller then loads the existing files with
    /// `openSealed`, `openLast` or `resume`.
    init(
        at baseOffset: Offset, in directory: String, on fileSystem: any FileSystem,
        isOnDisk: Bool, hasTransactionIndex: Bool = false, now: Timestamp
    ) {
        let stem = PathName.join(directory, SegmentFileName.stem(at: baseOffset))
        self.baseOffset = baseOffset
        self.directory = directory
        self.fileSystem = fileSystem
        self.isOnDisk = isOnDisk
        nextOffset = baseOffset
        recordsEnd = baseOffset
        offsetOfMaxTimestamp = baseOffset
        createdAt = now
        spans = SegmentSpans(in: baseOffset)
        offsetIndex = OffsetIndex(
            baseOffset: baseOffset, path: stem + SegmentFileKind.offsetIndex.rawValue,
            on: fileSystem)
        timeIndex = TimeIndex(
            baseOffset: baseOffset, path: stem + SegmentFileKind.timeIndex.rawValue, on: fileSystem)
        transactionIndex = TransactionIndex(
            path: stem + SegmentFileKind.transactionIndex.rawValue, on: fileSystem,
            isNew: !hasTransactionIndex)
    }

    func path(_ kind: SegmentFileKind) -> String {
        PathName.join(directory, SegmentFileName(baseOffset, kind).description)
    }

    /// Returns the segment's contents as a file. If the segment has a tail, the result is a read-only view that
    /// includes the tail.
    func file() throws(LogError) -> any File {
        if let buffered { return buffered.snapshot }
        return try fileWithoutTail()
    }

    /// Returns the segment's `.log` file, and opens the file if it is not open yet. Unlike the result of `file()`, this
    /// file lacks the tail.
    func fileWithoutTail() throws(LogError) -> any File {
        if let openFile { return openFile }
        let path = path(.log)
        let file = try onDisk { () throws(FileError) in try fileSystem.open(path, .readWrite) }
        file.trackUnverifiedReads()
        if inheritedSize > 0 {
            (file as? any PageCachedFile)?.markCachedBytesUnverified(below: Int64(inheritedSize))
        }
        openFile = file
        return file
    }

    /// The `.log` file if it is open. Any unsynced bytes were written through this descriptor.
    var openLogFile: (any File)? { openFile }

    /// Creates the `.log` file. The directory must exist, and the caller must sync it.
    func create() throws(LogError) {
        guard !isOnDisk else { return }
        let path = path(.log)
        let file = try onDisk { () throws(FileError) in try fileSystem.open(path, .replace) }
        file.trackUnverifiedReads()
        openFile = file
        isOnDisk = true
    }

    /// Creates a sealed segment for newly written files from the metadata that their writer collected.
    convenience init(
        _ segmentInfo: SealedSegmentInfo, in directory: String, on fileSystem: any FileSystem,
        now: Timestamp
    ) {
        self.init(
            at: segmentInfo.baseOffset, in: directory, on: fileSystem, isOnDisk: true, now: now)
        size = segmentInfo.size
        spans = segmentInfo.spans
        nextOffset = segmentInfo.nextOffset
        recordsEnd = segmentInfo.spans.end.offset
        maxTimestamp = segmentInfo.maxTimestamp
        offsetOfMaxTimestamp = segmentInfo.offsetOfMaxTimestamp
        firstTimestamp = segmentInfo.firstTimestamp
        offsetIndex.adopt(count: segmentInfo.offsetEntries, last: segmentInfo.lastOffsetEntry)
        timeIndex.adopt(count: segmentInfo.timeEntries, last: segmentInfo.lastTimeEntry)
        transactionIndex.adopt(segmentInfo.aborted)
    }

    // MARK: Appending

    /// Appends record batches to the segment and updates the indexes. `bytes` contains the encoded batches, and
    /// `batches` contains their headers in the same order. The caller must have checked the offsets and the size limit.
    /// If the write fails, the segment gets none of the batches, and the method tries to truncate any partial data.
    ///
    /// - Parameter budget: The memory budget for the tail, or nil if the batches must be written to the file at once.
    func append(
        _ bytes: SharedBytes, _ batches: ArraySlice<RecordBatchHeader>,
        settings: LogConfiguration, bufferingIn budget: TailBudget?
    ) throws(LogError) {
        precondition(isOnDisk, "the segment file must be created before an append")
        let file = try fileWithoutTail()
        if hasPartialWrite { try removePartialWrite(file) }
        let isBuffered = budget.map { buffer(bytes, for: file, in: $0) } == true
        // Preallocate disk blocks to make later syncs faster.
        //
        // If this append only adds its batches to the tail, preallocation would add blocking disk I/O to the append. In
        // that case, preallocate only if the topic config `preallocate` is true.
        if settings.reservesAhead, !isBuffered || settings.preallocates {
            reserve(file, upTo: size + bytes.count, settings)
        }
        if !isBuffered {
            try writeTail()
            do throws(FileError) {
                try file.write([bytes], at: Int64(size))
            } catch {
                undoWrite(file)
                throw .file(error)
            }
        }
        for batch in batches {
            spans.append(batch)
            updateIndexes(for: batch, settings.indexIntervalBytes)
        }
    }

    /// Truncates the partial data of a failed write. If that fails too, the next append retries and reports the error.
    private func undoWrite(_ file: any File) {
        do throws(FileError) {
            try file.truncate(to: Int64(size))
            hasPartialWrite = false
        } catch {
            hasPartialWrite = true
        }
    }

    /// Retries truncating the partial data of a failed write. Throws `partialWrite` if that fails.
    private func removePartialWrite(_ file: any File) throws(LogError) {
        do throws(FileError) {
            try file.truncate(to: Int64(size))
            hasPartialWrite = false
        } catch {
            throw .partialWrite(path: file.path)
        }
    }

    /// Updates the indexes, the largest timestamp and the size for a batch located at position `size`.
    func updateIndexes(for batch: RecordBatchHeader, _ indexIntervalBytes: Int) {
        precondition(batch.baseOffset >= nextOffset, "batch offsets must ascend")
        precondition(
            batch.lastOffset - baseOffset <= Int64(Int32.max), "relative offsets must fit 31 bits")
        updateMaxTimestamp(of: batch)
        if size == 0 { firstTimestamp = batch.maxTimestamp }
        if bytesSinceIndexEntry > indexIntervalBytes {
            offsetIndex.append(offset: batch.lastOffset, position: size)
            timeIndex.append(maxTimestamp, offset: offsetOfMaxTimestamp)
            bytesSinceIndexEntry = 0
        }
        if size == 0 || batch.baseOffset > nextOffset { recents.record(batch.baseOffset, at: size) }
        size += batch.sizeInBytes
        bytesSinceIndexEntry += batch.sizeInBytes
        nextOffset = batch.nextOffset
        recordsEnd = nextOffset
        recents.record(nextOffset, at: size)
    }

    func updateMaxTimestamp(of batch: RecordBatchHeader) {
        guard batch.maxTimestamp > maxTimestamp else { return }
        maxTimestamp = batch.maxTimestamp
        offsetOfMaxTimestamp = batch.lastOffset
    }

    /// Preallocates disk blocks ahead of appends. Failures are ignored, because the write itself reports a full disk.
    private func reserve(_ file: any File, upTo end: Int, _ settings: LogConfiguration) {
        guard end > reserved, settings.preallocates || end >= LogLimits.reserveFrom else { return }
        let step =
            settings.preallocates ? settings.segmentBytes : min(end, LogLimits.reserveStepMax)
        let target = min(max(settings.segmentBytes, end), end + step)
        do throws(FileError) {
            try file.preallocate(upTo: Int64(target))
            reserved = target
        } catch {
            // A failed call can leave some of the blocks allocated.
            reserved = target
        }
    }

    /// Frees the preallocated disk space, even if it was allocated before a restart, and preallocates no more for this
    /// segment. Does nothing while the segment has a tail, because writing the tail may need that space.
    func endPreallocation() throws(LogError) {
        guard size >= LogLimits.reserveFrom, reserved != .max, buffered == nil else { return }
        try truncateFile(to: size)
        reserved = .max
    }

    // MARK: Sealing and releasing

    /// Writes the tail and the indexes to their files, and frees the preallocated disk blocks. The time index gets an
    /// entry for the segment's largest timestamp.
    ///
    /// - Returns: The files that the caller must sync. Once they are synced, the segment can be opened without
    ///   recovery.
    func seal() throws(LogError) -> [any File] {
        guard isOnDisk else { return [] }
        try writeTail()
        let file = try file()
        timeIndex.append(maxTimestamp, offset: offsetOfMaxTimestamp)
        if hasPartialWrite { try removePartialWrite(file) }
        if reserved > size, reserved != .max {
            let end = Int64(size)
            try onDisk { () throws(FileError) in try file.truncate(to: end) }
        }
        reserved = 0
        recents.removeAll()
        var files = [file, try offsetIndex.seal(), try timeIndex.seal()]
        if let transactions = try transactionIndex.write() { files.append(transactions) }
        return files
    }

    /// Writes the buffered index entries to the index files once enough entries have accumulated.
    ///
    /// This method ignores a failed write, because the caller has already appended its batches and must not fail. The
    /// entries stay in memory, where lookups still find them, and the next call retries the write. If the writes keep
    /// failing, `seal` reports the error.
    ///
    /// - Returns: If `forSync` is true, the files that were written. The caller must sync these files. If `forSync` is
    ///   false, the list is empty.
    @discardableResult
    func writeIndexes(forSync: Bool = false) -> [any File] {
        guard offsetIndex.pendingCount >= LogLimits.pendingIndexEntries else { return [] }
        do throws(LogError) {
            if forSync { return [try offsetIndex.writeForSync(), try timeIndex.writeForSync()] }
            try offsetIndex.write()
            try timeIndex.write()
            return []
        } catch {
            return []
        }
    }

    /// Writes the index entries that recovery needs once the recovery point advances. Returns the files to sync.
    func writeForCheckpoint() throws(LogError) -> [any File] {
        guard isOnDisk else { return [] }
        var files: [any File] = []
        if let file = try transactionIndex.write() { files.append(file) }
        if let first = offsetIndex.firstPending, size - first.position >= LogLimits.snapshotInterval
        {
            // Recovery starts at an index entry on disk. For a short tail, rescanning is cheaper than syncing the
            // indexes.
            files.append(try offsetIndex.writeForSync())
            files.append(try timeIndex.writeForSync())
        }
        return files
    }

    /// Releases all file descriptors. Responses that are still being sent from the file keep it open.
    func release() {
        openFile = nil
        releaseIndexes()
    }

    /// Runs `body`, then closes the segment's files again if they were closed before. Code that iterates over all
    /// segments uses this to avoid accumulating file descriptors.
    func withTemporarilyOpenFiles<Found>(_ body: () throws(LogError) -> Found) throws(LogError)
        -> Found
    {
        let wasClosed = openFile == nil
        defer { if wasClosed { release() } }
        return try body()
    }

    func releaseIndexes() {
        offsetIndex.release()
        timeIndex.release()
        transactionIndex.release()
    }

    /// The kinds of file that the segment may have, for renaming or removal.
    var fileKinds: [SegmentFileKind] { [.log, .offsetIndex, .timeIndex, .transactionIndex] }

    /// Truncates the `.log` file to `size` bytes.
    func truncateFile(to size: Int) throws(LogError) {
        let file = try file()
        try onDisk { () throws(FileError) in try file.truncate(to: Int64(size)) }
        hasPartialWrite = false
        reserved = 0
        inheritedSize = min(inheritedSize, size)
    }
}
