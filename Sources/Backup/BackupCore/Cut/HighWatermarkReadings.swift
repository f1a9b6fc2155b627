package import Model

/// The input of one attempt to find a `ConsistentCut`, which is a set of end offsets that splits no transaction. The
/// backup and the mirror both use this type.
///
/// An attempt reads the high watermarks of all partitions several times, and this type stores the results. It also
/// stores which producers had no commit or abort marker in progress between two consecutive reads.
package struct HighWatermarkReadings {
    /// How many times the caller reads the high watermarks before it tries to compute a `ConsistentCut`, which is a set
    /// of end offsets that splits no transaction.
    package static let readingsPerSearch = 3
    /// The maximum number of times that the high watermarks are read in order to find end offsets that split no
    /// transaction (a `ConsistentCut`). At this limit, the caller gives up.
    package static let readingsMax = 36

    /// The high watermarks that have been read for each partition, oldest first.
    private var highWatermarks: [TopicPartition: [Offset]] = [:]
    /// The results of the queries to the transaction coordinators, oldest first. Each result is the set of producers
    /// that had no commit or abort marker in flight. The caller makes one query between two consecutive reads of the
    /// high watermarks.
    private var producersWithoutPendingMarkers: [Set<ProducerID>] = []

    package init() {}

    /// Appends `highWatermark` to the history of high watermarks of `partition`.
    ///
    /// - Parameter copiedEnd: The offset up to which the backup or mirror has copied the partition. While the history
    ///   is empty, this offset counts as the previous high watermark.
    /// - Returns: False if `highWatermark` is nil or below the previous high watermark. The history then stays
    ///   unchanged, and the caller must abandon its search for transactionally consistent end offsets
    ///   (`ConsistentCut`).
    package mutating func record(
        _ highWatermark: Offset?, of partition: TopicPartition, copiedEnd: Offset?
    ) -> Bool {
        guard let highWatermark,
            highWatermark >= lastHighWatermark(of: partition) ?? copiedEnd ?? .zero
        else { return false }
        highWatermarks[partition, default: []].append(highWatermark)
        return true
    }

    /// Records which producers have no commit or abort marker waiting to be written, according to the transaction
    /// coordinators.
    ///
    /// The caller must alternate between two steps: reading the high watermarks, and querying the coordinators for
    /// these producers.
    package mutating func record(producersWithoutPendingMarkers producers: Set<ProducerID>) {
        producersWithoutPendingMarkers.append(producers)
    }

    package func lastHighWatermark(of partition: TopicPartition) -> Offset? {
        highWatermarks[partition]?.last
    }

    /// Computes an end offset for each log, so that no transaction is split: either all records of a transaction are
    /// below the end offsets, or the transaction is left out. Each log must have been copied up to its last recorded
    /// high watermark.
    package func cut(through logs: [(partition: TopicPartition, transactions: [TransactionPart])])
        throws(ConsistentCut.Undecided) -> ConsistentCut
    {
        let inputs = logs.map { partition, transactions in
            ConsistentCut.Log(
                partition: partition, highWatermarks: highWatermarks[partition] ?? [],
                transactions: transactions)
        }
        return try ConsistentCut(
            of: inputs, producersWithoutPendingMarkers: producersWithoutPendingMarkers)
    }
}
