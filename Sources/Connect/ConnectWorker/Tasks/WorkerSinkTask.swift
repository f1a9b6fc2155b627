internal import Bytes
internal import ClientRuntime
internal import ConnectAPI
internal import ConnectCore
internal import Model
internal import Platform
internal import Records
internal import Telemetry

/// The driver of a sink task, which performs the steps of a `SinkTaskStateMachine` on the task's thread. The driver is
/// also the task's context.
final class WorkerSinkTask: OffsetStoringSinkTaskContext, WorkerTaskContext, ErrantRecordReporter {
    let services: PluginServices
    let autoOffsetReset: AutoOffsetReset
    private let control: TaskThreadControl
    private let consumer: TaskConsumer
    private let gaps: GapMonitor
    private let pipeline: RecordPipeline
    private lazy var headCheck = GapHeadCheck(services, pipeline: pipeline)
    private let errors: RecordErrorHandler
    private let commitTimeout: Duration
    private let topics: [Identifier]
    private var stateMachine: SinkTaskStateMachine
    /// The subscription of `topics.regex`, or nil if the setting `topics` names the topics.
    private var pattern: PatternSubscription?
    /// The check of the setting `topics`. Only the first task runs the check, so that each warning appears once.
    private var emptyTopicCheck: EmptyTopicCheck?
    private var commitStart = Instant.zero
    private var knownTopics: Set<Identifier> = []
    /// The topic ID of each partition's latest fetch. The task polls for records only after it has accepted all earlier
    /// records, so this ID is the ID of every record that awaits conversion.
    private var topicIDs: [TopicPartition: TopicID] = [:]
    private var tableReport = SinkTableReport()
    private var cuts: CutFollower?

    init(_ control: TaskThreadControl, _ services: PluginServices) throws(ConnectError) {
        (self.control, self.services) = (control, services)
        let (worker, setup) = (services.worker, services.setup)
        pipeline = try RecordPipeline(
            setup.config, worker: worker.config, plugins: worker.plugins,
            converterDefaults: setup.converterDefaults)
        errors = try RecordErrorHandler(services)
        commitTimeout = worker.config[WorkerSetting.flushTimeout]
        var (settings, batchSize) = try setup.clients.consumerConfiguration()
        autoOffsetReset =
            switch settings.offsetReset {
            case .earliest: .earliest
            case .latest: .latest
            case .timestamp, .byDuration: .byTime
            case .none: .fail
            }
        stateMachine = SinkTaskStateMachine(
            batchSize: batchSize, commitInterval: worker.config[WorkerSetting.flushInterval],
            isRecovering: control.id.followsFailure, now: SystemClock.monotonic())
        let client = try setup.clients.clientConfiguration(
            .consumer, id: "connector-consumer-\(services.job)")
        topics = setup.config[ConnectorSetting.topics].filter { !$0.isEmpty }.map { Identifier($0) }
        if topics.isEmpty {
            pattern = try PatternSubscription(
                setup.config[ConnectorSetting.topicsPattern], client: client, services)
            // A deleted topic stays subscribed until the next topic listing. Do not let the consumer recreate the
            // topic.
            settings.allowsAutoTopicCreation = false
        } else if services.job.task == 0 {
            emptyTopicCheck = EmptyTopicCheck(topics, client: client, services)
        }
        consumer = TaskConsumer(client, settings, runtime: worker.nextRuntime())
        do {
            gaps = try services.makeGapMonitor(
                of: consumer, failsTask: !setup.clients.hasExplicitOffsetReset)
        } catch {
            consumer.close(within: .zero)
            throw error
        }
    }

    func run(_ type: any SinkConnector.Type, _ config: Config) throws(ConnectError) {
        defer { consumer.close(within: .seconds(1)) }
        let task = try type.makeTask(config: config, context: self)
        defer { task.stop() }
        if pattern == nil { try consumer.subscribe(.topics(topics)) }
        while true {
            let step = stateMachine.nextStep(control.stopSignals, now: SystemClock.monotonic())
            if case .finish(let failure) = step { if let failure { throw failure } else { return } }
            var failure: ConnectError?
            do { try perform(step, task) } catch { failure = error }
            stateMachine.stepEnded(failure, now: SystemClock.monotonic())
        }
    }

