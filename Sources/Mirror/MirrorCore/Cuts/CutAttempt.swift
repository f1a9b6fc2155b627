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
    /// The group offsets that were read before the first reading of the high watermarks.
    package enum GroupOffsets {
        /// The group offsets that were read from each partition of `__consumer_offsets`. `isComplete` is false if a
        /// partition is missing or outdated.
        case snapshots([TopicPartition: OffsetsSnapshot], isComplete: Bool)
        /// The group offsets that were fetched from the group coordinators, because the mirror is not permitted to read
        /// `__consumer_offsets`.
        case fetched([GroupPartition: GroupOffset])
    }

    struct HighWatermarkReading {
        /// The producers for which the source cluster was not writing any transaction marker at one moment between the
        /// previous reading of the high watermarks and this reading. See `ConsistentCut`.
        let producersWithoutPendingMarkers: Set<ProducerID>
        let highWatermarks: [TopicPartition: Offset]
    }

    /// A time before the first reading of the high watermarks.
    let time: Timestamp
    /// All partitions that the source cluster had during this attempt to find a failover cut, including the partitions
    /// that could not be read.
    let sourcePartitions: Set<TopicPartition>
    let groupOffsets: GroupOffsets
    let logStarts: [TopicPartition: Offset]
    /// The partitions for which this attempt can still yield a failover cut. Each entry has the values of
    /// `CopyProgress.generation` and `CopyProgress.position` at the start of the attempt.
    private var copies: [TopicPartition: (generation: Int64, position: Offset)] = [:]
    private(set) var readings: [HighWatermarkReading] = []
    /// The sequence number of this attempt to find a failover cut. `CutHistory` assigns ascending numbers.
    var number = 0
    /// True if the requests for the high watermarks were sent without waiting for the previous responses. The order in
    /// which the source cluster's brokers executed these requests is then inferred from an assumption about the network
    /// delay (see `PipelinedReadings`).
    package var assumesLinkDelay = false
    /// The source cluster's high watermarks from just before the last topology check. In a topology check, all source
    /// brokers confirm that the partitions and their leaders are unchanged. The value is set if this attempt relies on
    /// that earlier check, and is nil if a new check follows after this attempt has read the high watermarks.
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

    /// Adds a reading of the high watermarks. This attempt can no longer yield a failover cut for a partition whose
    /// high watermark is missing or has decreased.
    ///
    /// - Parameter producersWithoutPendingMarkers: The producers for which no transaction marker was being written,
    ///   according to a request between the previous reading and this reading.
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

    /// Returns true if, after this attempt has read the high watermarks, all source brokers must confirm that the
    /// partitions and their leaders are unchanged. This confirmation matters for partitions with transactions.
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

    /// Returns true if a partition may have a transaction that had not ended when the source's brokers last confirmed
    /// the list of partitions and their leaders. Such a transaction may also have written to a new partition or to a
    /// new leader, whose high watermark this attempt has not read.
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

    /// The result of checking whether a partition has been copied far enough for this attempt to yield a failover cut.
    enum Status {
        /// The destination cluster has copied and committed the partition's records up to the last high watermark that
        /// this attempt has read from the source cluster.
        case reached
        case behind
        /// The attempt cannot yield a failover cut for the partition, for one of these reasons:
        ///
        /// - The source partition was unreadable.
        /// - When the attempt began, the local log had not been compared with the source cluster's log.
        /// - Since the attempt began, the mirror has read an offset gap, or another leader has taken over the copying.
        /// - The partition has new transactions, and the source's brokers have not confirmed the list of partitions and
        ///   their leaders after this attempt.
        case invalid
    }

    func status(of partition: TopicPartition, _ copy: CopyProgress?) -> Status {
        guard let copy, let initial = copies[partition], copy.generation == initial.generation,
            let end = readings.last?.highWatermarks[partition],
            !hasUnconfirmedTransactions(in: partition, copy)
        else { return .invalid }
        return copy.committedEnd >= end ? .reached : .behind
    }

    /// Returns true if a partition has not been copied up to this attempt's high watermark yet, but can still get a
    /// failover cut from this attempt.
    ///
    /// The result can be true even while `copy.generation` is nil. After each reconnection, `generation` is nil until
    /// the local log has been compared with the source cluster's log, and then returns to its former value.
    func isPending(for partition: TopicPartition, _ copy: CopyProgress) -> Bool {
        guard let initial = copies[partition]?.generation, copy.generation ?? initial == initial
        else { return false }
        return copy.committedEnd < readings.last?.highWatermarks[partition] ?? .zero
    }
}
