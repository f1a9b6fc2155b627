package import Model

/// The input of one attempt to find a `ConsistentCut`: consecutive readings of all high watermarks, and the producers
/// for which no transaction marker was being written between these readings. The backup and the mirror both use this
/// type.
package struct HighWatermarkReadings {
    /// The number of times that the high watermarks are read before each search for a `ConsistentCut`.
    package static let readingsPerSearch = 3
    /// The number of readings of the high watermarks after which an attempt to find a `ConsistentCut` is abandoned.
    package static let readingsMax = 36

    /// The high watermarks that have been read for each partition, oldest first.
    private var highWatermarks: [TopicPartition: [Offset]] = [:]
    /// The high watermarks of all logs are read several times. For each interval between two such readings, this array
    /// has the producers whose transaction coordinator was not writing commit or abort markers.
    private var producersWithoutPendingMarkers: [Set<ProducerID>] = []

    package init() {}

    /// Records the next high watermark of a partition. Returns false, and records nothing, if the high watermark is
    /// missing or has decreased. The caller must then abandon the search for a `ConsistentCut`.
    ///
    /// - Parameter copiedEnd: The end offset of the partition's copy before the high watermarks were first read.
    package mutating func record(
        _ highWatermark: Offset?, of partition: TopicPartition, copiedEnd: Offset?
    ) -> Bool {
        guard let highWatermark,
            highWatermark >= lastHighWatermark(of: partition) ?? copiedEnd ?? .zero
        else { return false }
        highWatermarks[partition, default: []].append(highWatermark)
        return true
    }

    /// Records the producers for which no transaction marker was being written between the last reading of the high
    /// watermarks and the next reading.
    package mutating func record(producersWithoutPendingMarkers producers: Set<ProducerID>) {
        producersWithoutPendingMarkers.append(producers)
    }

    package func lastHighWatermark(of partition: TopicPartition) -> Offset? {
        highWatermarks[partition]?.last
    }

    /// Computes an end offset for each log, so that each transaction is either complete or absent. Each log must have
    /// been copied up to its last recorded high watermark.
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
