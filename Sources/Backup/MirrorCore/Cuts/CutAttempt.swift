package import BackupCore
package import Model

/// The readings of the source from which a cut can be computed once the copies have reached them.
///
/// The coordinator creates the attempt from the current progress of the copies, the group offsets and the source's log
/// start offsets. The coordinator then adds the sweeps, each of which reads all high watermarks of the source.
package struct CutAttempt {
    /// The group offsets that were read before the first sweep.
    package enum GroupOffsets {
        /// The partitions of `__consumer_offsets`. `isComplete` is false if a partition is missing or outdated.
        case snapshots([TopicPartition: OffsetsSnapshot], isComplete: Bool)
        /// The responses of the group coordinators, if the mirror may not read `__consumer_offsets`.
        case fetched([GroupPartition: GroupOffset])
    }

    struct Sweep {
        /// The producers that were settled between the previous sweep and this sweep. See `ConsistentCut`.
        let settled: Set<ProducerID>
        let highWatermarks: [TopicPartition: Offset]
    }

    /// A time before the first sweep.
    let time: Timestamp
    /// All partitions that the source had during the sweeps, including the partitions that could not be read.
    let sourcePartitions: Set<TopicPartition>
    let groupOffsets: GroupOffsets
    let logStarts: [TopicPartition: Offset]
    /// The initial generation and position of each copy for which the attempt is valid.
    private var copies: [TopicPartition: (generation: Int64, position: Offset)] = [:]
    private(set) var sweeps: [Sweep] = []
    /// The position in the order of the attempts, which `CutHistory` assigns.
    var number = 0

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

    /// The partitions that the next sweep must read, in ascending order.
    package var partitions: [TopicPartition] { copies.keys.sorted() }
    package var sweepCount: Int { sweeps.count }

    /// Adds a sweep. The attempt becomes invalid for each partition whose high watermark is missing or has decreased.
    ///
    /// - Parameter settled: The producers that were settled between the previous sweep and this sweep.
    package mutating func receive(sweep: [TopicPartition: Offset], settled: Set<ProducerID>) {
        let previous = sweeps.last?.highWatermarks
        copies = copies.filter { partition, copy in
            sweep[partition].map { $0 >= previous?[partition] ?? copy.position } ?? false
        }
        sweeps.append(Sweep(settled: settled, highWatermarks: sweep))
    }

    var snapshots: [TopicPartition: OffsetsSnapshot] {
        guard case .snapshots(let snapshots, _) = groupOffsets else { return [:] }
        return snapshots
    }

    /// The number of partitions and group offsets, which determines the attempt's use of memory.
    var entryCount: Int {
        switch groupOffsets {
        case .snapshots(let all, _): all.values.reduce(sourcePartitions.count) { $0 + $1.count }
        case .fetched(let offsets): sourcePartitions.count + offsets.count
        }
    }

    /// The relation between the copy of a partition and the attempt.
    enum Status {
        /// The destination has committed the partition up to the last sweep.
        case reached
        case behind
        /// The source's partition could not be read, or the copy was unverified when the attempt began. The attempt is
        /// also invalid if the copy has since read an offset gap or moved to another leader.
        case invalid
    }

    func status(of partition: TopicPartition, _ copy: CopyProgress?) -> Status {
        guard let copy, let initial = copies[partition], copy.generation == initial.generation,
            let end = sweeps.last?.highWatermarks[partition]
        else { return .invalid }
        return copy.committedEnd >= end ? .reached : .behind
    }

    /// Returns true if a copy has not reached the attempt yet but can still complete it. A copy is unverified after
    /// each new connection, and then returns to its former generation.
    func isPending(for partition: TopicPartition, _ copy: CopyProgress) -> Bool {
        guard let initial = copies[partition]?.generation, copy.generation ?? initial == initial
        else { return false }
        return copy.committedEnd < sweeps.last?.highWatermarks[partition] ?? .zero
    }
}
