internal import Bytes
internal import LogCompaction
internal import LogDirectories
internal import LogIntegrity
internal import Model
internal import Ports
internal import ProducerState
internal import Records

/// The state machine of one compaction. It builds the offset map, then rewrites the segments group by group.
struct CompactionTask: SegmentRewriteTask {
    /// The number of bytes that one compaction step reads.
    static let stepSize = 1 << 20
    /// The maximum number of segments merged into one. It bounds the number of renames in one swap.
    static let groupMax = 32

    private enum Phase {
        /// The compaction is building the offset map from the dirty section. The next step starts at `position` in
        /// segment `source`.
        case mapping(source: Int, position: Int)
        /// The compaction is writing the retained records of a group of segments. The next step starts at `position` in
        /// segment `source`.
        case filtering(group: Int, source: Int, position: Int)
        case done
    }

    private let plan: CleaningPlan
    private let fileSystem: any FileSystem
    private var phase: Phase
    private var map: OffsetMap
    private var transactions: CleanedTransactionMetadata
    private var groups: [Range<Int>] = []
    private var rewriter: SegmentRewriter?
    private var outcome: CleanerStats
    private var tombstoneRemovalEnd = Offset.zero
    /// The lowest valid base offset for the next batch.
    private(set) var verifiedUpTo: Offset

    init(_ plan: CleaningPlan, on fileSystem: any FileSystem) {
        self.plan = plan
        self.fileSystem = fileSystem
        map = OffsetMap(
            from: plan.firstDirty, bytesMax: plan.resources.mapBytes,
            loadFactor: plan.resources.loadFactor, secret: plan.resources.secret)
        let first = plan.sources.firstIndex { $0.nextOffset > plan.firstDirty }
        phase = .mapping(source: first ?? plan.sources.count, position: 0)
        verifiedUpTo = plan.sources.first?.baseOffset ?? .zero
        // The mapping phase skips abort markers below the first dirty offset. If their transactions were included,
        // later batches of the same producers would be treated as aborted.
        transactions = CleanedTransactionMetadata(
            aborted: plan.aborted.filter { $0.lastOffset >= plan.firstDirty })
        outcome = CleanerStats(cleanedUpTo: plan.firstDirty)
    }

    /// The compacted segment that is being written, if any.
    var partialOutput: CleanedSegment? {
        rewriter.map {
            CleanedSegment(directory: plan.directory, replaced: [], segmentInfo: $0.segmentInfo)
        }
    }

    mutating func step() throws(LogError) -> SegmentRewriteJob.Progress {
        switch phase {
        case .mapping(let source, let position): try addToOffsetMap(source, from: position)
        case .filtering(let group, let source, let position):
            try filter(group, source, from: position)
        case .done: .done(outcome)
        }
    }

    private mutating func scanner(
        _ source: CleaningPlan.SourceSegment, _ position: Int
    ) throws(LogError) -> BatchScanner {
        if position == source.start.position { verifiedUpTo = source.start.offset }
        let path = source.path
        let file = try onDisk { () throws(FileError) in try fileSystem.open(path, .read) }
        file.trackUnverifiedReads()
        return BatchScanner(file, from: position, to: source.size, window: Self.stepSize)
    }

    /// Validates the batch's offsets and leader epoch against the surrounding log, because the CRC does not cover them.
    private func check(
        _ header: RecordBatchHeader, at scanner: BatchScanner, in source: CleaningPlan.SourceSegment
    ) throws(LogError) {
        guard header.baseOffset >= verifiedUpTo, header.nextOffset <= source.nextOffset else {
            throw .unexpectedOffset(expected: verifiedUpTo, found: header.baseOffset)
        }
        guard matchesEpochCache(header, plan.epochs) else {
            throw .unexpectedEpoch(header.partitionLeaderEpoch, at: header.baseOffset)
        }
        let point = LogPoint(
            segment: source.baseOffset, position: scanner.position, offset: verifiedUpTo)
        guard try source.spans.confirm(header, at: point, in: scanner.file) else {
            throw .unexpectedOffset(expected: verifiedUpTo, found: header.baseOffset)
        }
    }

