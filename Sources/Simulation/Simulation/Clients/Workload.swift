internal import ClientRuntime
public import InvariantChecking
public import Model
internal import SimulatedIO

/// The producers and consumers of one topic, and the final read that verifies the topic's content.
public final class Workload {
    public let topic: Identifier
    public let partitionCount: Int32
    public let history: ProduceConsumeHistory
    /// The size of the dummy key that pads each record.
    let paddingBytes: Int
    private let cluster: SimulatedCluster
    public let admin: SimulatedAdmin
    let settings: [(name: String, value: String)]
    private var producers: [SimulatedProducer] = []
    private var reader: SimulatedConsumer?
    /// The extra consumer that rereads the topic from the start.
    private var rereader: SimulatedConsumer?

    /// - Parameters:
    ///   - settings: The topic's configuration.
    ///   - isVolatile: True if the topic does not fsync before it acknowledges, so it has no durability guarantee.
    ///   - paddingBytes: The padding of each record, used to make records span several sectors.
    ///   - allowsRetention: True if old records may be deleted.
    ///   - keyCount: The number of keys if the topic is compacted (see `ProduceConsumeHistory.keyCount`).
    public init(
        on cluster: SimulatedCluster, topic: Identifier = "orders", partitionCount: Int32 = 3,
        settings: [(name: String, value: String)] = [], isVolatile: Bool = false,
        keyCount: Int? = nil, allowsRetention: Bool = false, paddingBytes: Int = 0
    ) {
        self.paddingBytes = paddingBytes
        self.cluster = cluster
        self.topic = topic
        self.partitionCount = partitionCount
        self.settings = settings
        history = ProduceConsumeHistory(
            isVolatile: isVolatile, keyCount: keyCount, allowsRetention: allowsRetention
        ) {
            [checker = cluster.checker] in
            checker.report($0, $1)
        }
        admin = SimulatedAdmin(on: cluster.makeClient(), timeline: cluster.timeline)
    }

    /// The topic's partitions.
    public var partitions: [TopicPartition] {
        (0..<partitionCount).map { TopicPartition(topic, $0) }
    }

    var isCompacted: Bool {
        settings.contains { $0.name == "cleanup.policy" && $0.value.hasPrefix("compact") }
    }

    /// True if a replica with an outdated log has become the leader, so that consumers may receive deleted keys and
    /// aborted records (decision 0350). A log is outdated if compaction removed tombstones or transaction markers
    /// before the replica could fetch them.
    var hadOutdatedLeader: Bool { partitions.contains(where: cluster.checker.hadOutdatedLeader) }

    /// Creates the topic. Returns false if that does not succeed within `limit`.
    public func createTopic(
        through node: BrokerID? = nil, within limit: Duration = .seconds(10)
    ) -> Bool {
        admin.createTopic(
            topic, partitionCount: partitionCount,
            replicationFactor: Int16(min(3, cluster.nodes.count(where: \.role.isBroker))),
            settings: settings,
            through: node)
        return cluster.time.advance(atMost: limit) { admin.topics.contains(topic) }
    }

    /// Starts `count` producers that each send between one and `burstMax` records every `interval`.
    public func start(
        _ count: Int, every interval: Duration = .milliseconds(5), burstMax: Int = 1,
        kind: ProducerKind = .idempotent
    ) {
        for _ in 0..<count {
            let producer = SimulatedProducer(
                on: cluster.makeClient(), number: producers.count, kind: kind, of: self,
                timeline: cluster.timeline)
            if kind.guaranteesDurability, !history.isVolatile {
                producer.acknowledged = { [checker = cluster.checker] offset, topicPartition in
                    checker.checkAcknowledged(offset, of: topicPartition)
                }
            }
            producers.append(producer)
            producer.start(every: interval, burstMax: burstMax)
        }
    }

    /// Starts a consumer that tails the topic. It fetches from the replica in `rack` if there is one.
    public func startReading(in rack: Identifier = "") {
        let reader = makeReader(in: rack)
        reader.onRecord = { [history, checker = cluster.checker] text, offset, topicPartition in
            checker.checkConsumed(offset, of: topicPartition)
            history.recordRead(
                text, at: offset, of: topicPartition,
                highestLogStart: checker.highestStart(of: topicPartition))
        }
        self.reader = reader
        reader.start()
    }

