internal import Bytes
public import LogDirectories
public import LogIntegrity
public import Model
internal import Ports
internal import ProducerState
internal import Records

/// An integrity check of one segment, run in steps of about one megabyte. It verifies the CRC of every batch and, for a
/// sealed segment, checks every index entry against the batch that it refers to. Corrupt bytes that held only records
/// below the log start offset do not count as corruption.
///
/// The scan is a value, so any thread can run the next step. It keeps the file open and completes even if the segment
/// is compacted or deleted meanwhile. The result then no longer applies to the log (see
/// `PartitionLog.containsSegment`).
public struct SegmentIntegrityScan: Sendable {
    /// The result of one step of a segment integrity scan.
    public enum Progress: Sendable {
        case inProgress(bytes: Int)
        /// The scan has ended, and has found no further corruption.
        case intact(bytes: Int)
        /// After corrupt records, the next step continues with the next valid batch. A corrupt index is reported only
        /// at the end of a segment whose batches are all valid, and ends the scan.
        case corrupt(Corruption)
        /// The segment's files no longer exist.
        case deleted
    }

    /// A description of the corruption found in a segment.
    public struct Corruption: Hashable, Sendable {
        public let path: String
        /// The first corrupt offset, which is not below the log start offset.
        public let offset: Offset
        /// The exclusive end of the corrupt range.
        public let end: Offset
        public let reason: String

        /// True if record batches are corrupt. False if only an index file is corrupt.
        public var isInRecords: Bool { offset < end }
    }

    /// The number of bytes that one scan step reads.
    public static let stepSize = 1 << 20

    public let baseOffset: Offset
    public let nextOffset: Offset
    let size: Int
    let path: String
    let fileSystem: any FileSystem
    private var file: (any File)?
    private var position = 0
    private var expected: Offset
    private var offsets: IndexEntryCursor<OffsetIndex.Entry>
    private var times: IndexEntryCursor<TimeIndex.Entry>
    private let transactionsPath: String
    private var transactions: TransactionIndexVerifier
    private var maxTimestamp = Timestamp.none
    /// The timestamp of the last entry of the time index.
    private var lastIndexedTimestamp = Timestamp(0)
    let epochs: LeaderEpochCache
    /// The segment's spans according to the manifest. The scan compares the segment's actual batches with these spans.
    let spans: SegmentSpans
    /// The spans of the batches that the scan has verified so far.
    private(set) var computedSpans: SegmentSpans
    /// The start of the previously scanned batch. The scan trusts that batch's offsets only once the next batch is
    /// found not to overlap them.
    private var previous: LogPoint
    private let isSealed: Bool
    private let logStart: Offset
    /// The corrupt ranges that the scan has skipped, including the ranges below the log start offset.
    public private(set) var damage: [SegmentDamage] = []
    /// The first fault that the scan has found in an index file.
    private var indexFault: Corruption?

    init(_ segment: Segment, isSealed: Bool, epochs: LeaderEpochCache, logStart: Offset = .zero) {
        self.logStart = logStart
        self.isSealed = isSealed
        baseOffset = segment.baseOffset
        nextOffset = segment.nextOffset
        size = segment.size
        path = segment.path(.log)
        fileSystem = segment.fileSystem
        expected = segment.baseOffset
        previous = LogPoint(startOf: segment.baseOffset)
        self.epochs = epochs
        spans = segment.spans
        computedSpans = SegmentSpans(in: segment.baseOffset)
        transactionsPath = segment.path(.transactionIndex)
        transactions = TransactionIndexVerifier(from: segment.baseOffset, [])
        offsets = IndexEntryCursor(path: segment.path(.offsetIndex))
        times = IndexEntryCursor(path: segment.path(.timeIndex))
    }

    /// Verifies about one megabyte more of the segment. Blocks on disk I/O.
    public mutating func step() throws(LogError) -> Progress {
        let file: any File
        do throws(LogError) {
            file = try openFiles()
        } catch .file(let error) where error.kind == .notFound {
            return .deleted
        } catch .corruptFile(let path, let reason) {
            noteIndexFault(in: path, reason)
            return .inProgress(bytes: 0)
        } catch {
            throw error
        }
        let begin = position
        if position < size, try file.sizeOnDisk() < Int64(size) {
            return skip(from: point, to: end, "the file is shorter than the segment's size")
        }
        var scanner = BatchScanner(file, from: position, to: size, window: Self.stepSize)
        var fault: String?
        while scanner.position - begin < Self.stepSize, let header = try scanner.header() {
            fault = try verifyBatch(of: header, &scanner)
            guard fault == nil else { break }
            scanner.skip(header)
            position = scanner.position
            computedSpans.append(header)
        }
        file.markVerified(Int64(begin)..<Int64(position))
        if let reason = fault ?? scanner.batchError.map({ "\($0)" }) {
            return try skipCorruptBatches(in: file, reason)
        }
        guard position >= size else { return .inProgress(bytes: position - begin) }
        if !offsets.entries.isEmpty { noteIndexFault(in: offsets.path) }
        if !times.entries.isEmpty { noteIndexFault(in: times.path) }
        if isSealed, transactions.hasMismatch {
            noteIndexFault(in: transactionsPath, "the transaction index does not match the log")
        }
        // The indexes cannot be compared with corrupt batches.
        guard damage.isEmpty, let indexFault else { return .intact(bytes: position - begin) }
        return .corrupt(indexFault)
    }

