internal import Client
internal import Model

/// One seed of transactions: their producers crash and are followed by others of the same id, while brokers are killed,
/// paused and cut off; then peace, in which each producer commits once more everywhere, and all of it is read.
public final class TransactionRun {
    static let faultTime = Duration.seconds(20)
    static let settlingMax = Duration.seconds(60)
    static let producerCount = 4

    public let cluster: SimulatedCluster
    public let book: TransactionBook
    private let workload: Workload
    private let admin: SimulatedAdmin
    private var producers: [SimulatedTransactor] = []
    /// It reads as long as somebody has it.
    private var reader: SimulatedReader?
    private var lifeCount = 0
    private var faultCount = 0

    /// - Parameter records: whether the timeline is kept.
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

    /// One line.
    public var summary: String {
        "\(cluster.verdict), transactions, \(cluster.time.eventCount) events in "
            + "\(cluster.timeline.elapsed) s, \(faultCount) faults, \(book.commitCount) committed, "
            + "\(book.abortCount) aborted, \(book.unknownCount) unknown, trace "
            + String(cluster.time.trace.hash, radix: 16)
    }

    // MARK: The play

    /// Plays it to the end, or to the first rule that is broken.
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

    /// A producer that takes the place of who had the id before.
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
            // Of half of them the follower begins while they still go on.
            if cluster.draw(0...1) == 0 { cluster.time.pass(.milliseconds(500)) }
            former.crash()
        case 9, 10, 11: moveLeader()
        default: cluster.makePeace()
        }
    }

    /// The leadership of a partition moves while all are well, and the third node hears late of it: what it has for the
    /// leader goes to who led before.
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
            // What should not be read would come now.
            cluster.time.pass(.seconds(1))
            book.judge()
        } else if !cluster.time.isHalted {
            let count = producers.filter(\.isDone).count
            cluster.checker.report(
                .transactionsEnd, "\(count) of \(producers.count) producers have committed at last")
        }
    }
}
