internal import ClientRuntime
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
    private let settings: [(name: String, value: String)]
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

    /// Creates the topic. Returns false if that does not succeed within `limit`.
    public func createTopic(
        through node: BrokerID? = nil, within limit: Duration = .seconds(10)
    ) -> Bool {
        admin.createTopic(topic, partitionCount: partitionCount, settings: settings, through: node)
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
        reader.onCorruptBatch = { [checker = cluster.checker] in
            checker.report(.damageIsNotSent, $0)
        }
        return reader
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
        let last = makeReader()
        last.start()
        let isRead = cluster.time.advance(atMost: limit) {
            last.hasReached(history) && reader?.hasReached(history) != false
        }
        guard !cluster.time.isHalted else { return [:] }
        if !isRead {
            cluster.checker.report(
                .clusterRecovers, "\(topic): some acknowledged records could not be read")
        }
        // Wait for unacknowledged records, which may follow the last acknowledged one.
        cluster.time.advance(.seconds(1))
        reader?.close()
        rereader?.close()
        history.verify(last.records)
        last.close()
        return last.records
    }
}
