internal import Bytes
internal import Model
internal import Ports
internal import ProducerState
internal import Records

/// The state machine that repairs a sealed segment. It copies valid batches from the local file and takes corrupt ones
/// from another replica. The result is swapped in like a compacted segment.
///
/// Replicas compact independently, so the other replica may still have records that were removed locally. Restoring
/// those could bring back a value without its tombstone, or a record without its transaction marker. The repair
/// therefore accepts only the batches that the local segment had, identified by CRC. There is one exception: if the
/// segment was never compacted and its batches cannot be identified, the repair accepts all batches from a replica that
/// has every offset.
struct SegmentRepairTask: SegmentRewriteTask {
    /// A corrupt offset range of the local segment, which extends to the next valid batch.
    private struct CorruptRange {
        /// The exclusive end offset of the corrupt range. It is the end of the segment if no valid batch follows.
        let end: Offset
        let position: Int?
        /// The identities of the local batches in the corrupt range, or nil if the batch boundaries are unreadable.
        var batches: [CorruptBatchIdentity]?
        /// True if the repair accepts only exact copies of the local corrupt batches from another replica.
        var isExact: Bool
        /// The next offset to fetch from the other replica.
        var next: Offset
    }

    /// The identity of a corrupt batch, used to recognize the other replica's copy.
    private struct CorruptBatchIdentity {
        let size: Int
        /// The two CRCs that the intact batch may have: the one stored in the corrupt batch and the one computed from
        /// its bytes. The stored CRC is correct if the records are corrupt. The computed CRC is correct if only the CRC
        /// field, or a field that the CRC does not cover, is corrupt.
        let checksums: [UInt32]

        init(_ batch: RecordBatchView) {
            size = batch.sizeInBytes
            checksums = [batch.crc, batch.computedCRC()]
        }

        func isSame(as batch: RecordBatchHeader) -> Bool {
            batch.sizeInBytes == size && checksums.contains(batch.crc)
        }
    }

    private enum Phase {
        case copying(position: Int)
        /// The repair is waiting for another replica's batches to replace the corrupt range.
        case awaitingBatches(CorruptRange)
        case written
        case done
    }

    /// The maximum number of consecutive corrupt batches. Beyond it, the rest of the segment is treated as corrupt.
    private static let maxCorruptBatches = 16

    private let source: CleaningPlan.SourceSegment
    private let isCompacted: Bool
    private let directory: String
    /// The verifier that computes the entries of the repaired segment's transaction index.
    private var transactions: TransactionIndexVerifier
    private let epochs: LeaderEpochCache
    private let indexInterval: Int
    private let fileSystem: any FileSystem
    private var phase = Phase.copying(position: 0)
    private var rewriter: SegmentRewriter?
    /// The next offset to write to the repaired segment.
    private var expected: Offset
    /// The last batch read from the local segment, which is not written yet. The repair writes it once the next batch
    /// is found not to overlap its offsets.
    private var held: RecordBatchView?
    /// A running checksum that detects wrong base offsets and leader epochs in the repaired segment.
    ///
    /// For sparse spans, the manifest stores checksums of these two fields. Whenever the repair writes a batch in such
    /// a span, it adds a hash of the two fields to this value. `finish` fails if the total does not match the manifest.
    private var sparseDigest: UInt64 = 0

    /// - Parameters:
    ///   - isCompacted: true if compaction may have removed records from the segment.
    ///   - aborted: the entries of the segment's transaction index, if they could be read.
    init(
        _ source: CleaningPlan.SourceSegment, isCompacted: Bool, aborted: [AbortedTransaction],
        in directory: String,
        epochs: LeaderEpochCache, indexInterval: Int, on fileSystem: any FileSystem
    ) {
        self.epochs = epochs
        self.source = source
        self.isCompacted = isCompacted
        transactions = TransactionIndexVerifier(from: source.baseOffset, aborted)
        self.directory = directory
        self.indexInterval = indexInterval
        self.fileSystem = fileSystem
        expected = source.baseOffset
    }

    var partialOutput: CleanedSegment? {
        rewriter.map {
            CleanedSegment(directory: directory, replaced: [], segmentInfo: $0.segmentInfo)
        }
    }

    var verifiedUpTo: Offset { expected }

    mutating func step() throws(LogError) -> SegmentRewriteJob.Progress {
        if rewriter == nil, case .copying = phase {
            rewriter = try SegmentRewriter(
                at: source.baseOffset, next: source.nextOffset, in: directory,
                indexInterval: indexInterval, on: fileSystem)
        }
        switch phase {
        case .copying(let position): return try copy(from: position)
        case .awaitingBatches(let corruptRange):
            guard corruptRange.batches != nil || !isCompacted else {
                throw .corruptFile(
                    path: source.path,
                    reason: "the batches retained by compaction cannot be identified")
            }
            return .needsBatches(from: corruptRange.next, below: corruptRange.end)
        case .written: return try finish()
        case .done: return .done(CleanerStats(cleanedUpTo: .zero))
        }
    }

