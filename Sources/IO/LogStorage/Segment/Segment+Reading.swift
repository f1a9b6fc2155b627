internal import Bytes
internal import LogDirectories
internal import LogIntegrity
internal import Model
internal import Ports
internal import Records

/// Finding batches by offset and by size.
extension Segment {
    /// Returns the position of the first batch whose last offset is at or above `offset`, or `size` if there
    /// is none.
    func position(of offset: Offset) throws(LogError) -> Int {
        var window = ScanWindow()
        return try position(of: offset, &window)
    }

    /// Returns the cached position at which the batches at or above `offset` start, or nil if there is none.
    func cachedPosition(of offset: Offset) -> Int? {
        recents.position(of: offset) ?? hints.position(of: offset)
    }

    /// Returns the same position as `position(of:)`, and reuses the bytes in `window`.
    ///
    /// - Parameter verifies: If true, the method throws when the found batch does not start where the earlier batches
    ///   end. The method does not verify a cached position.
    func position(of offset: Offset, verifies: Bool = false, _ window: inout ScanWindow)
        throws(LogError) -> Int
    {
        if offset >= nextOffset || size == 0 { return size }
        if offset <= baseOffset { return 0 }
        if let known = cachedPosition(of: offset) { return known }
        let skipped = damage.last { $0.start.offset <= offset }
        if let skipped, offset < skipped.end.offset { return skipped.start.position }
        let entry = try offsetIndex.floor(offset: offset)
        let start = max(entry?.position ?? 0, skipped?.end.position ?? 0)
        if start >= 0, start < size,
            let found = try scanForOffset(from: start, entry, to: offset, verifies, &window)
        {
            return found
        }
        // The index entry is wrong (written by another program, or a write was lost). The log file is authoritative, so
        // scan it from the start.
        guard start != 0, let found = try scanForOffset(from: 0, nil, to: offset, verifies, &window)
        else {
            return size
        }
        return found
    }

    /// Returns the byte position of a batch that starts roughly `distance` bytes before `stop`, and no closer. Returns
    /// 0 if there is no such batch.
    func position(_ distance: Int, before stop: Int) throws(LogError) -> Int {
        guard distance < stop else { return 0 }
        var step: Int64 = 64
        var found = stop
        while found > 0, stop - found < distance {
            found = try position(of: max(baseOffset, nextOffset - step))
            step *= 4
        }
        return found
    }

    /// Scans from `start` to the first batch whose last offset is at or above `offset`. Returns nil if `start` is not a
    /// batch boundary or lies beyond that batch. With `verifies`, also returns nil if the batches contradict `entry`.
    private func scanForOffset(
        from start: Int, _ entry: OffsetIndex.Entry?, to offset: Offset, _ verifies: Bool,
        _ window: inout ScanWindow
    )
        throws(LogError) -> Int?
    {
        var scanner = BatchScanner(
            try file(), from: start, to: size, window: LogLimits.lookupWindow, reusing: window)
        defer { window = scanner.window }
        var reached: Offset?
        // The base offset that follows from the lengths of the earlier batches, which their CRCs cover.
        var expected: Offset? = start == 0 ? baseOffset : nil
        // Only the batch at the entry's position can confirm the entry, because a later batch with a corrupt base
        // offset can also end at the entry's offset. Kafka can write entries that have the last offset of a later
        // batch. Their spans stay unverified, and thus exempt from this check, until the scrubber rebuilds the index.
        var isEntryConfirmed = start == 0 || entry?.position != start
        while let header = try scanner.header() {
            if reached == nil, start > 0, header.baseOffset > offset { return nil }
            let base = expected ?? header.baseOffset
            if reached == nil, header.lastOffset == entry?.offset { isEntryConfirmed = true }
            if header.lastOffset >= offset {
                if verifies, header.baseOffset != base || !isEntryConfirmed,
                    spans.areConsecutive(in: start..<scanner.position + 1)
                {
                    guard header.baseOffset != base else { return nil }
                    throw Self.misplacedBatch(at: offset)
                }
                return scanner.position
            }
            (reached, expected) = (
                header.nextOffset, base + (header.nextOffset - header.baseOffset)
            )
            scanner.skip(header)
        }
        guard let fault = scanner.batchError else { return size }
        // The corruption starts exactly at `offset`, so the batches before it remain readable.
        if reached == offset { return scanner.position }
        if start == 0 { throw .corruptBatch(fault) }
        return nil
    }

