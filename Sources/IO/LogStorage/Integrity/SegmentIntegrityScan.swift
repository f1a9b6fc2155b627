internal import Bytes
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
        case intact(bytes: Int)
        case corrupt(Corruption)
        /// The segment's files no longer exist.
        case deleted
    }

    /// A description of the corruption found in a segment.
    public struct Corruption: Hashable, Sendable {
        public let path: String
        /// The first corrupt offset. The batches between the log start offset and this offset are valid.
        public let offset: Offset
        /// The exclusive end of the corrupt range. No corruption is known at or above it.
        public let end: Offset
        public let reason: String

        /// True if record batches are corrupt. False if only an index file is corrupt.
        public var isInRecords: Bool { offset < end }
    }

    /// The number of bytes that one scan step reads.
    public static let stepSize = 1 << 20

    public let baseOffset: Offset
    public let nextOffset: Offset
    /// True if the segment is a placeholder for missing records.
    public let isMissing: Bool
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
    let epochs: LeaderEpochCache
    /// The segment's spans according to the manifest. The scan compares the segment's actual batches with these spans.
    let spans: SegmentSpans
    /// The spans of the batches that the scan has verified so far.
    private(set) var computedSpans: SegmentSpans
    /// The start offset of the previously scanned batch. The scan trusts that batch's offsets only once the next batch
    /// is found not to overlap them.
    private var previous: Offset
    private let isSealed: Bool
    private let logStart: Offset
    /// The corrupt ranges below the log start offset that the scan has skipped.
    public private(set) var deletedDamage: [SegmentDamage] = []

    init(_ segment: Segment, isSealed: Bool, epochs: LeaderEpochCache, logStart: Offset = .zero) {
        self.logStart = logStart
        self.isSealed = isSealed
        baseOffset = segment.baseOffset
        nextOffset = segment.nextOffset
        isMissing = segment.isMissing
        size = segment.size
        path = segment.path(.log)
        fileSystem = segment.fileSystem
        expected = segment.baseOffset
        previous = segment.baseOffset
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
        let progress = try verifyNextBatches()
        guard case .corrupt(let corruption) = progress, corruption.isInRecords,
            let end = try endOfDeletedDamage()
        else { return progress }
        let start = LogPoint(segment: baseOffset, position: position, offset: expected)
        deletedDamage.append(SegmentDamage(from: start, to: end))
        (position, expected, previous) = (end.position, end.offset, end.offset)
        _ = offsets.take { $0.position < end.position }
        _ = times.take { $0.offset < end.offset }
        return .inProgress(bytes: min(end.position - start.position, Self.stepSize))
    }

    /// Returns the end of the corrupt bytes at `position` if they held only records below the log start offset.
    private func endOfDeletedDamage() throws(LogError) -> LogPoint? {
        guard expected < logStart, let file, try file.sizeOnDisk() >= Int64(size),
            let span = spans.span(at: position)
        else { return nil }
        if span.end.offset <= logStart { return span.end }
        // A wrong digest does not show which of the span's batches is corrupt.
        guard try !span.hasWrongDigest(in: file),
            let next = try BatchSearch(file: file, end: span.end.position)
                .nextBatch(after: position, expected: expected),
            next.header.baseOffset <= logStart
        else { return nil }
        return LogPoint(
            segment: baseOffset, position: next.position, offset: next.header.baseOffset)
    }

    private mutating func verifyNextBatches() throws(LogError) -> Progress {
        if isMissing {
            return corrupt(LogError.missingRecords(baseOffset..<nextOffset).description)
        }
        let file: any File
        do throws(LogError) {
            file = try openFiles()
        } catch .file(let error) where error.kind == .notFound {
            return .deleted
        } catch .corruptFile(let path, let reason) {
            return .corrupt(
                Corruption(path: path, offset: nextOffset, end: nextOffset, reason: reason))
        } catch {
            throw error
        }
        let begin = position
        defer { file.markVerified(Int64(begin)..<Int64(position)) }
        guard try file.sizeOnDisk() >= Int64(size) else {
            return corrupt("the file is shorter than the segment's size")
        }
        var scanner = BatchScanner(file, from: position, to: size, window: Self.stepSize)
        while scanner.position - begin < Self.stepSize, let header = try scanner.header() {
            if let failure = try verifyBatch(of: header, &scanner) { return failure }
            scanner.skip(header)
            position = scanner.position
            computedSpans.append(header)
        }
        if let batchError = scanner.batchError { return corrupt("\(batchError)") }
        guard position >= size else { return .inProgress(bytes: position - begin) }
        if let corruption = offsets.checkNoEntriesRemain(at: nextOffset)
            ?? times.checkNoEntriesRemain(at: nextOffset)
        {
            return .corrupt(corruption)
        }
        if isSealed, deletedDamage.isEmpty, transactions.hasMismatch {
            return .corrupt(
                Corruption(
                    path: transactionsPath, offset: nextOffset, end: nextOffset,
                    reason: "the transaction index does not match the log"))
        }
        return .intact(bytes: position - begin)
    }

    private func corrupt(_ reason: String, until end: Offset? = nil) -> Progress {
        let start = logStart < nextOffset ? max(expected, logStart) : expected
        let end = end.flatMap { $0 > start ? $0 : nil } ?? nextOffset
        return .corrupt(Corruption(path: path, offset: start, end: end, reason: reason))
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
        var transactionIndex = TransactionIndex(
            path: transactionsPath, on: fileSystem, isNew: false)
        transactions = TransactionIndexVerifier(
            from: baseOffset, try transactionIndex.transactions())
        return openFiles
    }

    /// Verifies a batch and the index entries that refer to it. Returns the corruption, or nil if there is none.
    private mutating func verifyBatch(
        of header: RecordBatchHeader, _ scanner: inout BatchScanner
    ) throws(LogError) -> Progress? {
        guard header.baseOffset >= expected else {
            expected = previous
            return corrupt("the offsets of two batches overlap")
        }
        guard header.nextOffset <= nextOffset else {
            return corrupt("batch offset \(header.baseOffset.rawValue) is outside the segment")
        }
        guard matchesEpochCache(header, epochs) else {
            return corrupt(
                "a batch has unexpected leader epoch \(header.partitionLeaderEpoch.rawValue)")
        }
        do throws(LogError) {
            let batch = try scanner.batch(header)
            guard batch.isCRCValid() else {
                return corrupt(
                    "a batch failed its CRC check", until: header.nextOffset)
            }
            transactions.process(header, try batch.marker())
        } catch .corruptBatch(let batchError) {
            return corrupt("\(batchError)")
        } catch {
            throw error
        }
        let point = LogPoint(segment: baseOffset, position: scanner.position, offset: expected)
        guard try spans.confirm(header, at: point, in: scanner.file) else {
            let span = spans.span(at: point.position)
            return corrupt(
                "a base offset or a leader epoch contradicts the manifest",
                until: span?.epoch == nil
                    ? span?.end.offset : expected + Int64(header.lastOffsetDelta) + 1)
        }
        previous = expected
        expected = header.nextOffset
        maxTimestamp = max(maxTimestamp, header.maxTimestamp)
        for entry in offsets.take(while: { $0.position <= scanner.position })
        where entry.position != scanner.position || entry.offset != header.lastOffset {
            return .corrupt(offsets.corruption(at: nextOffset))
        }
        for entry in times.take(while: { $0.offset <= header.lastOffset })
        where entry.offset != header.lastOffset
            || (entry.timestamp != maxTimestamp && entry.timestamp != header.maxTimestamp)
        {
            return .corrupt(times.corruption(at: nextOffset))
        }
        return nil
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

    /// Reports corruption if index entries remain after the last batch.
    func checkNoEntriesRemain(at end: Offset) -> SegmentIntegrityScan.Corruption? {
        entries.isEmpty ? nil : corruption(at: end)
    }

    /// Describes a corrupt index. The offset range is empty because no records are affected.
    func corruption(at end: Offset) -> SegmentIntegrityScan.Corruption {
        SegmentIntegrityScan.Corruption(
            path: path, offset: end, end: end, reason: "an index entry matches no batch")
    }
}
