internal import Bytes
internal import Metadata
internal import Model
internal import SimulatedIO

/// The tiered storage simulation for one seed. Three topics with small segments are tiered. Meanwhile, brokers fail,
/// replicas are reassigned, and the object store becomes slow, returns errors or is unavailable. Consumers repeatedly
/// read from the bucket. Three of every seven seeds also have an unclean election.
///
/// After the faults, every retained record must be readable. Then, while a broker is down, the topics are deleted or
/// have tiered storage disabled, and their objects must disappear.
public final class TieredStorageScenario {
    private static let faultTime = Duration.seconds(12)
    private static let retentionBytes = 8 << 10
    static let ownerKey = "martlet-cluster-id"

    let tiered: TieredCluster
    private let uncleanElection: TieredCluster.UncleanElection?
    /// A topic that retains all records, unless a client deletes them.
    let orders: Workload
    /// A topic with `retention.bytes`.
    let events: Workload
    /// A topic with transactions.
    private let payments: Workload
    private var producers: [SimulatedTransactionalProducer] = []
    private var readers: [Identifier: SimulatedConsumer] = [:]
    /// The objects that are currently corrupt, with their original contents.
    var damagedObjects: [(key: String, content: SharedBytes)] = []
    var faultCount = 0

    public init(seed: UInt64, recordsTimeline: Bool) {
        let outage: TieredCluster.UncleanElection = seed % 14 == 5 ? .metadataOutage : .staleListing
        uncleanElection = [4: .staleReplica, 5: outage, 6: .emptyDisk][seed % 7]
        // An unclean election needs a controller quorum while only one broker is running, so these seeds use a
        // dedicated controller.
        var plan: ClusterSpec =
            uncleanElection == nil
            ? .combined(3, brokers: 1) : .separate(controllers: 1, brokers: 4)
        plan.directoryCount = 2
        plan.settings = ["follower.fetch.last.tiered.offset.enable=\(seed % 4 == 0)"]
        tiered = TieredCluster(seed: seed, plan)
        let cluster = tiered.cluster
        let settings = TieredCluster.topicSettings(localRetentionBytes: seed % 2 == 0 ? 0 : 2_048)
        orders = Workload(
            on: cluster, topic: "orders", partitionCount: 2, settings: settings,
            allowsRetention: true,
            paddingBytes: 120)
        events = Workload(
            on: cluster, topic: "events", partitionCount: 1,
            settings: settings + [("retention.bytes", "\(Self.retentionBytes)")],
            allowsRetention: true,
            paddingBytes: 200)
        payments = Workload(on: cluster, topic: "payments", partitionCount: 1, settings: settings)
        cluster.beginRun(recordsTimeline: recordsTimeline)
    }

    deinit { cluster.end() }

    public var cluster: SimulatedCluster { tiered.cluster }
    var store: SimulatedObjectStore { tiered.store }
    var invariants: TieredStorageInvariants { tiered.invariants }
    var workloads: [Workload] { [orders, events, payments] }

