internal import Bytes
internal import Model
internal import Ports
internal import Records

/// Opening a segment's files, either without verification or with batch-by-batch recovery.
extension Segment {
    /// The result of verifying a segment.
    struct VerificationResult {
        /// The number of invalid bytes to truncate at the end of the segment.
        let bytesToTruncate: Int
        let batchError: RecordBatchError?
        /// True if the segment has an offset gap, a change of the leader epoch or an invalid batch.
        var isIrregular = false
    }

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

    /// Verifies batches from the position set by `resume` up to the first invalid one, and rebuilds their index
    /// entries. Calls `visit` for each valid batch. The caller truncates the invalid remainder.
    func check(
        upTo fileSize: Int, _ settings: LogConfiguration, visit: (RecordBatchHeader) -> Void
    ) throws(LogError) -> VerificationResult {
        let file = try file()
        let begin = Int64(size)
        defer { file.markVerified(begin..<Int64(size)) }
        var scanner = BatchScanner(file, from: size, to: fileSize, window: LogLimits.scanWindow)
        var fault: RecordBatchError?
        var epoch = LeaderEpoch.none
        while let header = try scanner.header() {
            // A batch with a lower epoch is stale data from a truncation that was lost in a power failure.
            guard header.baseOffset >= nextOffset, canConvertToRelativeOffset(header),
                header.partitionLeaderEpoch >= epoch,
                header.baseOffset == nextOffset || !settings.isOnlyCopy
            else {
                fault = .invalidOffsets(
                    base: header.baseOffset.rawValue, lastDelta: header.lastOffsetDelta)
                break
            }
            let batch = try scanner.batch(header)
            guard batch.isCRCValid() else {
                fault = .crcMismatch(stored: header.crc, computed: batch.computedCRC())
                break
            }
            epoch = header.partitionLeaderEpoch
            updateIndexes(for: header, settings.indexIntervalBytes)
            visit(header)
            scanner.skip(header)
        }
        let bytesToTruncate = fileSize - size
        if bytesToTruncate > 0 { try LegacyMessageDetector.rejectIfPresent(in: file, at: size) }
        return VerificationResult(
            bytesToTruncate: bytesToTruncate, batchError: fault ?? scanner.batchError)
    }

    /// Lets log recovery skip a corrupt batch instead of truncating the log there. The whole batch must be below the
    /// offset `synced`, which rules out a torn write.
    ///
    /// The batch's own last offset is not trusted. Its end is the base offset of the following batch or segment. If
    /// nothing readable follows, the batch must be the last one below `synced`.
    ///
    /// - Parameter next: The base offset of the next segment, or nil for the active segment.
    /// - Returns: The header of the kept batch. Nil if the log must be truncated here. A corrupt transaction marker is
    ///   never kept, because aborted records could then be read as committed.
    func skipCorruptBatch(
        upTo fileSize: Int, next: Offset?, synced: Offset
    ) throws(LogError) -> RecordBatchHeader? {
        var scanner = BatchScanner(
            try file(), from: size, to: fileSize, window: LogLimits.headerWindow)
        guard let corruptHeader = try scanner.header(), !corruptHeader.isControl else { return nil }
        scanner.skip(corruptHeader)
        var end = scanner.position == fileSize ? next : try scanner.header()?.baseOffset
        if end == nil, next == nil, corruptHeader.baseOffset < synced {
            // One corrupt field does not hide the end: the header stores it as a delta and as a count.
            let isLastSynced =
                corruptHeader.nextOffset == synced
                || synced - corruptHeader.baseOffset == Int64(corruptHeader.recordCount)
            if isLastSynced { end = synced }
        }
        guard let end, end > corruptHeader.baseOffset, end <= min(synced, next ?? synced) else {
            return nil
        }
        size = scanner.position
        (nextOffset, recordsEnd) = (end, end)
        return corruptHeader
    }

    /// Rewinds the segment to the last index entry at or below `offset` that matches the log file, or to the start if
    /// there is none, so that `check` can start there.
    ///
    /// Returns the file size, to be passed to `check`.
    func resume(at offset: Offset) throws(LogError) -> Int {
        let fileSize = try fileSize(file())
        size = fileSize
        defer { recordsEnd = nextOffset }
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

    /// Restores the largest timestamp from the last time index entry.
    private func loadLargestTimestamp() throws(LogError) {
        maxTimestamp = timeIndex.last?.timestamp ?? .none
        offsetOfMaxTimestamp = timeIndex.last?.offset ?? baseOffset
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