    private func perform(_ step: SinkTaskStateMachine.Step, _ task: any SinkTask)
        throws(ConnectError)
    {
        switch step {
        case .beginIteration:
            if let topics = try pattern?.changedTopics(services) {
                try consumer.subscribe(.topics(topics))
            }
            try emptyTopicCheck?.runIfDue()
            try gaps.runDueWork()
            try refreshCuts()
            stateMachine.iterationBegan(
                isPaused: control.confirmPauseState(),
                isCommitRequested: exchange(&services.isCommitRequested, with: false),
                now: SystemClock.monotonic())
            if !stateMachine.isRecovering { control.confirmProgress() }
            services.set(.partitions, to: assignment.count)
            services.set(.uncommitted, to: Int(stateMachine.uncommittedCount))
            try refreshTablesIfDue()
        case .poll(let timeout, let takesRecords):
            try pollConsumer(
                for: cuts?.pollTimeout(atMost: timeout) ?? timeout, takesRecords: takesRecords)
        case .open(let partitions):
            try gaps.openForSink(partitions, services)
            try task.open(partitions)
        case .close(let partitions):
            for partition in partitions { topicIDs[TopicPartition(partition)] = nil }
            gaps.close(
                partitions.map(TopicPartition.init),
                storesCheckpoints: !control.stopSignals.isAbandoned)
            cuts?.resume(partitions)
            try task.close(partitions)
        case .finishRebalance: consumer.finishRebalance()
        case .seek(let offsets):
            consumer.seek(
                to: Dictionary(
                    uniqueKeysWithValues: offsets.map { (TopicPartition($0), Offset($1)) }))
            cuts?.resume(Array(offsets.keys))
        case .setPaused(let partitions, let isPaused):
            consumer.setPaused(partitions.map(TopicPartition.init), isPaused)
        case .convert(let records): stateMachine.recordsConverted(try convertRecords(records))
        case .put(let records): try putRecords(records, task)
        case .preCommit(let current):
            commitStart = SystemClock.monotonic()
            do { stateMachine.preCommitReturned(try task.preCommit(current)) } catch {
                services.incrementCounter(.commitFailures)
                throw error
            }
        case .flushDeadLetters: try flushDeadLetters()
        case .commit(let offsets, let waitsForResponse):
            commitOffsets(offsets, waitsForResponse: waitsForResponse)
            for (partition, offset) in offsets {
                gaps.delivered(upTo: offset, in: TopicPartition(partition))
            }
        case .sleep(let delay): control.interruption.sleepUnlessInterrupted(for: delay)
        case .warn(let event, let error): services.warn(event, error)
        case .finish: break
        }
    }

    // MARK: The task's context

    var assignment: [SinkPartition] { stateMachine.assignment }
    var errantRecordReporter: (any ErrantRecordReporter)? { errors.hasReporter ? self : nil }

    func endOffset(of partition: SinkPartition) throws(ConnectError) -> Int64 {
        // Use the consumer's credentials, which may describe the topic. The admin client may have no credentials.
        let client = try services.setup.clients.clientConfiguration(
            .consumer, id: "connector-consumer-\(services.job)")
        let admin = BlockingAdmin(
            client: client, runtime: services.worker.nextRuntime(),
            interruption: control.interruption)
        return try admin.perform("read the end offset of \(partition)") {
            let results = try await $0.listOffsets([(TopicPartition(partition), .latest)])
            guard let end = try results.first?.result.get() else {
                throw ClientError.rejected(.unknownTopicOrPartition, message: nil)
            }
            return end.offset.rawValue
        }
    }

    func subscribedTopics() throws(ConnectError) -> [String] {
        try SinkTopicLookup(services).subscribedTopics()
    }

    func partitionStates(of topics: [String]) throws(ConnectError) -> [SinkPartition:
        SinkPartitionState]
    {
        try SinkTopicLookup(services).partitionStates(of: topics)
    }

