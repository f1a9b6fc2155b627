internal import ClientRuntime
internal import ConnectAPI
internal import ConnectCore
internal import Model
internal import Platform
internal import Telemetry

/// One run of a sink task: consume, convert, transform, put and commit. It corresponds to Kafka's `WorkerSinkTask`.
///
/// The run commits only offsets that the task has declared safe, and only after the dead-letter topic has all records
/// that were skipped before them.
final class WorkerSinkTask {
    /// The position of the task in one partition.
    private struct Position {
        /// The offset after the last record that the task has accepted or that was skipped.
        var consumed: Int64
        /// The offset from which records must be consumed again if the task loses its buffered records.
        var safe: Int64
        /// The offset at which the next fetched data should start, or nil after a seek.
        var nextFetched: Int64?
    }

    private static let pollInterval = Duration.milliseconds(500)

    private let control: TaskThreadControl
    private let services: PluginServices
    private let consumer: TaskConsumer
    private let pipeline: RecordPipeline
    private let errors: RecordErrorHandler
    private let context: SinkContext
    private let batchSize: Int
    private let commitInterval: Duration
    private let commitTimeout: Duration

    /// Nil if the setting `topics` names the topics.
    private var pattern: PatternSubscription?
    private var positions: [SinkPartition: Position] = [:]
    /// The records that were fetched but not converted yet.
    private var fetched: ArraySlice<ConsumerRecord> = []
    /// The converted records of `context.batch`, which the task has not accepted yet.
    private var converted: [SinkRecord] = []
    private var putFailures = 0
    private var retryAt = Duration.zero
    private var lastPoll = Duration.zero
    private var lastCommit: Duration
    private var knownTopics: Set<Identifier> = []
    /// The ID of each assigned topic, and the ID that it replaced, which a broker with stale metadata may still report.
    private var topicIDs: [Identifier: (current: TopicID, former: TopicID?)] = [:]

    init(_ control: TaskThreadControl, _ services: PluginServices) throws(ConnectError) {
        (self.control, self.services, lastCommit) = (control, services, services.uptime)
        let (worker, setup) = (services.worker, services.setup)
        pipeline = try RecordPipeline(setup.config, worker: worker.config, plugins: worker.plugins)
        errors = try RecordErrorHandler(services)
        context = SinkContext(services, errors, pipeline)
        commitInterval = worker.config[WorkerSetting.flushInterval]
        commitTimeout = worker.config[WorkerSetting.flushTimeout]
        var (settings, batchSize) = try setup.clients.consumer()
        self.batchSize = batchSize
        let client = try setup.clients.client(.consumer, id: "connector-consumer-\(services.job)")
        if setup.config[ConnectorSetting.topics].allSatisfy(\.isEmpty) {
            pattern = try PatternSubscription(
                setup.config[ConnectorSetting.topicsPattern], client: client, services)
            // A deleted topic remains subscribed until the next search.
            settings.allowsAutoTopicCreation = false
        }
        consumer = TaskConsumer(client, settings, runtime: worker.nextRuntime())
    }

    /// Runs the task until it fails or is interrupted.
    func run(_ type: any SinkConnector.Type, _ config: Config) throws(ConnectError) {
        defer { consumer.close(within: .seconds(1)) }
        let task = try type.makeTask(config: config, context: context)
        defer { task.stop() }
        let topics = services.setup.config[ConnectorSetting.topics].filter { !$0.isEmpty }
        if pattern == nil { try consumer.subscribe(.topics(topics.map { Identifier($0) })) }
        defer {
            do throws(ConnectError) { try release(context.assignment, task, commits: true) } catch {
                if error.kind != .interrupted { services.warn("finalCommitFailed", error) }
            }
        }
        while !control.interruption.isRequested { try step(task) }
    }

    private func step(_ task: any SinkTask) throws(ConnectError) {
        if let topics = try pattern?.changedTopics(services) {
            try consumer.subscribe(.topics(topics))
        }
        applyRequests()
        let (isPaused, now) = (control.confirmPauseState(), services.uptime)
        if exchange(&services.isCommitRequested, with: false) || now - lastCommit >= commitInterval
        {
            lastCommit = now
            try commit(context.assignment, task, waits: false)
            applyRequests()
        }
        updateGauges()
        let mayPut = !isPaused && now >= retryAt
        let hasRecords = !fetched.isEmpty || !context.batch.isEmpty
        if !mayPut || !hasRecords || now - lastPoll >= Self.pollInterval {
            let wait =
                isPaused
                ? Self.pollInterval
                : !mayPut ? retryAt - now : hasRecords ? .zero : Self.pollInterval
            guard
                try poll(
                    for: min(wait, Self.pollInterval), takesRecords: mayPut && !hasRecords, task)
            else { return }
        }
        if mayPut, !control.interruption.isRequested, !control.confirmPauseState() { try put(task) }
    }

