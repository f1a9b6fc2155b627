package import BackupCore
package import Model

/// One attempt to find a failover cut. A cut is a set of offsets, one for each partition, at which a failover splits no
/// transaction. The attempt holds the offsets that were read from the source cluster at one time. The cut can be
/// computed once the mirror has copied the partitions up to these offsets.
///
/// A new attempt holds the group offsets, the source's log start offsets, and how far the mirror has copied each
/// partition. The mirror's coordinator then reads all high watermarks of the source several times, and adds each
/// reading as a `HighWatermarkReading`.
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
        /// The producers that had no transaction markers being written in the source cluster, according to the
        /// transaction coordinators (see `ConsistentCut`). The order of the requests matters: the mirror first read the
        /// previous high watermarks, then asked the coordinators, and then read `highWatermarks`.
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
    /// The partitions for which this attempt can still determine a failover offset. Each entry has two values from the
    /// time at which the attempt started:
    ///
    /// - `generation` is a version number. If it changes, the high watermarks that were read earlier are no longer
    ///   usable.
    /// - `position` is the offset up to which the mirror had copied the partition.
    private var copies: [TopicPartition: (generation: Int64, position: Offset)] = [:]
    private(set) var readings: [HighWatermarkReading] = []
    /// The sequence number of this `CutAttempt`. `CutHistory` numbers the attempts in ascending order.
    var number = 0
    /// True if the mirror has sent its requests for the source cluster's high watermarks without waiting for the
    /// previous responses. To infer the order in which the source executed these requests, the mirror must then assume
    /// a minimum round-trip time (see `PipelinedReadings`).
    package var assumesLinkDelay = false
    /// The source cluster's high watermarks, as read just before the latest metadata check. A metadata check asks all
    /// source brokers to confirm that the partitions and their leaders are unchanged.
    ///
    /// The value is nil if this `CutAttempt` does not rely on an earlier check. The mirror then runs a new check after
    /// it has read the high watermarks for this `CutAttempt`.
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
    /// missing or has decreased, this attempt no longer computes a failover offset for that partition.
    ///
    /// - Parameter producersWithoutPendingMarkers: The producers that had no pending commit or abort markers, according
    ///   to the source's transaction coordinators. The coordinators must have been queried between the previous high
    ///   watermark request and this request.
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

    /// Returns true if the mirror must check the source cluster's metadata again after it has read the high watermarks.
    /// In that check, all source brokers confirm that the partitions and their leaders are unchanged. Without the
    /// check, the mirror could miss a transaction's writes to a new partition or to a new leader.
    ///
    /// The result is always true if the mirror lags in a partition. The mirror has not seen that partition's newest
    /// records, so it cannot rule out that they belong to a transaction.
    package func needsConfirmation(progress: [TopicPartition: CopyProgress]) -> Bool {
        confirmedHighWatermarks == nil
            || progress.contains {
                copies[$0.key] != nil && $0.value.isLagging
                    || hasUnconfirmedTransactions(in: $0.key, $0.value)
            }
    }

    /// Returns true if `partition` may have a transaction that was open at some time since the mirror last verified the
    /// source cluster's list of partitions and leaders.
    ///
    /// Such a transaction may also have written to a partition that is missing from the list, or to a leader that was
    /// elected later. The high watermarks that the mirror has read would not include those writes.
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
        /// - Since the attempt began, another leader has taken over the copying.
        /// - The partition may have a recent transaction that also wrote to a new partition or to a new leader. The
        ///   attempt has not read the high watermark of that partition or leader (see `hasUnconfirmedTransactions`).
        case invalid
    }

    func status(of partition: TopicPartition, _ copy: CopyProgress?) -> Status {
        guard let copy, let initial = copies[partition], copy.generation == initial.generation,
            let end = readings.last?.highWatermarks[partition],
            !hasUnconfirmedTransactions(in: partition, copy)
        else { return .invalid }
        return copy.committedEnd >= end ? .reached : .behind
    }

    /// Returns true if the mirror must copy more of `partition` before it can compute a failover offset from this
    /// `CutAttempt`. The copy must reach the source cluster's high watermark that this `CutAttempt` has read.
    ///
    /// Returns false if `copy.generation` has changed, because such a change makes that high watermark unusable. A nil
    /// `copy.generation` does not count as a change: after each reconnection, the value is nil until the mirror has
    /// compared the local log with the source cluster's log.
    func isPending(for partition: TopicPartition, _ copy: CopyProgress) -> Bool {
        guard let initial = copies[partition]?.generation, copy.generation ?? initial == initial
        else { return false }
        return copy.committedEnd < readings.last?.highWatermarks[partition] ?? .zero
    }
}
