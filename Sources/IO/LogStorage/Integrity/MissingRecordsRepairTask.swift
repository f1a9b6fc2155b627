internal import Bytes
internal import Model
internal import Ports
internal import ProducerState
internal import Records

/// The state machine that restores a log's missing records (docs/design/storage.md). The task writes another replica's
/// batches to a new segment. It accepts these batches only if they have a record for every offset.
///
/// The task adds the new segment to the log with the same atomic file swap that compaction uses. The segment's batches
/// and its transaction index therefore become durable together.
///
/// One task writes at most `segment.bytes`. If records are still missing after that, the log keeps an empty placeholder
/// segment for their offsets.
struct MissingRecordsRepairTask: SegmentRewriteTask {
    private enum Phase {
        case awaitingBatches
        /// An operator has accepted the loss, and these batches take the place of the records.
        case substituting([RecordBatchView])
        case written
        case done
    }

    private let offsets: Range<Offset>
    private let isCompacted: Bool
    private let epochs: LeaderEpochCache
    private let configuration: LogConfiguration
    private let directory: String
    private let fileSystem: any FileSystem
    private var phase = Phase.awaitingBatches
    private var rewriter: SegmentRewriter?
    /// The producer state after the batches written so far. It knows the transactions that began in earlier segments.
    private var producers: ProducerStateTable
    private var aborted: [AbortedTransaction] = []
    /// The next offset to write.
    private(set) var verifiedUpTo: Offset

    /// Creates a task that restores a range of missing records from another replica.
    ///
    /// - Parameter placeholder: The placeholder for the missing records.
    /// - Parameter isCompacted: True if this replica may already have compacted the missing range. The other replica
    ///   may then still have records for keys that this replica has deleted. To avoid bringing these keys back, the
    ///   task does not copy the other replica's batches in this case (docs/design/storage.md).
    init(
        _ placeholder: Segment, logStart: Offset, isCompacted: Bool, epochs: LeaderEpochCache,
        configuration: LogConfiguration
    ) {
        offsets = placeholder.offsets
        directory = placeholder.directory
        fileSystem = placeholder.fileSystem
        producers = placeholder.producersBeforeLoss ?? ProducerStateTable(expiration: .zero)
        verifiedUpTo = max(placeholder.baseOffset, logStart)
        self.isCompacted = isCompacted
        self.epochs = epochs
        self.configuration = configuration
    }

    var partialOutput: CleanedSegment? {
        rewriter.map {
            CleanedSegment(directory: directory, replaced: [], segmentInfo: $0.segmentInfo)
        }
    }

    /// Makes the task write an abort marker for each transaction whose marker is missing, and one empty batch for the
    /// other offsets.
    ///
    /// - Parameter stillOpen: The transactions that are known to continue after the missing records.
    mutating func acceptLoss(stillOpen: [OpenTransaction], timestamp: Timestamp) throws(LogError) {
        let ended = producers.open.filter { !stillOpen.contains($0) }
        verifiedUpTo = offsets.lowerBound
        phase = .substituting(
            try RecordBatchBuilder.substitutes(
                for: offsets, aborting: ended, of: producers, epochs: epochs, timestamp: timestamp))
    }

    mutating func step() throws(LogError) -> SegmentRewriteJob.Progress {
        switch phase {
        case .awaitingBatches: return .needsBatches(from: verifiedUpTo, below: offsets.upperBound)
        case .substituting(let batches):
            for batch in batches { try write(batch) }
            return try finish()
        case .written: return try finish()
        case .done: return .done(CleanerStats(cleanedUpTo: .zero))
        }
    }

    mutating func supply(_ bytes: SharedBytes) throws(LogError) {
        let begin = verifiedUpTo
        var batches = RecordBatchSequence(bytes)
        while verifiedUpTo < offsets.upperBound, let batch = try batches.nextVerified() {
            try check(batch.header)
            let size = (rewriter?.segmentInfo.size ?? 0) + batch.sizeInBytes
            let isFull =
                size > min(configuration.segmentBytes, Int(Int32.max))
                || batch.header.lastOffset - offsets.lowerBound > Int64(Int32.max)
            if isFull, endEarly() { return }
            try write(batch)
        }
        guard verifiedUpTo > begin else { throw .unexpectedOffset(expected: begin, found: .none) }
        if verifiedUpTo == offsets.upperBound { phase = .written }
    }

    mutating func endEarly() -> Bool {
        guard rewriter != nil else { return false }
        phase = .written
        return true
    }

