internal import Bytes
internal import LogDirectories
internal import LogIntegrity
internal import Model
internal import Ports
internal import ProducerState
internal import Records

/// The task that fills the offsets of a log's missing records after an operator has accepted their loss. The task
/// writes an abort marker for each transaction whose marker is missing, and one empty batch for the other offsets.
///
/// The new segment joins the log with the same atomic file swap that compaction uses. The segment's batches and its
/// transaction index therefore become durable together.
struct AcceptedLossTask: SegmentRewriteTask {
    private let offsets: Range<Offset>
    private let batches: [RecordBatchView]
    private let indexInterval: Int
    private let directory: String
    private let fileSystem: any FileSystem
    /// The producer state after the batches written so far. It knows the transactions that began in earlier segments.
    private var producers: ProducerStateTable

    var verifiedUpTo: Offset { offsets.lowerBound }
    var partialOutput: CleanedSegment? { nil }

    /// - Parameter placeholder: The placeholder for the missing records.
    /// - Parameter stillOpen: The transactions that are known to continue after the missing records.
    init(
        _ placeholder: Segment, stillOpen: [OpenTransaction], epochs: LeaderEpochCache,
        indexInterval: Int, timestamp: Timestamp
    ) throws(LogError) {
        offsets = placeholder.offsets
        directory = placeholder.directory
        fileSystem = placeholder.fileSystem
        self.indexInterval = indexInterval
        let table = placeholder.producersBeforeLoss ?? ProducerStateTable(expiration: .zero)
        producers = table
        batches = try RecordBatchBuilder.substitutes(
            for: placeholder.offsets, aborting: table.open.filter { !stillOpen.contains($0) },
            of: table, epochs: epochs, timestamp: timestamp)
    }

    /// Writes the whole segment in one step.
    mutating func step() throws(LogError) -> SegmentRewriteJob.Progress {
        var rewriter = try SegmentRewriter(
            at: offsets.lowerBound, next: offsets.upperBound, in: directory,
            indexInterval: indexInterval, on: fileSystem)
        var aborted: [AbortedTransaction] = []
        for batch in batches {
            try rewriter.append(batch)
            let marker = try batch.marker()
            if let entry = producers.apply(batch.header, marker: marker)?.abortedTransaction {
                aborted.append(entry)
            }
        }
        try rewriter.finish(aborted: aborted)
        producers.highWatermarkAdvanced(to: rewriter.segmentInfo.spans.end.offset)
        return .ready(
            CleanedSegment(
                directory: directory, replaced: [offsets.lowerBound],
                segmentInfo: rewriter.segmentInfo, producers: producers), bytes: 0)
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
            var batch: RecordBatchView
            do throws(RecordBatchError) {
                batch = try RecordBatchView(bytes)
            } catch {
                throw .corruptBatch(error)
            }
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