    private var point: LogPoint {
        LogPoint(segment: baseOffset, position: position, offset: expected)
    }
    private var end: LogPoint { LogPoint(segment: baseOffset, position: size, offset: nextOffset) }

    private mutating func noteIndexFault(
        in path: String, _ reason: String = "an index entry matches no batch"
    ) {
        indexFault =
            indexFault
            ?? Corruption(path: path, offset: nextOffset, end: nextOffset, reason: reason)
    }

    /// Skips the corrupt batch at `position`, up to the next valid batch or to the end of the batch's span.
    private mutating func skipCorruptBatches(in file: any File, _ reason: String) throws(LogError)
        -> Progress
    {
        let span = spans.span(at: position)
        var (start, next) = (point, span?.end ?? end)
        // Only a consecutive span shows which of two overlapping batches has the wrong offsets.
        let search = BatchSearch(file: file, end: next.position)
        let header = try search.header(at: position)
        let foundOffset = header?.baseOffset ?? expected
        let overlaps = span?.epoch == nil && foundOffset < expected
        // The batch after a corrupt range has supplied its own base offset, so only this batch could confirm it.
        let isUnconfirmed =
            previous.position == damage.last?.end.position && foundOffset != expected
        if overlaps || isUnconfirmed || next.offset <= expected { start = previous }
        if let header, let span, let resumed = startOfShiftedBatches(endingWith: header, in: span) {
            start = resumed
        }
        // A wrong digest does not show which of the span's batches is corrupt.
        if try span?.hasWrongDigest(in: file) != true,
            let found = try search.nextBatch(after: position, expected: start.offset),
            found.header.baseOffset < next.offset
        {
            next = LogPoint(
                segment: baseOffset, position: found.position, offset: found.header.baseOffset)
        }
        return skip(from: start, to: next, reason)
    }

    /// Returns the start of a run of batches whose base offsets are all wrong by the same amount, or nil if `header`
    /// ends no such run.
    ///
    /// After a corrupt range, the scan takes its expected offset from the next batch. It therefore notices such a run
    /// only when the offsets miss the end offset that the manifest has for the span.
    private func startOfShiftedBatches(endingWith header: RecordBatchHeader, in span: LocatedSpan)
        -> LogPoint?
    {
        guard span.epoch != nil, header.baseOffset == expected, let resumed = damage.last?.end,
            resumed.position > span.start.position
        else { return nil }
        let isLast = position + header.sizeInBytes == span.end.position
        let fits =
            isLast ? header.nextOffset == span.end.offset : header.nextOffset < span.end.offset
        return fits ? nil : resumed
    }

    private mutating func skip(from start: LogPoint, to next: LogPoint, _ reason: String)
        -> Progress
    {
        var found = SegmentDamage(from: start, to: next)
        found.isFoundByScrubber = true
        damage.merge(found)
        (position, expected, previous) = (next.position, next.offset, start)
        guard next.offset > logStart else {
            return .inProgress(bytes: min(found.bytes.count, Self.stepSize))
        }
        return .corrupt(
            Corruption(
                path: path, offset: max(start.offset, logStart), end: next.offset, reason: reason))
    }

    private mutating func openFiles() throws(LogError) -> any File {
        if let file { return file }
        let (path, fileSystem) = (path, fileSystem)
        let openFiles = try onDisk { () throws(FileError) in try fileSystem.open(path, .read) }
        openFiles.trackUnverifiedReads()
        file = openFiles
        // The active segment's indexes are partly in memory, so their files cannot be verified.
        guard isSealed else { return openFiles }
        var offsetIndex = OffsetIndex(
            baseOffset: baseOffset, path: offsets.path, on: fileSystem)
        var timeIndex = TimeIndex(baseOffset: baseOffset, path: times.path, on: fileSystem)
        offsets.entries = try offsetIndex.entriesOnDisk()[...]
        times.entries = try timeIndex.entriesOnDisk()[...]
        lastIndexedTimestamp = times.entries.last?.timestamp ?? Timestamp(0)
        var transactionIndex = TransactionIndex(
            path: transactionsPath, on: fileSystem, isNew: false)
        transactions = TransactionIndexVerifier(
            from: baseOffset, try transactionIndex.transactions())
        return openFiles
    }

