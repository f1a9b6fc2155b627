public import ConnectAPI
public import Model

/// The events at which an exactly-once source task commits its transaction (`transaction.boundary`, KIP-618).
public enum TransactionBoundary: String, CaseIterable, Sendable {
    case poll, interval, connector
}

/// The state machine of a source task's loop. It makes the decisions of Kafka's `WorkerSourceTask` and
/// `ExactlyOnceWorkerSourceTask`: when to poll, retry, commit and stop.
///
/// The driver calls `nextStep`, performs the step, and calls `stepEnded`, until the step is `finish`. An offset is
/// stored only when Kafka has all records up to that offset. With exactly-once support, offsets are written in the
/// same transaction as their records.
public struct SourceTaskStateMachine: Sendable {
    public typealias Offsets = [SourcePartition: SourceOffset]

    public enum Step: Hashable, Sendable {
        /// Requests that the leader fence the producers of the connector's earlier tasks (KIP-618).
        case fenceEarlierTasks
        case initializeProducer
        /// Fails if the config topic contains a newer configuration of the task.
        case checkTaskIsCurrent
        /// Reads the stored offsets and creates the connector's task.
        case startTask
        /// Starts an iteration of the task's loop. The driver must call `iterationBegan`.
        case beginIteration
        /// Polls the task and calls `recordsPolled`, unless the producer's buffer stays full for a second.
        case poll
        /// Calls the task's `keepAlive`, and waits for at most this long for the task to be resumed or stopped.
        case waitWhilePaused(Duration)
        case sleep(Duration)
        /// Transforms and serializes one or more records from the start of the slice, and calls `recordsConverted`.
        case convert(ArraySlice<SourceRecord>)
        /// Passes the converted records to the producer. The offsets become committable when Kafka has the records.
        case submit(Offsets)
        /// Waits until the producer can accept more records, or until a stop is requested.
        case waitForCapacity
        /// Passes the acknowledged records to the task's `commitRecord`.
        case confirmRecords(wereAborted: Bool)
        /// Calls `offsetsBecameCommittable` with the offsets whose records Kafka has acknowledged.
        case collectCommittableOffsets
        /// Writes offsets to the offset store, outside any transaction.
        case storeOffsets(Offsets)
        /// Passes durably stored offsets to the task's `commit`.
        case confirmOffsets(Offsets)
        case beginTransaction
        /// Writes the source offsets to the offsets topic as part of the open transaction.
        case submitOffsets(Offsets)
        /// Waits until Kafka has acknowledged all submitted records, or fails when the task is abandoned.
        case flush
        case commitTransaction
        case abortTransaction
        /// Waits until Kafka has acknowledged the submitted records, for at most half of the shutdown timeout.
        case flushOnShutdown
        /// Aborts the open transaction, which would block `read_committed` consumers until it timed out.
        case abortOnShutdown
        /// Logs an error that does not fail the task. The string is the name of the log event.
        case warn(String, ConnectError)
        /// Stops the task. The error is the cause, or nil if the herder requested the stop.
        case finish(ConnectError?)
    }

    /// An item in the queue of pending work. `nextStep` returns a `step` directly, and turns other items into steps.
    private enum AgendaItem {
        case step(Step)
        case send(ArraySlice<SourceRecord>)
        case commit
        case storeCommittableOffsets
        case abort
        case finish
    }

    /// The maximum number of attempts to fence earlier tasks, which can fail during a rebalance.
    private static let fencingAttemptsMax = 8

    /// The event at which the task commits a transaction, or nil if the task does not use transactions.
    public let boundary: TransactionBoundary?
    /// The time at which the latest commit began.
    public private(set) var lastCommit: Instant
    private let commitInterval: Duration
    private var agenda: [AgendaItem]
    private var currentStep = Step.beginIteration
    private var currentStepStart = Instant.zero
    private var hasStarted = false
    /// The number of consecutive failed attempts to fence earlier tasks or to poll the task.
    private var failures = 0
    /// The transaction boundaries that the task has requested during the current poll.
    private var requestedBoundaries: [(index: Int?, commits: Bool)] = []
    /// The offsets of the open transaction, or the committable offsets that are not stored yet.
    private var unstoredOffsets: Offsets = [:]
    private var isTransactionOpen = false
    private var isShuttingDown = false
    private var failure: ConnectError?

