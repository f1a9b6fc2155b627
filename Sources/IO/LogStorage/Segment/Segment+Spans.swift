internal import LogDirectories
internal import LogIntegrity
internal import Model
internal import Ports
internal import Records

/// The methods that check a segment's batches against the spans in the manifest.
extension Segment {
    /// The spans that the manifest has for this segment.
    var listedSpans: [LogSpan] {
        guard isMissing else { return spans.all }
        return [
            LogSpan(.missing, end: LogPoint(segment: baseOffset, position: 0, offset: nextOffset))
        ]
    }

    /// True if there may be an offset gap before any batch of this segment, or between this segment and the next
    /// segment.
    var mayHaveGaps: Bool {
        spans.end.offset < nextOffset
            || spans.all.contains { if case .consecutive = $0.kind { false } else { true } }
    }

    /// The byte position and the offset at which the segment's last batch ends.
    var end: LogPoint { LogPoint(segment: baseOffset, position: size, offset: recordsEnd) }

    /// Calls `body` for each batch in the byte range `range`, except in the ranges that are known to be damaged.
    ///
    /// If a batch header turns out to be invalid, the scan resumes after the next known damaged range. If there is no
    /// such range, the scan ends.
    func forEachHeader(
        in range: Range<Int>,
        _ body: (RecordBatchHeader, inout BatchScanner) throws(LogError) -> Void
    ) throws(LogError) {
        var start = range.lowerBound
        for bytes in damage.map(\.bytes).filter(range.overlaps) + [
            range.upperBound..<range.upperBound
        ] {
            var scanner = BatchScanner(
                try file(), from: start, to: bytes.lowerBound, window: LogLimits.replayWindow)
            while let header = try scanner.header() {
                try body(header, &scanner)
                scanner.skip(header)
            }
            start = bytes.upperBound
        }
    }

    /// Returns the batch headers around `offset`. The list starts at the last offset index entry below `offset`. It
    /// ends with the first batch that starts at or above `offset`.
    ///
    /// The list ends early if a header is invalid. The list is empty if the segment is known to be damaged.
    func headers(around offset: Offset) throws(LogError) -> [RecordBatchHeader] {
        guard size > 0, damage.isEmpty else { return [] }
        let below = min(offset, nextOffset) - 1
        let start = below < baseOffset ? 0 : try offsetIndex.floor(offset: below)?.position ?? 0
        guard (0..<size).contains(start) else { return [] }
        var scanner = BatchScanner(
            try file(), from: start, to: size, window: LogLimits.replayWindow)
        var headers: [RecordBatchHeader] = []
        while headers.last.map({ $0.baseOffset < offset }) ?? true,
            let header = try scanner.header()
        {
            headers.append(header)
            scanner.skip(header)
        }
        return headers
    }

    /// Returns the position and the offset of the first invalid batch between `start` and `end`, or nil if all batches
    /// are valid. A batch is invalid if it fails its CRC check, or if it differs from what the log's manifest file
    /// records about it.
    func firstInvalidPoint(from start: LogPoint, upTo end: Int) throws(LogError) -> LogPoint? {
        var scanner = BatchScanner(
            try file(), from: start.position, to: end, window: LogLimits.scanWindow)
        var point = start
        while let header = try scanner.header(), try scanner.validBatch(header) != nil,
            try spans.confirm(header, at: point, in: scanner.file)
        {
            scanner.skip(header)
            (point.position, point.offset) = (scanner.position, header.nextOffset)
        }
        return point.position < end ? point : nil
    }

    /// Checks for corrupt base offsets and leader epochs in the byte range `bytes`. A batch's CRC does not cover these
    /// two fields. Blocks on disk I/O.
    ///
    /// For each sparse span, this method recomputes the digest, and throws if it differs from the manifest. Spans that
    /// have already passed this check are skipped.
    func verifyDigests(in bytes: Range<Int>) throws(LogError) {
        try spans.forEach(in: bytes) { span throws(LogError) in
            guard span.digest != nil, !verifiedSpans.contains(span.start.position) else { return }
            if try span.hasWrongDigest(in: try file()) {
                throw Self.misplacedBatch(at: span.start.offset)
            }
            verifiedSpans.insert(span.start.position)
        }
    }

    /// Returns the byte position of the batch that contains `offset`.
    ///
    /// A corrupt base offset can lead the lookup to the wrong batch. Unlike `position(of:)`, this method therefore runs
    /// three checks, and throws if any of them fails:
    ///
    /// 1. The batch must contain `offset`.
    /// 2. The next batch must follow without an offset gap.
    /// 3. The batch must continue the start of its span, or the index entry and the batches that the lookup has passed.
    ///
    /// The method skips the checks if this part of the segment may have legitimate offset gaps.
    ///
    /// - Parameter bound: The second check runs only if the batch ends below this offset.
    func verifiedPosition(of offset: Offset, below bound: Offset, _ window: inout ScanWindow)
        throws(LogError) -> Int
    {
        let position = try position(of: offset, verifies: true, &window)
        if offset >= baseOffset {
            try verifyBatch(at: position, containing: offset, below: bound, window)
        }
        return position
    }

    /// Returns the start of the batch that contains or follows `offset`, after the checks that a read would make.
    func verifiedStart(ofBatchAt offset: Offset) throws(LogError) -> LogPoint {
        var window = ScanWindow()
        let position = try verifiedPosition(of: offset, below: nextOffset, &window)
        try verifyDigests(in: position..<min(position + 1, size))
        let base = try header(at: position)?.baseOffset ?? offset
        return LogPoint(segment: baseOffset, position: position, offset: min(base, offset))
    }

