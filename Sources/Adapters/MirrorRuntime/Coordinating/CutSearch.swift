internal import BackupCore
internal import BackupRuntime
internal import ClientRuntime
internal import InternalRecords
internal import Metadata
internal import MirrorCore
internal import Mirroring
internal import Model
internal import Ports
internal import ServerCore

/// The driver of one `CutAttempt`. It reads the source's high watermarks several times (each reading is a sweep), and
/// waits until the destination's leaders have copied the records up to the last sweep.
final class CutSearch {
    struct Outcome {
        let cut: CutAttempt.Cut
        let offsets: CutOffsets
        /// A time before the first sweep.
        let time: Timestamp
    }

    /// The pause before further sweeps, and before the next requests to the leaders.
    private static let pause = Duration.milliseconds(20)
    /// The attempt is abandoned if the slowest partition makes no progress for this time.
    private static let stallTimeout = Duration.seconds(2)
    /// The maximum time that a search for a cut waits for lagging partitions, even if they are catching up.
    private static let waitTimeout = Duration.minutes(5)

    private let topics: [MirroredTopic]
    private let planner: MirrorPlanner
    private let topology: ClusterTopology
    private let source: SourceCluster
    private let manager: MirrorManager
    /// The reader of `__consumer_offsets`, or nil if the offsets come from the group coordinators.
    private let reader: OffsetsReader?
    private var completion: ((Result<Outcome, BackupError>) -> Void)?
    private var attempt = CutAttempt([:])
    private var fetchedOffsets: [GroupPartition: GroupOffset] = [:]
    private var time = Timestamp.none
    private var deadline = Instant.distantFuture
    /// The partition for which the attempt waits, its reported end, and the time since which that end is unchanged.
    private var slowest: (partition: TopicPartition, end: Int64, since: Instant)?

    init(
        of topics: [MirroredTopic], _ planner: MirrorPlanner, in topology: ClusterTopology,
        clients: (source: SourceCluster, reader: OffsetsReader, manager: MirrorManager)
    ) {
        (self.topics, self.planner, self.topology) = (topics, planner, topology)
        (source, manager) = (clients.source, clients.manager)
        reader = clients.reader.isReading ? clients.reader : nil
    }

    private var loop: any EventLoop { manager.context.loop }

    /// Runs the attempt.
    ///
    /// - Parameter progress: The leaders' responses to the query that began the attempt.
    func run(from progress: MirrorProgress, then: @escaping (Result<Outcome, BackupError>) -> Void)
    {
        completion = then
        if let partition = reader?.beginAttempt() { return fail(partition, progress) }
        guard let initial = collect(progress) else { return }
        attempt = CutAttempt(initial)
        if let partition = attempt.unverifiedPartition { return fail(partition, progress) }
        if let partition = attempt.partitions.first(where: {
            topology.partitions[$0]?.leader ?? BrokerID.none == BrokerID.none
        }) {
            return fail("Partition \(partition) has no leader in the source.")
        }
        deadline = loop.now + Self.waitTimeout
        guard reader == nil else { return readLogStarts() }
        source.groupOffsets(in: topology) { [self] result in
            guard let offsets = result.value else { return fail(result.error) }
            fetchedOffsets = offsets
            readLogStarts()
        }
    }

    /// Returns the progress of every partition. Ends the attempt, and returns nil, if a leader has not reported.
    private func collect(_ progress: MirrorProgress) -> [TopicPartition: CutAttempt.Progress]? {
        var all = reader?.progress ?? [:]
        for topic in topics {
            for (index, partition) in topic.partitionNames.enumerated() {
                guard let report = progress[topic.id, index] else {
                    fail("Partition \(partition) has no leader in this cluster that responds.")
                    return nil
                }
                all[partition] = CutAttempt.Progress(report)
            }
        }
        return all
    }

    private func readLogStarts() {
        let stored = attempt.partitions.filter { $0.topic != TopicSelection.offsetsTopic }
        source.offsets(.earliest, of: stored, in: topology) { [self] starts in
            guard starts.failure == nil else { return fail(starts.failure) }
            (attempt.logStarts, time) = (starts.values, loop.wallTime)
            sweep()
        }
    }

