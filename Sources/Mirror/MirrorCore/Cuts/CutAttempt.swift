package import BackupCore
package import Model

/// One attempt to find failover offsets (a *cut*): one end offset for each partition, chosen so that a failover splits
/// no transaction. An attempt has three steps:
///
/// 1. The attempt records the source's group offsets and log start offsets, and how far the mirror has copied each
/// partition.
/// 2. The mirror's coordinator reads all high watermarks of the source several times, and adds each result to the
/// attempt.
/// 3. When the mirror has copied the partitions up to these high watermarks, the cut can be computed.
package struct CutAttempt {
    /// The source cluster's consumer group offsets. The mirror reads them before it reads any high watermark for this
    /// attempt.
    package enum GroupOffsets {
        /// The group offsets that were read from each partition of `__consumer_offsets`. `isComplete` is false if the
        /// mirror has not caught up with one of these partitions yet, or if the fetches from a partition keep failing.
        case snapshots([TopicPartition: OffsetsSnapshot], isComplete: Bool)
        /// The group offsets that were fetched from the group coordinators, because the mirror is not permitted to read
        /// `__consumer_offsets`.
        case fetched([GroupPartition: GroupOffset])
    }

    struct HighWatermarkReading {
        /// The producers for which the source cluster's transaction coordinators had no markers left to write (see
        /// `ConsistentCut`). The mirror reads the high watermarks repeatedly. It must collect this set between two
        /// reads: after the previous read has completed, and before it requests `highWatermarks`.
        let producersWithoutPendingMarkers: Set<ProducerID>
        let highWatermarks: [TopicPartition: Offset]
    }

    /// The time at which this attempt started. The attempt reads the source cluster's high watermarks only after this
    /// time.
    let time: Timestamp
    /// All partitions that the source cluster had during this attempt, including the partitions that the mirror could
    /// not read.
    let sourcePartitions: Set<TopicPartition>
    let groupOffsets: GroupOffsets
    let logStarts: [TopicPartition: Offset]
    /// The partitions for which this attempt can still compute a failover offset (the offset at which a failover would
    /// end the log). Each entry holds two values from the start of the attempt:
    ///
    /// - `generation` is the counter `PartitionCopy.generation`. The mirror increments that counter to invalidate the
    ///   high watermarks that it has read so far, for example after the source log was compacted.
    /// - `position` is the offset up to which the mirror had copied the partition.
    private var copies: [TopicPartition: (generation: Int64, position: Offset)] = [:]
    private(set) var readings: [HighWatermarkReading] = []
    /// The sequence number of this `CutAttempt`. `CutHistory` numbers the attempts in ascending order.
    var number = 0
    /// True if this attempt's result depends on an assumption about the network delay to the source cluster.
    ///
    /// The mirror must know in which order the source brokers executed its requests for the high watermarks. If the
    /// requests overlap in time, the mirror infers that order from their send and receive times. To do so, it assumes
    /// that no round trip is much faster than the recently measured round trips (see `PipelinedReadings`).
    package var assumesLinkDelay = false
    /// The source cluster's high watermarks just before the mirror last verified its cached metadata. In that
    /// verification, all source brokers reported the same partitions and leaders.
    ///
    /// The value is nil if this attempt cannot rely on an earlier verification. The mirror must then verify the
    /// metadata again, after this attempt has read the high watermarks.
    package var confirmedHighWatermarks: [TopicPartition: Offset]?

    package init(
        time: Timestamp, sourcePartitions: Set<TopicPartition>,
        progress: [TopicPartition: CopyProgress], groupOffsets: GroupOffsets,
        logStarts: [TopicPartition: Offset]
    ) {
        (self.time, self.sourcePartitions) = (time, sourcePartitions)
        (self.groupOffsets, self.logStarts) = (groupOffsets, logStarts)
        for (partition, copy) in progress {
            guard let generation = copy.generation,
                logStarts[partition] != nil || snapshots[partition] != nil
            else { continue }
            copies[partition] = (generation, copy.position)
        }
    }

    /// The partitions whose high watermarks must be read next, in ascending order.
    package var partitions: [TopicPartition] { copies.keys.sorted() }
    package var readingCount: Int { readings.count }

    /// Adds the result of one request for the source cluster's high watermarks. If a partition's high watermark is
    /// missing or has decreased, this method removes the partition from this `CutAttempt`.
    ///
    /// - Parameter producersWithoutPendingMarkers: The producers that had no pending commit or abort markers, according
    ///   to the source's transaction coordinators. The caller must have queried the coordinators after the previous
    ///   high watermark request and before the current request.
    package mutating func receive(
        highWatermarks: [TopicPartition: Offset], producersWithoutPendingMarkers: Set<ProducerID>
    ) {
        let previous = readings.last?.highWatermarks
        copies = copies.filter { partition, copy in
            highWatermarks[partition].map { $0 >= previous?[partition] ?? copy.position } ?? false
        }
        readings.append(
            HighWatermarkReading(
                producersWithoutPendingMarkers: producersWithoutPendingMarkers,
                highWatermarks: highWatermarks))
    }

    /// Returns true if the mirror must check that its cached list of the source cluster's partitions and leaders is
    /// still correct. The mirror does this after it has read the high watermarks, by requesting the metadata from all
    /// source brokers. With an outdated list, the mirror could miss a transaction's writes to a new partition.
    ///
    /// The check is needed in these cases:
    /// - There is no earlier check that this attempt can rely on.
    /// - A transaction may have been open since the last check.
    /// - The mirror lags behind in some partition. The uncopied records might belong to a transaction.
    package func needsConfirmation(progress: [TopicPartition: CopyProgress]) -> Bool {
        confirmedHighWatermarks == nil
            || progress.contains {
                copies[$0.key] != nil && $0.value.isLagging
                    || hasUnconfirmedTransactions(in: $0.key, $0.value)
            }
    }

    /// Returns true if `partition` may have had an open transaction since the mirror last verified its cached metadata
    /// with the source brokers.
    ///
    /// The cached metadata may be outdated: the source cluster may have added a partition or elected a new leader. If
    /// the transaction also wrote to such a partition, the high watermarks that the mirror has read could miss these
    /// writes.
    private func hasUnconfirmedTransactions(in partition: TopicPartition, _ copy: CopyProgress)
        -> Bool
    {
        guard let confirmedHighWatermarks, !copy.producers.isEmpty,
            let end = readings.last?.highWatermarks[partition]
        else { return false }
        return confirmedHighWatermarks[partition] != end
            || copy.transactions.contains {
                $0.offsets.lowerBound < end && $0.markerOffset ?? end >= end
            }
    }

    var fetchedOffsets: [GroupPartition: GroupOffset]? {
        if case .fetched(let offsets) = groupOffsets { offsets } else { nil }
    }

    var snapshots: [TopicPartition: OffsetsSnapshot] {
        guard case .snapshots(let snapshots, _) = groupOffsets else { return [:] }
        return snapshots
    }

    /// The number of partitions and group offsets that this value stores, as a measure of its memory use.
    var entryCount: Int {
        switch groupOffsets {
        case .snapshots(let all, _): all.values.reduce(sourcePartitions.count) { $0 + $1.count }
        case .fetched(let offsets): sourcePartitions.count + offsets.count
        }
    }

    /// Whether the mirror has copied enough of a partition, so that this `CutAttempt` can choose the offset at which a
    /// failover would end the partition's log.
    enum Status {
        /// The destination cluster has copied and committed the partition's records up to the source's high watermark.
        /// This `CutAttempt` uses the latest high watermark that it has read.
        case reached
        case behind
        /// This `CutAttempt` cannot provide the offset at which a failover would truncate the partition's log. The
        /// possible reasons are:
        ///
        /// - The mirror could not read the source partition.
        /// - When the attempt began, the mirror had not yet compared the local log with the source cluster's log.
        /// - Since the attempt began, the mirror has found a gap in the source partition's offsets.
        /// - Since the attempt began, the local partition has got a new leader, which has taken over the copying.
        /// - The partition may have had an open transaction since the mirror last verified its cached source metadata.
        ///   That transaction could also have written to a partition or leader that the mirror does not know yet (see
        ///   `hasUnconfirmedTransactions`).
        case invalid
    }

    func status(of partition: TopicPartition, _ copy: CopyProgress?) -> Status {
        guard let copy, let initial = copies[partition], copy.generation == initial.generation,
            let end = readings.last?.highWatermarks[partition],
            !hasUnconfirmedTransactions(in: partition, copy)
        else { return .invalid }
        return copy.committedEnd >= end ? .reached : .behind
    }

    /// Returns true if the mirror has not yet copied `partition` up to the source high watermark that this `CutAttempt`
    /// has read.
    ///
    /// Returns false if that high watermark has become invalid, because there is then no reason to wait for the
    /// copying. A change of `copy.generation` signals an invalid high watermark. A nil `copy.generation` does not count
    /// as a change, because it is temporarily nil after each reconnection.
    func isPending(for partition: TopicPartition, _ copy: CopyProgress) -> Bool {
        guard let initial = copies[partition]?.generation, copy.generation ?? initial == initial
        else { return false }
        return copy.committedEnd < readings.last?.highWatermarks[partition] ?? .zero
    }
}