    /// Reads the complete batch and verifies its CRC.
    private static func readVerifiedBatch(
        _ header: RecordBatchHeader, _ scanner: inout BatchScanner
    ) throws(LogError) -> RecordBatchView {
        let crc = try scanner.computedCRC(header)
        guard crc == header.crc else {
            throw .corruptBatch(.crcMismatch(stored: header.crc, computed: crc))
        }
        return try scanner.batch(header)
    }

    // MARK: Mapping

    private mutating func addToOffsetMap(
        _ index: Int, from position: Int
    ) throws(LogError) -> SegmentRewriteJob.Progress {
        guard index < plan.sources.count else { return beginFiltering() }
        let source = plan.sources[index]
        let position = max(position, source.start.position)
        var scanner = try scanner(source, position)
        while scanner.position - position < Self.stepSize, let header = try scanner.header() {
            try check(header, at: scanner, in: source)
            guard try addToOffsetMap(header, &scanner) else { return beginFiltering() }
            scanner.skip(header)
            verifiedUpTo = header.nextOffset
        }
        if let fault = scanner.batchError { throw .corruptBatch(fault) }
        let isAtEnd = scanner.position >= source.size
        if isAtEnd { map.advanceLatestOffset(source.nextOffset - 1) }
        phase =
            isAtEnd
            ? .mapping(source: index + 1, position: 0)
            : .mapping(source: index, position: scanner.position)
        return .inProgress(bytes: scanner.position - position)
    }

    /// Adds the keys of a batch to the offset map. Returns false if the map is full.
    private mutating func addToOffsetMap(
        _ header: RecordBatchHeader, _ scanner: inout BatchScanner
    ) throws(LogError) -> Bool {
        guard header.lastOffset >= plan.firstDirty else { return true }
        let batch = try Self.readVerifiedBatch(header, &scanner)
        do throws(RecordBatchError) {
            if try !transactions.onBatchRead(batch), !header.isControl {
                let budget = plan.resources.decompression
                let fits = try budget.decompressing { limit throws(RecordBatchError) in
                    try map.put(try batch.records(limit: limit))
                }
                guard fits else { return false }
            }
        } catch {
            throw .corruptBatch(error)
        }
        map.advanceLatestOffset(header.lastOffset)
        return true
    }

    // MARK: Filtering

    private mutating func beginFiltering() -> SegmentRewriteJob.Progress {
        let hasDirtySource = plan.sources.contains { $0.nextOffset > plan.firstDirty }
        guard map.latestOffset > .none || !hasDirtySource else {
            phase = .done
            return .inProgress(bytes: 0)
        }
        outcome.keys = map.count
        outcome.cleanedUpTo = max(plan.firstDirty, map.latestOffset.next)
        groups = Self.groupSegmentsBySize(
            plan.sources, upTo: outcome.cleanedUpTo, plan.configuration)
        transactions = CleanedTransactionMetadata(aborted: plan.aborted)
        phase = .filtering(group: 0, source: groups.first?.lowerBound ?? 0, position: 0)
        return .inProgress(bytes: 0)
    }

    /// Groups adjacent segments whose combined size, index size and offset range fit into one segment.
    private static func groupSegmentsBySize(
        _ sources: [CleaningPlan.SourceSegment], upTo end: Offset, _ configuration: LogConfiguration
    ) -> [Range<Int>] {
        var groups: [Range<Int>] = []
        let count = sources.prefix { $0.baseOffset < end }.count
        var start = 0
        while start < count {
            var (size, entries) = (sources[start].size, sources[start].indexEntries)
            var next = start + 1
            while next < count, next - start < groupMax {
                let source = sources[next]
                size += source.size
                entries += source.indexEntries
                let span = source.nextOffset - sources[start].baseOffset
                guard size <= configuration.segmentBytes, span <= Int64(Int32.max),
                    entries * OffsetIndex.entrySize <= configuration.segmentIndexBytes
                else { break }
                next += 1
            }
            groups.append(start..<next)
            start = next
        }
        return groups
    }

