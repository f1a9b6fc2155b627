internal import Bytes
internal import ClientRuntime
internal import InvariantChecking
internal import Model
internal import SimulatedIO

/// A simulated cluster with tiered storage and its bucket. This class also provides the steps that all tiered storage
/// simulations share.
final class TieredCluster {
    /// The circumstances of an unclean election.
    enum UncleanElection: CaseIterable {
        /// The elected replica lacks uploaded records. The other brokers restart immediately after the election.
        case staleReplica
        /// The other brokers stay down until the requests to the metadata topic time out, so the elected replica
        /// compares its log with the objects in the bucket.
        case metadataOutage
        /// The same as `metadataOutage`, but the store's listings omit the segments that the replica lacks. The
        /// election therefore discards these segments.
        case staleListing
        /// The elected replica has an empty disk, and must wait until the other brokers have restarted.
        case emptyDisk
    }

    /// The time after which a broker's request to the metadata topic fails.
    static let metadataTimeout = Duration.seconds(20)
    /// The time for which a step waits for uploads to a degraded store before it heals the store.
    private static let degradedUploadTime = Duration.seconds(5)

    let cluster: SimulatedCluster
    let store: SimulatedObjectStore
    let invariants: TieredStorageInvariants
    let transactions: TransactionHistory
    /// The number of records that consumers have read from the bucket.
    private(set) var remoteReadCount = 0

    /// The `server.properties` lines that make the brokers upload and delete segments within a second.
    static let brokerSettings = [
        "remote.log.storage.system.enable=true", "remote.log.manager.task.interval.ms=300",
        "remote.log.manager.task.retry.backoff.max.ms=2000", "log.retention.check.interval.ms=300",
        "remote.log.reader.cache.bytes=1048576", "log.segment.delete.delay.ms=100",
        "rlmm.config.remote.log.metadata.topic.num.partitions=2",
    ]

    convenience init(seed: UInt64, _ plan: ClusterSpec) {
        var plan = plan
        plan.settings += Self.brokerSettings
        plan.settings += [
            "transaction.state.log.num.partitions=1", "deleted.topic.retention.ms=8000",
            "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",
            // An idle producer would otherwise create a deleted topic again, which prevents its undeletion.
            "auto.create.topics.enable=false",
        ]
        self.init(on: SimulatedCluster(seed: seed, plan))
    }

    /// Adds a tiered storage bucket to a cluster. The cluster must be configured with `brokerSettings`, and must not
    /// have started yet.
    init(on cluster: SimulatedCluster) {
        self.cluster = cluster
        store = SimulatedObjectStore(time: cluster.time, seed: cluster.seed)
        for node in cluster.nodes { node.objectStore = store }
        let report = { [unowned checker = cluster.checker] in checker.report($0, $1) }
        invariants = TieredStorageInvariants(store, report: report)
        invariants.isClockAhead = { [clocks = cluster.brokers.map(\.clock)] in
            clocks.contains { $0.skew > .zero }
        }
        cluster.checker.tiering = invariants
        transactions = TransactionHistory(report: report)
    }

    /// Returns the configuration of a tiered topic with small segments.
    static func topicSettings(localRetentionBytes: Int) -> [(name: String, value: String)] {
        [
            ("remote.storage.enable", "true"), ("internal.segment.bytes", "1024"),
            ("index.interval.bytes", "256"), ("local.retention.bytes", "\(localRetentionBytes)"),
        ]
    }

    var brokers: [SimulatedNode] { cluster.brokers }

    /// Returns the ISR members, with the leader last. The result is empty while the partition has no leader.
    func inSync(_ partition: TopicPartition) -> [SimulatedNode] {
        cluster.checker.inSync(partition).map { cluster[Int($0.rawValue)] }
    }

    /// Returns the highest local log start offset that any replica has had.
    func localStart(of partition: TopicPartition) -> Offset {
        invariants.remoteOffsets(of: partition).upperBound
    }

    /// Returns the number of a replica's local segments that have records.
    func segmentCount(of partition: TopicPartition, on node: SimulatedNode) -> Int {
        node.paths(of: partition, endingIn: ".log")
            .filter { node.disk.bytes(of: $0)?.isEmpty == false }.count
    }

    /// Returns true if no replica of the partition has a local record.
    func isOnlyRemote(_ partition: TopicPartition) -> Bool {
        brokers.allSatisfy { segmentCount(of: partition, on: $0) == 0 }
    }

    // MARK: Clients

    /// Starts to check the topic of `workload`.
    func watch(_ workload: Workload, retentionBytes: Int?) {
        invariants.watch(workload.topic, retentionBytes: retentionBytes)
        // The general invariant checker sees only the local logs, so it must accept any deletion. `invariants` checks
        // the log start offsets instead.
        for partition in workload.partitions {
            cluster.checker.allowDeletion(partition, upTo: Offset(.max))
        }
    }

    /// Starts a consumer at the earliest offset of a topic without transactions.
    func readFromStart(_ workload: Workload) -> SimulatedConsumer {
        let reader = workload.makeReader()
        var positions: [TopicPartition: Offset] = [:]
        reader.onRecord = { [unowned self] text, offset, partition in
            invariants.checkRead(of: partition, from: positions[partition] ?? .zero, at: offset)
            positions[partition] = offset.next
            workload.history.recordReread(text, at: offset, of: partition)
            if invariants.remoteOffsets(of: partition).contains(offset) { remoteReadCount += 1 }
        }
        reader.start()
        return reader
    }