    func lookUpRecords(_ records: [SinkPartition: RecordIdentity]) throws(ConnectError)
        -> [SinkPartition: RecordLookupResult]
    {
        try SinkTopicLookup(services).lookUpRecords(records)
    }

    func flushDeadLetters() throws(ConnectError) {
        guard try !errors.flush(within: commitTimeout) else { return }
        services.incrementCounter(.commitFailures)
        throw ConnectError(.retriable, "The dead-letter topic is unavailable.")
    }

    func reportTables(_ tables: [SinkTableStatus]) {
        var masked = tables
        for index in masked.indices {
            guard let cause = masked[index].commitFailure?.cause else { continue }
            masked[index].commitFailure?.cause = cause.masking(services.secrets)
        }
        if tableReport.update(masked) { services.publish(sinkTables: tableReport) }
    }

    func readUpToCuts() -> (any CutReader)? {
        guard services.setup.settings.values["consumer.override.bootstrap.servers"] == nil else {
            return nil
        }
        cuts = CutFollower(consumer, herder: control.herder, services) { [unowned self] in
            stateMachine
        }
        return cuts
    }

    private func refreshCuts() throws(ConnectError) {
        guard let cuts, try cuts.refreshIfDue() else { return }
        try cuts.findSubscribedTopics { name, hasRecords throws(ConnectError) in
            guard try pattern?.matches(name) ?? topics.contains(Identifier(name)) else {
                return false
            }
            if hasRecords { pattern?.searchSoon(for: name) }
            return true
        }
        let sources = cuts.connectors
        guard exchange(&tableReport.cutSources, with: sources) != sources else { return }
        services.publish(sinkTables: tableReport)
    }

    private func refreshTablesIfDue() throws(ConnectError) {
        guard tableReport.startRefreshIfDue(now: SystemClock.monotonic()) else { return }
        let lags = try consumer.lags(of: assignment.map(TopicPartition.init))
        let pending = stateMachine.pendingRecordCounts
        tableReport.unreadOffsets = Dictionary(
            uniqueKeysWithValues: lags.map { (SinkPartition($0), $1 &+ pending[$0, default: 0]) })
        services.publish(sinkTables: tableReport)
    }

    func seek(to offsets: [SinkPartition: Int64]) {
        stateMachine.requestedSeeks.merge(offsets) { $1 }
    }
    func pause(_ partitions: [SinkPartition]) {
        stateMachine.requestedPauses.append((partitions, true))
    }
    func resume(_ partitions: [SinkPartition]) {
        stateMachine.requestedPauses.append((partitions, false))
    }
    func setRetryBackoff(_ delay: Duration) { stateMachine.requestedBackoff = delay }

    func report(_ record: SinkRecord, error: ConnectError) throws(ConnectError) {
        let failure = RecordFailure(
            stage: .put, className: services.setup.plugin.descriptor.className, error: error)
        try errors.report(failure, of: .sink(consumedRecord(of: record)))
    }

    /// Returns the original Kafka record. A record that is no longer in the current batch is serialized again.
    private func consumedRecord(of record: SinkRecord) throws(ConnectError) -> ConsumerRecord {
        let (partition, offset) = (TopicPartition(record.origin), Offset(record.offset))
        if let found = stateMachine.batch.first(where: {
            $0.offset == offset && $0.partition == partition
        }) {
            return found
        }
        do {
            let encoded = try pipeline.encode(record.record)
            return ConsumerRecord(
                partition: partition, offset: offset, timestamp: encoded.timestamp ?? .none,
                timestampType: .createTime,
                leaderEpoch: .none, key: encoded.key, value: encoded.value, headers: encoded.headers
            )
        } catch {
            throw error.error
        }
    }

    // MARK: The consumer

    private func pollConsumer(for timeout: Duration, takesRecords: Bool) throws(ConnectError) {
        let event = try consumer.poll(
            for: timeout, takesRecords: takesRecords, control.interruption, onNotice: handleNotice)
        switch event {
        case .chunks(let chunks): for chunk in chunks { try acceptChunk(chunk) }
        case .rebalance(let event): stateMachine.rebalanceOccurred(event)
        case .failed(let error):
            guard error.isRetriable else { throw .failed("consume from Kafka", error) }
            services.warn("fetchFailed", error)
        }
    }