    private func check(_ header: RecordBatchHeader) throws(LogError) {
        // The first batch may start below the log start offset.
        let lowest = rewriter == nil ? offsets.lowerBound : verifiedUpTo
        guard !isCompacted, header.hasAllRecords,
            (lowest...verifiedUpTo).contains(header.baseOffset),
            header.nextOffset > verifiedUpTo, header.nextOffset <= offsets.upperBound,
            header.lastOffset - offsets.lowerBound <= Int64(Int32.max) || rewriter != nil
        else { throw .unexpectedOffset(expected: verifiedUpTo, found: header.baseOffset) }
        let found = header.partitionLeaderEpoch
        guard found <= .none || found == epoch(at: header.baseOffset) ?? found else {
            throw .unexpectedEpoch(found, at: header.baseOffset)
        }
    }

    /// Returns the leader epoch at `offset`. A cache that was rebuilt from the remaining batches may start later.
    private func epoch(at offset: Offset) -> LeaderEpoch? {
        epochs.epoch(at: offset) ?? epochs.entries.first?.epoch
    }

    private mutating func write(_ batch: RecordBatchView) throws(LogError) {
        let marker = try batch.marker()
        if rewriter == nil {
            rewriter = try SegmentRewriter(
                at: offsets.lowerBound, next: offsets.upperBound, in: directory,
                indexInterval: configuration.indexIntervalBytes, on: fileSystem)
        }
        try rewriter?.append(batch)
        if let entry = producers.apply(batch.header, marker: marker)?.abortedTransaction {
            aborted.append(entry)
        }
        verifiedUpTo = batch.header.nextOffset
    }

    private mutating func finish() throws(LogError) -> SegmentRewriteJob.Progress {
        try rewriter?.finish(aborted: aborted)
        guard let segmentInfo = rewriter?.segmentInfo else {
            preconditionFailure("the repaired segment has not been written")
        }
        (rewriter, phase) = (nil, .done)
        producers.highWatermarkAdvanced(to: verifiedUpTo)
        return .ready(
            CleanedSegment(
                directory: directory, replaced: [offsets.lowerBound], segmentInfo: segmentInfo,
                producers: producers), bytes: 0)
    }
}

extension RecordBatchBuilder {
    /// Builds the batches that replace the lost records at `offsets`. Each of the `transactions` gets an abort marker,
    /// which uses one offset. One empty batch covers the remaining offsets. If `offsets` is too large for one segment,
    /// the batches cover only the first part of the range.
    static func substitutes(
        for offsets: Range<Offset>, aborting transactions: [OpenTransaction],
        of producers: ProducerStateTable,
        epochs: LeaderEpochCache, timestamp: Timestamp
    ) throws(LogError) -> [RecordBatchView] {
        let entries = transactions.compactMap { producers.entry($0.producerID) }
        let end =
            offsets.lowerBound + min(offsets.upperBound - offsets.lowerBound, Int64(Int32.max))
        let firstUnused = offsets.lowerBound + Int64(entries.count)
        guard firstUnused <= end else {
            throw .corruptFile(
                path: "offset \(offsets.lowerBound.rawValue)",
                reason: "the lost offsets cannot hold an abort marker for each open transaction")
        }
        var encoded = entries.map {
            endTransaction(
                EndTransactionMarker(
                    isCommit: false, coordinatorEpoch: max($0.coordinatorEpoch, 0)),
                producerID: $0.producerID, producerEpoch: $0.epoch, timestamp: timestamp)
        }
        if firstUnused < end { encoded.append(emptyBatch(firstUnused..<end, timestamp: timestamp)) }
        var batches: [RecordBatchView] = []
        for bytes in encoded {
            var sequence = RecordBatchSequence(bytes)
            guard var batch = try sequence.nextVerified() else { continue }
            let offset = offsets.lowerBound + Int64(batches.count)
            batch.stamp(baseOffset: offset)
            batch.stamp(
                partitionLeaderEpoch: epochs.epoch(at: offset) ?? epochs.entries.first?.epoch
                    ?? .none)
            batches.append(batch)
        }
        return batches
    }

    /// Builds a batch without records that covers `offsets`. Compaction leaves such batches too, so Kafka and its
    /// clients read past them.
    private static func emptyBatch(_ offsets: Range<Offset>, timestamp: Timestamp) -> SharedBytes {
        var options = Options()
        options.baseOffset = offsets.lowerBound

        options.maxTimestamp = timestamp
        do {
            return try RecordBatchBuilder(options).finish(lastOffset: offsets.upperBound - 1)
        } catch {
            preconditionFailure("an uncompressed batch could not be built: \(error)")
        }
    }
}