    private func updateGauges() {
        services.set(.partitions, to: context.assignment.count)
        let uncommitted = positions.values.reduce(Int64(0)) { $0 &+ ($1.consumed &- $1.safe) }
        services.set(.uncommitted, to: Int(uncommitted))
    }

    /// Polls the consumer. Returns false if the poll returned an event other than records.
    private func poll(for timeout: Duration, takesRecords: Bool, _ task: any SinkTask)
        throws(ConnectError) -> Bool
    {
        defer { lastPoll = services.uptime }
        switch try consumer.poll(for: timeout, takesRecords: takesRecords, control.interruption) {
        case .chunks(let chunks):
            // The check follows the fetch, so the IDs are at least as recent as the data.
            let rewound = try rewindRecreatedTopics()
            for chunk in chunks where !rewound.contains(chunk.partition.topic) { try append(chunk) }
            return true
        case .rebalance(.assigned(let partitions)):
            context.assignment = (context.assignment + partitions.map(SinkPartition.init)).sorted()
            try task.open(partitions.map(SinkPartition.init))
            applyRequests()
            consumer.finishRebalance()
        case .rebalance(.revoked(let partitions)):
            try release(partitions.map(SinkPartition.init), task, commits: true)
            consumer.finishRebalance()
        case .rebalance(.lost(let partitions)):
            try release(partitions.map(SinkPartition.init), task, commits: false)
        case .rebalance(.commitFailed(let error)): services.warn("offsetCommitFailed", error)
        case .failed(let error):
            guard error.isRetriable else { throw .failed("consume from Kafka", error) }
            services.warn("fetchFailed", error)
        }
        return false
    }

    private func append(_ chunk: FetchedChunk) throws(ConnectError) {
        let (partition, first) = (SinkPartition(chunk.partition), chunk.firstOffset.rawValue)
        if positions[partition] == nil {
            positions[partition] = Position(consumed: first, safe: first)
        }
        warnIfReset(partition, to: first)
        positions[partition]?.nextFetched = chunk.nextOffset.rawValue
        if fetched.isEmpty { fetched = [] }
        do { try chunk.forEachRecord { fetched.append($0) } } catch {
            throw .failed("consume from Kafka", error)
        }
        if knownTopics.insert(chunk.partition.topic).inserted,
            services.worker.config[WorkerSetting.tracksTopics]
        {
            control.track(topic: partition.topic)
        }
    }

    /// Restarts the topics that have a new ID from their beginning, and returns them. The consumer would otherwise
    /// continue at the offsets of the deleted topic, and skip the first records of a new one that has grown past them.
    private func rewindRecreatedTopics() throws(ConnectError) -> Set<Identifier> {
        let assigned = Dictionary(grouping: context.assignment) { Identifier($0.topic) }
        topicIDs = topicIDs.filter { assigned[$0.key] != nil }
        var rewound: Set<Identifier> = []
        for (topic, id) in try consumer.topicIDs(of: Array(assigned.keys)).sorted(by: {
            $0.key < $1.key
        }) {
            let known = topicIDs[topic]
            guard id != known?.current, id != known?.former else { continue }
            topicIDs[topic] = (id, known?.current)
            guard known != nil else { continue }
            services.log.warn("sinkTopicRecreated", ["topic": topic, "topicId": id.description])
            rewound.insert(topic)
            let partitions = assigned[topic, default: []]
            discardRecords(of: Set(partitions))
            for partition in partitions {
                positions[partition] = nil
                consumer.seekToBeginning(of: TopicPartition(partition))
            }
        }
        return rewound
    }

    /// Logs that the consumer has applied `auto.offset.reset`, or has followed a truncation.
    private func warnIfReset(_ partition: SinkPartition, to offset: Int64) {
        guard let expected = positions[partition]?.nextFetched, expected != offset else { return }
        let cause =
            offset > expected
            ? "Kafka deleted records before the task consumed them."
            : "The partition was truncated or recreated."
        services.log.warn(
            "sinkOffsetReset",
            ["partition": partition, "expected": expected, "actual": offset, "cause": cause])
    }

    // MARK: Records

    private func put(_ task: any SinkTask) throws(ConnectError) {
        if context.batch.isEmpty { try convertNextBatch() }
        try control.checkGroupSession()
        let start = services.uptime
        do { try task.put(converted) } catch {
            guard error.isRetriable else { throw error }
            services.warn("putFailed", error)
            services.showRetry(error)
            services.count(.retries)
            let backoff = Duration.milliseconds(300).doubled(putFailures, upTo: .seconds(10))
            retryAt = services.uptime + (context.retryBackoff.take() ?? backoff)
            return putFailures += 1
        }
        services.showRetry(nil)
        let batch = exchange(&context.batch, with: [])
        for index in batch.indices
        where index == batch.count - 1 || batch[index + 1].partition != batch[index].partition {
            positions[SinkPartition(batch[index].partition)]?.consumed =
                batch[index].offset.rawValue + 1
        }
        services.count(.sent, converted.count)
        if !converted.isEmpty {
            services.record(.putTime, since: start)
            services.record(.batchSize, converted.count)
        }
        converted.removeAll(keepingCapacity: true)
        putFailures = 0
    }

