package import Model

/// The sweeps of one attempt to find a `ConsistentCut`, and the producers that were settled between these sweeps. A
/// backup and a mirror both collect the input of their cuts in this type.
package struct SweepHistory {
    /// The number of sweeps before each search for a cut.
    package static let sweepsPerSearch = 3
    /// The number of sweeps after which an attempt is abandoned.
    package static let sweepsMax = 36

    /// The high watermarks of each partition, one per sweep.
    private var highWatermarks: [TopicPartition: [Offset]] = [:]
    /// The producers that were settled between each sweep and the next sweep.
    private var settled: [Set<ProducerID>] = []

    package init() {}

    /// Records a partition's high watermark in a new sweep. Returns false, and records nothing, if the high watermark
    /// is missing or has decreased. The caller must then abandon the attempt.
    ///
    /// - Parameter copiedEnd: The end of the partition's copy before the first sweep.
    package mutating func record(
        _ highWatermark: Offset?, of partition: TopicPartition, copiedEnd: Offset?
    ) -> Bool {
        guard let highWatermark,
            highWatermark >= lastHighWatermark(of: partition) ?? copiedEnd ?? .zero
        else { return false }
        highWatermarks[partition, default: []].append(highWatermark)
        return true
    }

    /// Records the producers that were settled after the last sweep and before the next sweep.
    package mutating func record(settled producers: Set<ProducerID>) { settled.append(producers) }

    package func lastHighWatermark(of partition: TopicPartition) -> Offset? {
        highWatermarks[partition]?.last
    }

    /// Computes the cut through these logs, which must have been copied up to the last sweep.
    package func cut(through logs: [(partition: TopicPartition, runs: [TransactionRun])])
        throws(ConsistentCut.Undecided) -> ConsistentCut
    {
        let swept = logs.map { partition, runs in
            ConsistentCut.Log(
                partition: partition, highWatermarks: highWatermarks[partition] ?? [], runs: runs)
        }
        return try ConsistentCut(of: swept, settled: settled)
    }
}
