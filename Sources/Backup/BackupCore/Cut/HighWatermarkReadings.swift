package import Model

/// The input of one attempt to find a `ConsistentCut`, which is a set of end offsets that splits no transaction. The
/// backup and the mirror both use this type.
///
/// An attempt reads the high watermarks of all partitions several times, and this type stores the results. It also
/// stores which producers had no commit or abort marker in progress between two consecutive reads.
package struct HighWatermarkReadings {
    /// The number of times that the high watermarks are read before each search for a `ConsistentCut`.
    package static let readingsPerSearch = 3
    /// The number of readings of the high watermarks after which an attempt to find a `ConsistentCut` is abandoned.
    package static let readingsMax = 36

    /// The high watermarks that have been read for each partition, oldest first.
    private var highWatermarks: [TopicPartition: [Offset]] = [:]
    /// The caller alternates between reading the high watermarks and querying the transaction coordinators. This array
    /// has the result of each query, oldest first. A result is the set of producers that had no commit or abort marker
    /// in flight.
    private var producersWithoutPendingMarkers: [Set<ProducerID>] = []

    package init() {}

    /// Adds a newly read high watermark to the readings of `partition`. Returns false, and adds nothing, if the high
    /// watermark is nil or has decreased. The caller must then abandon the search for a `ConsistentCut`.
    ///
    /// - Parameter copiedEnd: The offset up to which the backup or mirror had copied the partition before the first
    ///   reading. A first reading below this offset counts as a decrease.
    package mutating func record(
        _ highWatermark: Offset?, of partition: TopicPartition, copiedEnd: Offset?
    ) -> Bool {
        guard let highWatermark,
            highWatermark >= lastHighWatermark(of: partition) ?? copiedEnd ?? .zero
        else { return false }
        highWatermarks[partition, default: []].append(highWatermark)
        return true
    }

    /// Records the result of a query to the transaction coordinators: the producers for which no commit or abort marker
    /// was being written. The caller must make one such query between each two reads of the high watermarks.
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