    var summary: String {
        "\(cluster.verdict), tiered storage, \(cluster.time.eventCount) events in "
            + "\(cluster.timeline.elapsed) s, \(faultCount) faults, \(invariants.uploadCount) uploads, "
            + "\(tiered.remoteReadCount) remote records read, "
            + "trace \(String(cluster.time.trace.hash, radix: 16))"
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
                if let uncleanElection { electUncleanly(uncleanElection) }
            }, injectFault: injectFault, recover: recover)
    }

    private func startWorkloads() {
        guard events.createTopic(), payments.createTopic() else {
            return cluster.checker.report(.clusterRecovers, "the topics were not created in time")
        }
        for workload in workloads {
            tiered.watch(workload, retentionBytes: workload === events ? Self.retentionBytes : nil)
        }
        orders.start(1, every: .milliseconds(80))
        events.start(1, every: .milliseconds(150), burstMax: 3)
        producers = [150, 400].enumerated().map { id, length in
            tiered.makeTransactionalProducer(
                id: id, payments, transactionLength: .milliseconds(length))
        }
        for producer in producers { producer.start() }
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

    /// Injects some faults, lets the cluster recover, and then elects a stale replica of a topic without transactions.
    private func electUncleanly(_ kind: TieredCluster.UncleanElection) {
        for _ in 0..<cluster.randomInt(0...8) {
            cluster.time.advance(.milliseconds(cluster.randomInt(100...900)))
            injectFault()
        }
        healEverything()
        let workload = pick([orders, orders, events])
        readers.removeValue(forKey: workload.topic)?.close()
        tiered.waitUntil("the admin operations have ended") { orders.admin.isIdle }
        // Wait, because the checker sees only after a delay that a killed broker has left the ISR.
        cluster.time.advance(.seconds(1))
        guard tiered.waitUntilHealthy() else { return }
        if cluster.randomInt(0...2) == 0 { degradeStore() }
        tiered.electUncleanly(kind, in: pick(workload.partitions), of: workload)
    }

    /// Closes the topic's current consumer, and starts a new consumer at the earliest offset. The topic must have no
    /// transactions.
    @discardableResult
    func readFromStart(_ workload: Workload) -> SimulatedConsumer {
        let reader = tiered.readFromStart(workload)
        readers.updateValue(reader, forKey: workload.topic)?.close()
        return reader
    }

    // MARK: Verification

    private func recover() {
        healEverything()
        for workload in workloads { workload.stopSending() }
        for producer in producers { producer.finish() }
        guard tiered.waitUntilHealthy(),
            tiered.expect(
                .clusterRecovers, "a producer did not finish",
                { [self] in
                    workloads.allSatisfy(\.isIdle) && producers.allSatisfy(\.isDone)
                }),
            tiered.expect(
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
        tiered.localStart(of: partition) > .zero
            && (cluster.seed % 2 == 1 || tiered.isOnlyRemote(partition))
    }

    /// Deletes a topic and undeletes it. The objects must survive, so `invariants` keeps checking them.
    private func deleteAndUndelete(_ workload: Workload) -> Bool {
        guard let id = cluster.checker.key(of: workload.partitions[0])?.topicID else {
            return false
        }
        for reader in readers.sorted(by: { $0.key < $1.key }) { reader.value.close() }
        workload.admin.deleteTopic(workload.topic)
        guard
            tiered.expect(.clusterRecovers, "the topic was not deleted", { workload.admin.isIdle })
        else {
            return false
        }
        cluster.time.advance(.seconds(2))
        workload.admin.undeleteTopic(id)
        return tiered.expect(.clusterRecovers, "the topic was not undeleted") { [cluster] in
            cluster.nodes.allSatisfy { $0.metadata?.topic(id) != nil }
        } && tiered.waitUntilHealthy()
    }

    private func verifyRecords() -> Bool {
        let (committed, transactions) = (tiered.readCommitted(payments), tiered.transactions)
        let plain = [orders, events].map { (workload: $0, reader: readFromStart($0)) }
        guard
            tiered.expect(
                .clusterRecovers, "some retained records could not be read",
                { [transactions] in
                    transactions.isAllRead
                        && plain.allSatisfy { $0.reader.hasReached($0.workload.history) }
                })
        else { return false }
        cluster.time.advance(.seconds(1))
        transactions.verify()
        for (workload, reader) in plain { tiered.verify(workload, against: reader) }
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
        return tiered.expect(
            .noObjectsLeak, "\(invariants.leak(below: starts) ?? "") was not removed"
        ) {
            [invariants, starts] in invariants.leak(below: starts) == nil
        }
    }

    /// Deletes two topics while the leader of one of their partitions is down, and disables tiered storage for the
    /// third topic.
    private func removeTopics() {
        for workload in workloads { invariants.release(workload.topic) }
        if let leader = cluster.checker.leadership(of: orders.partitions[0]) {
            cluster[Int(leader.node.rawValue)].kill()
        }
        orders.admin.deleteTopic(orders.topic)
        orders.admin.deleteTopic(payments.topic)
        events.admin.configure(events.topic, "remote.log.delete.on.disable", "true")
        guard
            tiered.expect(
                .clusterRecovers, "a config was not changed", { [events] in events.admin.isIdle })
        else { return }
        events.admin.configure(events.topic, "remote.storage.enable", "false")
        tiered.expect(.noObjectsLeak, "\(invariants.leak() ?? "") was not removed") {
            [invariants] in
            invariants.leak() == nil
        }
    }
}
