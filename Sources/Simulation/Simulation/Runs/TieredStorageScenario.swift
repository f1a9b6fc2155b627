internal import Bytes
internal import ClientRuntime
internal import Metadata
internal import Model
internal import SimulatedIO

/// The tiered storage simulation for one seed. Three topics with small segments are tiered while brokers fail,
/// replicas move, and the object store is slow, fails and is down. Consumers repeatedly read from the bucket.
///
/// After the faults, every retained record must be readable. Then, while a broker is down, the topics are deleted or
/// have tiered storage disabled, and their objects must disappear.
public final class TieredStorageScenario {
    private static let faultTime = Duration.seconds(12)
    private static let settlingTime = Duration.seconds(90)
    private static let retentionBytes = 8 << 10
    static let ownerKey = "martlet-cluster-id"

    public let cluster: SimulatedCluster
    let store: SimulatedObjectStore
    let invariants: TieredStorageInvariants
    /// A topic that retains all records, unless a client deletes them.
    let orders: Workload
    /// A topic with `retention.bytes`.
    let events: Workload
    /// A topic with transactions.
    private let payments: Workload
    private let transactions: TransactionHistory
    private var producers: [SimulatedTransactionalProducer] = []
    private var readers: [Identifier: SimulatedConsumer] = [:]
    /// The objects that are corrupt or missing now, with their intact contents.
    var damagedObjects: [(key: String, content: SharedBytes)] = []
    var faultCount = 0
    private var remoteReadCount = 0

    public init(seed: UInt64, recordsTimeline: Bool) {
        var plan = ClusterSpec.combined(3, brokers: 1)
        plan.directoryCount = 2
        plan.settings = [
            "remote.log.storage.system.enable=true", "remote.log.manager.task.interval.ms=300",
            "remote.log.manager.task.retry.backoff.max.ms=2000",
            "log.retention.check.interval.ms=300",
            "remote.log.reader.cache.bytes=1048576", "log.segment.delete.delay.ms=100",
            "rlmm.config.remote.log.metadata.topic.num.partitions=2",
            "transaction.state.log.num.partitions=1", "deleted.topic.retention.ms=8000",
            "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",
            "follower.fetch.last.tiered.offset.enable=\(seed % 4 == 0)",
        ]
        let cluster = SimulatedCluster(seed: seed, plan)
        self.cluster = cluster
        let store = SimulatedObjectStore(time: cluster.time, seed: seed)
        self.store = store
        for node in cluster.nodes { node.objectStore = store }
        let report = { [unowned checker = cluster.checker] in checker.report($0, $1) }
        invariants = TieredStorageInvariants(store, report: report)
        cluster.checker.tiering = invariants
        transactions = TransactionHistory(report: report)
        let tiered = [
            ("remote.storage.enable", "true"), ("internal.segment.bytes", "1024"),
            ("index.interval.bytes", "256"),
            ("local.retention.bytes", seed % 2 == 0 ? "0" : "2048"),
        ]
        orders = Workload(
            on: cluster, topic: "orders", partitionCount: 2, settings: tiered,
            allowsRetention: true,
            paddingBytes: 120)
        events = Workload(
            on: cluster, topic: "events", partitionCount: 1,
            settings: tiered + [("retention.bytes", "\(Self.retentionBytes)")],
            allowsRetention: true,
            paddingBytes: 200)
        payments = Workload(on: cluster, topic: "payments", partitionCount: 1, settings: tiered)
        cluster.beginRun(recordsTimeline: recordsTimeline)
    }

    deinit { cluster.end() }

    var workloads: [Workload] { [orders, events, payments] }

    var summary: String {
        "\(cluster.verdict), tiered storage, \(cluster.time.eventCount) events in "
            + "\(cluster.timeline.elapsed) s, \(faultCount) faults, \(invariants.uploadCount) uploads, "
            + "\(remoteReadCount) remote records read, trace \(String(cluster.time.trace.hash, radix: 16))"
    }

