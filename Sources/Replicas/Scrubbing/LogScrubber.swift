internal import Configuration
internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import Replication
internal import ServerCore
internal import Telemetry

/// A background verifier for the logs of one event loop. It rereads inactive segments at a limited rate, one at a time
/// per directory, compares follower segments with the leader's, and repairs corrupt segments from an intact replica.
/// Confined to the loop, with disk I/O on each directory's background thread.
///
/// A leader with a corrupt range first transfers leadership to an intact ISR member. A follower repairs from its
/// leader, and a leader that could not transfer repairs from the other replicas. If no replica has the records, the
/// error is logged once and the log stays in use.
final class LogScrubber {
    /// The scrub of one segment.
    final class Run {
        let partition: Partition
        var scan: SegmentScan
        var repair: SegmentRepair?
        /// The leader epoch in which the repair began.
        var leaderEpoch = LeaderEpoch.none
        var comparison: SegmentComparison?

        init(_ partition: Partition, _ scan: SegmentScan) {
            self.partition = partition
            self.scan = scan
        }
    }

    /// The progress of one pass over a directory's logs.
    private struct Round {
        /// The logs that remain to be read. The current one is last.
        var partitions: [PartitionKey]
        /// The offset of the next segment to read in the current log.
        var offset = Offset.zero
    }

    /// A segment of a log.
    struct Place: Hashable {
        let key: PartitionKey
        let baseOffset: Offset
    }

    unowned let replicaManager: ReplicaManager
    var context: ShardContext { replicaManager.context }
    let metrics: ScrubMetrics
    private var rounds: [DirectoryID: Round] = [:]
    private var runs: [DirectoryID: Run] = [:]
    /// The connections used for segment comparisons, by directory. They stay open until the round ends.
    private var lines: [DirectoryID: ReplicaLines] = [:]
    /// The positions at which reads found corruption. They are checked before the regular round.
    private var urgent: [Place] = []
    /// The limit of `urgent`. Further positions wait for the next round.
    private static let urgentMax = 64
    private static let lookPause = Duration.seconds(1)
    private var isLookArmed = false
    /// The corrupt segments that have been logged and are not repaired yet.
    var damaged: Set<Place> = []
    /// The segments with valid checksums that differ from the leader's and have already been logged.
    private var differing: Set<Place> = []

    init(replicaManager: ReplicaManager) {
        self.replicaManager = replicaManager
        metrics = ScrubMetrics(registry: replicaManager.context.node.metrics)
    }

    /// Starts a scrub round every `log.scrub.interval.ms`.
    func start() {
        let interval = context.brokerSettings.duration("log.scrub.interval.ms")
        // If scrubbing is disabled, check hourly whether it has been enabled.
        let pause = interval > .zero ? interval : .hours(1)
        context.loop.arm(at: context.loop.now + pause) { [weak self] in
            guard let self, !self.context.isClosed else { return }
            if interval > .zero { self.beginRounds() }
            self.start()
        }
    }

    private func beginRounds() {
        for directory in replicaManager.storage.directories where rounds[directory.id] == nil {
            let keys = replicaManager.partitionsInOrder.filter { $0.directory === directory }.map(\.key)
            rounds[directory.id] = Round(partitions: keys.reversed())
            // An urgent check may already be running in this directory.
            if runs[directory.id] == nil { goOn(in: directory) }
        }
    }

    /// Schedules an urgent check of the segment that contains `range`. The range is not served until it has been
    /// checked.
    func look(at key: PartitionKey, _ range: Range<Offset>) {
        guard !context.isClosed, let partition = replicaManager.partitions[key] else { return }
        let place = Place(key: key, baseOffset: range.lowerBound)
        guard urgent.count < Self.urgentMax, !urgent.contains(place) else { return }
        partition.holeFound(
            Hole(from: range.lowerBound, to: range.upperBound, isSuspected: true))
        urgent.append(place)
        if runs[partition.directory.id] == nil { goOn(in: partition.directory) }
    }

    /// Returns the next urgent check in `directory`. Data written since the last checkpoint cannot be checked until the
    /// next checkpoint.
    private func nextUrgent(in directory: LogDirectoryHandle) -> Run? {
        for place in urgent where replicaManager.partitions[place.key]?.directory === directory {
            guard let partition = replicaManager.partitions[place.key] else { continue }
            let (log, offset) = (partition.log, place.baseOffset)
            guard offset >= log.logStartOffset, offset < log.logEndOffset else {
                urgent.removeAll { $0 == place }
                partition.suspicionEnded(in: offset..<offset.next)
                continue
            }
            // A leader scans up to the log end, because its high watermark may be waiting for followers that the
            // corruption blocks.
            let bound = partition.leader == nil ? partition.highWatermark : log.logEndOffset
            guard let scan = log.scan(at: offset, below: bound) else {
                closeSegment(of: partition, at: offset)
                lookAgain()
                continue
            }
            urgent.removeAll { $0 == place }
            return Run(partition, scan)
        }
        return nil
    }

    private func closeSegment(of partition: Partition, at offset: Offset) {
        guard !partition.isOffline, !partition.isHeld else { return }
        do throws(LogError) {
            try partition.log.close(segmentAt: offset, now: context.loop.wallTime)
        } catch {
            partition.storageFailed(error)
        }
    }

