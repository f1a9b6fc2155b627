public import Model
internal import Records

/// The state of one producer on one partition (Kafka's `ProducerStateEntry`).
public struct ProducerStateEntry: Hashable, Sendable {
    /// The number of batches retained, which equals a producer's maximum number of in-flight requests (KIP-98).
    public static let batchesMax = 5

    public let producerID: ProducerID
    /// The producer's newest epoch; older ones are fenced.
    public internal(set) var epoch: Int16
    /// The producer's most recent batches in its current epoch, oldest first and at most `batchesMax`. The list is
    /// empty after a transaction marker that bumped the epoch.
    public internal(set) var batches: [ProducerBatchMetadata] = []
    /// The coordinator epoch of the last transaction marker, or -1 if there was none.
    public internal(set) var coordinatorEpoch: Int32 = -1
    /// The timestamp of the last batch or marker, from which expiration is measured.
    public internal(set) var lastTimestamp: Timestamp
    /// The first offset of the producer's open transaction in this partition, or nil if it has none.
    public internal(set) var transactionFirstOffset: Offset?

    init(_ producerID: ProducerID, epoch: Int16, lastTimestamp: Timestamp) {
        self.producerID = producerID
        self.epoch = epoch
        self.lastTimestamp = lastTimestamp
    }

    /// Sequence number of the last record, -1 if this epoch has written none.
    public var lastSequence: Int32 { batches.last?.lastSequence ?? -1 }
    /// Offset of the last record, -1 if this epoch has written none.
    public var lastOffset: Offset { batches.last?.lastOffset ?? .none }

    /// Returns the retained batch of which `header` is a duplicate, or nil.
    func duplicate(of header: RecordBatchHeader) -> ProducerBatchMetadata? {
        guard header.producerEpoch == epoch else { return nil }
        return batches.first {
            $0.firstSequence == header.baseSequence && $0.lastSequence == header.lastSequence
        }
    }

    /// Switches to `epoch`. Sequence numbers are per epoch, so a change discards the retained batches.
    mutating func setEpoch(epoch: Int16) {
        guard self.epoch != epoch else { return }
        self.epoch = epoch
        batches.removeAll(keepingCapacity: true)
    }

    /// Adds an older batch of the current epoch to the batches retained for duplicate detection, just before the latest
    /// batch. Call this in offset order.
    mutating func restoreBatch(_ batch: ProducerBatchMetadata, epoch: Int16) {
        guard self.epoch == epoch, let last = batches.last else { return }
        guard batch.lastSequence >= 0, batch.lastOffset < last.firstOffset else { return }
        if batches.count == Self.batchesMax { batches.removeFirst() }
        batches.insert(batch, at: batches.count - 1)
    }

    mutating func addBatch(_ batch: ProducerBatchMetadata) {
        if batches.count == Self.batchesMax { batches.removeFirst() }
        batches.append(batch)
        lastTimestamp = batch.timestamp
    }
}
