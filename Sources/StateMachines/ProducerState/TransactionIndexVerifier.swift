package import Model
package import Records

/// A check of a segment's transaction index against the segment's batches, which also computes the correct entries. The
/// file has no checksum in Kafka's format, and its entries decide which records a consumer skips.
///
/// Batches must be passed in offset order. Entries for transactions that lie entirely in the segment are computed
/// exactly. For a transaction that started in an earlier segment, or whose batches compaction may have removed, the
/// stored entry is accepted if it is plausible.
package struct TransactionIndexVerifier: Sendable {
    private let base: Offset
    /// The transaction index entries on disk whose abort markers have not been reached yet.
    private var storedEntries: ArraySlice<AbortedTransaction>
    /// The first offset of each open transaction.
    private var open: [ProducerID: Offset] = [:]
    /// Producers for which the verifier has seen a transaction marker. Their next transaction is known to start in this
    /// segment.
    private var ended: Set<ProducerID> = []
    private var next: Offset
    private var isCompacted = false
    /// The correct transaction index entries for the batches processed so far.
    package private(set) var expectedEntries: [AbortedTransaction] = []
    private(set) var hasWrongEntry = false

    package init(from base: Offset, _ storedEntries: [AbortedTransaction]) {
        self.base = base
        self.storedEntries = storedEntries[...]
        next = base
    }

    /// True if the transaction index on disk differs from the computed entries. Valid only after the last batch is
    /// processed.
    package var hasMismatch: Bool { hasWrongEntry || !storedEntries.isEmpty }

    /// Updates the expected transaction index with a valid batch. For a control batch, `marker` is its transaction
    /// marker.
    package mutating func process(_ batch: RecordBatchHeader, _ marker: EndTransactionMarker?) {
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
        var stored: AbortedTransaction?
        while let entry = storedEntries.first, entry.lastOffset <= batch.lastOffset {
            storedEntries.removeFirst()
            if entry.lastOffset == batch.lastOffset { stored = entry } else { hasWrongEntry = true }
        }
        var entry: AbortedTransaction?
        if isAborted {
            entry = makeIndexEntry(by: batch, from: first, isKnown: isKnown, stored)
        }
        if entry != stored { hasWrongEntry = true }
        if let entry { expectedEntries.append(entry) }
    }

    /// Returns the index entry for an abort marker, or nil if the producer had no transaction to abort.
    ///
    /// - Parameters:
    ///   - first: the offset of the transaction's first batch in this segment.
    ///   - isKnown: true if the transaction cannot have started in an earlier segment.
    private func makeIndexEntry(
        by batch: RecordBatchHeader, from first: Offset?, isKnown: Bool,
        _ stored: AbortedTransaction?
    ) -> AbortedTransaction? {
        let stable = open.values.min() ?? batch.nextOffset
        if let stored, stored.producerID == batch.producerID, stored.lastStableOffset >= .zero {
            // An older open transaction may have started in an earlier segment or been removed by compaction.
            let isStable =
                stored.lastStableOffset == stable || stored.lastStableOffset < base
                || (isCompacted && stored.lastStableOffset < stable)
            if isStable, isPossible(stored.firstOffset, first, isKnown: isKnown, batch) {
                return stored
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
        _ stored: Offset, _ first: Offset?, isKnown: Bool, _ batch: RecordBatchHeader
    ) -> Bool {
        if isCompacted { return stored <= first ?? batch.baseOffset }
        if isKnown { return stored == first }
        return stored == first || stored < base
    }
}
