internal import Bytes
internal import LogDirectories
internal import LogIntegrity
internal import Model
internal import Ports
internal import Records

/// Opening a segment's files, either without verification or with batch-by-batch recovery.
extension Segment {
    /// Opens a sealed, durable segment without verifying its batches. Missing or corrupt offset and time indexes are
    /// rebuilt.
    func openSealed(
        nextOffset: Offset, _ settings: LogConfiguration
    ) throws(LogError) {
        let file = try file()
        size = try fileSize(file)
        self.nextOffset = nextOffset
        do throws(LogError) {
            try offsetIndex.load()
            try timeIndex.load()
            if let last = offsetIndex.last, last.position >= size || last.offset >= nextOffset {
                throw .corruptFile(
                    path: path(.offsetIndex),
                    reason: "the index points beyond the end of the segment")
            }
            try loadLargestTimestamp()
        } catch {
            guard Self.isIndexError(error) else { throw error }
            try rebuildIndexes(below: nextOffset, settings.indexIntervalBytes)
        }
        defer { release() }
        try truncateStaleTail(at: nextOffset)
        try beginTimestampCheck()
        self.nextOffset = nextOffset
    }

    /// Loads the transaction index. Returns false if it is corrupt or has an entry outside the segment.
    func loadTransactionIndex() throws(LogError) -> Bool {
        defer { transactionIndex.release() }
        do throws(LogError) {
            try transactionIndex.preload(for: baseOffset..<nextOffset)
            return true
        } catch {
            guard Self.isIndexError(error) else { throw error }
            return false
        }
    }

    /// Removes stale batches at or above `end`, the next segment's base offset. They remain if the log was truncated
    /// and rolled, and a power failure then lost the truncation. Stale batches always follow a batch that ends exactly
    /// at `end`. In any other case an offset is corrupt, which is left for the scrubber to detect.
    private func truncateStaleTail(at end: Offset) throws(LogError) {
        var scanner = BatchScanner(
            try file(), from: offsetIndex.last?.position ?? 0, to: size,
            window: LogLimits.headerWindow)
        var reached = baseOffset
        while let header = try scanner.header(), header.baseOffset < end {
            updateMaxTimestamp(of: header)
            reached = header.nextOffset
            scanner.skip(header)
        }
        recordsEnd = min(reached, end)
        guard scanner.position < size, scanner.batchError == nil, reached == end else { return }
        try truncateFile(to: scanner.position)
        size = scanner.position
    }

    /// Opens the active segment after a clean shutdown. Returns false if its files are inconsistent and need recovery.
    func openLast() throws(LogError) -> Bool {
        let file = try file()
        size = try fileSize(file)
        do throws(LogError) {
            try offsetIndex.loadChecked()
            try timeIndex.loadChecked()
            guard offsetIndex.last?.position ?? 0 <= size, try recoverTailState() else {
                return false
            }
            try transactionIndex.preload(for: baseOffset..<nextOffset)
        } catch {
            guard Self.isIndexError(error) else { throw error }
            return false
        }
        try beginTimestampCheck()
        recents.record(nextOffset, at: size)
        return true
    }

    /// Restores the largest timestamp and the next offset from the indexes and the batch headers after the last index
    /// entry. Returns false if those headers are not valid up to `size`.
    @discardableResult
    func recoverTailState() throws(LogError) -> Bool {
        try loadLargestTimestamp()
        nextOffset = baseOffset
        defer { recordsEnd = nextOffset }
        var scanner = BatchScanner(
            try file(), from: offsetIndex.last?.position ?? 0, to: size,
            window: LogLimits.headerWindow)
        while let header = try scanner.header() {
            guard header.baseOffset >= nextOffset, canConvertToRelativeOffset(header) else {
                return false
            }
            nextOffset = header.nextOffset
            updateMaxTimestamp(of: header)
            scanner.skip(header)
        }
        return scanner.batchError == nil
    }

    /// Advances the segment's end to `point`, so that the recovery scan can continue after corrupt bytes. The next
    /// batch receives an offset index entry, so that lookups can skip the corrupt bytes.
    func skipDamage(upTo point: LogPoint) {
        spans.appendUnverified(upTo: point)
        (size, nextOffset, recordsEnd) = (point.position, point.offset, point.offset)
        bytesSinceIndexEntry = Int(Int32.max) + 1
    }

    /// Durably overwrites a part of a batch header in the segment file.
    ///
    /// If the sync fails, this method writes the original bytes again. The change would otherwise exist only in the
    /// page cache, where it would hide the corrupt header from the next process.
    func overwrite(_ bytes: SharedBytes, at position: Int) throws(LogError) {
        let (file, start) = (try file(), Int64(position))
        let original = try file.readExactly(at: start, count: bytes.count)
        try syncing { () throws(FileError) in
            try file.write([bytes], at: start)
            do throws(FileError) {
                try file.sync()
            } catch {
                try file.write([original], at: start)
                throw error
            }
        }
    }

