internal import Bytes
internal import ClientRuntime
internal import ConnectAPI
internal import ConnectCore
internal import Model
internal import Telemetry

/// One run of a source task: poll, transform, convert, produce and commit. It corresponds to Kafka's `WorkerSourceTask`
/// and `ExactlyOnceWorkerSourceTask`.
///
/// An offset is stored only when Kafka has all records up to it. With exactly-once support, the offsets are written in
/// the transaction of their records. `WorkerSourceTask+Commits.swift` has both kinds of commit.
final class WorkerSourceTask {
    static let keepAliveInterval = Duration.seconds(1)
    private static let stallTimeout = Duration.seconds(30)
    /// The size of the encoded records that are submitted at once. With their schemas, the records of one poll can be
    /// far larger than the data that the task has read.
    private static let submissionBytesMax = 512 << 10

    let control: TaskThreadControl
    let services: PluginServices
    let producer: TaskProducer
    let context: Context
    /// When transactions end, or nil without exactly-once support.
    let boundary: ConnectorSetting.TransactionBoundary?
    let commitInterval: Duration
    private let pipeline: RecordPipeline
    private let errors: RecordErrorHandler
    private let topicRules: TopicCreationRules

    /// The offsets of the open transaction, or those whose last commit failed.
    var unstoredOffsets: [SourcePartition: SourceOffset] = [:]
    var isTransactionOpen = false
    /// The number of records in the open transaction.
    var transactionSize = 0
    var lastCommit: Duration
    /// The records that wait for `commitRecord`, by their producer tokens. It is nil if the task does not need the
    /// calls.
    var unconfirmedRecords: [UInt64: SourceRecord]?
    private var knownTopics: Set<String> = []
    private var lastTopic: Identifier?
    /// The error that the status shows while the producer is stalled.
    private var stall: ConnectError?

    init(_ control: TaskThreadControl, _ services: PluginServices) throws(ConnectError) {
        (self.control, self.services, lastCommit) = (control, services, services.uptime)
        let (worker, setup) = (services.worker, services.setup)
        boundary = worker.isExactlyOnce ? setup.config[ConnectorSetting.boundary] : nil
        commitInterval =
            (boundary == .interval ? setup.config[ConnectorSetting.boundaryInterval] : nil)
            ?? worker.config[WorkerSetting.flushInterval]
        context = Context(services, definesBoundaries: boundary == .connector)
        pipeline = try RecordPipeline(setup.config, worker: worker.config, plugins: worker.plugins)
        errors = try RecordErrorHandler(services)
        topicRules = try TopicCreationRules(setup.config)
        let settings = try setup.clients.producer(
            transactionalID: boundary == nil
                ? nil : worker.cluster?.transactionalID(of: services.job),
            transactionLength: boundary == .interval ? commitInterval : .zero)
        let client = try setup.clients.client(.producer, id: "connector-producer-\(services.job)")
        producer = TaskProducer(client, settings, runtime: worker.nextRuntime())
    }

    /// Runs the task until it fails or is interrupted.
    func run(_ type: any SourceConnector.Type, _ config: Config) throws(ConnectError) {
        defer { producer.close() }
        if boundary != nil { try fenceEarlierTasks() }
        // Reading now also loads the keys under which a Java worker has stored the offsets.
        _ = try services.storedOffsets().read(control.interruption)
        let task = try type.makeTask(config: config, context: context)
        defer { task.stop() }
        unconfirmedRecords = task.needsRecordCommits ? [:] : nil
        var options = TaskProducer.Options(keepsReceipts: unconfirmedRecords != nil)
        if boundary == nil, services.setup.config[ConnectorSetting.tolerance] == .all {
            options.onSkipped = {
                [worker = services.worker, job = services.job, secrets = services.secrets] error in
                for counter in [TaskCounter.errors, .skipped] {
                    worker.metrics.add(1, to: counter, of: job)
                }
                worker.log.write(
                    .error, "recordSkipped", peer: job.description,
                    ["cause": "\(error)".masking(secrets)])
            }
        }
        producer.setOptions(options)
        do {
            try pollUntilStopped(task)
        } catch {
            finish(task, isBetweenBatches: false)
            throw error
        }
        finish(task, isBetweenBatches: true)
    }

    private func pollUntilStopped(_ task: any SourceTask) throws(ConnectError) {
        var failures = 0
        while !control.interruption.isRequested {
            let isPaused = control.confirmPauseState()
            warnIfStalled()
            services.set(.unacknowledged, to: producer.unacknowledgedCount)
            try commitIfDue(task, isPaused: isPaused)
            guard try producer.waitForCapacity(for: Self.keepAliveInterval), !isPaused else {
                try keepAlive(task)
                control.waitWhilePaused(
                    for: min(Self.keepAliveInterval, max(commitInterval, .milliseconds(10))))
                continue
            }
            let (start, records): (Duration, [SourceRecord])
            do {
                start = services.uptime
                records = try task.poll()
                services.showRetry(stall)
                failures = 0
            } catch {
                if error.kind == .interrupted, control.interruption.isRequested { return }
                guard error.isRetriable else { throw error }
                services.warn("pollFailed", error)
                services.showRetry(error)
                services.count(.retries)
                pause(for: Duration.milliseconds(300).doubled(failures, upTo: .seconds(10)))
                failures += 1
                continue
            }
            if !records.isEmpty {
                services.record(.pollTime, since: start)
                services.record(.batchSize, records.count)
            }
            try process(records, task)
            // A task that does not block must not occupy a processor.
            if records.isEmpty, services.uptime - start < .milliseconds(1) {
                pause(for: .milliseconds(5))
            }
        }
    }

    private func pause(for delay: Duration) {
        _ = Promise<Bool>().wait(for: delay, control.interruption)
    }