    private func acceptChunk(_ chunk: FetchedChunk) throws(ConnectError) {
        let (partition, first) = (SinkPartition(chunk.partition), chunk.firstOffset.rawValue)
        var records: [ConsumerRecord] = []
        do { try chunk.forEachRecord { records.append($0) } } catch {
            throw .failed("consume from Kafka", error)
        }
        try gaps.fetched(chunk, lastRecord: records.last?.offset)
        try gaps.checkHead(of: chunk.partition) { () throws(ConnectError) in
            try headCheck.needsRecords(before: records)
        }
        topicIDs[chunk.partition] = chunk.topicID
        try cuts?.withholdRecordsAfterCut(&records, of: partition)
        stateMachine.recordsFetched(records, of: partition, from: first)
        emptyTopicCheck?.recordsFetched(from: chunk.partition.topic)
        if knownTopics.insert(chunk.partition.topic).inserted,
            services.worker.config[WorkerSetting.tracksTopics]
        {
            control.trackTopic(partition.topic)
        }
    }

    private func handleNotice(_ notice: ConsumerNotice) {
        gaps.noticeReceived(notice)
        guard case .topicRecreated(let partition, _, _) = notice else { return }
        // Discard the positions in the deleted topic, so that they are not committed for the recreated topic.
        stateMachine.forgetPositions(of: [SinkPartition(partition)])
    }

    private func commitOffsets(_ offsets: SinkTaskStateMachine.Offsets, waitsForResponse: Bool) {
        let committed = offsets.map { (TopicPartition($0), CommittedOffset(Offset($1))) }
        let done = Promise<Bool>()
        consumer.commit(Dictionary(uniqueKeysWithValues: committed), within: commitTimeout) {
            [worker = services.worker, job = services.job, secrets = services.secrets, commitStart]
            error in
            worker.metrics.add(1, to: error == nil ? .commits : .commitFailures, of: job)
            worker.metrics.record(
                (SystemClock.monotonic() - commitStart) / .milliseconds(1), in: .commitTime, of: job
            )
            if let error {
                worker.log.write(
                    .warn, "offsetCommitFailed", peer: job.description,
                    ["cause": "\(error)".masking(secrets)])
            }
            done.resolve(true)
        }
        if waitsForResponse { _ = done.wait(for: commitTimeout) }
    }

    // MARK: Records

    private func convertRecords(_ records: [ConsumerRecord]) throws(ConnectError) -> [SinkRecord] {
        services.incrementCounter(.read, records.count)
        var converted: [SinkRecord] = []
        converted.reserveCapacity(records.count)
        let isStopping: @Sendable () -> Bool = { [control] in control.interruption.isRequested }
        var latest: (partition: TopicPartition, topicID: TopicID)?
        try pipeline.decoding(isCancelled: isStopping) { () throws(ConnectError) in
            for consumed in records {
                let record = try errors.process(.sink(consumed)) { () throws(RecordFailure) in
                    try pipeline.transform(pipeline.decodeNext(consumed))
                }
                guard let record else { continue }
                if latest?.partition != consumed.partition {
                    latest = (consumed.partition, topicIDs[consumed.partition] ?? .zero)
                }
                var result = SinkRecord(
                    record, origin: SinkPartition(consumed.partition),
                    offset: consumed.offset.rawValue)
                result.fingerprint = consumed.fingerprint
                result.topicID = latest?.topicID ?? .zero
                converted.append(result)
            }
        }
        return converted
    }

    private func putRecords(_ records: [SinkRecord], _ task: any SinkTask) throws(ConnectError) {
        let start = services.uptime
        do { try task.put(records) } catch {
            if error.isRetriable { services.countRetry(after: error) }
            throw error
        }
        services.reportRetryCause(nil)
        services.incrementCounter(.sent, records.count)
        guard !records.isEmpty else { return }
        services.record(.putTime, since: start)
        services.record(.batchSize, records.count)
    }
}
