public import ConnectAPI

/// The source offsets of the batches that a task has passed to its producer. This type corresponds to Kafka's
/// `SubmittedRecords`.
///
/// A batch's offsets become committable when Kafka has acknowledged all records of that batch and of all earlier
/// batches. Records are identified by tokens, which count up from zero in the order of submission.
public struct SubmittedBatches: Sendable {
    private struct Batch {
        /// The token that follows the token of the batch's last record.
        let end: UInt64
        var unacknowledged: Int
        var offsets: [SourcePartition: SourceOffset]
    }

    private var batches: ArraySlice<Batch> = []
    private var committable: [SourcePartition: SourceOffset] = [:]
    /// The token (sequence number) that the next submitted record will receive.
    public private(set) var nextToken: UInt64 = 0

    public init() {}

    /// True if all submitted records are acknowledged.
    public var isEmpty: Bool { batches.isEmpty }

    /// The number of records that Kafka has not acknowledged.
    public var unacknowledgedCount: Int { batches.reduce(0) { $0 + $1.unacknowledged } }

    /// Adds a batch. `recordCount` is zero if transforms filtered out all records of the batch.
    public mutating func submit(recordCount: Int, offsets: [SourcePartition: SourceOffset]) {
        guard recordCount > 0 else {
            if batches.isEmpty { return committable.merge(offsets) { $1 } }
            return batches[batches.endIndex - 1].offsets.merge(offsets) { $1 }
        }
        nextToken += UInt64(recordCount)
        batches.append(Batch(end: nextToken, unacknowledged: recordCount, offsets: offsets))
    }

    /// Records the acknowledgement of `tokens`, which are in ascending order. Each token is acknowledged once.
    public mutating func acknowledge(_ tokens: [UInt64]) {
        var index = batches.startIndex
        for token in tokens {
            while token >= batches[index].end { index += 1 }
            batches[index].unacknowledged -= 1
        }
        while batches.first?.unacknowledged == 0 {
            committable.merge(batches.removeFirst().offsets) { $1 }
        }
    }

    /// Removes and returns the offsets that may be stored.
    public mutating func takeCommittable() -> [SourcePartition: SourceOffset] {
        defer { committable = [:] }
        return committable
    }
}