    /// Verifies the history of `workload` against the records that `reader` has consumed. `reader` must come from
    /// `readFromStart`, and must have reached the end of the topic.
    ///
    /// Retention may have deleted records before the consumer read them, so this method uses only the records after the
    /// consumer's last offset reset. `checkRead` has already checked that each reset skipped only deleted records.
    func verify(_ workload: Workload, against reader: SimulatedConsumer) {
        workload.history.verify(
            reader.records.mapValues { records in
                let lastReset = records.indices.dropFirst().last {
                    records[$0].offset != records[$0 - 1].offset.next
                }
                return Array(records[(lastReset ?? 0)...])
            })
    }

    /// Starts a `read_committed` consumer at the earliest offset. The consumer passes its records to `transactions`.
    func readCommitted(_ workload: Workload) -> SimulatedConsumer {
        let reader = workload.makeReader(isolation: .readCommitted)
        reader.onRecord = { [transactions] text, _, _ in transactions.read(text) }
        reader.start()
        return reader
    }

    /// Creates a transactional producer that has not started. The producer with the ID 0 uses version 2 of the
    /// transaction protocol.
    func makeTransactionalProducer(
        id: Int, incarnation: Int = 0, _ workload: Workload, transactionLength: Duration?
    ) -> SimulatedTransactionalProducer {
        let producer = SimulatedTransactionalProducer(
            on: cluster.makeClient(), id: "t\(id)", incarnation: incarnation, workload,
            usesTransactionV2: id == 0, history: transactions, timeline: cluster.timeline)
        producer.transactionLength = transactionLength
        return producer
    }

    // MARK: Steps

    /// Kills a follower of a healthy partition, and waits until the other replicas have deleted local records that the
    /// follower lacks. Returns the follower, or nil if that state was not reached. A producer must be running.
    ///
    /// A degraded store can fail five of six upload attempts, so its uploads can exceed any deadline. If the uploads
    /// take longer than `degradedUploadTime`, this method disables the store's faults until the uploads have finished.
    func leaveFollowerBehind(in partition: TopicPartition, replacingDisk: Bool = false)
        -> SimulatedNode?
    {
        let followers = inSync(partition).dropLast()
        guard !followers.isEmpty else { return nil }
        let follower = followers[cluster.randomInt(0...followers.count - 1)]
        if replacingDisk { follower.replaceDisk() } else { follower.kill() }
        cluster.waitUntil("the killed follower has left the ISR") {
            !inSync(partition).contains { $0 === follower }
        }
        let end = cluster.checker.committedEnd(of: partition)
        let (faults, healingTime) = (store.faults, cluster.time.now + Self.degradedUploadTime)
        defer { store.faults = faults }
        let isBehind = cluster.waitUntil("later records are only in the bucket") {
            if cluster.time.now >= healingTime { store.faults = SimulatedObjectStore.Faults() }
            return localStart(of: partition) > end
        }
        return isBehind ? follower : nil
    }

    /// Elects a replica that lacks uploaded records, and waits until the cluster is healthy again. The cluster must be
    /// healthy and have a dedicated controller. The topic must have a running producer and no consumer.
    ///
    /// - Returns: True if the election has discarded uploaded records.
    @discardableResult
    func electUncleanly(
        _ kind: UncleanElection, in partition: TopicPartition, of workload: Workload
    )
        -> Bool
    {
        if kind == .staleListing { store.listingTime = cluster.time.wallTime }
        defer { store.listingTime = nil }
        guard let elected = leaveFollowerBehind(in: partition, replacingDisk: kind == .emptyDisk)
        else { return false }
        cluster.time.advance(.milliseconds(cluster.randomInt(0...600)))
        let hasDiscardedUploads = elect(elected, kind, in: partition, of: workload)
        let end = cluster.checker.committedEnd(of: partition)
        cluster.waitUntil("the new leader commits records") {
            cluster.checker.committedEnd(of: partition) > end
        }
        cluster.waitUntilHealthy()
        return hasDiscardedUploads
    }

    /// Kills all brokers, elects a replica that is not in the ISR, and waits until that replica leads.
    ///
    /// - Returns: True if the election has discarded uploaded records.
    @discardableResult
    func elect(
        _ elected: SimulatedNode, _ kind: UncleanElection, in partition: TopicPartition,
        of workload: Workload
    ) -> Bool {
        for broker in brokers { broker.kill() }
        cluster.waitUntil("the partition has no leader") { inSync(partition).isEmpty }
        elected.start()
        cluster.waitUntil("the stale replica's broker serves") { elected.isServing }
        let timeout = cluster.time.now + Self.metadataTimeout
        var hasDiscardedUploads: Bool?
        cluster.checker.allowUncleanElection(in: partition) { [unowned self] result in
            hasDiscardedUploads = result.keptEnd < localStart(of: partition)
            workload.history.forget(from: result.keptEnd, of: partition)
            invariants.recordUncleanElection(
                result, in: partition,
                mayDiscardUploads: kind == .staleListing && cluster.time.now >= timeout)
        }
        workload.admin.electUncleanLeader(of: partition, through: elected.id)
        cluster.waitUntil("the stale replica is elected") { inSync(partition).last === elected }
        if kind != .staleReplica {
            _ = cluster.time.advance(atMost: Self.metadataTimeout + .seconds(2)) {
                hasDiscardedUploads != nil
            }
        }
        cluster.healAllFaults()
        cluster.waitUntil("the elected replica leads") { hasDiscardedUploads != nil }
        return hasDiscardedUploads == true
    }
}