    private func convertNextBatch() throws(ConnectError) {
        context.batch = Array(fetched.prefix(batchSize))
        fetched.removeFirst(context.batch.count)
        services.count(.read, context.batch.count)
        for consumed in context.batch {
            let record = try errors.process(.sink(consumed)) { () throws(RecordFailure) in
                try pipeline.transform(pipeline.decode(consumed))
            }
            guard let record else { continue }
            converted.append(
                SinkRecord(
                    record, origin: SinkPartition(consumed.partition),
                    offset: consumed.offset.rawValue))
        }
    }

    /// Drops the records of these partitions that the task has not accepted yet.
    private func discardRecords(of partitions: Set<SinkPartition>) {
        fetched.removeAll { partitions.contains(SinkPartition($0.partition)) }
        context.batch.removeAll { partitions.contains(SinkPartition($0.partition)) }
        converted.removeAll { partitions.contains($0.origin) }
    }

    // MARK: Partitions and offsets

    /// Performs the seeks and pauses that the task has requested.
    private func applyRequests() {
        var seeks = exchange(&context.seeks, with: [:])
        for (partitions, isPaused) in exchange(&context.pauses, with: []) {
            consumer.setPaused(partitions.map(TopicPartition.init), isPaused)
            // The records that were fetched before a pause are fetched again after it.
            for partition in partitions where isPaused && seeks[partition] == nil {
                guard let position = positions[partition] else { continue }
                discardRecords(of: [partition])
                positions[partition]?.nextFetched = nil
                consumer.seek(to: [TopicPartition(partition): Offset(position.consumed)])
            }
        }
        seeks = seeks.filter { $0.value >= 0 && context.assignment.contains($0.key) }
        guard !seeks.isEmpty else { return }
        discardRecords(of: Set(seeks.keys))
        for (partition, offset) in seeks {
            positions[partition] = Position(consumed: offset, safe: offset)
        }
        consumer.seek(
            to: Dictionary(
                uniqueKeysWithValues: seeks.map { (TopicPartition($0.key), Offset($0.value)) }))
    }

    private func release(_ partitions: [SinkPartition], _ task: any SinkTask, commits: Bool)
        throws(ConnectError)
    {
        let released = Set(partitions).intersection(context.assignment)
        guard !released.isEmpty else { return }
        defer {
            discardRecords(of: released)
            context.assignment.removeAll(where: released.contains)
            for partition in released { positions[partition] = nil }
        }
        let committed = Result { () throws(ConnectError) in
            if commits { try commit(released.sorted(), task, waits: true) }
        }
        try task.close(released.sorted())
        try committed.get()
    }

    private func commit(_ partitions: [SinkPartition], _ task: any SinkTask, waits: Bool)
        throws(ConnectError)
    {
        var current: [SinkPartition: Int64] = [:]
        for partition in partitions { current[partition] = positions[partition]?.consumed }
        guard !current.isEmpty, !control.isAbandoned else { return }
        let start = SystemClock.monotonic()
        let safe: [SinkPartition: Int64]
        do { safe = try task.preCommit(current) } catch {
            services.count(.commitFailures)
            guard error.isRetriable else { throw error }
            services.warn("preCommitFailed", error)
            return context.seeks.merge(positions.mapValues(\.safe)) { requested, _ in requested }
        }
        guard try errors.flush(within: commitTimeout) else {
            services.count(.commitFailures)
            return services.warn(
                "offsetCommitFailed",
                ConnectError(.retriable, "The dead-letter topic is unavailable."))
        }
        var offsets: [TopicPartition: CommittedOffset] = [:]
        for (partition, offset) in safe where offset >= 0 && offset <= current[partition] ?? -1 {
            positions[partition]?.safe = offset
            offsets[TopicPartition(partition)] = CommittedOffset(Offset(offset))
        }
        guard !offsets.isEmpty, !control.isAbandoned else { return }
        let done = Promise<Bool>()
        consumer.commit(offsets, within: commitTimeout) {
            [worker = services.worker, job = services.job, secrets = services.secrets] error in
            worker.metrics.add(1, to: error == nil ? .commits : .commitFailures, of: job)
            worker.metrics.record(
                (SystemClock.monotonic() - start) / .milliseconds(1), in: .commitTime, of: job)
            if let error {
                worker.log.write(
                    .warn, "offsetCommitFailed", peer: job.description,
                    ["cause": "\(error)".masking(secrets)])
            }
            done.resolve(true)
        }
        if waits { _ = done.wait(for: commitTimeout) }
    }
}
