package import BackupCore
package import Model

/// One attempt to find a failover cut, which is an end offset for each partition that splits no transaction. The
/// attempt holds the offsets that were read from the source cluster at one time. The cut can be computed once the
/// mirror has copied the partitions up to these offsets.
///
/// The coordinator creates the attempt from the current progress of the copies, the group offsets and the source's log
/// start offsets. The coordinator then reads all high watermarks of the source several times, and adds each reading as
/// a `HighWatermarkReading`.
package struct CutAttempt {
    /// The source cluster's consumer group offsets. The mirror reads them before it reads any high watermark for this
    /// attempt.
    package enum GroupOffsets {
        /// The group offsets that were read from each partition of `__consumer_offsets`. `isComplete` is false if a
        /// partition is missing or outdated.
        case snapshots([TopicPartition: OffsetsSnapshot], isComplete: Bool)
        /// The group offsets that were fetched from the group coordinators, because the mirror is not permitted to read
        /// `__consumer_offsets`.
        case fetched([GroupPartition: GroupOffset])
    }

    struct HighWatermarkReading {
        /// The producers for which the source cluster's transaction coordinators were not writing transaction markers.
        /// The coordinators reported this state after the previous request for the high watermarks, and before the
        /// request that returned `highWatermarks`. See `ConsistentCut`.
        let producersWithoutPendingMarkers: Set<ProducerID>
        let highWatermarks: [TopicPartition: Offset]
    }

    /// The time at which this attempt started. The attempt reads the source cluster's high watermarks only after this
    /// time.
    let time: Timestamp
    /// All partitions that the source cluster had during this attempt to find a failover cut, including the partitions
    /// that could not be read.
    let sourcePartitions: Set<TopicPartition>
    let groupOffsets: GroupOffsets
    let logStarts: [TopicPartition: Offset]
    /// The partitions for which this `CutAttempt` can still determine a failover offset. Each entry stores the
    /// generation and the position that the partition's `CopyProgress` had when the `CutAttempt` was created.
    private var copies: [TopicPartition: (generation: Int64, position: Offset)] = [:]
    private(set) var readings: [HighWatermarkReading] = []
    /// The sequence number of this `CutAttempt`. `CutHistory` numbers the attempts in ascending order.
    var number = 0
    /// True if this attempt relies on an assumed minimum network delay. The assumption is needed if the requests for
    /// the high watermarks were sent without waiting for the previous responses. The mirror then uses the delay to
    /// infer the order in which the source cluster executed these requests (see `PipelinedReadings`).
    package var assumesLinkDelay = false
    /// The source cluster's high watermarks from just before the latest metadata check. In that check, all source
    /// brokers have confirmed that the partitions and their leaders are unchanged.
    ///
    /// The value is nil if the mirror will check the metadata again after this attempt has read the high watermarks.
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
    /// - Parameter producersWithoutPendingMarkers: The producers for which no transaction marker was being written at
    ///   some moment between the previous request and this request.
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

    /// Returns true if the mirror must have all source brokers confirm that the partitions and their leaders are
    /// unchanged. The mirror does so after it has read the high watermarks. Without this confirmation, the mirror could
    /// miss a transaction's writes to a new partition or to a new leader.
    ///
    /// The result is always true if the mirror lags in a partition, because the records that have not been copied yet
    /// may contain that partition's first transaction.
    package func needsConfirmation(progress: [TopicPartition: CopyProgress]) -> Bool {
        confirmedHighWatermarks == nil
            || progress.contains {
                copies[$0.key] != nil && $0.value.isLagging
                    || hasUnconfirmedTransactions(in: $0.key, $0.value)
            }
    }

    /// Returns true if `partition` may have a transaction that is newer than the last check of the source cluster's
    /// metadata, or that was still open during that check. In that check, the source's brokers confirm the list of
    /// partitions and their leaders.
    ///
    /// Since the check, such a transaction may also have written to a new partition or to a new leader. This
    /// `CutAttempt` has not read the high watermark of that partition or leader.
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

    /// Whether the mirror has copied enough of a partition for this attempt to choose the partition's failover offset.
    /// That is the offset at which a failover would end the partition's log.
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
        /// - The partition has new transactions, which may also have written to partitions or leaders that the attempt
        ///   does not know (see `hasUnconfirmedTransactions`).
        case invalid
    }

    func status(of partition: TopicPartition, _ copy: CopyProgress?) -> Status {
        guard let copy, let initial = copies[partition], copy.generation == initial.generation,
            let end = readings.last?.highWatermarks[partition],
            !hasUnconfirmedTransactions(in: partition, copy)
        else { return .invalid }
        return copy.committedEnd >= end ? .reached : .behind
    }

    /// Returns true if this attempt to find failover offsets is still waiting for the mirror to copy `partition` up to
    /// the source's high watermark. Returns false if the attempt is no longer valid for the partition.
    ///
    /// A nil `copy.generation` does not invalidate the attempt, because the value is temporarily nil after each
    /// reconnection. The former value returns once the mirror has compared the local log with the source cluster's log.
    func isPending(for partition: TopicPartition, _ copy: CopyProgress) -> Bool {
        guard let initial = copies[partition]?.generation, copy.generation ?? initial == initial
        else { return false }
        return copy.committedEnd < readings.last?.highWatermarks[partition] ?? .zero
    }
}
