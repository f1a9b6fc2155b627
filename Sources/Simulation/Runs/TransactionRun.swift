internal import Client
internal import Model

/// The transaction run for one seed. Producers crash and are replaced under the same transactional id while brokers are
/// killed, paused and isolated. After all faults are healed, each producer must commit a transaction to all partitions,
/// and all committed records must be read.
public final class TransactionRun {
    static let faultTime = Duration.seconds(20)
    static let settlingMax = Duration.seconds(60)
    static let producerCount = 4

    public let cluster: SimulatedCluster
    public let book: TransactionBook
    private let workload: Workload
    private let admin: SimulatedAdmin
    private var producers: [SimulatedTransactor] = []
    /// The `read_committed` consumer. This reference keeps it alive.
    private var reader: SimulatedReader?
    private var lifeCount = 0
    private var faultCount = 0

    /// - Parameter records: Whether to record the timeline.
    public init(seed: UInt64, records: Bool = true) {
        var plan = ClusterPlan.combined(3)
        plan.settings = [
            "transaction.state.log.num.partitions=3",
            "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",
        ]
        let cluster = SimulatedCluster(seed: seed, plan)
        self.cluster = cluster
        cluster.beginRun(records: records)
        book = TransactionBook { [checker = cluster.checker] in checker.report($0, $1) }
        workload = Workload(on: cluster, topic: "orders", partitionCount: 3)
        admin = SimulatedAdmin(on: cluster.makeClient(), timeline: cluster.timeline)
    }

    deinit { cluster.end() }

    /// A one-line summary of the run.
    public var summary: String {
        "\(cluster.verdict), transactions, \(cluster.time.eventCount) events in "
            + "\(cluster.timeline.elapsed) s, \(faultCount) faults, \(book.commitCount) committed, "
            + "\(book.abortCount) aborted, \(book.unknownCount) unknown, trace "
            + String(cluster.time.trace.hash, radix: 16)
    }

    // MARK: Running

    /// Runs the seed to completion or to the first violation.
    public func play() {
        cluster.play(workload, faultTime: Self.faultTime, pauses: 200...2_000) {
            let reader = workload.makeReader(isolation: .readCommitted)
            self.reader = reader
            reader.onRecord = { [book] text, _, _ in book.read(text) }
            reader.start()
            for number in 0..<Self.producerCount { producers.append(follow("t\(number)")) }
        } strike: {
            strike()
        } recover: {
            recover()
        }
    }

    /// Starts a producer that takes over the transactional id `id` from any previous producer.
    private func follow(_ id: Identifier) -> SimulatedTransactor {
        lifeCount += 1
        let producer = SimulatedTransactor(
            on: cluster.makeClient(), id: id, life: lifeCount, workload,
            raisesEpoch: cluster.draw(0...1) == 0, book: book, timeline: cluster.timeline)
        producer.start()
        return producer
    }

    private func strike() {
        faultCount += 1
        let node = cluster.nodes[cluster.draw(0...cluster.nodes.count - 1)]
        guard node.isRunning else { return node.start() }
        if node.isPaused { return node.resume() }
        switch cluster.draw(0...11) {
        case 0, 1: node.kill()
        case 2: node.losePower()
        case 3: node.pause()
        case 4: cluster.isolate(node)
        case 5, 6:
            let index = cluster.draw(0...producers.count - 1)
            let former = producers[index]
            producers[index] = follow(former.id)
            // In half of the cases, the new producer starts while the old one is still running.
            if cluster.draw(0...1) == 0 { cluster.time.pass(.milliseconds(500)) }
            former.crash()
        case 9, 10, 11: moveLeader()
        default: cluster.makePeace()
        }
    }

    /// Moves a partition's leadership without a failure and delays the third node's metadata. That node then sends its
    /// transaction markers to the previous leader.
    private func moveLeader() {
        let place = workload.partitions[cluster.draw(0...workload.partitions.count - 1)]
        let inSync = cluster.checker.inSync(place)
        guard inSync.count > 1, let next = inSync.first, let leader = inSync.last else { return }
        let others = cluster.nodes.filter { $0.id != next }
        admin.assign([next] + others.map(\.id), to: place) { [self] in
            let pause = Duration.milliseconds(cluster.draw(50...1_500))
            for late in others where late.id != leader {
                cluster.delayNews(to: late, by: pause)
            }
            admin.electPreferredLeaders()
        }
    }

    private func recover() {
        cluster.makePeace()
        guard !cluster.time.isHalted else { return }
        for producer in producers { producer.finish() }
        let settles = cluster.time.pass(atMost: Self.settlingMax) { [self] in
            producers.allSatisfy(\.isDone) && book.isAllRead
        }
        if settles {
            // Wait so that any records that should not be visible have time to arrive.
            cluster.time.pass(.seconds(1))
            book.judge()
        } else if !cluster.time.isHalted {
            let count = producers.filter(\.isDone).count
            cluster.checker.report(
                .transactionsEnd, "\(count) of \(producers.count) producers finished committing")
        }
    }
}