    /// Reports a stalled producer in the log and in the task's status. The producer retries without a limit, so there
    /// is no other sign of a missing topic.
    func warnIfStalled() {
        guard producer.stallTime > Self.stallTimeout else {
            if stall.take() != nil { services.showRetry(nil) }
            return
        }
        let cause = ConnectError(
            .retriable,
            "Kafka has acknowledged no record for more than \(Self.stallTimeout.components.seconds) s.",
            remedy: "Check that the brokers are available and that the task's topics exist.")
        stall = cause
        services.showRetry(cause)
        services.warn("produceStalled", cause)
    }

    func keepAlive(_ task: any SourceTask) throws(ConnectError) {
        do { try task.keepAlive() } catch {
            guard error.isRetriable || error.kind == .interrupted else { throw error }
            if error.isRetriable { services.warn("keepAliveFailed", error) }
        }
    }

    /// Sends the records of one poll, and ends transactions where the boundary setting requires it.
    private func process(_ records: [SourceRecord], _ task: any SourceTask) throws(ConnectError) {
        var start = 0
        for request in context.takeBoundaryRequests(recordCount: records.count) {
            try send(records[start..<request.end], task)
            start = request.end
            if !request.commits { try abortTransaction(task) }
            try commitTransaction(task)
        }
        try send(records[start...], task)
        if boundary == .poll { try commitTransaction(task) }
    }

    private func send(_ records: ArraySlice<SourceRecord>, _ task: any SourceTask)
        throws(ConnectError)
    {
        var rest = records
        while !rest.isEmpty {
            try control.checkGroupSession()
            try submitPrefix(of: &rest, task)
            // A stopping task submits the rest at once, because the poll's offset may be on its last record.
            while !rest.isEmpty, !control.interruption.isRequested,
                try !producer.waitForCapacity(for: Self.keepAliveInterval)
            {
                warnIfStalled()
                try keepAlive(task)
            }
        }
    }

    /// Removes records from the start of `records`, and submits them to the producer.
    private func submitPrefix(of records: inout ArraySlice<SourceRecord>, _ task: any SourceTask)
        throws(ConnectError)
    {
        var batch: [ProducerRecord] = []
        batch.reserveCapacity(records.count)
        var offsets: [SourcePartition: SourceOffset] = [:]
        let (firstToken, initialCount) = (producer.nextToken, records.count)
        var bytes = 0
        while bytes < Self.submissionBytesMax, let source = records.popFirst() {
            if let offset = source.sourceOffset { offsets[source.sourcePartition] = offset }
            guard let record = source.record, let encoded = try convert(record) else {
                if unconfirmedRecords != nil { try task.commitRecord(source, position: nil) }
                continue
            }
            if encoded.topic != lastTopic { try prepare(topic: encoded.topic) }
            unconfirmedRecords?[firstToken + UInt64(batch.count)] = source
            batch.append(encoded)
            bytes += (encoded.key?.count ?? 0) + (encoded.value?.count ?? 0)
        }
        if boundary == nil {
            producer.submit(batch, offsets: offsets)
        } else {
            if !batch.isEmpty { beginTransactionIfNeeded() }
            producer.submit(batch)
            transactionSize += batch.count
            unstoredOffsets.merge(offsets) { $1 }
        }
        services.count(.polled, initialCount - records.count)
        services.count(.written, batch.count)
    }

    private func convert(_ record: ConnectRecord) throws(ConnectError) -> ProducerRecord? {
        try errors.process(.source(topic: record.topic)) { () throws(RecordFailure) in
            guard let transformed = try pipeline.transform(record) else { return nil }
            guard transformed.topic == lastTopic?.text || TopicName.isValid(transformed.topic)
            else {
                throw RecordFailure(
                    stage: .produce, className: "producer",
                    error: TopicName.error(for: transformed.topic))
            }
            return try pipeline.encode(transformed)
        }
    }

    /// Creates and tracks a topic before the task first writes to it.
    private func prepare(topic: Identifier) throws(ConnectError) {
        lastTopic = topic
        guard knownTopics.insert(topic.text).inserted else { return }
        let worker = services.worker
        if worker.config[WorkerSetting.createsTopics],
            let description = try topicRules.newTopic(topic.text)
        {
            try worker.admin(for: services.setup, control.interruption).ensureTopic(description)
        }
        if worker.config[WorkerSetting.tracksTopics] { control.track(topic: topic.text) }
    }
}

extension WorkerSourceTask {
    /// The context of a source task, which collects the task's transaction boundaries.
    final class Context: SourceTaskContext, ServicedTaskContext, TransactionContext {
        let services: PluginServices
        private let definesBoundaries: Bool
        private var requests: [(index: Int?, commits: Bool)] = []

        init(_ services: PluginServices, definesBoundaries: Bool) {
            (self.services, self.definesBoundaries) = (services, definesBoundaries)
        }

        var transactions: (any TransactionContext)? { definesBoundaries ? self : nil }

        func offsets(for partitions: [SourcePartition]) throws(ConnectError) -> [SourcePartition:
            SourceOffset]
        {
            try services.offsets(for: partitions)
        }

        func commitTransaction(afterRecordAt index: Int?) { requests.append((index, true)) }

        func abortTransaction(afterRecordAt index: Int?) { requests.append((index, false)) }

        /// Returns the boundaries of the last poll in ascending order. `end` is the number of records before one.
        func takeBoundaryRequests(recordCount: Int) -> [(end: Int, commits: Bool)] {
            exchange(&requests, with: [])
                .map { (min(max($0.index ?? recordCount, -1), recordCount - 1) + 1, $0.commits) }
                .sorted { $0.0 < $1.0 }
        }
    }
}
