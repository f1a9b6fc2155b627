internal import Bytes
internal import ClientRuntime
internal import ConnectAPI
internal import ConnectCore
internal import Model
internal import Simulation

/// The simulator's driver of a `SinkTaskStateMachine`, with a task that buffers rows and stores them in `preCommit`.
final class SimulatedSinkTask {
    private static let commitTimeout = Duration.seconds(1)

    private let control: SimulatedTaskControl
    private let consumer: LoopConsumer
    private var stateMachine: SinkTaskStateMachine
    private var rebalances: [RebalanceEvent] = []
    /// The records that the task has accepted but not stored.
    private var buffer: [SinkRecord] = []
    private var deadLettersInFlight = 0
    private var deadLetterFailure: ConnectError?

    private var checker: DeliveryChecker { control.scenario.checker }

    init(_ control: SimulatedTaskControl) {
        self.control = control
        stateMachine = SinkTaskStateMachine(
            batchSize: 5, commitInterval: .milliseconds(700), now: control.now)
        var (settings, group) = (ConsumerConfiguration(), GroupConfiguration(id: "connect-sink"))
        (group.sessionTimeout, group.heartbeatInterval) = (
            SimulatedConnectWorker.sessionTimeout, .milliseconds(500)
        )
        group.commitsAutomatically = false
        (settings.group, settings.offsetReset, settings.isolationLevel) = (
            group, .earliest, .readCommitted
        )
        consumer = LoopConsumer(
            control.worker.settings.client, consumer: settings, runtime: control.worker.runtime
        ) { control.scenario.record("\(control.id.job) \($0)") }
        consumer.onRebalance = { [weak self] in
            self?.rebalances.append($0)
            self?.consumer.endPoll()
        }
        consumer.setWaitsForRebalanceListener(true)
        do { try consumer.subscribe(.topics([ConnectPipelineScenario.rowsTopic.name])) } catch {
            preconditionFailure("the scenario's subscription must be valid: \(error)")
        }
    }

    /// Performs the next step. Each step takes a moment, so that faults can occur between any two steps.
    func advance() {
        perform(stateMachine.nextStep(control.stopSignals, now: control.now)) { [self] error in
            stateMachine.stepEnded(error, now: control.now)
            control.after(.milliseconds(1), advance)
        }
    }

    private func perform(
        _ step: SinkTaskStateMachine.Step, _ done: @escaping SimulatedTaskControl.StepCompletion
    ) {
        switch step {
        case .beginIteration:
            stateMachine.iterationBegan(
                isPaused: control.isPaused, isCommitRequested: false, now: control.now)
        case .poll(let timeout, let takesRecords):
            return poll(for: timeout, takesRecords: takesRecords, done)
        case .open, .setPaused: break
        case .close(let partitions): buffer.removeAll { partitions.contains($0.origin) }
        case .finishRebalance: consumer.finishRebalanceEvent()
        case .seek(let offsets):
            for (partition, offset) in offsets.sorted(by: { $0.key < $1.key }) {
                consumer.seek(TopicPartition(partition), to: .offset(Offset(offset)))
            }
        case .convert(let records): stateMachine.recordsConverted(records.compactMap(convert))
        case .put(let records):
            if let error = control.injectedError(oneIn: 40) { return done(error) }
            buffer += records
        case .preCommit(let current): return done(preCommit(current))
        case .flushDeadLetters:
            let timeout = ConnectError(.retriable, "The dead-letter topic is unavailable.")
            return control.wait(
                atMost: Self.commitTimeout, until: { [self] in deadLettersInFlight == 0 },
                then: { [self] in
                    done(deadLetterFailure ?? (deadLettersInFlight == 0 ? nil : timeout))
                })
        case .commit(let offsets, let waitsForResponse):
            var committed: [TopicPartition: CommittedOffset] = [:]
            for (partition, offset) in offsets.sorted(by: { $0.key < $1.key }) {
                checker.sinkCommits(offset, of: partition)
                committed[TopicPartition(partition)] = CommittedOffset(Offset(offset))
            }
            consumer.commit(committed, within: Self.commitTimeout) { _ in
                if waitsForResponse { done(nil) }
            }
            if waitsForResponse { return }
        case .sleep(let delay): return control.sleep(for: delay, done)
        case .warn(let event, let error):
            control.scenario.record("\(control.id.job) \(event): \(error)")
        case .finish(let error):
            consumer.setWaitsForRebalanceListener(false)
            consumer.close(within: .seconds(1)) {}
            return control.worker.taskEnded(control.id, error)
        }
        done(nil)
    }

    private func poll(
        for timeout: Duration, takesRecords: Bool,
        _ done: @escaping SimulatedTaskControl.StepCompletion
    ) {
        guard rebalances.isEmpty else {
            stateMachine.rebalanceOccurred(rebalances.removeFirst())
            return done(nil)
        }
        consumer.poll(atMost: takesRecords ? .max : 0, timeout: timeout) { [self] fetched in
            do throws(ClientError) {
                for chunk in try fetched.get() { try append(chunk) }
            } catch {
                return done(error.isRetriable ? nil : .stepFailure(error))
            }
            done(nil)
        }
    }

    private func append(_ chunk: FetchedChunk) throws(ClientError) {
        let partition = SinkPartition(chunk.partition)
        var records: [ConsumerRecord] = []
        try chunk.forEachRecord { record in
            checker.sinkFetched(
                SourceRow(key: record.key?.utf8 ?? ""), at: record.offset.rawValue, of: partition)
            records.append(record)
        }
        stateMachine.recordsFetched(records, of: partition, from: chunk.firstOffset.rawValue)
    }

    /// Returns nil for an invalid row, which is sent to the dead-letter topic instead.
    private func convert(_ consumed: ConsumerRecord) -> SinkRecord? {
        let row = SourceRow(key: consumed.key?.utf8 ?? "")
        guard row.isInvalid else {
            let record = ConnectRecord(
                topic: "rows", value: SchemaAndValue(nil, .string(row.description)))
            return SinkRecord(
                record, origin: SinkPartition(consumed.partition), offset: consumed.offset.rawValue)
        }
        deadLettersInFlight += 1
        // The delay stands for a slow dead-letter topic, and sometimes exceeds the commit timeout.
        control.after(.milliseconds(control.scenario.cluster.randomInt(0...1_200))) { [self] in
            control.worker.deadLetterLog.write([
                LogEntry(key: consumed.key ?? .empty, value: .empty)
            ]) {
                [self] error in
                deadLettersInFlight -= 1
                if error == nil {
                    checker.delivered(row)
                } else {
                    deadLetterFailure = .stepFailure(error)
                }
            }
        }
        return nil
    }

    /// Stores the buffered records. Like the S3 sink, the task sometimes keeps the newest records in its buffer.
    private func preCommit(_ current: SinkTaskStateMachine.Offsets) -> ConnectError? {
        if control.scenario.injectsError(oneIn: 15) {
            buffer = []
            return ConnectError(.retriable, "The task has lost its buffered records.")
        }
        let storedCount = control.scenario.injectsError(oneIn: 2) ? buffer.count / 2 : buffer.count
        for stored in buffer.prefix(storedCount) {
            checker.delivered(SourceRow(key: stored.record.value.value.string ?? ""))
        }
        buffer.removeFirst(storedCount)
        stateMachine.preCommitReturned(
            current.merging(buffer.map { ($0.origin, $0.offset) }, uniquingKeysWith: min))
        return nil
    }
}
