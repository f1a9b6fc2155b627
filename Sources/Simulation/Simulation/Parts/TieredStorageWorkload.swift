internal import Bytes
internal import InvariantChecking
internal import Metadata
internal import Model
internal import SimulatedIO

/// The tiered storage workload of a randomized (swarm) simulation, with three tiered topics that have small segments.
/// The object store becomes slow, returns errors or is unavailable, and consumers repeatedly read from the bucket.
///
/// After the faults, every retained record must be readable. Then, while a broker is down, the topics are deleted or
/// have tiered storage disabled, and their objects must disappear.
final class TieredStorageWorkload: SwarmPart {
    private static let retentionBytes = 8 << 10
    static let ownerKey = "martlet-cluster-id"

    let tiered: TieredCluster
    let selection: SwarmSelection
    /// A topic that retains all records, unless a client deletes them.
    let orders: Workload
    /// A topic with `retention.bytes`.
    let events: Workload
    /// A topic with transactions.
    let payments: Workload
    private var producers: [SimulatedTransactionalProducer] = []
    private var readers: [Identifier: SimulatedConsumer] = [:]
    /// The objects that are currently corrupt, with their original contents.
    var damagedObjects: [(key: String, content: SharedBytes)] = []
    /// The transactional records that a consumer has read from a second cluster, which was recreated from the bucket.
    /// The value is nil until that cluster has been created.
    var attachedPayments: Set<String>?

    init(on cluster: SimulatedCluster, _ selection: SwarmSelection) {
        self.selection = selection
        tiered = TieredCluster(on: cluster)
        let seed = cluster.seed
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
        if isBucketForeign { store[Self.ownerKey] = SharedBytes(utf8: "another-cluster") }
    }

    private var isBucketForeign: Bool { cluster.seed % 5 == 0 }
    var cluster: SimulatedCluster { tiered.cluster }
    var store: SimulatedObjectStore { tiered.store }
    var invariants: TieredStorageInvariants { tiered.invariants }
    var workloads: [Workload] { [orders, events, payments] }

    var usedFeatures: [Feature] { tiered.remoteReadCount > 0 ? [.tiering] : [] }

    func start() {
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
        if isBucketForeign { takeOverBucket() }
    }

    /// Checks that the brokers have not written to a bucket that another cluster owns. Then removes the owner object,
    /// so that this cluster can claim the bucket.
    private func takeOverBucket() {
        cluster.time.advance(.seconds(2))
        if store.keys != [Self.ownerKey] {
            cluster.checker.report(
                .foreignBucketsAreUntouched, "the bucket has \(store.keys.prefix(2))")
        }
        store[Self.ownerKey] = nil
    }

    /// Simulates an operator who repairs stuck uploads to tiered storage. The uploads can get stuck as follows:
    ///
    /// 1. Retention removes segments that were never uploaded.
    /// 2. The replica loses the manifest file that stores its log start offset, and restarts with an older offset.
    /// 3. The replica expects the removed segments to be in the bucket. It does not find them, and stops uploading.
    ///
    /// The repair is a DeleteRecords request that advances the log start offset past the removed segments.
    func deleteExpiredRecords() {
        let partition = events.partitions[0]
        let start = invariants.remoteOffsets(of: partition).lowerBound
        guard start > .zero, let leader = cluster.checker.leadership(of: partition) else { return }
        events.admin.deleteRecords(of: partition, upTo: start, on: leader.node)
    }