    private mutating func filter(
        _ group: Int, _ index: Int, from position: Int
    ) throws(LogError) -> SegmentRewriteJob.Progress {
        guard group < groups.count else {
            phase = .done
            return .done(outcome)
        }
        let range = groups[group]
        if rewriter == nil { rewriter = try makeRewriter(range) }
        guard index < range.upperBound else { return try finish(group) }
        let source = plan.sources[index]
        let position = max(position, source.start.position)
        var scanner = try scanner(source, position)
        let filter = CompactionBatchFilter(
            map: map, producers: plan.producers,
            horizon: plan.horizon, now: plan.expiryTime, end: outcome.cleanedUpTo)
        let before = outcome.bytesWritten
        while scanner.position - position < Self.stepSize, let header = try scanner.header() {
            try check(header, at: scanner, in: source)
            let batch = try Self.readVerifiedBatch(header, &scanner)
            try write(batch, filter)
            scanner.skip(header)
            verifiedUpTo = header.nextOffset
        }
        if let fault = scanner.batchError { throw .corruptBatch(fault) }
        let read = scanner.position - position
        outcome.bytesRead += read
        phase =
            scanner.position >= source.size
            ? .filtering(group: group, source: index + 1, position: 0)
            : .filtering(group: group, source: index, position: scanner.position)
        return .inProgress(bytes: read + outcome.bytesWritten - before)
    }

    private func makeRewriter(_ range: Range<Int>) throws(LogError) -> SegmentRewriter {
        try SegmentRewriter(
            at: plan.sources[range.lowerBound].baseOffset,
            next: plan.sources[range.upperBound - 1].nextOffset, in: plan.directory,
            indexInterval: plan.configuration.indexIntervalBytes, on: fileSystem)
    }

    private mutating func write(
        _ batch: RecordBatchView, _ filter: CompactionBatchFilter
    ) throws(LogError) {
        let kept: RecordBatchView?
        do throws(RecordBatchError) {
            let isFinished = try transactions.onBatchRead(batch)
            let decision = try plan.resources.decompression.decompressing {
                limit throws(RecordBatchError) in
                try filter.decision(on: batch, isFinished: isFinished, limit: limit)
            }
            switch decision {
            case .discarded: kept = nil
            case .unchanged: kept = batch
            case .rewritten(let bytes): kept = try RecordBatchView(bytes)
            }
        } catch {
            throw .corruptBatch(error)
        }
        // Only a batch with a tombstone or a removable marker gets a delete horizon.
        if filter.isPastHorizon(batch.header), kept?.recordCount ?? 0 < batch.recordCount {
            tombstoneRemovalEnd = batch.nextOffset
        }
        guard let kept else { return }
        try rewriter?.append(kept)
        outcome.bytesWritten += kept.sizeInBytes
    }

    private mutating func finish(_ group: Int) throws(LogError) -> SegmentRewriteJob.Progress {
        let range = groups[group]
        try rewriter?.finish(aborted: transactions.takeRetainedAborted())
        guard let segmentInfo = rewriter?.segmentInfo else {
            preconditionFailure("the compacted segment has not been written")
        }
        rewriter = nil
        phase = .filtering(group: group + 1, source: range.upperBound, position: 0)
        return .ready(
            CleanedSegment(
                directory: plan.directory,
                replaced: plan.sources[range].map(\.baseOffset), segmentInfo: segmentInfo,
                tombstoneRemovalEnd: tombstoneRemovalEnd),
            bytes: 0)
    }
}
