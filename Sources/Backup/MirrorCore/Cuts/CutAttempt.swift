package import BackupCore
package import Model

/// The offsets that were read from the source at one time. A cut can be computed from these offsets once the copies
/// have reached them.
///
/// The coordinator creates the attempt from the current progress of the copies, the group offsets and the source's log
/// start offsets. The coordinator then reads all high watermarks of the source several times, and adds each reading as
/// a `Sweep`.
package struct CutAttempt {
    /// The group offsets that were read before the first reading of the high watermarks.
    package enum GroupOffsets {
        /// The partitions of `__consumer_offsets`. `isComplete` is false if a partition is missing or outdated.
        case snapshots([TopicPartition: OffsetsSnapshot], isComplete: Bool)
        /// The responses of the group coordinators, if the mirror may not read `__consumer_offsets`.
        case fetched([GroupPartition: GroupOffset])
    }

    struct Sweep {
        /// The producers for which no transaction marker was being written, according to a request between the previous
        /// reading of the high watermarks and this reading. See `ConsistentCut`.
        let settled: Set<ProducerID>
        let highWatermarks: [TopicPartition: Offset]
    }

    /// A time before the first reading of the high watermarks.
    let time: Timestamp
    /// All partitions that the source had during the attempt, including the partitions that could not be read.
    let sourcePartitions: Set<TopicPartition>
    let groupOffsets: GroupOffsets
    let logStarts: [TopicPartition: Offset]
    /// The initial generation and position of each copy for which the attempt is valid.
    private var copies: [TopicPartition: (generation: Int64, position: Offset)] = [:]
    private(set) var sweeps: [Sweep] = []
    /// The position in the order of the attempts, which `CutHistory` assigns.
    var number = 0
    /// True if the order of the readings depends on the assumption of `OverlappingSweeps` about the link's delay.
    package var assumesLinkDelay = false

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
    package var sweepCount: Int { sweeps.count }

    /// Adds a reading of the high watermarks. The attempt becomes invalid for each partition whose high watermark is
    /// missing or has decreased.
    ///
    /// - Parameter settled: The producers for which no transaction marker was being written, according to a request
    ///   between the previous reading and this reading.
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
        /// The destination has committed the partition up to the last high watermark of the attempt.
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

    /// Returns true if a copy has not reached the attempt yet but can still complete it. After each new connection, a
    /// copy has no generation until it has been compared with the source's log. The copy then has its former generation
    /// again.
    func isPending(for partition: TopicPartition, _ copy: CopyProgress) -> Bool {
        guard let initial = copies[partition]?.generation, copy.generation ?? initial == initial
        else { return false }
        return copy.committedEnd < sweeps.last?.highWatermarks[partition] ?? .zero
    }
}
