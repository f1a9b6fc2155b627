import BackupCore
import InternalRecords
import Metadata
import MirrorCore
import Model
import TestSupport

/// A `CutHistory` with the topics and the copies that a coordinator would observe. A partition is written as `t-0`.
struct CutFixture {
    var history = CutHistory()
    var topics: [MirroredTopic]
    /// The report of each partition's leader.
    var reports: [String: ClusterMirrorReport.Partition] = [:]
    /// The copy of the only partition of `__consumer_offsets`, or nil if the source has no groups.
    var offsetsCopy: PartitionCopy?
    var now = Instant.zero
    /// See `CutAttempt.assumesLinkDelay`.
    var assumesLinkDelay = false
    /// See `CutAttempt.confirmedHighWatermarks`.
    var confirmedHighWatermarks: [TopicPartition: Offset]?

    /// Creates topics that have an empty cut, and whose copies are verified and empty.
    init(_ partitionCounts: KeyValuePairs<Identifier, Int>) {
        topics = partitionCounts.enumerated().map { index, entry in
            let state = MirroredTopicState(
                phaseCode: MirrorPhase.mirroring.rawValue, hasCut: true,
                partitions: Array(repeating: .init(), count: entry.value))
            let id = TopicID(UUID(high: 1, low: UInt64(index + 1)))
            return MirroredTopic(id: id, name: entry.key, state: state)
        }
        for partition in partitions { reports["\(partition)"] = .init(generation: 1) }
    }

    var partitions: [TopicPartition] { topics.flatMap(\.partitionNames) }

    var progress: [TopicPartition: CopyProgress] {
        var all: [TopicPartition: CopyProgress] = [:]
        for partition in partitions {
            all[partition] = reports["\(partition)"].map(CopyProgress.init)
        }
        if let offsetsCopy { all[offsetsCopy.partition] = CopyProgress(offsetsCopy, now: 0) }
        return all
    }

    /// Appends an attempt. Each element of `readings` is one reading of the high watermarks in the order of
    /// `partitions`, with nil for an offline partition. No transaction marker is being written for the producers 7 and
    /// 8 between the readings.
    @discardableResult
    mutating func attempt(at time: Timestamp = 1, _ readings: [Offset?]...) -> CutAttempt {
        let snapshots = offsetsCopy.map { [$0.partition: $0.offsetsSnapshot] } ?? [:]
        var attempt = CutAttempt(
            time: time, sourcePartitions: Set(partitions).union(snapshots.keys), progress: progress,
            groupOffsets: .snapshots(snapshots, isComplete: true),
            logStarts: Dictionary(uniqueKeysWithValues: partitions.map { ($0, .zero) }))
        attempt.assumesLinkDelay = assumesLinkDelay
        attempt.confirmedHighWatermarks = confirmedHighWatermarks
        for reading in readings.count == 1 ? readings + readings : readings {
            var ends = snapshots.mapValues { _ in offsetsCopy?.position ?? .zero }
            for (partition, end) in zip(partitions, reading) { ends[partition] = end }
            attempt.receive(highWatermarks: ends, producersWithoutPendingMarkers: [7, 8])
        }
        history.append(attempt, topics: topics.filter(\.state.phase.isCopying), progress: progress)
        return attempt
    }

    /// Lets the destination commit a partition up to `end`.
    mutating func copy(
        _ partition: String, upTo end: Int64, _ transactions: ClusterMirrorReport.Run...
    ) {
        reports[partition]?.logEndOffset = end
        reports[partition]?.highWatermark = end
        reports[partition]?.runs = transactions
    }

    var selection: CutSelection {
        CutSelection(from: history, topics: topics, progress: progress, now: now)
    }

    /// Responds to the selection's DescribeProducers requests. A partition that `producers` lacks cannot be read.
    mutating func describe(_ producers: [String: Set<ProducerID>]) {
        let requested = selection.partitionsToDescribe
        var found: [TopicPartition: Set<ProducerID>] = [:]
        for partition in requested { found[partition] = producers["\(partition)"] }
        history.receive(producers: found, of: requested, now: now)
    }

    /// Stores the selected cut, and returns the new end offsets in the order of `partitions`.
    @discardableResult
    mutating func store() -> [Int64?] {
        let cut = selection.makeCut()
        history.recordStored(cut)
        return partitions.map { cut.partitions[$0]?.endOffset }
    }
}