    /// Starts an extra consumer at the earliest offset, and closes the previous extra consumer.
    public func readAgain() {
        rereader?.close()
        let reader = makeReader()
        reader.onRecord = { [history] text, offset, topicPartition in
            history.recordReread(text, at: offset, of: topicPartition)
        }
        rereader = reader
        reader.start()
    }

    func makeReader(
        in rack: Identifier = "", isolation: IsolationLevel = .readUncommitted
    ) -> SimulatedConsumer {
        let reader = SimulatedConsumer(
            on: cluster.makeClient(), topic: topic, partitionCount: partitionCount, rack: rack,
            isolation: isolation, timeline: cluster.timeline)
        reader.tracksKeys = isCompacted
        reader.onCorruptBatch = { [checker = cluster.checker] in
            checker.report(.damageIsNotSent, $0)
        }
        return reader
    }

    /// Requests the deletion of the records below `offset`, unless `pendingMax` admin operations are pending. If
    /// the request succeeds, no later leader may serve these records.
    func deleteRecords(
        of partition: TopicPartition, upTo offset: Offset, pendingMax: Int = 1,
        onSuccess: @escaping () -> Void
    ) {
        let (checker, nodes) = (cluster.checker, cluster.nodes)
        guard admin.pendingCount < pendingMax, let leader = checker.leadership(of: partition)?.node
        else { return }
        let wasDiskFull = nodes.contains(where: \.disk.isFull)
        checker.allowDeletion(partition, upTo: offset)
        admin.deleteRecords(of: partition, upTo: offset, on: leader) {
            // Do not check the deletion if any broker's disk was full. A broker with a full disk may be unable to store
            // the new log start offset until later (docs/design/storage.md).
            guard !wasDiskFull, !nodes.contains(where: \.disk.isFull) else { return }
            checker.recordDeletion(partition, upTo: offset)
            onSuccess()
        }
    }

    /// Stops sending new records. Records in flight still complete.
    public func stopSending() { for producer in producers { producer.stop() } }

    /// True if no records are in flight.
    public var isIdle: Bool { producers.allSatisfy(\.isIdle) }

    /// Stops sending and waits for the records in flight. Returns false if they do not complete within `limit`.
    public func stop(within limit: Duration = .seconds(90)) -> Bool {
        stopSending()
        return cluster.time.advance(atMost: limit) { isIdle }
    }

    /// Reads the whole topic and reports any violations to the cluster's checker. Returns the records.
    @discardableResult
    public func check(within limit: Duration = .seconds(30)) -> [TopicPartition: [(
        offset: Offset, text: String
    )]] {
        Self.check([self], on: cluster, within: limit).first?.records ?? [:]
    }

    /// Reads the topics of several workloads at the same time, and checks the records against each workload's history.
    /// Returns the consumers that have read the topics.
    @discardableResult
    static func check(
        _ workloads: [Workload], on cluster: SimulatedCluster, within limit: Duration = .seconds(30)
    ) -> [SimulatedConsumer] {
        let readers = workloads.map { $0.makeReader() }
        for reader in readers { reader.start() }
        func firstUnread() -> Workload? {
            zip(workloads, readers).first { workload, last in
                !last.hasReached(workload.history)
                    || workload.reader?.hasReached(workload.history) == false
            }?.0
        }
        _ = cluster.time.advance(atMost: limit) { firstUnread() == nil }
        guard !cluster.time.isHalted else { return [] }
        if let topic = firstUnread()?.topic {
            cluster.checker.report(
                .clusterRecovers, "\(topic): some acknowledged records could not be read")
        }
        // Wait for unacknowledged records, which may follow the last acknowledged one.
        cluster.time.advance(.seconds(1))
        for (workload, last) in zip(workloads, readers) {
            workload.reader?.close()
            workload.rereader?.close()
            workload.history.verify(workload.retainedRecords(among: last.records))
            last.close()
        }
        return readers
    }

    /// Returns the records in `read` that retention has not deleted yet. The simulation verifies only these records.
    ///
    /// Retention can delete records before a slow consumer has read them. Below the log start offset, it is therefore
    /// normal that some records are missing from `read`.
    private func retainedRecords(among read: [TopicPartition: [(offset: Offset, text: String)]])
        -> [TopicPartition: [(offset: Offset, text: String)]]
    {
        guard history.allowsRetention else { return read }
        return read.reduce(into: [:]) { retained, entry in
            let start = cluster.checker.highestStart(of: entry.key)
            retained[entry.key] = entry.value.filter { $0.offset >= start }
        }
    }
}
