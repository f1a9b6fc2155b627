internal import Bytes
public import LogDirectories
internal import LogIntegrity
public import Model
internal import Ports
internal import Records

extension PartitionLog {
    /// Reads complete batches, starting with the batch that contains `offset`. Batches with any offset at or above
    /// `bound` are excluded.
    ///
    /// A sequential read needs no index lookup. Other reads may block on disk I/O if the index is not cached.
    ///
    /// - Parameter bound: The high watermark, last stable offset or log end offset, depending on the fetch isolation.
    /// - Parameter maxBytes: The size limit of the result. If `minOneBatch` is true, the first batch is returned even
    ///   if it exceeds this limit (KIP-74).
    /// - Returns: Batches from a single segment. The slice is empty if `offset >= bound` or no batch fits `maxBytes`.
    /// - Throws: `offsetOutOfRange` if `offset` is outside `logStartOffset ... logEndOffset`. `missingRecords` or
    ///   `corruptBatch` if the requested records are lost or corrupt.
    public func read(
        from offset: Offset, upTo bound: Offset, maxBytes: Int, minOneBatch: Bool
    ) throws(LogError) -> LogSlice {
        try checkOpen()
        guard offset >= logStartOffset, offset <= logEndOffset else {
            throw .offsetOutOfRange(requested: offset, start: logStartOffset, end: logEndOffset)
        }
        var index = segmentIndex(for: offset)
        guard offset < bound else { return empty(at: offset, segments[index]) }
        while index < segments.count, segments[index].baseOffset < bound {
            let segment = segments[index]
            guard !segment.isMissing else { throw .missingRecords(segment.offsets) }
            var bound = bound
            if let damage = segment.damage.first(where: { $0.end.offset > offset }) {
                guard offset < damage.start.offset else { throw Segment.misplacedBatch(at: offset) }
                bound = min(bound, damage.start.offset)
            }
            var window = ScanWindow()
            let cached = segment.cachedPosition(of: offset)
            let start =
                if let cached { cached } else {
                    try segment.verifiedPosition(of: offset, below: bound, &window)
                }
            if start < segment.size {
                return try slice(
                    segment, from: offset, at: start, isCached: cached != nil, upTo: bound,
                    maxBytes, minOneBatch, window)
            }
            // Compaction may have removed the segment's last offsets, so continue in the next segment.
            index += 1
        }
        return empty(at: offset, segments[min(index, segments.count - 1)])
    }

    private func slice(
        _ segment: Segment, from offset: Offset, at start: Int, isCached: Bool, upTo bound: Offset,
        _ maxBytes: Int, _ minOneBatch: Bool, _ window: ScanWindow
    ) throws(LogError) -> LogSlice {
        let end = try segment.position(of: bound)
        let cut: (position: Int, next: Offset?) =
            end <= start
            ? (start, offset)
            : try segment.readEndPosition(
                from: start, cachedOffset: isCached ? offset : nil, to: end, limit: maxBytes,
                minOneBatch: minOneBatch, window)
        try segment.verifyDigests(in: start..<cut.position)
        if cut.position == end, bound < segment.nextOffset, segment.cachedPosition(of: bound) != nil
        {
            segment.hints.record(bound, at: end)
        }
        let file: (any File)? =
            if cut.position <= start {
                nil
            } else if cut.position > segment.writtenSize {
                try segment.file()
            } else {
                try segment.fileWithoutTail()
            }
        return LogSlice(
            start: LogPosition(
                offset: offset, segmentBaseOffset: segment.baseOffset, position: start),
            end: cut.next ?? min(bound, segment.nextOffset), count: cut.position - start,
            file: file, isStartCached: isCached)
    }

    /// Returns a `ReadCheck`, with which the caller can check the record batches of `slice` for corruption. The slice
    /// must have been read in the current iteration of the event loop.
    public func readCheck(for slice: LogSlice) -> ReadCheck {
        ReadCheck(
            slice, in: segments[segmentIndex(for: slice.start.segmentBaseOffset)].spans,
            epochs: epochs)
    }

    private func empty(at offset: Offset, _ segment: Segment) -> LogSlice {
        LogSlice(
            start: LogPosition(
                offset: offset, segmentBaseOffset: segment.baseOffset, position: segment.size),
            end: offset, count: 0, file: nil)
    }

    /// Returns the number of bytes between two offsets, for the `min.bytes` check of a fetch. The result is exact
    /// within a segment and may be approximate across segments.
    public func bytes(from offset: Offset, upTo bound: Offset) throws(LogError) -> Int64 {
        let from = max(offset, logStartOffset)
        let to = min(bound, logEndOffset)
        guard from < to else { return 0 }
        let first = segmentIndex(for: from)
        let last = segmentIndex(for: to)
        let skipped = Int64(try segments[first].position(of: from))
        if first == last { return max(0, Int64(try segments[first].position(of: to)) - skipped) }
        let between = segments[first..<last].reduce(0) { $0 + Int64($1.size) }
        return between - skipped + Int64(try segments[last].position(of: to))
    }
}
