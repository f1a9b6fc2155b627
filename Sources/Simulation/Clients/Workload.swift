internal import Client
public import Model

/// Producers and readers of one topic of a cluster, and the reading back that judges it.
public final class Workload {
    public let topic: Identifier
    public let partitionCount: Int32
    public let history: History
    /// Bytes that each record has beside its value, as a key that means nothing.
    let paddingBytes: Int
    private let cluster: SimulatedCluster
    public let admin: SimulatedAdmin
    private let settings: [(name: String, value: String)]
    private var producers: [SimulatedProducer] = []
    private var reader: SimulatedReader?
    /// Who reads what others have read long ago.
    private var latecomer: SimulatedReader?

    /// - Parameters:
    ///   - settings: of the topic.
    ///   - isVolatile: the topic asks for no sync, so nothing is promised about what it keeps.
    ///   - paddingBytes: of each record, so that it lies in several sectors.
    ///   - losesOld: the topic does not keep everything.
    ///   - keyCount: the topic is compacted, and the records have so many keys (`History.keyCount`).
    public init(
        on cluster: SimulatedCluster, topic: Identifier = "orders", partitionCount: Int32 = 3,
        settings: [(name: String, value: String)] = [], isVolatile: Bool = false,
        keyCount: Int? = nil, losesOld: Bool = false, paddingBytes: Int = 0
    ) {
        self.paddingBytes = paddingBytes
        self.cluster = cluster
        self.topic = topic
        self.partitionCount = partitionCount
        self.settings = settings
        history = History(isVolatile: isVolatile, keyCount: keyCount, losesOld: losesOld) {
            [checker = cluster.checker] in
            checker.report($0, $1)
        }
        admin = SimulatedAdmin(on: cluster.makeClient(), timeline: cluster.timeline)
    }

    /// The topic's partitions.
    public var partitions: [TopicPartition] {
        (0..<partitionCount).map { TopicPartition(topic, $0) }
    }

    /// Makes the topic; whether that succeeds within `limit`.
    public func createTopic(
        through node: BrokerID? = nil, within limit: Duration = .seconds(10)
    ) -> Bool {
        admin.createTopic(topic, partitionCount: partitionCount, settings: settings, through: node)
        return cluster.time.pass(atMost: limit) { admin.topics.contains(topic) }
    }

    /// Starts `count` producers, each with one to `burstMax` records every `interval`.
    public func start(
        _ count: Int, every interval: Duration = .milliseconds(5), burstMax: Int = 1,
        kind: ProducerKind = .exact
    ) {
        for _ in 0..<count {
            let producer = SimulatedProducer(
                on: cluster.makeClient(), number: producers.count, kind: kind, of: self,
                timeline: cluster.timeline)
            if kind.isKept, !history.isVolatile {
                producer.acknowledged = { [checker = cluster.checker] offset, place in
                    checker.acknowledged(offset, of: place)
                }
            }
            producers.append(producer)
            producer.start(every: interval, burstMax: burstMax)
        }
    }

    /// Reads along from now on, from the replica in `rack` if there is one.
    public func startReading(in rack: Identifier = "") {
        let reader = makeReader(in: rack)
        reader.onRecord = { [history, checker = cluster.checker] text, offset, place in
            checker.wasRead(offset, of: place)
            history.noteRead(text, at: offset, of: place, givenUp: checker.highestStart(of: place))
        }
        self.reader = reader
        reader.start()
    }

    /// Another reader begins at the beginning; the one before it goes.
    public func readAgain() {
        latecomer?.close()
        let reader = makeReader()
        reader.onRecord = { [history] text, offset, place in
            history.noteReadAgain(text, at: offset, of: place)
        }
        latecomer = reader
        reader.start()
    }

    func makeReader(
        in rack: Identifier = "", isolation: IsolationLevel = .readUncommitted
    ) -> SimulatedReader {
        let reader = SimulatedReader(
            on: cluster.makeClient(), topic: topic, partitionCount: partitionCount, rack: rack,
            isolation: isolation, timeline: cluster.timeline)
        reader.onDamage = { [checker = cluster.checker] in checker.report(.damageIsNotSent, $0) }
        return reader
    }

    /// Sends no more; what is under way goes on.
    public func stopSending() { for producer in producers { producer.stop() } }

    /// Nothing is under way.
    public var isIdle: Bool { producers.allSatisfy(\.isIdle) }

    /// Stops sending and waits for what is under way; whether that ends within `limit`.
    public func stop(within limit: Duration = .seconds(90)) -> Bool {
        stopSending()
        return cluster.time.pass(atMost: limit) { isIdle }
    }

    /// Reads everything and reports what is wrong to the cluster's checker.
    public func check(within limit: Duration = .seconds(30)) {
        let last = makeReader()
        last.start()
        let isRead = cluster.time.pass(atMost: limit) {
            last.hasReached(history) && reader?.hasReached(history) != false
        }
        guard !cluster.time.isHalted else { return }
        if !isRead {
            cluster.checker.report(
                .comesBack, "\(topic): not everything that was acknowledged could be read")
        }
        // What was written without an acknowledgement lies at the end.
        cluster.time.pass(.seconds(1))
        reader?.close()
        latecomer?.close()
        history.judge(last.records)
        last.close()
    }
}
