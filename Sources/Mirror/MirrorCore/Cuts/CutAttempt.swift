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
        /// `ConsistentCut`). The mirror must query the coordinators after it has completed the previous
        /// `HighWatermarkReading`, and before it requests the `highWatermarks` of this reading.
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
    /// The partitions for which this attempt can still find the offset at which a failover would end the log. Each
    /// entry describes the mirror's copy of the partition at the start of the attempt:
    ///
    /// - `generation` is the value of `PartitionCopy.generation`. If that value changes later, the high watermarks that
    ///   this attempt has read for the partition become unusable.
    /// - `position` is the offset up to which the mirror had copied the partition.
    private var copies: [TopicPartition: (generation: Int64, position: Offset)] = [:]
    private(set) var readings: [HighWatermarkReading] = []
    /// The sequence number of this `CutAttempt`. `CutHistory` numbers the attempts in ascending order.
    var number = 0
    /// True if the mirror has pipelined its requests for the source cluster's high watermarks. The source cluster can
    /// execute pipelined requests out of order, so the mirror infers the order from the send and receive times. That
    /// inference assumes that no round trip is much faster than the recently measured round trips (see
    /// `PipelinedReadings`).
    package var assumesLinkDelay = false
    /// The source cluster's high watermarks from just before the mirror last confirmed its cached metadata. To confirm
    /// the metadata, the mirror checks that all source brokers still report the same partitions and leaders.
    ///
    /// The value is nil if this attempt needs a confirmation of its own, which follows the attempt's reads of the high
    /// watermarks.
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

    /// Returns true if the mirror must confirm its list of the source cluster's partitions and leaders after it has
    /// read the high watermarks. To confirm the list, the mirror requests the metadata from all source brokers.
    ///
    /// An outdated list could hide a part of a transaction. For example, the transaction may have written to a new
    /// partition that is missing from the list.
    ///
    /// The result is always true if the mirror lags behind the source in some partition, because the records that are
    /// not copied yet might belong to a transaction.
    package func needsConfirmation(progress: [TopicPartition: CopyProgress]) -> Bool {
        confirmedHighWatermarks == nil
            || progress.contains {
                copies[$0.key] != nil && $0.value.isLagging
                    || hasUnconfirmedTransactions(in: $0.key, $0.value)
            }
    }

    /// Returns true if a transaction may have been open in `partition` at any time since the source brokers last
    /// confirmed the mirror's cached metadata (the partitions and their leaders).
    ///
    /// Since that confirmation, the source cluster may have added a partition or elected a new leader. The mirror reads
    /// high watermarks only from the leaders that it knows, so it could miss some of the transaction's writes.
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
        /// This `CutAttempt` cannot provide the offset at which a failover would end the partition's log. The possible
        /// reasons are:
        ///
        /// - The mirror could not read the source partition.
        /// - When the attempt began, the mirror had not yet compared the local log with the source cluster's log.
        /// - Since the attempt began, the mirror has found a gap in the source partition's offsets.
        /// - Since the attempt began, another leader in this cluster has taken over the copying.
        /// - A transaction may have been open in the partition since the mirror last checked the source cluster's
        ///   metadata. If that metadata is outdated, the attempt could miss the transaction's writes to other
        ///   partitions (see `hasUnconfirmedTransactions`).
        case invalid
    }

    func status(of partition: TopicPartition, _ copy: CopyProgress?) -> Status {
        guard let copy, let initial = copies[partition], copy.generation == initial.generation,
            let end = readings.last?.highWatermarks[partition],
            !hasUnconfirmedTransactions(in: partition, copy)
        else { return .invalid }
        return copy.committedEnd >= end ? .reached : .behind
    }

    /// Returns true if this attempt to compute failover offsets is still waiting for the mirror to copy `partition`.
    /// The attempt has read the partition's high watermark in the source cluster, and the copy must reach that offset.
    ///
    /// `copy.generation` is a version number that changes when the high watermarks read so far become invalid. After
    /// such a change, waiting is useless and the result is false. The number is temporarily nil after a reconnection,
    /// which does not count as a change.
    func isPending(for partition: TopicPartition, _ copy: CopyProgress) -> Bool {
        guard let initial = copies[partition]?.generation, copy.generation ?? initial == initial
        else { return false }
        return copy.committedEnd < readings.last?.highWatermarks[partition] ?? .zero
    }
}