    private func sweep() {
        source.offsets(.latest, of: attempt.partitions, in: topology) { [self] ends in
            guard ends.failure == nil else { return fail(ends.failure) }
            attempt.receive(sweep: ends.values)
            guard attempt.sweepCount % SweepHistory.sweepsPerSearch == 0 else {
                return listProducers()
            }
            source.confirm(topology) { [self] in $0.error == nil ? queryLeaders() : fail($0.error) }
        }
    }

    private func listProducers() {
        source.settledProducers(in: topology) { [self] in
            attempt.receive(settled: $0)
            sweep()
        }
    }

    private func queryLeaders() {
        let name = planner.mirror.name
        guard manager.context.image.revision(ofMirror: name) == planner.mirror.revision else {
            return fail("The mirror has changed during the search.")
        }
        manager.queryProgress(ClusterMirrorQuery(mirrorName: name, includesRuns: true)) {
            [self] progress in
            guard let all = collect(progress) else { return }
            switch attempt.search(all) {
            case .found(let cut):
                let offsets =
                    reader?.offsets(of: cut)
                    ?? CutOffsets(fetchedOffsets, isExact: fetchedOffsets.isEmpty)
                completion.take()?(.success(Outcome(cut: cut, offsets: offsets, time: time)))
            case .invalid(let partition): fail(partition, progress)
            case .behind(let partition): wait(for: partition, at: all[partition], progress)
            case .undecided where attempt.sweepCount < SweepHistory.sweepsMax:
                loop.scheduleTimer(at: loop.now + Self.pause) { [self] in listProducers() }
            case .undecided(let partition, let producer):
                fail(
                    "The transaction of producer \(producer.rawValue) in \(partition) cannot be placed "
                        + "before or after a cut. If the producer commits without a pause, raise its commit "
                        + "interval above three round trips of the link, or use transaction version 2 "
                        + "(Kafka 4). Otherwise, grant DESCRIBE on all transactional IDs in the source, "
                        + "and run `martlet transactions find-hanging` there.")
            }
        }
    }

    /// Polls the leaders again, or fails the attempt if the lagging `partition` has stalled. The progress of a topic
    /// that is not part of the cuts yet is ignored, so that this topic delays the cut of the other topics by at most
    /// `stallTimeout`.
    private func wait(
        for partition: TopicPartition, at current: CutAttempt.Progress?, _ progress: MirrorProgress
    ) {
        let isJoining =
            topics.contains { $0.name == partition.topic && !$0.state.isInCut }
            && topics.contains(where: \.state.isInCut)
        let end = isJoining ? 0 : current?.committedEnd.rawValue ?? 0
        if slowest?.partition != partition || slowest?.end != end {
            slowest = (partition, end, loop.now)
        }
        guard let since = slowest?.since, loop.now - since < Self.stallTimeout, loop.now < deadline
        else {
            return fail(partition, progress)
        }
        loop.scheduleTimer(at: loop.now + Self.pause) { [self] in queryLeaders() }
    }

    private func fail(_ partition: TopicPartition, _ progress: MirrorProgress) {
        let report = topics.first { $0.name == partition.topic }.flatMap {
            progress[$0.id, Int(partition.partition)]
        }
        let cause = report?.problem ?? reader?.problem(of: partition) ?? ""
        fail("Partition \(partition) has not been copied up to the source's end. \(cause)")
    }

    private func fail(_ message: String) { fail(BackupError(message)) }

    private func fail(_ error: BackupError?) {
        completion.take()?(.failure(error ?? BackupError("The source has not responded.")))
    }
}

extension MirrorManager {
    /// Sends a query to all live brokers, and keeps the reports of the partitions' current leaders.
    func queryProgress(_ query: ClusterMirrorQuery, then: @escaping (MirrorProgress) -> Void) {
        queryBrokers(query) { [context] reports in
            then(MirrorProgress(reports) { context.image.partition($0)?.leaderEpoch })
        }
    }
}
