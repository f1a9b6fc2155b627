internal import Model
public import Records

extension ProducerStateTable {
    /// Validates a batch's producer epoch and sequence numbers before it is appended. The table is not modified.
    ///
    /// The batch's offsets are ignored. A batch without a producer id always passes.
    ///
    /// - Parameters:
    ///   - marker: the transaction marker of a control batch.
    ///   - mustStartAtZero: rejects an unknown producer whose first sequence number is not 0. This applies to
    ///     transactional producers with `transaction.version` 2, whose epochs distinguish lost state from a new
    ///     producer (KIP-890).
    public func check(
        _ batch: RecordBatchHeader, marker: EndTransactionMarker? = nil, origin: AppendOrigin,
        mustStartAtZero: Bool = false
    ) throws(ProducerStateError) -> ValidationResult {
        guard batch.hasProducerID, !origin.isAlreadyValidated else { return .append }
        guard let entry = entries[batch.producerID] else {
            if mustStartAtZero, origin == .client, batch.baseSequence != 0 {
                throw .outOfOrderSequence(last: -1, received: batch.baseSequence)
            }
            return .append
        }
        if let marker {
            try checkEpoch(of: batch, against: entry)
            try checkCoordinator(of: marker, against: entry)
            return .append
        }
        if origin == .client, let duplicate = entry.duplicate(of: batch) {
            return .duplicate(of: duplicate)
        }
        try checkEpoch(of: batch, against: entry)
        if origin == .client { try checkSequence(of: batch, against: entry) }
        if let since = entry.transactionFirstOffset, !batch.isTransactional {
            throw .transactionOpen(since: since)
        }
        return .append
    }

    private func checkEpoch(
        of batch: RecordBatchHeader, against entry: ProducerStateEntry
    ) throws(ProducerStateError) {
        guard batch.producerEpoch >= entry.epoch else {
            throw .fencedEpoch(current: entry.epoch, received: batch.producerEpoch)
        }
    }

    private func checkSequence(
        of batch: RecordBatchHeader, against entry: ProducerStateEntry
    ) throws(ProducerStateError) {
        // The sequence starts at 0 in a new epoch, and in an epoch that has no batch in this partition yet.
        let last = batch.producerEpoch == entry.epoch ? entry.lastSequence : -1
        let expected = last < 0 ? 0 : RecordBatchHeader.sequence(last, advancedBy: 1)
        guard batch.baseSequence == expected else {
            throw .outOfOrderSequence(last: last, received: batch.baseSequence)
        }
    }

    private func checkCoordinator(
        of marker: EndTransactionMarker, against entry: ProducerStateEntry
    ) throws(ProducerStateError) {
        guard marker.coordinatorEpoch >= entry.coordinatorEpoch else {
            throw .fencedCoordinator(
                current: entry.coordinatorEpoch, received: marker.coordinatorEpoch)
        }
    }
}
