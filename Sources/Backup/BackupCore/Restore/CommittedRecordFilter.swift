internal import Bytes
package import Model
package import Records

/// The filter that finds the committed records of one partition in a restore point. The filter needs two passes over
/// the chunks, because the marker that commits or aborts a transaction comes after the transaction's records.
package struct CommittedRecordFilter: Sendable {
    private let cut: LogCut
    /// The first offset of each producer's open transaction. `findTransactions(in:)` updates this dictionary as it
    /// scans the log.
    private var open: [ProducerID: Offset] = [:]
    /// The offset ranges of each producer's aborted transactions, in ascending order.
    private var aborted: [ProducerID: [Range<Offset>]] = [:]

    package init(_ cut: LogCut) { self.cut = cut }

    /// Scans the batches in `chunk`, and records which transactions are open or aborted. The caller must pass all
    /// batches of the log to this method, in order, before it calls `committedBatches(in:)`.
    package mutating func findTransactions(in chunk: LogChunk) throws(RecordBatchError) {
        for batch in try batches(of: chunk) where batch.header.isTransactional {
            guard batch.header.isControl else {
                open[batch.producerID] = open[batch.producerID] ?? batch.baseOffset
                continue
            }
            guard let marker = try batch.endTransactionMarker(),
                let first = open.removeValue(forKey: batch.producerID), !marker.isCommit,
                first < batch.baseOffset
            else { continue }
            aborted[batch.producerID, default: []].append(first..<batch.baseOffset)
        }
    }

    /// Treats all open transactions as aborted. The caller has reached a range of offsets that is missing from the
    /// backup, and the markers of these transactions may be in that range. `lost` is the first offset of the range.
    package mutating func abortTransactions(before lost: Offset) {
        for (producer, first) in open where first < lost {
            aborted[producer, default: []].append(first..<lost)
        }
        open = [:]
    }

    /// Filters the batches in `chunk` like a `read_committed` consumer: the result omits control batches and aborted
    /// transactions. The caller must first pass all batches of the log to `findTransactions(in:)`.
    package func committedBatches(in chunk: LogChunk) throws(RecordBatchError) -> [RecordBatchView]
    {
        try batches(of: chunk).filter { !$0.header.isControl && !isAborted($0) }
    }

    private func isAborted(_ batch: RecordBatchView) -> Bool {
        guard batch.header.isTransactional else { return false }
        if let first = open[batch.producerID], first <= batch.baseOffset {
            return !cut.markers.contains { $0.producerID == batch.producerID && $0.isCommit }
        }
        let ranges = aborted[batch.producerID] ?? []
        let index = ranges.firstIndexAfter { $0.upperBound > batch.baseOffset }
        return index < ranges.count && ranges[index].contains(batch.baseOffset)
    }

    private func batches(of chunk: LogChunk) throws(RecordBatchError) -> [RecordBatchView] {
        var sequence = RecordBatchSequence(try chunk.batches(in: cut.offsets))
        var batches: [RecordBatchView] = []
        while let batch = try sequence.next() { batches.append(batch) }
        return batches
    }
}
