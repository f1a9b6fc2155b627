public import Model
public import Records

// The producer state of one partition, following KIP-98 and Kafka's `ProducerStateManager`.
//
// A producer assigns sequence numbers to its records per partition. The leader retains each producer's last five
// batches. It responds to a duplicate with the original offset and rejects a sequence gap. The table also tracks the
// first offset of each open transaction, which determines the last stable offset.
//
// The table is derived entirely from the log by applying every batch in order; a snapshot only shortens that replay.
// `apply` therefore never fails. The leader validates a batch with `check` before it writes the batch.
//
//   open --marker--> completed, not replicated --high watermark above the marker--> removed
//
// Invariants: transactions are sorted by first offset; an entry has a `transactionFirstOffset` exactly if it has a
// transaction in `open`; no entry retains more than five batches.

/// The producer and transaction state of one partition (Kafka's `ProducerStateManager`).
public struct ProducerStateTable: Sendable {
    /// The result of validating a batch.
    public enum ValidationResult: Hashable, Sendable {
        /// The batch is new. Write it, then call `apply`.
        case append
        /// The batch was already written. Respond with its original offset and timestamp.
        case duplicate(of: ProducerBatchMetadata)
    }

    /// How long the state of an inactive producer is retained (`producer.id.expiration.ms`).
    public var expiration: Duration

    /// The offset below which all batches have been applied to the table.
    public internal(set) var mapEndOffset: Offset

    var entries: [ProducerID: ProducerStateEntry] = [:]
    /// The open transactions, sorted by first offset.
    public internal(set) var open: [OpenTransaction] = []
    /// The completed transactions whose markers are not yet below the high watermark, sorted by first offset.
    public internal(set) var unreplicated: [CompletedTransaction] = []

    /// Creates an empty table whose `mapEndOffset` is `offset`.
    public init(expiration: Duration, at offset: Offset = .zero) {
        self.expiration = expiration
        mapEndOffset = offset
    }

    /// Clears the table and sets `mapEndOffset` to `offset`, after a full truncation or before a replay from there.
    public mutating func truncateFully(at offset: Offset) {
        entries.removeAll()
        open.removeAll()
        unreplicated.removeAll()
        mapEndOffset = offset
    }

    /// Applies a batch that has its final offsets. Batches must be applied in offset order. A batch below
    /// `mapEndOffset` is ignored, so a replay may start at the beginning of the segment that contains the snapshot
    /// offset.
    ///
    /// - Parameter marker: the transaction marker of a control batch. See `RecordBatchView.endTransactionMarker`.
    /// - Returns: the transaction that the batch completed, if any. An aborted transaction must be added to the
    ///   `.txnindex` before the marker counts as written.
    @discardableResult
    public mutating func apply(
        _ batch: RecordBatchHeader, marker: EndTransactionMarker? = nil
    ) -> CompletedTransaction? {
        guard batch.lastOffset >= mapEndOffset else { return nil }
        defer {
            mapEndOffset = batch.nextOffset
            assertInvariants()
        }
        guard batch.hasProducerID else { return nil }
        if let marker { return applyMarker(marker, of: batch) }
        guard !batch.isControl else { return nil }

        var begun: OpenTransaction?
        // Update the entry in place, because copying it would also copy its batches.
        applyDataBatch(batch, begun: &begun)
        if let begun { open.append(begun) }
        return nil
    }

    /// Applies a complete batch, parsing its transaction marker if it has one.
    @discardableResult
    public mutating func apply(
        _ batch: RecordBatchView
    ) throws(RecordBatchError) -> CompletedTransaction? {
        apply(batch.header, marker: try batch.endTransactionMarker())
    }

    private mutating func applyDataBatch(
        _ batch: RecordBatchHeader, begun: inout OpenTransaction?
    ) {
        func update(_ entry: inout ProducerStateEntry) {
            entry.setEpoch(epoch: batch.producerEpoch)
            entry.addBatch(ProducerBatchMetadata(batch))
            guard batch.isTransactional, entry.transactionFirstOffset == nil else { return }
            entry.transactionFirstOffset = batch.baseOffset
            begun = OpenTransaction(producerID: batch.producerID, firstOffset: batch.baseOffset)
        }
        update(
            &entries[
                batch.producerID,
                default: ProducerStateEntry(
                    batch.producerID, epoch: batch.producerEpoch, lastTimestamp: batch.maxTimestamp)
            ])
    }

    func assertInvariants() {
        assert(open.isEmpty || entries.count >= open.count, "open transactions have producers")
        assert(
            zip(open, open.dropFirst()).allSatisfy { $0.firstOffset <= $1.firstOffset },
            "open transactions are sorted")
    }
}

extension ProducerStateTable {
    /// The number of producers in the table.
    public var count: Int { entries.count }

    /// Returns the state of a producer, or nil if it is unknown.
    public func entry(_ producerID: ProducerID) -> ProducerStateEntry? { entries[producerID] }

    /// All producers sorted by id, for `DescribeProducers`. It sorts on every access, so avoid it on hot paths.
    public var sortedEntries: [ProducerStateEntry] {
        entries.values.sorted { $0.producerID < $1.producerID }
    }

    /// Returns true if the producer has an open transaction on this partition, so that no verification with its
    /// coordinator is needed. If `epoch` is given, it must also match the producer's epoch.
    public func hasOpenTransaction(_ producerID: ProducerID, epoch: Int16? = nil) -> Bool {
        guard let entry = entries[producerID], entry.transactionFirstOffset != nil else {
            return false
        }
        return epoch == nil || entry.epoch == epoch
    }

    /// Removes producers that have been inactive for `expiration` and have no open transaction, and returns their
    /// number. `now` is wall-clock time, because it is compared with record timestamps.
    @discardableResult
    public mutating func removeExpired(now: Timestamp) -> Int {
        let expired = entries.values.filter { isExpired($0, now: now) }.map(\.producerID)
        for producerID in expired { entries[producerID] = nil }
        return expired.count
    }

    func isExpired(_ entry: ProducerStateEntry, now: Timestamp) -> Bool {
        guard entry.transactionFirstOffset == nil else { return false }
        let (idleMilliseconds, overflow) = now.rawValue.subtractingReportingOverflow(
            entry.lastTimestamp.rawValue)
        // On overflow, the producer is expired only if its timestamp lies in the past.
        return overflow ? now > entry.lastTimestamp : idleMilliseconds >= expiration.inMilliseconds
    }
}
