public import Model
internal import Records

extension ProducerStateTable {
    /// The first offset of the oldest transaction that is open or whose marker is not replicated yet, or nil if there
    /// is none. `read_committed` consumers must not read at or above it.
    public var firstUnstableOffset: Offset? {
        guard let undecided = open.first?.firstOffset else {
            return unreplicated.first?.firstOffset
        }
        guard let decided = unreplicated.first?.firstOffset else { return undecided }
        return min(undecided, decided)
    }

    /// Returns the last stable offset for the given high watermark and log start offset. It does not require a prior
    /// call to `highWatermarkAdvanced`, because after a log replay the high watermark may not move again.
    public func lastStableOffset(highWatermark: Offset, logStartOffset: Offset) -> Offset {
        let undecided = open.first?.firstOffset ?? highWatermark
        let decided = unreplicated.first { $0.lastOffset >= highWatermark }?.firstOffset
        return min(max(min(undecided, decided ?? undecided), logStartOffset), highWatermark)
    }

    /// Removes the completed transactions whose markers are below the high watermark. Returns true if
    /// `firstUnstableOffset` may have changed.
    @discardableResult
    public mutating func highWatermarkAdvanced(to highWatermark: Offset) -> Bool {
        guard !unreplicated.isEmpty else { return false }
        let before = unreplicated.count
        unreplicated.removeAll { $0.lastOffset < highWatermark }
        return unreplicated.count < before
    }

    /// Applies a new log start offset after retention or DeleteRecords.
    public mutating func logStartAdvanced(to logStartOffset: Offset) {
        unreplicated.removeAll { $0.lastOffset < logStartOffset }
        mapEndOffset = max(mapEndOffset, logStartOffset)
    }

    /// Moves `mapEndOffset` to the log end offset `offset` without applying any batch.
    public mutating func moveEndOffset(at offset: Offset) {
        unreplicated.removeAll { $0.lastOffset < offset }
        mapEndOffset = offset
    }

    /// A reserved producer ID, which no coordinator assigns. A transaction marker with this ID makes the partition
    /// discard the state of every producer that has no open transaction. The failover of a mirrored topic appends such
    /// a marker if the source cluster's producer IDs may also be in use in this cluster (decision 0380).
    public static let resetProducerID = ProducerID(.max)

    /// Completes the producer's open transaction on this partition, if it has one.
    mutating func applyMarker(
        _ marker: EndTransactionMarker, of batch: RecordBatchHeader
    ) -> CompletedTransaction? {
        if batch.producerID == Self.resetProducerID, !hasOpenTransaction(batch.producerID) {
            entries = entries.filter { $0.value.transactionFirstOffset != nil }
            return nil
        }
        var entry =
            entries.removeValue(forKey: batch.producerID)
            ?? ProducerStateEntry(
                batch.producerID, epoch: batch.producerEpoch, lastTimestamp: batch.maxTimestamp)
        entry.setEpoch(epoch: batch.producerEpoch)
        entry.coordinatorEpoch = marker.coordinatorEpoch
        entry.lastTimestamp = batch.maxTimestamp
        let firstOffset = entry.transactionFirstOffset
        entry.transactionFirstOffset = nil
        entries[batch.producerID] = entry

        // A marker without preceding records completes nothing. The coordinator sends one to every partition that was
        // added to the transaction, including those that were never written to.
        guard let firstOffset else { return nil }
        open.removeAll { $0.producerID == batch.producerID }
        let completed = CompletedTransaction(
            producerID: batch.producerID, firstOffset: firstOffset, lastOffset: batch.lastOffset,
            isAborted: !marker.isCommit,
            lastStableOffset: open.first?.firstOffset ?? batch.nextOffset)
        // Search from the end, where the position usually is. The list can be very long during a log replay.
        let before = unreplicated.lastIndex { $0.firstOffset <= firstOffset }
        unreplicated.insert(completed, at: before.map { $0 + 1 } ?? 0)
        return completed
    }
}
