internal import ClientRuntime
internal import ConnectAPI
internal import ConnectWorker
internal import InternalRecords
internal import Model

/// The per-partition state that decides which mirrored records get an offset sync.
struct OffsetSyncSelector {
    private var previous: (upstream: Int64, downstream: Int64)?
    private var lastSyncedDownstream: Int64 = 0

    /// The source and target offsets of the last mirrored record, or nil if that record already has an offset sync.
    private(set) var unsynced: (upstream: Int64, downstream: Int64)?

    /// Registers a mirrored record, and returns true if the record needs an offset sync. A sync is needed for the first
    /// record, after a gap in the source partition, after a truncation of the target, and after `lagMax` records.
    mutating func needsSync(upstream: Int64, downstream: Int64, lagMax: Int64) -> Bool {
        let isContinuous = previous.map {
            upstream &- $0.upstream == 1 && downstream > $0.downstream
        }
        previous = (upstream, downstream)
        guard isContinuous != true || downstream - lastSyncedDownstream > lagMax else {
            unsynced = previous
            return false
        }
        markSynced()
        return true
    }

    mutating func markSynced() {
        lastSyncedDownstream = previous?.downstream ?? 0
        unsynced = nil
    }
}

/// The producer of a source task's offset syncs. The producer never blocks the task, and a failure does not stop the
/// task: a missing sync only makes a consumer read more records again after a failover.
final class OffsetSyncWriter {
    /// The number of pending syncs above which the writer keeps only the latest sync of each partition.
    private static let pendingMax = 10_000
    private static let retryBackoff = Duration.seconds(5)

    private let topic: Identifier
    private let cluster: MirrorCluster
    private let context: any PluginContext
    private let services: any WorkerServices
    private var producer: TaskProducer?
    private var inFlight: [OffsetSync] = []
    private var pending: [OffsetSync] = []
    private var retryAt = Duration.zero

    init(_ flow: ReplicationFlow, context: any PluginContext) throws(ConnectError) {
        (topic, self.context, services) = (
            flow.offsetSyncsTopic, context, try context.workerServices()
        )
        cluster = try MirrorCluster(flow.offsetSyncsSide, of: flow, context: context)
    }

    deinit { producer?.close() }

    func add(_ sync: OffsetSync) { pending.append(sync) }

    /// Waits up to `timeout` for the acknowledgement of the syncs in flight, and then sends the pending syncs.
    func send(waiting timeout: Duration = .zero) {
        defer { if pending.count > Self.pendingMax { keepOnlyLatestSyncs() } }
        guard context.uptime >= retryAt, !(pending.isEmpty && inFlight.isEmpty) else { return }
        do {
            let producer = try producer ?? cluster.makeProducer("offset-syncs-producer")
            self.producer = producer
            guard try producer.waitUntilAcknowledged(for: timeout) else { return }
            if !inFlight.isEmpty { services.setWarnings([], about: "offsetSyncs") }
            inFlight = exchange(&pending, with: [])
            guard !inFlight.isEmpty else { return }
            producer.submit(
                try inFlight.map {
                    let (key, value) = try $0.encoded()
                    return ProducerRecord(topic: topic, partition: 0, key: key, value: value)
                })
        } catch {
            context.log.warn(
                "offsetSyncsNotWritten",
                ["cluster": cluster.alias, "topic": topic, "cause": "\(error)"])
            let effect =
                "Group offsets cannot be translated, because topic \(topic) receives no offset syncs."
            services.setWarnings(["\(effect) \(error)"], about: "offsetSyncs")
            producer.take()?.close()
            // Retry only each partition's latest sync. A repeated older sync would look as if the partition had been
            // rewound.
            pending = exchange(&inFlight, with: []) + pending
            keepOnlyLatestSyncs()
            retryAt = context.uptime + Self.retryBackoff
        }
    }

    private func keepOnlyLatestSyncs() {
        var seen: Set<TopicPartition> = []
        pending = pending.reversed().filter { seen.insert($0.partition).inserted }
    }
}
