package import BackupCore
package import InternalRecords
package import Model

/// One attempt of a mirror's coordinator to find a `ConsistentCut` through logs that other brokers copy.
///
/// The coordinator creates the attempt from the initial progress of the copies. The coordinator then reads the source's
/// log start offsets, takes the sweeps (readings of all high watermarks of the source), and calls `search` with the
/// current progress of the copies.
package struct CutAttempt {
    /// The progress of the copy of one log.
    package struct Progress {
        /// See `PartitionCopy.generation`.
        let generation: Int64?
        let position: Offset
        /// The offset below which the destination has committed the copied batches.
        package let committedEnd: Offset
        let maxProducerID: Int64
        let runs: [TransactionRun]
        let dataEnd: Offset
        let hasTransactions: Bool

        /// Creates the progress of a log that the coordinator reads without storing it.
        package init(_ copy: PartitionCopy) {
            (generation, position, committedEnd) = (copy.generation, copy.position, copy.position)
            (maxProducerID, runs) = (copy.maxProducerID.rawValue, copy.runs)
            (dataEnd, hasTransactions) = (copy.dataEnd, copy.hasTransactions)
        }

        package init(_ report: ClusterMirrorReport.Partition) {
            generation = report.generation < 0 ? nil : report.generation
            (position, committedEnd) = (Offset(report.logEndOffset), Offset(report.highWatermark))
            maxProducerID = report.maxProducerID
            (dataEnd, hasTransactions) = (Offset(report.dataEndOffset), report.hasTransactions)
            runs = report.runs.map { reported in
                var run = TransactionRun(
                    of: ProducerID(reported.producerID), epoch: reported.producerEpoch,
                    offsets: Offset(
                        reported.firstOffset)..<Offset(
                            max(reported.firstOffset, reported.endOffset)))
                run.markerOffset = reported.markerOffset < 0 ? nil : Offset(reported.markerOffset)
                run.isCommitted = reported.isCommitted
                return run
            }
        }
    }

    /// A consistent cut that the destination has committed.
    package struct Cut {
        package var partitions: [TopicPartition: MirroredTopicState.PartitionCut] = [:]
        /// The runs of each partition of `__consumer_offsets` that the cut includes.
        package var includedOffsetRuns: [TopicPartition: [TransactionRun]] = [:]
        /// The partitions in which a transaction is open at the end of the cut.
        package var partitionsWithOpenTransactions: Set<TopicPartition> = []
        package var maxProducerID: Int64 = -1
        /// The end of the last copied data batch of each partition, which can lie beyond the cut.
        var dataEnds: [TopicPartition: Offset] = [:]
        /// The topics that have batches of a transactional producer.
        var transactionalTopics: Set<Identifier> = []
    }

    package enum SearchResult {
        case found(Cut)
        /// The destination has not committed this partition up to the last sweep yet.
        case behind(TopicPartition)
        /// More sweeps are needed to decide whether the cut includes the transaction of this producer.
        case undecided(TopicPartition, ProducerID)
        /// The attempt must be abandoned, because the copy of this partition is unverified, has read an offset gap, or
        /// has moved to another leader, or because the source's high watermark has decreased.
        case invalid(TopicPartition)
    }

    /// The partitions in ascending order.
    package let partitions: [TopicPartition]
    /// The source's log start offsets, which must be read before the first sweep.
    package var logStarts: [TopicPartition: Offset] = [:]
    package private(set) var sweepCount = 0
    private let initial: [TopicPartition: Progress]
    private var sweeps = SweepHistory()
    private var invalidPartition: TopicPartition?

    package init(_ progress: [TopicPartition: Progress]) {
        (initial, partitions) = (progress, progress.keys.sorted())
    }

    /// The first partition whose copy had not been compared with the source's log when the attempt began.
    package var unverifiedPartition: TopicPartition? {
        partitions.first { initial[$0]?.generation == nil }
    }

    /// Receives the source's high watermark of every partition.
    package mutating func receive(sweep: [TopicPartition: Offset]) {
        sweepCount += 1
        for partition in partitions {
            let position = initial[partition]?.position
            if !sweeps.record(sweep[partition], of: partition, copiedEnd: position) {
                invalidPartition = invalidPartition ?? partition
            }
        }
    }

    /// Receives the producers that were settled between the previous sweep and the next sweep. See `ConsistentCut`.
    package mutating func receive(settled producers: Set<ProducerID>) {
        sweeps.record(settled: producers)
    }

    /// Searches for a cut. There must have been at least two sweeps.
    package func search(_ progress: [TopicPartition: Progress]) -> SearchResult {
        let changed = partitions.first { initial[$0]?.generation != progress[$0]?.generation }
        if let partition = invalidPartition ?? unverifiedPartition ?? changed {
            return .invalid(partition)
        }
        let behind = partitions.first {
            progress[$0]?.committedEnd ?? .none < sweeps.lastHighWatermark(of: $0) ?? .zero
        }
        if let behind { return .behind(behind) }
        let logs = partitions.map { (partition: $0, runs: progress[$0]?.runs ?? []) }
        let consistent: ConsistentCut
        do { consistent = try sweeps.cut(through: logs) } catch {
            return .undecided(error.partition, error.producerID)
        }
        var cut = Cut(maxProducerID: progress.values.map(\.maxProducerID).max() ?? -1)
        for (index, partition) in partitions.enumerated() {
            let (end, included) = (consistent.ends[index], consistent.includedRuns(of: index))
            guard partition.topic != TopicSelection.offsetsTopic else {
                cut.includedOffsetRuns[partition] = included
                continue
            }
            cut.dataEnds[partition] = progress[partition]?.dataEnd
            if progress[partition]?.hasTransactions == true {
                cut.transactionalTopics.insert(partition.topic)
            }
            let open = (progress[partition]?.runs ?? []).filter {
                $0.offsets.lowerBound < end && $0.markerOffset ?? end >= end
            }
            if !open.isEmpty { cut.partitionsWithOpenTransactions.insert(partition) }
            // The log may already have the commit marker of a transaction that a failover aborts, so the last stable
            // offset of the log does not protect consumers from that transaction.
            let firstAborted = open.filter { !included.contains($0) }.map(\.offsets.lowerBound)
                .min()
            cut.partitions[partition] = .init(
                logStartOffset: min(logStarts[partition] ?? .zero, end).rawValue,
                endOffset: end.rawValue, stableOffset: (firstAborted ?? end).rawValue,
                committedProducerIDs: open.filter(included.contains).map(\.producerID.rawValue))
        }
        return .found(cut)
    }
}

extension ClusterMirrorReport.Run {
    package init(_ run: TransactionRun) {
        self.init(
            producerID: run.producerID.rawValue, producerEpoch: run.producerEpoch,
            firstOffset: run.offsets.lowerBound.rawValue,
            endOffset: run.offsets.upperBound.rawValue,
            markerOffset: run.markerOffset?.rawValue ?? -1, isCommitted: run.isCommitted)
    }
}