    /// Runs the simulation until it completes or an invariant is violated.
    public func execute() {
        let isBucketForeign = cluster.seed % 5 == 0
        if isBucketForeign { store[Self.ownerKey] = SharedBytes(utf8: "another-cluster") }
        cluster.runScenario(
            orders, faultTime: Self.faultTime, faultIntervals: 100...900,
            begin: {
                startWorkloads()
                if isBucketForeign { takeOverBucket() }
            }, injectFault: injectFault, recover: recover)
    }

    private func startWorkloads() {
        guard events.createTopic(), payments.createTopic() else {
            return cluster.checker.report(.clusterRecovers, "the topics were not created in time")
        }
        for workload in workloads {
            invariants.watch(
                workload.topic, retentionBytes: workload === events ? Self.retentionBytes : nil)
            // The general checker sees only the local logs, so `invariants` checks the start offsets instead.
            for partition in workload.partitions {
                cluster.checker.allowDeletion(partition, upTo: Offset(.max))
            }
        }
        orders.start(1, every: .milliseconds(80))
        events.start(1, every: .milliseconds(150), burstMax: 3)
        producers = (0..<2).map { number in
            SimulatedTransactionalProducer(
                on: cluster.makeClient(), id: "t\(number)", incarnation: number, payments,
                usesTransactionV2: number == 0, history: transactions, timeline: cluster.timeline)
        }
        for (producer, length) in zip(producers, [150, 400]) {
            producer.transactionLength = .milliseconds(length)
            producer.start()
        }
        cluster.time.advance(.seconds(2))
    }

    /// Checks that the brokers have not written to a bucket that another cluster owns. Then removes the owner object,
    /// so that this cluster can claim the bucket.
    private func takeOverBucket() {
        if store.keys != [Self.ownerKey] {
            cluster.checker.report(
                .foreignBucketsAreUntouched, "the bucket has \(store.keys.prefix(2))")
        }
        store[Self.ownerKey] = nil
    }

    /// Replaces the consumer of a topic without transactions by a consumer that starts at the earliest offset.
    @discardableResult
    func readFromStart(_ workload: Workload) -> SimulatedConsumer {
        let reader = workload.makeReader()
        var positions: [TopicPartition: Offset] = [:]
        reader.onRecord = { [unowned self] text, offset, partition in
            invariants.checkRead(of: partition, from: positions[partition] ?? .zero, at: offset)
            positions[partition] = offset.next
            workload.history.recordReread(text, at: offset, of: partition)
            if invariants.remoteOffsets(of: partition).contains(offset) { remoteReadCount += 1 }
        }
        readers.updateValue(reader, forKey: workload.topic)?.close()
        reader.start()
        return reader
    }

    // MARK: Verification

    /// Advances time until `condition` holds. Reports `rule` and returns false if that takes too long.
    private func expect(
        _ rule: Invariant, _ cause: @autoclosure () -> String, _ condition: @escaping () -> Bool
    ) -> Bool {
        let deadline = cluster.time.now + Self.settlingTime
        while !cluster.time.isHalted, cluster.time.now < deadline {
            if condition() { return true }
            cluster.time.advance(.milliseconds(100))
        }
        if !cluster.time.isHalted { cluster.checker.report(rule, cause()) }
        return false
    }

    private func recover() {
        healStore()
        cluster.healAllFaults()
        for workload in workloads { workload.stopSending() }
        for producer in producers { producer.finish() }
        guard waitUntilHealthy(),
            expect(
                .clusterRecovers, "a producer did not finish",
                { [self] in
                    workloads.allSatisfy(\.isIdle) && producers.allSatisfy(\.isDone)
                }),
            expect(
                .clusterRecovers, "a replica keeps its uploaded segments",
                { [self] in orders.partitions.allSatisfy { hasAppliedLocalRetention($0) } })
        else { return }
        if cluster.seed % 3 == 0, !deleteAndUndelete(orders) { return }
        guard verifyRecords(), verifyExpiredObjectsAreGone() else { return }
        removeTopics()
    }