    private mutating func copy(from begin: Int) throws(LogError) -> SegmentRewriteJob.Progress {
        let path = source.path
        let file = try onDisk { () throws(FileError) in try fileSystem.open(path, .read) }
        file.trackUnverifiedReads()
        let end = min(source.size, Int(try file.sizeOnDisk()))
        var scanner = BatchScanner(file, from: begin, to: end, window: CompactionTask.stepSize)
        while scanner.position - begin < CompactionTask.stepSize, let header = try scanner.header()
        {
            let suspect = held.flatMap { header.baseOffset < $0.header.nextOffset ? $0 : nil }
            guard let batch = try validBatch(header, &scanner) else {
                phase = .awaitingBatches(try corruptRange(from: scanner, suspect))
                return .inProgress(bytes: scanner.position - begin)
            }
            if let held { try write(held) }
            held = batch
            scanner.skip(header)
        }
        if scanner.batchError == nil, scanner.position >= source.size, let held {
            try write(held)
        }
        if scanner.batchError != nil { _ = try writeHeld() }
        if scanner.batchError != nil || (scanner.position >= end && end < source.size) {
            phase = .awaitingBatches(unreadableRange(at: scanner.position))
        } else {
            phase = scanner.position >= end ? .written : .copying(position: scanner.position)
        }
        return .inProgress(bytes: scanner.position - begin)
    }

    /// Determines how far the corruption extends when the bytes at `position` cannot be parsed as a batch. If log
    /// recovery has found a valid batch after these bytes, the returned range ends at that batch. Otherwise, the range
    /// ends at the end of the segment.
    private func unreadableRange(at position: Int) -> CorruptRange {
        let known = source.damage.first {
            $0.bytes.contains(position) && $0.end.position < source.size
        }
        return corruptRange(upTo: known?.end.offset ?? source.nextOffset, known?.end.position, nil)
    }

    private func corruptRange(upTo end: Offset, _ position: Int?, _ lost: [CorruptBatchIdentity]?)
        -> CorruptRange
    {
        CorruptRange(
            end: end, position: position, batches: lost, isExact: lost != nil || isCompacted,
            next: expected)
    }

    /// Determines the corrupt range that starts at the scanner's position. The search for the next valid batch stops
    /// after `maxCorruptBatches` corrupt batches, or when the batch boundaries are unreadable.
    ///
    /// - Parameter suspect: the preceding batch, if the offsets of the two overlap and either could be corrupt.
    private func corruptRange(
        from scanner: BatchScanner, _ suspect: RecordBatchView?
    ) throws(LogError) -> CorruptRange {
        let start = scanner.position
        var scanner = scanner
        var lost = suspect.map { [CorruptBatchIdentity($0)] } ?? []
        // The expected base offset of the next batch, or nil if it is unknown. The loop advances this value by the
        // offset count in each batch's header. The value becomes nil if a batch fails its CRC check, because the count
        // may then be corrupt. It also becomes nil if there may be an offset gap between the batches.
        var nextOffset: Offset? = suspect?.nextOffset ?? expected
        while lost.count <= Self.maxCorruptBatches, let corruptHeader = try scanner.header() {
            let batch = try scanner.batch(corruptHeader)
            lost.append(CorruptBatchIdentity(batch))
            scanner.skip(corruptHeader)
            guard let next = try scanner.header() else { break }
            let isConsecutive =
                source.spans.span(at: start)?.epoch != nil
                && source.spans.span(at: scanner.position)?.epoch != nil
            nextOffset =
                isConsecutive && batch.isCRCValid()
                ? nextOffset.map { $0 + (batch.nextOffset - batch.baseOffset) } : nil
            if next.baseOffset == nextOffset ?? next.baseOffset, try isIntact(next, &scanner) {
                return corruptRange(upTo: next.baseOffset, scanner.position, lost)
            }
        }
        let isAll = scanner.batchError == nil && scanner.position >= source.size
        return isAll ? corruptRange(upTo: source.nextOffset, nil, lost) : unreadableRange(at: start)
    }

    private func isIntact(
        _ header: RecordBatchHeader, _ scanner: inout BatchScanner
    ) throws(LogError) -> Bool {
        guard header.baseOffset > expected, header.nextOffset <= source.nextOffset,
            matchesEpochCache(header, epochs)
        else { return false }
        return try scanner.batch(header).isCRCValid()
    }

    /// Writes the pending local batch to the repaired segment and always returns nil. The repair calls this when the
    /// following batch is known to be the corrupt one.
    private mutating func writeHeld() throws(LogError) -> RecordBatchView? {
        if let held { try write(held) }
        held = nil
        return nil
    }

    /// Returns the batch if its offsets, leader epoch and CRC are valid, and nil otherwise.
    private mutating func validBatch(
        _ header: RecordBatchHeader, _ scanner: inout BatchScanner
    ) throws(LogError) -> RecordBatchView? {
        if let held, header.baseOffset < held.header.nextOffset {
            // The offsets overlap, so either of the two batches may be corrupt.
            self.held = nil
            return nil
        }
        // Check whether the batch's base offset is too high, which indicates corruption. The check applies only where
        // the segment has no offset gaps, according to the log's manifest file. There, each batch must start exactly
        // where the previous batch ends.
        let isRaised =
            source.spans.span(at: scanner.position)?.epoch != nil
            && header.baseOffset > held?.nextOffset ?? expected
        let isInPlace =
            !isRaised && header.baseOffset >= expected && header.nextOffset <= source.nextOffset
        guard isInPlace, matchesEpochCache(header, epochs) else {
            return try writeHeld()
        }
        do throws(LogError) {
            let batch = try scanner.batch(header)
            return batch.isCRCValid() ? batch : try writeHeld()
        } catch .corruptBatch {
            return try writeHeld()
        } catch {
            throw error
        }
    }

