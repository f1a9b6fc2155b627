package import Model

/// The input of one attempt to find a `ConsistentCut`. The backup and the mirror both use this type.
///
/// This type stores the attempt's readings. It also stores which producers had no commit or abort marker in progress
/// between two consecutive readings.
package struct HighWatermarkReadings {
    /// The number of readings that the caller takes before it tries to compute a cut.
    package static let readingsPerSearch = 3
    /// The maximum number of readings in one attempt. At this limit, the caller gives up.
    package static let readingsMax = 36

    /// The readings of each partition, oldest first.
    private var highWatermarks: [TopicPartition: [Offset]] = [:]
    /// The results of the queries to the transaction coordinators, oldest first. Each result is the set of producers
    /// that had no commit or abort marker in flight. The caller makes one query between two consecutive readings.
    private var producersWithoutPendingMarkers: [Set<ProducerID>] = []

    package init() {}

    /// Appends `highWatermark` to the readings of `partition`.
    ///
    /// - Parameter copiedEnd: The offset up to which the backup or mirror has copied the partition. While the partition
    ///   has no reading, this offset counts as the previous high watermark.
    /// - Returns: False if `highWatermark` is nil or below the previous high watermark. The readings then stay
    ///   unchanged, and the caller must abandon its attempt.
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
    /// The caller must alternate between two steps: taking a reading, and querying the coordinators for these
    /// producers.
    package mutating func record(producersWithoutPendingMarkers producers: Set<ProducerID>) {
        producersWithoutPendingMarkers.append(producers)
    }

    package func lastHighWatermark(of partition: TopicPartition) -> Offset? {
        highWatermarks[partition]?.last
    }

    /// Computes the cut. Each log must have been copied up to its last reading.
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