    private func verifyBatch(
        at position: Int, containing offset: Offset, below bound: Offset, _ window: ScanWindow
    )
        throws(LogError)
    {
        // Find the span that should contain `offset`.
        //
        // Search by `offset`, because `position` has not been verified yet. If a batch has a corrupt base offset, the
        // caller may have computed a `position` in the wrong span.
        let index = spans.all.firstIndexAfter { $0.end.offset > offset }
        guard index < spans.all.count, case .consecutive = spans.all[index].kind else { return }
        let end = spans.all[index].end
        guard position < end.position else { throw Self.misplacedBatch(at: offset) }
        guard let header = try header(at: position, window) else { return }
        guard header.baseOffset <= offset else { throw Self.misplacedBatch(at: offset) }
        if let span = spans.span(at: position), span.epoch != nil, span.start.position == position,
            span.start.offset != header.baseOffset
        {
            throw Self.misplacedBatch(at: offset)
        }
        guard header.nextOffset < bound else { return }
        let next = position + header.sizeInBytes
        let following =
            next < end.position ? try self.header(at: next, window)?.baseOffset : end.offset
        if header.nextOffset != following ?? header.nextOffset {
            throw Self.misplacedBatch(at: offset)
        }
    }

    /// Returns the corruption error for a batch whose offsets do not match the log's manifest file.
    static func misplacedBatch(at offset: Offset) -> LogError {
        .corruptBatch(.invalidOffsets(base: offset.rawValue, lastDelta: 0))
    }

    /// Returns the point at which the segment ends if the batches from `offset` on are removed.
    func truncationPoint(for offset: Offset) throws(LogError) -> LogPoint {
        let position = try position(of: offset)
        if position == size { return end }
        if let damage = damage.first(where: { $0.start.position == position }) {
            return damage.start
        }
        guard let span = spans.span(at: position), span.start.position < position else {
            return spans.span(at: position)?.start ?? end
        }
        var point = LogPoint(segment: baseOffset, position: position, offset: offset)
        point.offset = min(offset, try header(at: position)?.baseOffset ?? offset)
        guard span.epoch == nil else { return point }
        // Set the new log end offset to the end of the last remaining batch. The requested offset can be higher, if it
        // lies in an offset gap after that batch. A log end offset inside a gap would not survive a restart.
        let start = max(
            try offsetIndex.floor(position: position - 1)?.position ?? 0, span.start.position)
        var scanner = BatchScanner(
            try file(), from: start, to: position, window: LogLimits.headerWindow)
        while let header = try scanner.header() {
            scanner.skip(header)
            if scanner.position == position { point.offset = min(point.offset, header.nextOffset) }
        }
        return point
    }

    /// Returns this segment's spans as they would be after a truncation at `point`.
    func spans(upTo point: LogPoint) throws(LogError) -> SegmentSpans {
        var kept = spans
        var removedDigest: UInt64?
        if let span = spans.span(at: point.position), span.digest != nil {
            removedDigest = try LocatedSpan.digest(
                of: point.position..<span.end.position, in: try file())
        }
        kept.truncate(to: point, removedDigest: removedDigest)
        return kept
    }
}

extension SegmentSpans {
    /// Returns true if the manifest shows that no batch in the byte range `bytes` follows an offset gap.
    func areConsecutive(in bytes: Range<Int>) -> Bool {
        var areConsecutive = bytes.upperBound <= end.position
        forEach(in: bytes) { if $0.epoch == nil { areConsecutive = false } }
        return areConsecutive
    }

    /// Returns true if the header of `batch`, which is at `point`, agrees with the log's manifest file.
    ///
    /// If `batch` is the first batch of a sparse span, this method also verifies the span's digest.
    func confirm(_ batch: RecordBatchHeader, at point: LogPoint, in file: any File) throws(LogError)
        -> Bool
    {
        guard let span = span(at: point.position), span.permits(batch, at: point) else {
            return false
        }
        // After a corrupt range, `point` comes from the batch's own header, which only the span's end can confirm.
        let isLast = point.position + batch.sizeInBytes == span.end.position
        if isLast, span.epoch != nil, batch.nextOffset != span.end.offset { return false }
        if point.position > span.start.position { return true }
        return try !span.hasWrongDigest(in: file)
    }
}

extension LocatedSpan {
    /// Hashes the headers of this span in `file`. Returns true if the result differs from the expected hash (`digest`),
    /// which comes from the log's manifest file.
    ///
    /// Returns false if the hashes cannot be compared, because a header is unreadable or `digest` is nil. Only a sparse
    /// span has a `digest`.
    func hasWrongDigest(in file: any File) throws(LogError) -> Bool {
        guard let digest else { return false }
        return try Self.digest(of: bytes, in: file) ?? digest != digest
    }

    /// Returns the digest of the batch headers in the range `bytes` of `file`. Returns nil if a header is invalid, or
    /// if the file ends before the end of the range.
    fileprivate static func digest(of bytes: Range<Int>, in file: any File) throws(LogError)
        -> UInt64?
    {
        guard try file.sizeOnDisk() >= Int64(bytes.upperBound) else { return nil }
        var scanner = BatchScanner(
            file, from: bytes.lowerBound, to: bytes.upperBound, window: LogLimits.replayWindow)
        var sum: UInt64 = 0
        while let header = try scanner.header() {
            sum &+= LogSpan.digest(of: header)
            scanner.skip(header)
        }
        return scanner.batchError == nil ? sum : nil
    }
}
