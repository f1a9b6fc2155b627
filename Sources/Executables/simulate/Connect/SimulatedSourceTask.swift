internal import Bytes
internal import ClientRuntime
internal import ConnectAPI
internal import ConnectCore
internal import Model
internal import Simulation

/// The simulator's driver of a `SourceTaskStateMachine`, with a task that reads the rows of its share of the tables.
final class SimulatedSourceTask {
    private typealias Offsets = SourceTaskStateMachine.Offsets

    private let control: SimulatedTaskControl
    private let producer: LoopProducer
    private var stateMachine: SourceTaskStateMachine
    private var submitted = SubmittedBatches()
    private var unacknowledgedRows: [UInt64: SourceRow] = [:]
    private var producerFailure: ConnectError?
    /// The number of the next row in each of the task's tables.
    private var positions: [(table: Int, next: Int)] = []
    private var convertedRows: [SourceRow] = []

    private var scenario: ConnectPipelineScenario { control.scenario }
    private var worker: SimulatedConnectWorker { control.worker }

    init(_ control: SimulatedTaskControl) {
        self.control = control
        let (worker, boundary) = (control.worker, control.scenario.boundary)
        stateMachine = SourceTaskStateMachine(
            boundary: boundary, commitInterval: .milliseconds(700), now: control.now)
        var settings = ProducerConfiguration()
        settings.transactionalID = boundary.map { _ in
            worker.settings.transactionalID(of: control.id.job)
        }
        (settings.linger, settings.transactionTimeout) = (.milliseconds(50), .seconds(10))
        producer = LoopProducer(worker.settings.client, producer: settings, runtime: worker.runtime)
        producer.onDelivery = { [weak self] in self?.delivered($0) }
    }

    /// Performs the next step. Each step takes a moment, so that faults can occur between any two steps.
    func advance() {
        perform(stateMachine.nextStep(control.stopSignals, now: control.now)) { [self] error in
            stateMachine.stepEnded(error)
            control.after(.milliseconds(1), advance)
        }
    }

    private func perform(
        _ step: SourceTaskStateMachine.Step, _ done: @escaping SimulatedTaskControl.StepCompletion
    ) {
        let completion: ((any Error)?) -> Void = { done(.stepFailure($0)) }
        switch step {
        case .fenceEarlierTasks:
            return worker.herder.prepareExactlyOnceTask(control.spec, then: completion)
        case .initializeProducer: return producer.perform(.initialize, then: completion)
        case .checkTaskIsCurrent:
            return worker.herder.checkTaskIsCurrent(control.spec, then: completion)
        case .startTask:
            return worker.offsetLog.readToEnd { [self] error in
                readPositions()
                completion(error)
            }
        case .beginIteration:
            stateMachine.iterationBegan(
                isPaused: control.isPaused, isCommitRequested: false, now: control.now)
        case .poll:
            return control.after(.milliseconds(100)) { [self] in done(producerFailure ?? poll()) }
        case .waitWhilePaused(let delay), .sleep(let delay): return control.sleep(for: delay, done)
        case .convert(let records): return done(convert(records))
        case .submit(let offsets): submitConvertedRows(offsets)
        case .collectCommittableOffsets:
            stateMachine.offsetsBecameCommittable(submitted.takeCommittable())
        case .storeOffsets(let offsets):
            check(offsets)
            return worker.offsetLog.write(entries(storing: offsets), then: completion)
        case .confirmOffsets(let offsets): check(offsets)
        case .beginTransaction:
            do { try producer.beginTransaction() } catch { return completion(error) }
        case .submitOffsets(let offsets):
            let topic = SimulatedConnectWorker.offsetsTopic.name
            submit(
                entries(storing: offsets).map {
                    ProducerRecord(topic: topic, key: $0.key, value: $0.value)
                })
        case .flush, .flushOnShutdown:
            producer.flush()
            return control.wait(
                atMost: step == .flush ? .hours(1) : SimulatedConnectWorker.shutdownTimeout / 2,
                until: { [self] in
                    submitted.isEmpty || producerFailure != nil || control.stopSignals.isAbandoned
                },
                then: { [self] in done(producerFailure ?? (submitted.isEmpty ? nil : .interrupted))
                })
        case .commitTransaction: return producer.perform(.commit, then: completion)
        case .abortTransaction, .abortOnShutdown: return producer.perform(.abort, then: completion)
        case .warn(let event, let error): scenario.record("\(control.id.job) \(event): \(error)")
        case .waitForCapacity, .confirmRecords: break
        case .finish(let error):
            producer.close()
            return worker.taskEnded(control.id, error)
        }
        done(nil)
    }