    public init(boundary: TransactionBoundary?, commitInterval: Duration, now: Instant) {
        (self.boundary, self.commitInterval, lastCommit) = (boundary, commitInterval, now)
        let fencing: [Step] = [.fenceEarlierTasks, .initializeProducer, .checkTaskIsCurrent]
        agenda = ((boundary == nil ? [] : fencing) + [.startTask]).map(AgendaItem.step)
    }

    // MARK: Results of steps

    public mutating func iterationBegan(isPaused: Bool, isCommitRequested: Bool, now: Instant) {
        let isCommitDue = isCommitRequested || now - lastCommit >= commitInterval
        if boundary == nil { agenda.append(.step(.confirmRecords(wereAborted: false))) }
        switch boundary {
        case nil: if isCommitDue { agenda.append(.commit) }
        case .interval: if isCommitDue || isPaused { agenda.append(.commit) }
        case .poll, .connector: break
        }
        let pause = min(.seconds(1), max(commitInterval, .milliseconds(10)))
        agenda.append(.step(isPaused ? .waitWhilePaused(pause) : .poll))
    }

    /// Ends the transaction after the record at `index` of the current poll, or after the whole poll if `index` is nil.
    public mutating func requestTransactionBoundary(afterRecordAt index: Int?, commits: Bool) {
        requestedBoundaries.append((index, commits))
    }

    public mutating func recordsPolled(_ records: [SourceRecord], now: Instant) {
        failures = 0
        let boundaries = exchange(&requestedBoundaries, with: []).map { index, commits in
            (end: min(max(index ?? .max, -1), records.count - 1) + 1, commits: commits)
        }
        var start = 0
        for (end, commits) in boundaries.sorted(by: { $0.end < $1.end }) {
            // As in Kafka, the offsets of aborted records are committed, so that the task does not read them again.
            agenda += [.send(records[start..<end])] + (commits ? [] : [.abort]) + [.commit]
            start = end
        }
        agenda.append(.send(records[start...]))
        if boundary == .poll { agenda.append(.commit) }
        // Sleep after an immediate empty poll, so that a task that never blocks does not spin on the CPU.
        if records.isEmpty, now - currentStepStart < .milliseconds(1) {
            agenda.append(.step(.sleep(.milliseconds(5))))
        }
    }

    /// Handles the conversion of the first `count` records of a `convert` step.
    ///
    /// - Parameter hasOutput: False if all these records were filtered out or skipped.
    public mutating func recordsConverted(count: Int, hasOutput: Bool) {
        guard case .convert(let records) = currentStep else {
            preconditionFailure("The current step must be a conversion.")
        }
        var offsets: Offsets = [:]
        for record in records.prefix(count) {
            if let offset = record.sourceOffset { offsets[record.sourcePartition] = offset }
        }
        if count < records.count {
            agenda = [.step(.waitForCapacity), .send(records.dropFirst(count))] + agenda
        }
        guard boundary != nil else { return prepend([.submit(offsets)]) }
        unstoredOffsets.merge(offsets) { $1 }
        prepend((hasOutput && !isTransactionOpen ? [.beginTransaction] : []) + [.submit([:])])
    }

    public mutating func offsetsBecameCommittable(_ offsets: Offsets) {
        unstoredOffsets.merge(offsets) { $1 }
    }

    /// Handles the end of the current step. `error` is nil if the step succeeded.
    public mutating func stepEnded(_ error: ConnectError?) {
        if let error { return stepFailed(error) }
        if currentStep == .startTask { (hasStarted, failures) = (true, 0) }
        if currentStep == .beginTransaction { isTransactionOpen = true }
        if [.commitTransaction, .abortTransaction].contains(currentStep) {
            isTransactionOpen = false
        }
        if case .storeOffsets(let offsets) = currentStep { prepend([.confirmOffsets(offsets)]) }
    }