    private func lookAgain() {
        guard !isLookArmed else { return }
        isLookArmed = true
        context.loop.arm(at: context.loop.now + Self.lookPause) { [weak self] in
            guard let self, !self.context.isClosed else { return }
            self.isLookArmed = false
            // Drop the positions of partitions that have been removed.
            self.urgent.removeAll { self.replicaManager.partitions[$0.key] == nil }
            for directory in self.replicaManager.storage.directories
            where self.runs[directory.id] == nil {
                self.goOn(in: directory)
            }
        }
    }

    /// Starts the next urgent check, or the next segment of the round.
    func goOn(in directory: LogDirectoryHandle) {
        runs[directory.id] = nil
        guard !context.isClosed, !directory.isOffline, !directory.isFull else {
            endRound(in: directory)
            if directory.isFull, !urgent.isEmpty { lookAgain() }
            return
        }
        if let run = nextUrgent(in: directory) {
            runs[directory.id] = run
            return step(run)
        }
        while let round = rounds[directory.id], let key = round.partitions.last {
            if let partition = replicaManager.partitions[key], !partition.isOffline,
                let scan = partition.log.scan(
                    from: round.offset, below: partition.highWatermark)
            {
                rounds[directory.id]?.offset = scan.nextOffset
                let run = Run(partition, scan)
                runs[directory.id] = run
                step(run)
                return
            }
            rounds[directory.id]?.partitions.removeLast()
            rounds[directory.id]?.offset = .zero
        }
        endRound(in: directory)
    }

    private func endRound(in directory: LogDirectoryHandle) {
        rounds[directory.id] = nil
        lines.removeValue(forKey: directory.id)?.close()
    }

    // MARK: Reading

    private func step(_ run: Run) {
        let bound = LoopBound((self, run), on: context.loop)
        let scan = run.scan
        run.partition.directory.background.perform {
            var read = scan
            let outcome: Result<SegmentScan.Progress, LogError>
            do throws(LogError) {
                outcome = .success(try read.step())
            } catch {
                outcome = .failure(error)
            }
            let (result, after) = (outcome, read)
            bound.post { scrubber, run in scrubber.stepped(run, after, result) }
        }
    }

    private func stepped(
        _ run: Run, _ scan: SegmentScan, _ outcome: Result<SegmentScan.Progress, LogError>
    ) {
        guard !context.isClosed else { return }
        run.scan = scan
        switch outcome {
        case .success(.more(let bytes)): pause(run, after: bytes) { $0.step($1) }
        case .success(.whole(let bytes)):
            lookedAt(run)
            forget(run)
            pause(run, after: bytes) { $0.compare($1) }
        case .success(.gone):
            lookedAt(run)
            goOn(in: run.partition.directory)
        case .success(.damaged(let damage)): found(damage, run)
        case .failure(let error):
            // A read error fails the directory, so that it is not written to either.
            run.partition.storageFailed(error)
            goOn(in: run.partition.directory)
        }
    }

    /// Clears the suspected ranges in a segment that has been scanned.
    func lookedAt(_ run: Run) {
        run.partition.suspicionEnded(in: run.scan.baseOffset..<run.scan.nextOffset)
    }

    /// Calls `next` after the delay that the node-wide `log.scrub.io.max.bytes.per.second` requires.
    private func pause(
        _ run: Run, after bytes: Int, _ next: @escaping (LogScrubber, Run) -> Void
    ) {
        metrics.read(bytes)
        let rate = context.brokerSettings.number("log.scrub.io.max.bytes.per.second")
        let after = context.node.scrubbingRate.spend(bytes, at: context.loop.now, rate: rate)
        context.loop.arm(at: after) { [weak self] in
            guard let self, !self.context.isClosed else { return }
            next(self, run)
        }
    }

    // MARK: Comparing

    private func compare(_ run: Run) {
        let partition = run.partition
        // Compacted logs are not compared, because each replica compacts independently.
        guard case .follower(let leader) = partition.role, partition.settings.cleaning == nil,
            partition.log.cleanedUpTo <= run.scan.baseOffset
        else { return goOn(in: partition.directory) }
        let lines = lines[partition.directory.id] ?? ReplicaLines(replicaManager.context)
        self.lines[partition.directory.id] = lines
        let comparison = SegmentComparison(
            partition, run.scan, leader: leader, replicaManager: replicaManager, over: lines
        ) { [weak self] outcome in
            self?.compared(run, with: leader, outcome)
        } pause: { [weak self] bytes, next in
            self?.pause(run, after: bytes) { _, _ in next() }
        }
        run.comparison = comparison
        comparison.step()
    }

    private func compared(
        _ run: Run, with leader: BrokerID, _ outcome: SegmentComparison.Outcome
    ) {
        run.comparison = nil
        switch outcome {
        case .same: differing.remove(place(of: run))
        case .unknown: break
        case .differs(let from, let end):
            guard run.partition.log.holds(run.scan) else { break }
            guard differing.insert(place(of: run)).inserted else { break }
            context.node.log.error(
                "replicasDiffer",
                [
                    "partition": run.partition.name, "leader": leader.rawValue,
                    "from": from.rawValue, "below": end.rawValue,
                ])
        }
        metrics.differing(differing.count)
        goOn(in: run.partition.directory)
    }

    func place(of run: Run) -> Place {
        Place(key: run.partition.key, baseOffset: run.scan.baseOffset)
    }

    /// Removes a segment from `damaged` because it is intact again.
    func forget(_ run: Run) {
        guard damaged.remove(place(of: run)) != nil else { return }
        metrics.damaged(damaged.count)
    }

    /// Removes all of a partition's segments from `damaged` because its log was replaced.
    func forget(_ key: PartitionKey) {
        damaged = damaged.filter { $0.key != key }
        metrics.damaged(damaged.count)
    }
}