    /// Verifies a batch and the index entries that refer to it. Returns the fault of the batch, or nil if it is valid.
    private mutating func verifyBatch(
        of header: RecordBatchHeader, _ scanner: inout BatchScanner
    ) throws(LogError) -> String? {
        guard header.baseOffset >= expected else { return "the offsets of two batches overlap" }
        guard header.nextOffset <= nextOffset else {
            return "batch offset \(header.baseOffset.rawValue) is outside the segment"
        }
        guard matchesEpochCache(header, epochs) else {
            return "a batch has unexpected leader epoch \(header.partitionLeaderEpoch.rawValue)"
        }
        do throws(LogError) {
            guard let batch = try scanner.validBatch(header) else {
                return "a batch failed its CRC check"
            }
            transactions.process(header, try batch.marker())
        } catch .corruptBatch(let batchError) {
            return "\(batchError)"
        } catch {
            throw error
        }
        guard try spans.confirm(header, at: point, in: scanner.file) else {
            return "a base offset or a leader epoch contradicts the manifest"
        }
        previous = point
        expected = header.nextOffset
        maxTimestamp = max(maxTimestamp, header.maxTimestamp)
        let indexed = offsets.take { $0.position <= scanner.position }
        // Each entry of the offset index is written together with the largest timestamp so far.
        if !indexed.isEmpty, lastIndexedTimestamp < maxTimestamp {
            noteIndexFault(in: times.path, "the time index has lost its last entries")
        }
        for entry in indexed
        where entry.position != scanner.position || entry.offset != header.lastOffset {
            noteIndexFault(in: offsets.path)
        }
        for entry in times.take(while: { $0.offset <= header.lastOffset })
        where entry.offset != header.lastOffset
            || (entry.timestamp != maxTimestamp && entry.timestamp != header.maxTimestamp)
        {
            noteIndexFault(in: times.path)
        }
        return nil
    }
}

extension [SegmentDamage] {
    /// Adds `new` to the ascending list, and joins it with the ranges that it overlaps or touches.
    mutating func merge(_ new: SegmentDamage) {
        let first = firstIndex { $0.end.position >= new.start.position } ?? count
        let last = self[first...].firstIndex { $0.start.position > new.end.position } ?? count
        let parts = Array(self[first..<last]) + [new]
        let start = parts.map(\.start).min { $0.position < $1.position } ?? new.start
        let end = parts.map(\.end).max { $0.position < $1.position } ?? new.end
        var joined = SegmentDamage(from: start, to: end)
        joined.firstUndecidedOffset = parts.map(\.firstUndecidedOffset).reduce(
            start.offset, Swift.min)
        joined.isFoundByScrubber = parts.allSatisfy(\.isFoundByScrubber)
        replaceSubrange(first..<last, with: [joined])
    }
}

extension RecordBatchView {
    /// Returns the batch's transaction marker, or nil if it has none.
    func marker() throws(LogError) -> EndTransactionMarker? {
        // An empty control batch had its marker removed by compaction.
        guard header.isControl, header.isTransactional, header.recordCount > 0 else { return nil }
        do throws(RecordBatchError) {
            return try endTransactionMarker()
        } catch {
            throw .corruptBatch(error)
        }
    }
}

/// Returns true if the batch's leader epoch, which the CRC does not cover, matches the leader epoch cache. Batches
/// below the log start offset always pass, because the cache no longer covers them.
func matchesEpochCache(_ header: RecordBatchHeader, _ epochs: LeaderEpochCache) -> Bool {
    guard let epoch = epochs.epoch(at: header.baseOffset) else { return true }
    return header.partitionLeaderEpoch <= .none || header.partitionLeaderEpoch == epoch
}

/// A cursor over the index entries that the scan has not verified yet.
private struct IndexEntryCursor<Entry: Sendable>: Sendable {
    let path: String
    var entries: ArraySlice<Entry> = []

    init(path: String) { self.path = path }

    /// Removes and returns the entries that the scan has reached.
    mutating func take(while isReached: (Entry) -> Bool) -> ArraySlice<Entry> {
        let taken = entries.prefix(while: isReached)
        entries = entries.dropFirst(taken.count)
        return taken
    }
}
