internal import Bytes
internal import ClientRuntime
internal import InvariantChecking
internal import Model
internal import ProducerState
internal import SimulatedIO

/// The transaction workload of a randomized (swarm) simulation. Producers commit and abort transactions, crash, and are
/// replaced under the same transactional ID. After the faults, each producer must commit a transaction to all
/// partitions, and a `read_committed` consumer must have received exactly the committed transactions.
final class TransactionWorkload: SwarmPart {
    /// The byte positions of the producer ID within an entry of a transaction index.
    private static let producerIDBytes = 2...9

    let history: TransactionHistory

    private let cluster: SimulatedCluster
    private let workload: Workload
    /// The number of transactional producers. A run that tests only transactions has CPU time to spare, so it uses more
    /// producers.
    private let producerCount: Int
    private var producers: [SimulatedTransactionalProducer] = []
    private var reader: SimulatedConsumer?
    private var incarnationCount = 0

    init(on cluster: SimulatedCluster, _ selection: SwarmSelection) {
        self.cluster = cluster
        producerCount = selection.hasOnly(.transactions) ? 4 : 2
        history = TransactionHistory { [checker = cluster.checker] in checker.report($0, $1) }
        let isUnsynced = selection.has(.unsyncedTopics)
        let settings =
            selection.has(.compaction)
            ? RecordWorkloads.compaction() : [("internal.segment.bytes", "2048")]
        workload = Workload(
            on: cluster, topic: "transfers", partitionCount: 2,
            settings: settings + (isUnsynced ? [RecordWorkloads.withoutSyncs] : []),
            isVolatile: isUnsynced)
        if isUnsynced {
            cluster.checker.onPowerLoss = { [history] in history.unsyncedRecordsMayBeLost() }
        }
    }

    var workloads: [Workload] { [workload] }

    func start() {
        producers = (0..<producerCount).map(startProducer)
        // Do not read a compacted topic while the faults are being injected. A consumer that falls behind by more than
        // `delete.retention.ms` can miss the transaction markers of a compacted log.
        if !workload.isCompacted { startReading() }
    }

    private func startReading(includesAborted: Bool = false) {
        reader = workload.makeReader(isolation: includesAborted ? .readUncommitted : .readCommitted)
        reader?.onRecord = { [history] text, _, _ in history.read(text) }
        reader?.start()
    }

    /// Starts a producer that takes over its transactional ID from any previous producer.
    ///
    /// Producer 1 runs long transactions without a pause, so it has an open transaction most of the time. The other
    /// producers run short transactions, and sometimes abort while their Produce requests are still in flight.
    private func startProducer(_ number: Int) -> SimulatedTransactionalProducer {
        incarnationCount += 1
        let producer = SimulatedTransactionalProducer(
            on: cluster.makeClient(), id: "transfer-\(number)", incarnation: incarnationCount,
            workload, usesTransactionV2: cluster.isChosen(oneIn: 2), history: history,
            timeline: cluster.timeline)
        if number != 1 {
            producer.pause = .milliseconds(120)
        } else {
            producer.transactionLength = .milliseconds(400)
        }
        producer.start()
        return producer
    }

    func performRandomOperation() {
        guard cluster.isChosen(oneIn: 5) else { return }
        let number = cluster.randomInt(0...producers.count - 1)
        let former = producers[number]
        producers[number] = startProducer(number)
        // In half of the cases, the new producer starts while the old producer is still running.
        cluster.time.schedule(after: .milliseconds(cluster.pick([0, 500]))) { former.crash() }
    }

    /// Kills a broker, flips one bit in each of the broker's transaction indexes, and restarts the broker.
    ///
    /// Most of the time, this method deliberately picks a bit in a producer ID. That damage is the hardest to detect:
    /// the index entry still looks valid, so only a checksum reveals the damage.
    func inject(_ fault: Fault) -> Bool {
        guard fault == .transactionIndexDamage else { return false }
        let node = cluster.pick(cluster.brokers)
        let indexes = workload.partitions.flatMap { node.paths(of: $0, endingIn: ".txnindex") }
            .map { (path: $0, size: node.disk.durableBytes(of: $0)?.count ?? 0) }
            .filter { $0.size > 0 }
        guard !indexes.isEmpty else { return false }
        node.kill()
        for (path, size) in indexes {
            cluster.timeline.add("disk of node \(node.id.rawValue) flips a bit of \(path)")
            var position = cluster.randomInt(0...size - 1)
            if !cluster.isChosen(oneIn: 4) {
                position -= position % AbortedTransaction.size
                position += cluster.randomInt(Self.producerIDBytes)
            }
            node.disk.flipBit(cluster.randomInt(0...7), ofByte: position, in: path)
        }
        node.start()
        return true
    }

    func stop() { for producer in producers { producer.finish() } }

    func verify() {
        let hasCommitted = cluster.expect(.transactionsEnd, "a producer cannot commit") {
            producers.allSatisfy(\.isDone)
        }
        // As in Kafka, an outdated leader can lack an abort marker. It then returns aborted records, or holds back the
        // last stable offset. It must still have every committed record.
        let isOutdated = workload.hadOutdatedLeader
        if reader == nil { startReading(includesAborted: isOutdated) }
        let isRead =
            hasCommitted
            && cluster.expect(
                .transactionsEnd, "the committed records \(history.unread.prefix(6)) are unread"
            ) { history.isAllRead && reader?.hasReachedCommittedEnd(cluster.checker) == true }
        if isRead { history.verify(allowsAbortedRecords: isOutdated) }
        reader?.close()
    }

    var usedFeatures: [Feature] { history.commitCount > producers.count ? [.transactions] : [] }
}
