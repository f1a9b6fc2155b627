internal import ClientRuntime
internal import Model
internal import SimulatedIO

/// The transaction simulation for one seed. Producers crash and are replaced under the same transactional id while
/// brokers are killed, paused and isolated. After all faults are healed, each producer must commit a transaction to all
/// partitions, and all committed records must be read.
public final class TransactionScenario {
    static let faultTime = Duration.seconds(20)
    static let convergenceTimeout = Duration.seconds(60)
    static let producerCount = 4

    public let cluster: SimulatedCluster
    public let history: TransactionHistory
    private let workload: Workload
    private let admin: SimulatedAdmin
    private var producers: [SimulatedTransactionalProducer] = []
    /// The `read_committed` consumer. This reference keeps it alive.
    private var reader: SimulatedConsumer?
    private var incarnationCount = 0
    private var faultCount = 0

    /// Creates a simulation run that has not started yet.
    ///
    /// - Parameter recordsTimeline: Whether to record the timeline.
    public init(seed: UInt64, recordsTimeline: Bool = true) {
        var plan = ClusterSpec.combined(3)
        plan.settings = [
            "transaction.state.log.num.partitions=3",
            "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",
        ]
        let cluster = SimulatedCluster(seed: seed, plan)
        self.cluster = cluster
        cluster.beginRun(recordsTimeline: recordsTimeline)
        history = TransactionHistory { [checker = cluster.checker] in checker.report($0, $1) }
        workload = Workload(on: cluster, topic: "orders", partitionCount: 3)
        admin = SimulatedAdmin(on: cluster.makeClient(), timeline: cluster.timeline)
    }

    deinit { cluster.end() }

    /// A one-line summary of the simulation run.
    public var summary: String {
        "\(cluster.verdict), transactions, \(cluster.time.eventCount) events in "
            + "\(cluster.timeline.elapsed) s, \(faultCount) faults, \(history.commitCount) committed, "
            + "\(history.abortCount) aborted, \(history.unknownCount) unknown, trace "
            + String(cluster.time.trace.hash, radix: 16)
    }

    // MARK: Running

    /// Runs the simulation until it completes or an invariant is violated.
    public func execute() {
        cluster.runScenario(workload, faultTime: Self.faultTime, faultIntervals: 200...2_000) {
            let reader = workload.makeReader(isolation: .readCommitted)
            self.reader = reader
            reader.onRecord = { [history] text, _, _ in history.read(text) }
            reader.start()
            for number in 0..<Self.producerCount { producers.append(startProducer("t\(number)")) }
        } injectFault: {
            injectFault()
        } recover: {
            recover()
        }
    }

    /// Starts a producer that takes over the transactional id `id` from any previous producer.
    private func startProducer(_ id: Identifier) -> SimulatedTransactionalProducer {
        incarnationCount += 1
        let producer = SimulatedTransactionalProducer(
            on: cluster.makeClient(), id: id, incarnation: incarnationCount, workload,
            usesTransactionV2: cluster.randomInt(0...1) == 0, history: history,
            timeline: cluster.timeline)
        producer.start()
        return producer
    }

    private func injectFault() {
        faultCount += 1
        let node = cluster.nodes[cluster.randomInt(0...cluster.nodes.count - 1)]
        guard node.isRunning else { return node.start() }
        if node.isPaused { return node.resume() }
        switch cluster.randomInt(0...11) {
        case 0, 1: node.kill()
        case 2: node.losePower()
        case 3: node.pause()
        case 4: cluster.isolate(node)
        case 5, 6:
            let index = cluster.randomInt(0...producers.count - 1)
            let former = producers[index]
            producers[index] = startProducer(former.id)
            // In half of the cases, the new producer starts while the old one is still running.
            if cluster.randomInt(0...1) == 0 { cluster.time.advance(.milliseconds(500)) }
            former.crash()
        case 9, 10, 11: moveLeader()
        default: cluster.healAllFaults()
        }
    }

    /// Moves a partition's leadership without a failure and delays the third node's metadata. That node then sends its
    /// transaction markers to the previous leader.
    private func moveLeader() {
        let topicPartition = workload.partitions[
            cluster.randomInt(0...workload.partitions.count - 1)]
        let inSync = cluster.checker.inSync(topicPartition)
        guard inSync.count > 1, let next = inSync.first, let leader = inSync.last else { return }
        let others = cluster.nodes.filter { $0.id != next }
        admin.assign([next] + others.map(\.id), to: topicPartition) { [self] in
            let delay = Duration.milliseconds(cluster.randomInt(50...1_500))
            for late in others where late.id != leader {
                cluster.delayMetadata(to: late, by: delay)
            }
            admin.electPreferredLeaders()
        }
    }

    private func recover() {
        cluster.healAllFaults()
        guard !cluster.time.isHalted else { return }
        for producer in producers { producer.finish() }
        let settles = cluster.time.advance(atMost: Self.convergenceTimeout) { [self] in
            producers.allSatisfy(\.isDone) && history.isAllRead
        }
        if settles {
            // Wait so that any records that should not be visible have time to arrive.
            cluster.time.advance(.seconds(1))
            history.verify()
        } else if !cluster.time.isHalted {
            let count = producers.filter(\.isDone).count
            let progress = workload.partitions.map { partition in
                "\(partition) is read to \(reader?.records[partition]?.last?.offset.rawValue ?? -1) of "
                    + "\(cluster.checker.committedEnd(of: partition).rawValue)"
            }
            cluster.checker.report(
                .transactionsEnd,
                "\(count) of \(producers.count) producers finished committing; "
                    + "\(history.unread.count) committed records are unread, first \(history.unread.prefix(6)); "
                    + progress.joined(separator: ", "))
        }
    }
}
