public import Model
public import Records
public import Telemetry

/// The metrics of one shard. Only the shard's loop updates them.
public final class ShardMetrics {
    public let network: NetworkMetrics
    private let registry: Metrics
    private var topics: [Identifier: TopicCounters] = [:]
    private let replicationIn: Counter
    private let replicationOut: Counter
    private let shrinks: Counter
    private let expands: Counter
    private let failedChanges: Counter
    private let flushTime: Histogram
    private let flushed: Histogram
    private let expiredProduces: Counter
    private let expiredFetches: (consumers: Counter, followers: Counter)
    private let invalidMagic: Counter
    private let invalidCRC: Counter
    private let invalidOffset: Counter
    public let sessions: Gauge
    public let sessionPartitions: Gauge
    public let fetchPartitionsRead: Counter
    public let descriptorRejections: Counter
    public let journaledCommits: Counter
    public let journalRejections: Counter

    /// The maximum number of topics with metrics of their own. Further topics share the label `other`, which bounds
    /// memory use.
    static let topicsMax = 10_000

    /// One topic's counters. This is a class so that a lookup retains only one reference.
    private final class TopicCounters {
        let messagesIn: Counter
        let bytesIn: Counter
        let bytesOut: Counter
        let produceRequests: Counter
        let fetchRequests: Counter
        let failedProduce: Counter
        let failedFetch: Counter

        private let cells: [(metric: MetricDefinition, cell: Counter)]

        init(_ registry: Metrics, _ name: String) {
            var cells: [(metric: MetricDefinition, cell: Counter)] = []
            func counter(_ metric: MetricDefinition) -> Counter {
                let cell = registry.counter(metric, name)
                cells.append((metric, cell))
                return cell
            }
            messagesIn = counter(MetricCatalog.messagesIn)
            bytesIn = counter(MetricCatalog.bytesIn)
            bytesOut = counter(MetricCatalog.bytesOut)
            produceRequests = counter(MetricCatalog.produceRequests)
            fetchRequests = counter(MetricCatalog.fetchRequests)
            failedProduce = counter(MetricCatalog.failedProduceRequests)
            failedFetch = counter(MetricCatalog.failedFetchRequests)
            self.cells = cells
        }

        func remove(from registry: Metrics, _ name: String) {
            for (metric, cell) in cells { registry.remove(cell, of: metric, name) }
        }
    }

    init(registry: Metrics, shard: Int) {
        self.registry = registry
        network = NetworkMetrics(registry: registry)
        replicationIn = registry.counter(MetricCatalog.replicationBytesIn)
        replicationOut = registry.counter(MetricCatalog.replicationBytesOut)
        shrinks = registry.counter(MetricCatalog.isrShrinks)
        expands = registry.counter(MetricCatalog.isrExpands)
        failedChanges = registry.counter(MetricCatalog.failedISRUpdates)
        flushTime = registry.histogram(MetricCatalog.flushes)
        flushed = registry.histogram(MetricCatalog.flushedFiles)
        journaledCommits = registry.counter(MetricCatalog.journaledCommits)
        journalRejections = registry.counter(MetricCatalog.journalRejections)
        expiredProduces = registry.counter(MetricCatalog.delayedProduceExpires)
        expiredFetches = (
            registry.counter(MetricCatalog.delayedFetchExpires, "consumer"),
            registry.counter(MetricCatalog.delayedFetchExpires, "follower")
        )
        invalidMagic = registry.counter(MetricCatalog.invalidMagic)
        invalidCRC = registry.counter(MetricCatalog.invalidCRC)
        invalidOffset = registry.counter(MetricCatalog.invalidOffsetOrSequence)
        sessions = registry.gauge(MetricCatalog.fetchSessions)
        sessionPartitions = registry.gauge(MetricCatalog.fetchSessionPartitions)
        fetchPartitionsRead = registry.counter(MetricCatalog.fetchPartitionsRead)
        descriptorRejections = registry.counter(MetricCatalog.descriptorRejections)
    }

    private func counters(of topic: Identifier) -> TopicCounters {
        if let known = topics[topic] { return known }
        let name = topics.count < Self.topicsMax ? topic : "other"
        if let known = topics[name] { return known }
        let newMetrics = TopicCounters(registry, name.text)
        topics[name] = newMetrics
        return newMetrics
    }

    /// Removes the metrics of a topic that was deleted or recreated.
    public func topicDeleted(_ topic: Identifier) {
        topics.removeValue(forKey: topic)?.remove(from: registry, topic.text)
    }

    public func recordAppend(topic: Identifier, bytes: Int, records: Int) {
        let counters = counters(of: topic)
        counters.messagesIn.add(Int64(records))
        counters.bytesIn.add(Int64(bytes))
        counters.produceRequests.add()
    }

    public func produceFailed(topic: Identifier) {
        let counters = counters(of: topic)
        counters.produceRequests.add()
        counters.failedProduce.add()
    }

    public func produceExpired() { expiredProduces.add() }

    public func fetchFailed(topic: Identifier) { counters(of: topic).failedFetch.add() }

    public func fetchExpired(isFollower: Bool) {
        (isFollower ? expiredFetches.followers : expiredFetches.consumers).add()
    }

    public func read(topic: Identifier, bytes: Int, partitions: Int, isFollower: Bool) {
        if isFollower {
            replicationOut.add(Int64(bytes))
        } else {
            let counters = counters(of: topic)
            counters.bytesOut.add(Int64(bytes))
            counters.fetchRequests.add(Int64(partitions))
        }
    }

    public func recordReplicationBytesIn(bytes: Int) { replicationIn.add(Int64(bytes)) }

    public func isrChangeProposed(isShrink: Bool) { (isShrink ? shrinks : expands).add() }

    public func isrChangeFailed() { failedChanges.add() }

    public func recordBatchRejection(_ cause: BatchRejection) {
        switch cause {
        case .malformed(.unsupportedMagic): invalidMagic.add()
        case .malformed(.crcMismatch): invalidCRC.add()
        case .baseOffsetNotZero, .inconsistentCount, .incompleteProducer: invalidOffset.add()
        default: break
        }
    }

    public func recordSync(files: Int, latency: Duration, at now: Instant) {
        flushTime.record(latency, at: now)
        flushed.record(Int64(files), at: now)
    }
}