    /// Removes everything after `point`, and lets the segment accept appends again. The caller must then update
    /// `spans`.
    func truncate(to point: LogPoint) throws(LogError) {
        guard isOnDisk else { return }
        recents.removeAll()
        hints.removeAll()
        verifiedSpans = []
        damage.removeAll { $0.start.position >= point.position }
        try offsetIndex.truncate(to: point.offset)
        try timeIndex.truncate(to: point.offset)
        try transactionIndex.truncate(to: point.offset)
        try truncateFile(to: point.position)
        size = point.position
        uncheckedTimestamps = uncheckedTimestamps.clamped(to: 0..<size)
        bytesSinceIndexEntry = 0
        if size == 0 { firstTimestamp = nil }
        try recoverTailState()
        (nextOffset, recordsEnd) = (point.offset, point.offset)
        recents.record(nextOffset, at: size)
    }

    /// Prepares the segment for a scan by a `LogScanner`, and returns the size of the `.log` file.
    ///
    /// This method sets the segment's in-memory end to the position at which the scan must start. That position comes
    /// from the last offset index entry that is at or below `offset` and matches the `.log` file. If there is no such
    /// entry, the scan starts at the beginning of the segment.
    func resume(at offset: Offset) throws(LogError) -> Int {
        let fileSize = try fileSize(file())
        size = fileSize
        defer { recordsEnd = nextOffset }
        uncheckedTimestamps = 0..<0
        maxTimestamp = .none
        offsetOfMaxTimestamp = baseOffset
        bytesSinceIndexEntry = 0
        recents.removeAll()
        hints.removeAll()
        do throws(LogError) {
            try offsetIndex.loadChecked()
            try timeIndex.loadChecked()
            // The two index files reach the disk independently. Both are known to be complete only up to the last time
            // index entry.
            let limit = min(offset, timeIndex.last?.offset ?? .none)
            if let entry = try offsetIndex.floor(offset: limit), entry.position < fileSize,
                let header = try header(at: entry.position), header.lastOffset == entry.offset,
                header.baseOffset <= offset
            {
                try offsetIndex.truncate(to: entry.offset.next)
                try timeIndex.truncate(to: entry.offset.next)
                try transactionIndex.truncate(to: header.baseOffset)
                try loadLargestTimestamp()
                size = entry.position
                nextOffset = header.baseOffset
                return fileSize
            }
        } catch {
            guard Self.isIndexError(error) else { throw error }
        }
        try offsetIndex.removeAll()
        try timeIndex.removeAll()
        try transactionIndex.removeAllOnDisk()
        size = 0
        nextOffset = baseOffset
        return fileSize
    }

    /// Rebuilds the offset and time indexes from the batch headers, and writes them.
    func rebuildIndexes(below limit: Offset, _ interval: Int) throws(LogError) {
        let end = size
        try offsetIndex.removeAll()
        try timeIndex.removeAll()
        uncheckedTimestamps = 0..<0
        maxTimestamp = .none
        offsetOfMaxTimestamp = baseOffset
        bytesSinceIndexEntry = 0
        size = 0
        nextOffset = baseOffset
        var scanner = BatchScanner(
            try file(), from: 0, to: end, window: LogLimits.scanWindow)
        while let header = try scanner.header() {
            guard header.baseOffset >= nextOffset, header.baseOffset < limit,
                canConvertToRelativeOffset(header)
            else {
                break
            }
            updateIndexes(for: header, interval)
            scanner.skip(header)
        }
        size = end
        _ = try seal()
    }

    private func canConvertToRelativeOffset(_ header: RecordBatchHeader) -> Bool {
        header.lastOffset - baseOffset <= Int64(Int32.max)
    }

    private func fileSize(_ file: any File) throws(LogError) -> Int {
        Int(try file.sizeOnDisk())
    }

    /// Restores the segment's largest timestamp from the last time index entry. Retention needs this timestamp.
    ///
    /// If that entry is wrong or missing, this method reads all batches to find the timestamp. The scrubber repairs the
    /// time index later.
    private func loadLargestTimestamp() throws(LogError) {
        maxTimestamp = timeIndex.last?.timestamp ?? .none
        offsetOfMaxTimestamp = timeIndex.last?.offset ?? baseOffset
        if let entry = timeIndex.last {
            var window = ScanWindow()
            guard try !matchesBatch(entry, &window) else { return }
        } else {
            // The time index and the offset index receive their entries together. An empty time index is therefore
            // correct if the offset index is empty too, or if the batches have no timestamps.
            guard offsetIndex.last != nil, try header(at: 0)?.maxTimestamp ?? .none > Timestamp(0)
            else { return }
        }
        let indexed = maxTimestamp
        (maxTimestamp, offsetOfMaxTimestamp) = (.none, baseOffset)
        var scanner = BatchScanner(try file(), from: 0, to: size, window: LogLimits.scanWindow)
        while let header = try scanner.header(), try scanner.validBatch(header) != nil {
            updateMaxTimestamp(of: header)
            scanner.skip(header)
        }
        // The scan stops early if it finds a corrupt batch. The batches after that point may contain the segment's
        // largest timestamp. In that case, use the timestamp from the time index (`indexed`) if it is larger than the
        // timestamp that the scan has found.
        if scanner.position < size { maxTimestamp = max(maxTimestamp, indexed) }
    }

    /// Returns true if the error means a corrupt or missing index, which rebuilding the index resolves.
    static func isIndexError(_ error: LogError) -> Bool {
        switch error {
        case .corruptFile: true
        case .file(let error): error.kind == .notFound
        default: false
        }
    }
}