    // MARK: The connector's task

    private static func partition(of table: Int) -> SourcePartition {
        ["table": .int64(Int64(table))]
    }

    private func readPositions() {
        let (stored, taskCount) = (
            worker.offsets.offsets(of: "source"),
            control.spec.taskSettings["task.count"].flatMap { Int($0) } ?? 1
        )
        positions = (0..<ConnectPipelineScenario.tableCount).filter {
            $0 % taskCount == control.id.job.task
        }
        .map { ($0, Int(stored[Self.partition(of: $0)]?["rows"]?.integer ?? 0)) }
    }

    private func poll() -> ConnectError? {
        if let error = control.injectedError(oneIn: 40) { return error }
        let definesBoundaries = stateMachine.boundary == .connector
        var records: [SourceRecord] = []
        for (index, (table, start)) in positions.enumerated() {
            let end = min(start + 20, scenario.rowCount)
            positions[index].next = end
            records += (start..<end).map { number in
                // Only the last row of a table has an offset, unless a transaction may end after any row.
                let row = SourceRow(table: table, number: number)
                return SourceRecord(
                    sourcePartition: Self.partition(of: table),
                    sourceOffset: number == end - 1 || definesBoundaries
                        ? ["rows": .int64(Int64(number + 1))] : nil,
                    record: ConnectRecord(
                        topic: "rows", value: SchemaAndValue(nil, .string(row.description))))
            }
        }
        if definesBoundaries {
            stateMachine.requestTransactionBoundary(
                afterRecordAt: scenario.cluster.randomInt(0...records.count), commits: true)
        }
        stateMachine.recordsPolled(records, now: control.now)
        return nil
    }

    /// Converts a random number of records, so that a task can fail after it has sent a part of a poll.
    private func convert(_ records: ArraySlice<SourceRecord>) -> ConnectError? {
        if let error = control.injectedError(oneIn: 60) { return error }
        let count = scenario.cluster.randomInt(1...records.count)
        convertedRows = records.prefix(count).map {
            SourceRow(key: $0.record?.value.value.string ?? "")
        }.filter { !$0.isFiltered }
        stateMachine.recordsConverted(count: count, hasOutput: !convertedRows.isEmpty)
        return nil
    }

    private func check(_ offsets: Offsets) {
        for (table, _) in positions {
            guard let rowCount = offsets[Self.partition(of: table)]?["rows"]?.integer else {
                continue
            }
            scenario.checker.sourceCommits(rowCount: Int(rowCount), of: table)
        }
    }

    // MARK: The producer

    private func entries(storing offsets: Offsets) -> [LogEntry] {
        do { return try worker.offsets.entries(storing: offsets, of: "source") } catch {
            preconditionFailure("the scenario's offsets must be valid: \(error)")
        }
    }

    private func submitConvertedRows(_ offsets: Offsets) {
        for (token, row) in zip(submitted.nextToken..., convertedRows) {
            unacknowledgedRows[token] = row
        }
        let topic = ConnectPipelineScenario.rowsTopic.name
        submit(
            convertedRows.map {
                ProducerRecord(topic: topic, key: SharedBytes(utf8: $0.description), value: .empty)
            }, offsets: offsets)
    }

    private func submit(_ records: [ProducerRecord], offsets: Offsets = [:]) {
        let tokens = submitted.nextToken...
        submitted.submit(recordCount: records.count, offsets: offsets)
        for (token, record) in zip(tokens, records) where producerFailure == nil {
            producer.send(record, token: token)
        }
    }

    private func delivered(_ report: DeliveryReport) {
        if case .failed(let error) = report.outcome {
            return producerFailure = producerFailure ?? .stepFailure(error)
        }
        submitted.acknowledge(report.tokens)
        for token in report.tokens {
            if let row = unacknowledgedRows.removeValue(forKey: token) {
                scenario.checker.kafkaAcknowledged(row)
            }
        }
    }
}