    private mutating func write(_ batch: RecordBatchView) throws(LogError) {
        transactions.process(batch.header, try batch.marker())
        try rewriter?.append(batch)
        let spans = source.spans.all
        let index = spans.firstIndexAfter { $0.end.offset > batch.baseOffset }
        if index < spans.count, case .sparse = spans[index].kind {
            sparseDigest &+= LogSpan.digest(of: batch.header)
        }
        expected = batch.header.nextOffset
    }

    /// Accepts another replica's batches, starting at the requested offset.
    mutating func supply(_ bytes: SharedBytes) throws(LogError) {
        guard case .awaitingBatches(var corruptRange) = phase else {
            preconditionFailure("the repair received batches that it did not request")
        }
        held = nil
        do throws(LogError) {
            try fill(&corruptRange, with: bytes)
        } catch {
            // The fetch from the next replica starts at the first offset that is still missing.
            phase = .awaitingBatches(
                self.corruptRange(
                    upTo: corruptRange.end, corruptRange.position, corruptRange.batches))
            throw error
        }
    }

    private mutating func fill(_ corruptRange: inout CorruptRange, with bytes: SharedBytes)
        throws(LogError)
    {
        let begin = corruptRange.next
        var batches = RecordBatchSequence(bytes)
        while !isFilled(corruptRange), let batch = try batches.nextVerified() {
            let header = batch.header
            guard header.baseOffset < corruptRange.end else {
                corruptRange.next = corruptRange.end
                break
            }
            guard header.baseOffset >= corruptRange.next, header.nextOffset <= corruptRange.end
            else {
                throw .unexpectedOffset(expected: corruptRange.next, found: header.baseOffset)
            }
            // A replica that missed a leader change may have a divergent log here.
            guard matchesEpochCache(header, epochs) else {
                throw .unexpectedEpoch(header.partitionLeaderEpoch, at: header.baseOffset)
            }
            corruptRange.next = header.nextOffset
            if corruptRange.isExact {
                guard corruptRange.batches?.first?.isSame(as: header) == true else { continue }
                corruptRange.batches?.removeFirst()
            } else if header.baseOffset != expected || !header.hasAllRecords {
                throw .unexpectedOffset(expected: expected, found: header.baseOffset)
            }
            try write(batch)
        }
        if isFilled(corruptRange) {
            phase = corruptRange.position.map { .copying(position: $0) } ?? .written
        } else if corruptRange.next < corruptRange.end {
            guard corruptRange.next > begin else {
                throw .unexpectedOffset(expected: begin, found: .none)
            }
            phase = .awaitingBatches(corruptRange)
        } else {
            // The other replica has no exact copy of the corrupt batches.
            guard corruptRange.isExact, !isCompacted else {
                throw .unexpectedOffset(expected: expected, found: corruptRange.end)
            }
            (corruptRange.isExact, corruptRange.next) = (false, expected)
            phase = .awaitingBatches(corruptRange)
        }
    }

    private func isFilled(_ corruptRange: CorruptRange) -> Bool {
        corruptRange.isExact ? corruptRange.batches?.isEmpty == true : expected >= corruptRange.end
    }

    private mutating func finish() throws(LogError) -> SegmentRewriteJob.Progress {
        // Verify the offsets of the written batches by comparing their digest with the digest in the log's manifest
        // file. Checking that the offsets ascend is not enough, because a compacted segment has legitimate offset gaps.
        // A corrupt base offset could look like such a gap, and would then remain in the repaired segment.
        let claimed = source.spans.all.reduce(UInt64(0)) { sum, span in
            if case .sparse(let digest) = span.kind { sum &+ digest } else { sum }
        }
        guard sparseDigest == claimed else {
            throw .corruptFile(
                path: source.path, reason: "the offsets of the batches contradict the manifest")
        }
        try rewriter?.finish(aborted: transactions.expectedEntries)
        guard let segmentInfo = rewriter?.segmentInfo else {
            preconditionFailure("the repaired segment has not been written")
        }
        rewriter = nil
        phase = .done
        return .ready(
            CleanedSegment(
                directory: directory, replaced: [source.baseOffset], segmentInfo: segmentInfo),
            bytes: 0)
    }
}

extension RecordBatchSequence {
    /// Returns the next batch after verifying its CRC, or nil if no complete batch remains.
    mutating func nextVerified() throws(LogError) -> RecordBatchView? {
        do throws(RecordBatchError) {
            guard let batch = try next() else { return nil }
            try batch.checkCRC()
            return batch
        } catch {
            throw .corruptBatch(error)
        }
    }
}
