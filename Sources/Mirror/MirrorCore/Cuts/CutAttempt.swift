package import BackupCore
package import Model

/// One attempt to find a *cut*: a set of end offsets, one for each partition, at which a failover splits no
/// transaction. An attempt has three steps:
///
/// 1. Store the source's group offsets and log start offsets, and the mirror's position in each partition.
/// 2. Read the source's high watermarks several times, and store the result of each read.
/// 3. Wait until the mirror has copied the records up to the stored high watermarks, and then compute the cut.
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
        /// The producers for which the source cluster's transaction coordinators had no commit or abort markers left to
        /// write (see `ConsistentCut`).
        ///
        /// The order of the requests matters. The mirror must first finish its previous read of the high watermarks,
        /// then query the coordinators for this set, and only then request the values in `highWatermarks`.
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
    /// The state of each partition at the start of this attempt. If a partition has no entry, the attempt cannot
    /// compute the partition's failover offset (the offset at which a failover would end the log).
    ///
    /// - `generation` is the value of `PartitionCopy.generation`. If that counter changes later, for example after a
    ///   compaction of the source log, the attempt's high watermarks for the partition are invalid.
    /// - `position` is the offset up to which the mirror had copied the partition.
    private var copies: [TopicPartition: (generation: Int64, position: Offset)] = [:]
    private(set) var readings: [HighWatermarkReading] = []
    /// The sequence number of this `CutAttempt`. `CutHistory` numbers the attempts in ascending order.
    var number = 0
    /// True if the failover offsets that this `CutAttempt` computes depend on an assumption about the network delay to
    /// the source cluster. Failover offsets are the offsets at which a failover would end the logs.
    ///
    /// The mirror must know in which order the source brokers executed its requests for the high watermarks. If the
    /// requests overlap in time, the mirror infers the order from their send and receive times. This inference assumes
    /// that no round trip is much faster than the recently measured round trips (see `PipelinedReadings`).
    package var assumesLinkDelay = false
    /// The source cluster's high watermarks that the mirror read just before an earlier metadata check. A metadata
    /// check verifies that all source brokers report the same partitions and leaders.
    ///
    /// The value is nil if this `CutAttempt` cannot rely on an earlier check, and needs its own check. The value is
    /// also nil after the attempt has run its own check.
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

    /// Records one response with the source cluster's high watermarks. The mirror uses these responses to compute the
    /// offset at which a failover would end each log. If a partition's high watermark is missing or has decreased, this
    /// `CutAttempt` leaves the partition out of that computation.
    ///
    /// - Parameter producersWithoutPendingMarkers: The producers for which the source's transaction coordinators had no
    ///   commit or abort markers left to write. The caller must have queried the coordinators between the previous high
    ///   watermark request and the current request.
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

    /// Returns true if the mirror must query all source brokers to check whether its cached list of partitions and
    /// leaders is still correct. With an outdated list, the mirror could miss a transaction's writes to a new
    /// partition. The mirror performs this check after it has read the high watermarks.
    ///
    /// The check is needed in these cases:
    /// - The list has not been checked yet, or the last check is no longer valid.
    /// - A transaction might have been open since the last check.
    /// - The mirror has not copied all records of some partition, and the remaining records might belong to a
    ///   transaction.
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
    /// If the result is true, the mirror must verify the metadata again. The same transaction may also have written to
    /// another partition that is new or has a new leader. With outdated metadata, the mirror would not read the other
    /// partition's current high watermark, and could miss those writes.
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

    /// The progress of copying one partition from the source cluster. This `CutAttempt` needs the partition to be
    /// copied up to the source's high watermark. Only then can the attempt choose the offset at which a failover would
    /// truncate the partition's log.
    enum Status {
        /// The destination cluster has copied and committed all records below the source partition's high watermark, as
        /// this `CutAttempt` last read it.
        case reached
        case behind
        /// This `CutAttempt` cannot choose a failover offset for the partition. Typical reasons are:
        ///
        /// - The mirror could not read the source partition.
        /// - When the attempt began, the mirror had not yet compared the local log with the source cluster's log.
        /// - During the attempt, the mirror found a gap in the source partition's offsets.
        /// - During the attempt, a new leader of the local partition took over the copying.
        /// - The partition may have had an open transaction, so the mirror must first verify its cached metadata of the
        ///   source cluster. With outdated metadata, the mirror could miss the transaction's writes to other partitions
        ///   (see `hasUnconfirmedTransactions`).
        case invalid
    }

    func status(of partition: TopicPartition, _ copy: CopyProgress?) -> Status {
        guard let copy, let initial = copies[partition], copy.generation == initial.generation,
            let end = readings.last?.highWatermarks[partition],
            !hasUnconfirmedTransactions(in: partition, copy)
        else { return .invalid }
        return copy.committedEnd >= end ? .reached : .behind
    }

    /// Returns true if this attempt is still waiting for the mirror to copy `partition` up to the high watermark that
    /// the attempt has read from the source cluster.
    ///
    /// The attempt stops waiting if `copy.generation` has changed. A change means that a failover can no longer use
    /// that high watermark, for example because the source has compacted the log. After each reconnection,
    /// `copy.generation` is briefly nil, which does not count as a change.
    func isPending(for partition: TopicPartition, _ copy: CopyProgress) -> Bool {
        guard let initial = copies[partition]?.generation, copy.generation ?? initial == initial
        else { return false }
        return copy.committedEnd < readings.last?.highWatermarks[partition] ?? .zero
    }
}
