internal import Model
internal import ProducerState
internal import Records

/// A check of a segment's transaction index against the segment's batches, which also computes the correct entries. The
/// file has no checksum in Kafka's format, and its entries decide which records a consumer skips.
///
/// Batches must be passed in offset order. Entries for transactions that lie entirely in the segment are computed
/// exactly. For a transaction that started in an earlier segment, or whose batches compaction may have removed, the
/// stored entry is accepted if it is plausible.
struct TransactionCheck: Sendable {
    private let base: Offset
    /// The stored entries whose markers have not been reached yet.
    private var claimed: ArraySlice<AbortedTransaction>
    /// The first offset of each open transaction.
    private var open: [ProducerID: Offset] = [:]
    /// Producers for which a marker was seen. Their next transaction is known to start in this segment.
    private var ended: Set<ProducerID> = []
    private var next: Offset
    private var isCompacted = false
    /// The correct index entries for the batches passed so far.
    private(set) var right: [AbortedTransaction] = []
    private(set) var hasWrongEntry = false

    init(from base: Offset, _ claimed: [AbortedTransaction]) {
        self.base = base
        self.claimed = claimed[...]
        next = base
    }

    /// True if the stored entries differ from the correct ones. Valid after the last batch has been passed.
    var isWrong: Bool { hasWrongEntry || !claimed.isEmpty }

    /// Processes a valid batch. For a control batch, `marker` is its transaction marker.
    mutating func pass(_ batch: RecordBatchHeader, _ marker: EndTransactionMarker?) {
        if batch.baseOffset > next || !batch.hasAllRecords { isCompacted = true }
        next = batch.nextOffset
        guard batch.isTransactional else { return }
        if batch.isControl {
            if let marker { end(batch, isAborted: !marker.isCommit) }
        } else if open[batch.producerID] == nil {
            open[batch.producerID] = batch.baseOffset
        }
    }

    private mutating func end(_ batch: RecordBatchHeader, isAborted: Bool) {
        let first = open.removeValue(forKey: batch.producerID)
        let isKnown = !ended.insert(batch.producerID).inserted || base == .zero
        var claim: AbortedTransaction?
        while let entry = claimed.first, entry.lastOffset <= batch.lastOffset {
            claimed.removeFirst()
            if entry.lastOffset == batch.lastOffset { claim = entry } else { hasWrongEntry = true }
        }
        var entry: AbortedTransaction?
        if isAborted {
            entry = aborted(by: batch, from: first, isKnown: isKnown, claim)
        }
        if entry != claim { hasWrongEntry = true }
        if let entry { right.append(entry) }
    }

    /// Returns the index entry for an abort marker, or nil if the producer had no transaction to abort.
    ///
    /// - Parameters:
    ///   - first: the offset of the transaction's first batch in this segment.
    ///   - isKnown: true if the transaction cannot have started in an earlier segment.
    private func aborted(
        by batch: RecordBatchHeader, from first: Offset?, isKnown: Bool,
        _ claim: AbortedTransaction?
    ) -> AbortedTransaction? {
        let stable = open.values.min() ?? batch.nextOffset
        if let claim, claim.producerID == batch.producerID, claim.lastStableOffset >= .zero {
            // An older open transaction may have started in an earlier segment or been removed by compaction.
            let isStable =
                claim.lastStableOffset == stable || claim.lastStableOffset < base
                || (isCompacted && claim.lastStableOffset < stable)
            if isStable, isPossible(claim.firstOffset, first, isKnown: isKnown, batch) {
                return claim
            }
        }
        // A last stable offset that is too low is safe: it only makes a fetch search more index entries.
        let known = base == .zero ? stable : min(stable, base - 1)
        return first.map { first in
            AbortedTransaction(
                producerID: batch.producerID, firstOffset: first, lastOffset: batch.lastOffset,
                lastStableOffset: known)
        }
    }

    private func isPossible(
        _ claim: Offset, _ first: Offset?, isKnown: Bool, _ batch: RecordBatchHeader
    ) -> Bool {
        if isCompacted { return claim <= first ?? batch.baseOffset }
        if isKnown { return claim == first }
        return claim == first || claim < base
    }
}