    /// Performs an unclean election of a stale replica in one of the non-transactional topics. The cluster must be
    /// healthy.
    func electUncleanly() {
        let workload = cluster.pick([orders, orders, events])
        readers.removeValue(forKey: workload.topic)?.close()
        guard cluster.waitUntil("the admin operations have ended", { orders.admin.isIdle }) else {
            return
        }
        if cluster.isChosen(oneIn: 3) { degradeStore() }
        let kinds = TieredCluster.UncleanElection.allCases.filter {
            $0 != .emptyDisk || selection.permits(.diskReplacement)
        }
        tiered.electUncleanly(
            cluster.pick(kinds), in: cluster.pick(workload.partitions), of: workload)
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

    func stop() {
        for workload in workloads { workload.stopSending() }
        for producer in producers { producer.finish() }
    }

    func isDone() -> Bool { workloads.allSatisfy(\.isIdle) && producers.allSatisfy(\.isDone) }

    func verify() {
        if selection.has(.manifestDamage) { deleteExpiredRecords() }
        let isUploaded = cluster.expect(.clusterRecovers, "a replica keeps its uploaded segments") {
            orders.partitions.allSatisfy { hasAppliedLocalRetention($0) }
        }
        guard isUploaded, !selection.has(.undelete) || deleteAndUndelete(orders), verifyRecords()
        else { return }
        verifyExpiredObjectsAreGone()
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
            cluster.expect(.clusterRecovers, "the topic was not deleted", { workload.admin.isIdle })
        else {
            return false
        }
        cluster.time.advance(.seconds(2))
        workload.admin.undeleteTopic(id)
        return cluster.expect(.clusterRecovers, "the topic was not undeleted") { [cluster] in
            cluster.nodes.allSatisfy { $0.metadata?.topic(id) != nil }
        } && cluster.waitUntilHealthy()
    }

    private func verifyRecords() -> Bool {
        let (committed, transactions) = (tiered.readCommitted(payments), tiered.transactions)
        let plain = [orders, events].map { (workload: $0, reader: readFromStart($0)) }
        guard
            cluster.expect(
                .clusterRecovers, "some retained records could not be read",
                { [transactions] in
                    transactions.isAllRead
                        && plain.allSatisfy { $0.reader.hasReached($0.workload.history) }
                })
        else { return false }
        cluster.time.advance(.seconds(1))
        transactions.verify()
        let visible = committed.records.values.joined().map(\.text)
        if let aborted = attachedPayments?.subtracting(visible).min() {
            cluster.checker.report(
                .attachedTopicsAreComplete,
                "the attached cluster has served the aborted record \(aborted)")
        }
        for (workload, reader) in plain { tiered.verify(workload, against: reader) }
        for reader in [committed] + plain.map(\.reader) { reader.close() }
        return !cluster.time.isHalted
    }

    private func verifyExpiredObjectsAreGone() {
        // The current leader's log start offset may be lower than a former leader's, so this check uses the first
        // offset that the consumer received.
        var starts: [TopicPartition: Offset] = [:]
        for reader in readers.values {
            starts.merge(reader.records.compactMapValues(\.first?.offset)) { first, _ in first }
        }
        cluster.expect(
            .noObjectsLeak, "\(invariants.leak(below: starts) ?? "") was not removed"
        ) {
            [invariants, starts] in invariants.leak(below: starts) == nil
        }
    }

    /// Deletes two topics while the leader of one of their partitions is down, and disables tiered storage for the
    /// third topic.
    func finish() {
        orders.admin.configureCluster("deleted.topic.retention.ms", "2000")
        guard cluster.waitUntil("a config has changed", { orders.admin.isIdle }) else { return }
        for workload in workloads { invariants.release(workload.topic) }
        if let leader = cluster.checker.leadership(of: orders.partitions[0]) {
            // Kill the partition leader, but spare a controller node if this simulation injects disk replacements.
            // While one controller has a new, empty disk, the quorum needs both other controllers.
            let node = cluster[Int(leader.node.rawValue)]
            if !node.role.isController || !selection.has(.diskReplacement) { node.kill() }
        }
        orders.admin.deleteTopic(orders.topic)
        orders.admin.deleteTopic(payments.topic)
        events.admin.configure(events.topic, "remote.log.delete.on.disable", "true")
        guard
            cluster.expect(
                .clusterRecovers, "a config was not changed", { [events] in events.admin.isIdle })
        else { return }
        events.admin.configure(events.topic, "remote.storage.enable", "false")
        cluster.expect(.noObjectsLeak, "\(invariants.leak() ?? "") was not removed") {
            [invariants] in
            invariants.leak() == nil
        }
    }
}