    /// Returns true if local retention has deleted segments of an idle partition. If the limit is zero, no replica may
    /// keep a sealed segment (KAFKA-19425).
    private func hasAppliedLocalRetention(_ partition: TopicPartition) -> Bool {
        guard invariants.remoteOffsets(of: partition).upperBound > .zero else { return false }
        guard cluster.seed % 2 == 0 else { return true }
        return cluster.nodes.allSatisfy {
            paths(of: partition, on: $0, endingIn: ".log").count <= 1
        }
    }

    private func waitUntilHealthy() -> Bool {
        expect(.clusterRecovers, cluster.checker.unhealthyReason ?? "a node does not serve") {
            [cluster] in
            // A node may still lose its power in a later disk operation.
            if cluster.nodes.contains(where: { !$0.isRunning }) { cluster.healAllFaults() }
            return cluster.nodes.allSatisfy(\.isServing) && cluster.checker.unhealthyReason == nil
        }
    }

    /// Deletes a topic and undeletes it. The objects must survive, so `invariants` keeps checking them.
    private func deleteAndUndelete(_ workload: Workload) -> Bool {
        guard let id = cluster.checker.key(of: workload.partitions[0])?.topicID else {
            return false
        }
        for reader in readers.sorted(by: { $0.key < $1.key }) { reader.value.close() }
        workload.admin.deleteTopic(workload.topic)
        guard expect(.clusterRecovers, "the topic was not deleted", { workload.admin.isIdle })
        else {
            return false
        }
        cluster.time.advance(.seconds(2))
        workload.admin.undeleteTopic(id)
        return expect(.clusterRecovers, "the topic was not undeleted") { [cluster] in
            cluster.nodes.allSatisfy { $0.metadata?.topic(id) != nil }
        } && waitUntilHealthy()
    }

    private func verifyRecords() -> Bool {
        let committed = payments.makeReader(isolation: .readCommitted)
        committed.onRecord = { [transactions] text, _, _ in transactions.read(text) }
        committed.start()
        let plain = [orders, events].map { (workload: $0, reader: readFromStart($0)) }
        guard
            expect(
                .clusterRecovers, "some retained records could not be read",
                { [transactions] in
                    transactions.isAllRead
                        && plain.allSatisfy { $0.reader.hasReached($0.workload.history) }
                })
        else { return false }
        cluster.time.advance(.seconds(1))
        transactions.verify()
        for (workload, reader) in plain { workload.history.verify(reader.records) }
        for reader in [committed] + plain.map(\.reader) { reader.close() }
        return !cluster.time.isHalted
    }

    private func verifyExpiredObjectsAreGone() -> Bool {
        // The current leader's log start offset may be lower than a former leader's, so this check uses the first
        // offset that the consumer received.
        var starts: [TopicPartition: Offset] = [:]
        for reader in readers.values {
            starts.merge(reader.records.compactMapValues(\.first?.offset)) { first, _ in first }
        }
        return expect(.noObjectsLeak, "\(invariants.leak(below: starts) ?? "") was not removed") {
            [invariants, starts] in invariants.leak(below: starts) == nil
        }
    }

    /// Deletes two topics while the leader of one partition is dead, and disables tiered storage for the third topic.
    private func removeTopics() {
        for workload in workloads { invariants.release(workload.topic) }
        if let leader = cluster.checker.leadership(of: orders.partitions[0]) {
            cluster[Int(leader.node.rawValue)].kill()
        }
        orders.admin.deleteTopic(orders.topic)
        orders.admin.deleteTopic(payments.topic)
        events.admin.configure(events.topic, "remote.log.delete.on.disable", "true")
        guard
            expect(
                .clusterRecovers, "a config was not changed", { [events] in events.admin.isIdle })
        else { return }
        events.admin.configure(events.topic, "remote.storage.enable", "false")
        _ = expect(.noObjectsLeak, "\(invariants.leak() ?? "") was not removed") { [invariants] in
            invariants.leak() == nil
        }
    }
}