    /// Returns the end position of the batches between `start` and `end` that fit into `limit` bytes. With
    /// `minOneBatch`, the first batch is included regardless of its size (KIP-74). If the limit applied, `next` is the
    /// offset of the first excluded batch.
    ///
    /// - Parameter cachedOffset: The offset for which `start` is cached, or nil if a lookup has verified `start`.
    func readEndPosition(
        from start: Int, cachedOffset: Offset?, to end: Int, limit: Int, minOneBatch: Bool,
        _ window: ScanWindow
    ) throws(LogError) -> (position: Int, next: Offset?) {
        guard end - start > limit else { return (end, nil) }
        let furthest = start + max(limit, 0)
        if let entry = try offsetIndex.floor(position: furthest), entry.position > start,
            entry.position < end
        {
            if let header = try header(at: entry.position, window),
                header.lastOffset == entry.offset
            {
                hints.record(header.baseOffset, at: entry.position)
                return (entry.position, header.baseOffset)
            }
        }
        var scanner = BatchScanner(
            try file(), from: start, to: end, window: LogLimits.headerWindow, reusing: window)
        var expected = cachedOffset
        while let header = try scanner.header() {
            let (base, length) = (
                expected ?? header.baseOffset, header.nextOffset - header.baseOffset
            )
            if scanner.position + header.sizeInBytes > furthest {
                // Where the log has no gaps, the result does not depend on this batch's base offset. `ReadCheck` can
                // therefore use the result to verify the batches.
                let isShifted =
                    header.baseOffset != base
                    && spans.areConsecutive(in: start..<scanner.position + 1)
                let trueBase = isShifted ? base : header.baseOffset
                if scanner.position == start, minOneBatch {
                    return (start + header.sizeInBytes, trueBase + length)
                }
                if header.baseOffset == base { hints.record(base, at: scanner.position) }
                return (scanner.position, trueBase)
            }
            expected = base + length
            scanner.skip(header)
        }
        if let fault = scanner.batchError { throw .corruptBatch(fault) }
        return (end, nil)
    }

    /// Returns the header of the batch at `position`, or nil if there is none.
    func header(at position: Int, _ window: ScanWindow = ScanWindow()) throws(LogError)
        -> RecordBatchHeader?
    {
        var scanner = BatchScanner(
            try file(), from: position, to: size, window: RecordBatchHeader.size, reusing: window)
        return try scanner.header()
    }

    /// Checks a time index entry against the log. Returns true if the entry's timestamp equals the maximum timestamp of
    /// the batch at the entry's offset. No checksum covers the time index, so an entry must pass this check before it
    /// is used.
    func matchesBatch(_ entry: TimeIndex.Entry, _ window: inout ScanWindow) throws(LogError) -> Bool
    {
        let start = try offsetIndex.floor(offset: entry.offset)?.position ?? 0
        guard start >= 0, start < size else { return false }
        var scanner = BatchScanner(
            try file(), from: start, to: size, window: LogLimits.lookupWindow, reusing: window)
        defer { window = scanner.window }
        while let header = try scanner.header() {
            guard header.lastOffset < entry.offset else {
                return header.baseOffset <= entry.offset && header.maxTimestamp == entry.timestamp
            }
            scanner.skip(header)
        }
        return false
    }

    /// Returns the timestamp from which `segment.ms` is measured: the first batch's maximum timestamp, if it has one.
    func rollingTimestamp() throws(LogError) -> Timestamp? {
        if firstTimestamp == nil, size > 0 { firstTimestamp = try header(at: 0)?.maxTimestamp }
        guard let firstTimestamp, firstTimestamp >= Timestamp(0) else { return nil }
        return firstTimestamp
    }
}