    private mutating func stepFailed(_ error: ConnectError) {
        // Discard the requested transaction boundaries, because they refer to records of a poll that has failed.
        requestedBoundaries = []
        let isInterruption = error.kind == .interrupted
        switch currentStep {
        case .fenceEarlierTasks
        where error.kind == .failed && failures + 1 < Self.fencingAttemptsMax:
            failures += 1
            let delay = Duration.milliseconds(100).doubled(failures, upTo: .seconds(2))
            prepend([.sleep(delay), .fenceEarlierTasks])
        case .poll where error.isRetriable:
            prepend([.warn("pollFailed", error), .sleep(.taskRetryBackoff(failures: failures))])
            failures += 1
        // Only warn, because the offsets stay in `unstoredOffsets` and the next commit includes them.
        case .storeOffsets where error.isRetriable: prepend([.warn("offsetCommitFailed", error)])
        case .confirmOffsets where error.isRetriable: prepend([.warn("taskCommitFailed", error)])
        case .confirmOffsets where isInterruption: break
        case .flushOnShutdown: prepend([.warn("flushFailed", error)])
        case .abortOnShutdown: prepend([.warn("transactionAbortFailed", error)])
        case _ where isShuttingDown:
            // Only log a failed final commit, because the restarted task produces the uncommitted records again.
            agenda = (isInterruption ? [] : [.step(.warn("finalCommitFailed", error))]) + [.finish]
        case _: shutDown(error, isBetweenPolls: currentStep == .poll && isInterruption)
        }
    }

    // MARK: Decisions

    public mutating func nextStep(_ signals: TaskStopSignals, now: Instant) -> Step {
        while true {
            if agenda.isEmpty, signals.isStopRequested { shutDown(nil, isBetweenPolls: true) }
            switch agenda.isEmpty ? .step(.beginIteration) : agenda.removeFirst() {
            case .step(.commitTransaction) where signals.isAbandoned:
                if isShuttingDown { agenda = [.finish] } else { shutDown(.interrupted) }
            case .step(let step):
                if case .confirmOffsets = step { unstoredOffsets = [:] }
                (currentStep, currentStepStart) = (step, now)
                return step
            case .send(let records): scheduleSend(records, signals)
            case .commit: scheduleCommit(now: now)
            case .storeCommittableOffsets:
                guard !unstoredOffsets.isEmpty, !signals.isAbandoned else { continue }
                prepend([.storeOffsets(unstoredOffsets)])
            case .abort:
                guard isTransactionOpen else { continue }
                prepend([.flush, .abortTransaction, .confirmRecords(wereAborted: true)])
            case .finish:
                prepend((isTransactionOpen ? [.abortOnShutdown] : []) + [.finish(failure)])
            }
        }
    }

    /// Schedules the sending of records. A task that is stopping still sends all records of its last poll, because only
    /// the last record may carry the source offset.
    private mutating func scheduleSend(
        _ records: ArraySlice<SourceRecord>, _ signals: TaskStopSignals
    ) {
        guard !records.isEmpty else { return }
        guard signals.hasSessionExpired else { return prepend([.convert(records)]) }
        guard !signals.isStopRequested else { return shutDown(.interrupted) }
        agenda = [.step(.sleep(TaskStopSignals.sessionCheckInterval)), .send(records)] + agenda
    }

    private mutating func scheduleCommit(now: Instant) {
        lastCommit = now
        guard boundary != nil else {
            return agenda = [.step(.collectCommittableOffsets), .storeCommittableOffsets] + agenda
        }
        guard isTransactionOpen || !unstoredOffsets.isEmpty else { return }
        let steps: [Step] = [
            .submitOffsets(unstoredOffsets), .flush, .commitTransaction,
            .confirmRecords(wereAborted: false), .confirmOffsets(unstoredOffsets),
        ]
        prepend(isTransactionOpen ? steps : [.beginTransaction] + steps)
    }

    /// Replaces the agenda with the final commit.
    ///
    /// - Parameter isBetweenPolls: Whether all records of the last poll were submitted. Otherwise, a transaction may
    ///   contain records without their offset, and must not be committed.
    private mutating func shutDown(_ error: ConnectError?, isBetweenPolls: Bool = false) {
        (isShuttingDown, failure, agenda) = (true, error, [])
        if hasStarted, boundary == nil {
            agenda = [.step(.flushOnShutdown), .step(.confirmRecords(wereAborted: false)), .commit]
        } else if isBetweenPolls, boundary == .interval {
            agenda = [.commit]
        }
        agenda.append(.finish)
    }

    private mutating func prepend(_ steps: [Step]) { agenda = steps.map(AgendaItem.step) + agenda }
}
