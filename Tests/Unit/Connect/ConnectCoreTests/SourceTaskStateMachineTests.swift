import ConnectAPI
import ConnectCore
import Model
import Testing

/// A scripted run of a source task, and the steps that the state machine must take.
///
/// The task has one successful poll, which returns records with the offsets 1 to 3. The herder then requests a stop.
private struct SourceScript: Sendable, CustomTestStringConvertible {
    let testDescription: String
    var boundary: TransactionBoundary?
    /// The errors that successive attempts of each step return, by step name.
    var errors: [String: [ConnectError.Kind]] = [:]
    /// The transaction boundaries that the task requests in its first poll.
    var requestedBoundaries: [(index: Int?, commits: Bool)] = []
    var recordsPerConversion = 3
    var areRecordsFiltered = false
    var isCommitRequested = false
    /// The name of the step after which the stop signals in `signals` take effect.
    var signalsAfter = "poll"
    var signals = TaskStopSignals(isStopRequested: true)
    /// The steps after the start, without `beginIteration`, `confirmRecords` and `collectCommittableOffsets`.
    let expected: String

    private static let partition: SourcePartition = ["table": .int64(0)]

    func transcript() -> String {
        var machine = SourceTaskStateMachine(
            boundary: boundary, commitInterval: .seconds(60), now: .zero)
        var (errors, requests, current) = (errors, requestedBoundaries, TaskStopSignals())
        var acknowledged: SourceTaskStateMachine.Offsets = [:]
        var (steps, hasPolled) = ([String](), false)
        for _ in 0..<100 {
            let step = machine.nextStep(current, now: .zero)
            let name = String("\(step)".prefix { $0 != "(" })
            if !["beginIteration", "confirmRecords", "collectCommittableOffsets"].contains(name) {
                steps.append(name + Self.argument(of: step))
            }
            if case .finish = step { break }
            if step == .poll {
                for (index, commits) in exchange(&requests, with: []) {
                    machine.requestTransactionBoundary(afterRecordAt: index, commits: commits)
                }
            }
            if let kind = errors[name]?.first {
                errors[name]?.removeFirst()
                machine.stepEnded(ConnectError(kind, ""))
                continue
            }
            switch step {
            case .beginIteration:
                machine.iterationBegan(
                    isPaused: false, isCommitRequested: isCommitRequested, now: .zero)
            case .poll:
                let records = (1...3).map {
                    SourceRecord(
                        sourcePartition: Self.partition, sourceOffset: ["row": .int64($0)],
                        record: nil)
                }
                machine.recordsPolled(
                    exchange(&hasPolled, with: true) ? [] : records, now: .zero + .seconds(1))
            case .convert(let records):
                machine.recordsConverted(
                    count: min(recordsPerConversion, records.count), hasOutput: !areRecordsFiltered)
            case .submit(let offsets): acknowledged = offsets
            case .collectCommittableOffsets:
                machine.offsetsBecameCommittable(exchange(&acknowledged, with: [:]))
            default: break
            }
            machine.stepEnded(nil)
            if name == signalsAfter { current = signals }
        }
        return steps.joined(separator: " ").replacing(
            "fenceEarlierTasks initializeProducer checkTaskIsCurrent", with: "fence")
    }

    private static func argument(of step: SourceTaskStateMachine.Step) -> String {
        switch step {
        case .storeOffsets(let offsets), .submitOffsets(let offsets), .confirmOffsets(let offsets):
            "(\(offsets[partition]?["row"]?.integer ?? 0))"
        case .sleep(let delay): "(\(delay.inMilliseconds))"
        case .warn(let event, _): "(\(event))"
        case .finish(let error?): "(\(error.kind))"
        default: ""
        }
    }
}

private let atLeastOnceScripts = [
    SourceScript(
        testDescription: "a stopping task sends the rest of its poll and stores the offset",
        recordsPerConversion: 2,
        expected:
            "startTask poll convert submit waitForCapacity convert submit flushOnShutdown storeOffsets(3) "
            + "confirmOffsets(3) finish"),
    SourceScript(
        testDescription: "a retriable poll error is retried with exponential backoff",
        errors: ["poll": [.retriable, .retriable]],
        expected:
            "startTask poll warn(pollFailed) sleep(300) poll warn(pollFailed) sleep(600) poll convert submit "
            + "flushOnShutdown storeOffsets(3) confirmOffsets(3) finish"),
    SourceScript(
        testDescription:
            "offsets whose write timed out are confirmed only after the next commit has stored them",
        errors: ["storeOffsets": [.retriable]], isCommitRequested: true,
        signalsAfter: "confirmOffsets",
        expected:
            "startTask poll convert submit storeOffsets(3) warn(offsetCommitFailed) poll storeOffsets(3) "
            + "confirmOffsets(3) poll flushOnShutdown finish"),
    SourceScript(
        testDescription: "the offset of a record that failed to convert is not stored",
        errors: ["convert": [.fatal]],
        expected: "startTask poll convert flushOnShutdown finish(fatal)"),
    SourceScript(
        testDescription: "acknowledged offsets are stored even if the final flush fails",
        errors: ["flushOnShutdown": [.failed]],
        expected: "startTask poll convert submit flushOnShutdown warn(flushFailed) storeOffsets(3) "
            + "confirmOffsets(3) finish"),
    SourceScript(
        testDescription: "a failed final commit is logged and does not fail the task",
        errors: ["storeOffsets": [.failed]],
        expected:
            "startTask poll convert submit flushOnShutdown storeOffsets(3) warn(finalCommitFailed) finish"
    ),
    SourceScript(
        testDescription: "an abandoned task stores no offsets",
        signals: TaskStopSignals(isStopRequested: true, isAbandoned: true),
        expected: "startTask poll convert submit flushOnShutdown finish"),
    SourceScript(
        testDescription: "a task sends no records after the worker's session has expired",
        signals: TaskStopSignals(isStopRequested: true, hasSessionExpired: true),
        expected: "startTask poll flushOnShutdown finish(interrupted)"),
    SourceScript(
        testDescription: "a task that fails to start makes no final commit",
        errors: ["startTask": [.config]],
        expected: "startTask finish(config)"),
]

private let commit = "submitOffsets(3) flush commitTransaction confirmOffsets(3)"

private let exactlyOnceScripts = [
    SourceScript(
        testDescription: "the records and the offset of a poll are committed in one transaction",
        boundary: .poll,
        expected: "fence startTask poll convert beginTransaction submit \(commit) finish"),
    SourceScript(
        testDescription: "the offset of filtered records is committed in a transaction of its own",
        boundary: .poll,
        areRecordsFiltered: true,
        expected: "fence startTask poll convert submit beginTransaction \(commit) finish"),
    SourceScript(
        testDescription: "an interval transaction is committed when the task stops between polls",
        boundary: .interval,
        expected: "fence startTask poll convert beginTransaction submit \(commit) finish"),
    SourceScript(
        testDescription:
            "an interval transaction is aborted when the task fails in the middle of a poll",
        boundary: .interval, errors: ["waitForCapacity": [.failed]], recordsPerConversion: 2,
        expected:
            "fence startTask poll convert beginTransaction submit waitForCapacity abortOnShutdown finish(failed)"
    ),
    SourceScript(
        testDescription: "offsets are not confirmed to the task if the transaction fails to commit",
        boundary: .poll,
        errors: ["commitTransaction": [.failed]],
        expected:
            "fence startTask poll convert beginTransaction submit submitOffsets(3) flush commitTransaction "
            + "abortOnShutdown finish(failed)"),
    SourceScript(
        testDescription: "an abandoned task aborts its transaction instead of committing it",
        boundary: .poll,
        signals: TaskStopSignals(isStopRequested: true, isAbandoned: true),
        expected:
            "fence startTask poll convert beginTransaction submit submitOffsets(3) flush abortOnShutdown "
            + "finish(interrupted)"),
    SourceScript(
        testDescription:
            "records after the connector's last boundary are aborted when the task stops",
        boundary: .connector, requestedBoundaries: [(0, true)],
        expected:
            "fence startTask poll convert beginTransaction submit submitOffsets(1) flush commitTransaction "
            + "confirmOffsets(1) convert beginTransaction submit abortOnShutdown finish"),
    SourceScript(
        testDescription: "the offset of records that the connector aborts is still committed",
        boundary: .connector,
        requestedBoundaries: [(nil, false)],
        expected:
            "fence startTask poll convert beginTransaction submit flush abortTransaction beginTransaction "
            + "\(commit) finish"),
    SourceScript(
        testDescription:
            "an abort that a failed poll requested does not discard the records of the next poll",
        boundary: .connector, errors: ["poll": [.retriable]], requestedBoundaries: [(nil, false)],
        expected:
            "fence startTask poll warn(pollFailed) sleep(300) poll convert beginTransaction submit "
            + "abortOnShutdown finish"),
    SourceScript(
        testDescription: "a task fails after eight failed attempts to fence its predecessors",
        boundary: .poll,
        errors: ["fenceEarlierTasks": Array(repeating: .failed, count: 8)],
        expected: [200, 400, 800, 1600, 2000, 2000, 2000].map { "fenceEarlierTasks sleep(\($0)) " }
            .joined()
            + "fenceEarlierTasks finish(failed)"),
    SourceScript(
        testDescription: "a task with an outdated configuration does not start", boundary: .poll,
        errors: ["checkTaskIsCurrent": [.failed]], expected: "fence finish(failed)"),
]

@Suite("Decisions of a source task")
struct SourceTaskStateMachineTests {
    @Test(arguments: atLeastOnceScripts + exactlyOnceScripts)
    fileprivate func
        `a source task stores an offset only after its records are written, filtered or aborted`(
            script: SourceScript
        )
    {
        #expect(script.transcript() == script.expected)
    }

    @Test(arguments: [TransactionBoundary?.none, .poll, .interval, .connector])
    func `a paused source task does no work except to commit an interval transaction`(
        boundary: TransactionBoundary?
    ) {
        var machine = SourceTaskStateMachine(
            boundary: boundary, commitInterval: .seconds(60), now: .zero)
        var steps: [SourceTaskStateMachine.Step] = []
        while steps.last != .waitWhilePaused(.seconds(1)), steps.count < 30 {
            steps.append(machine.nextStep(TaskStopSignals(), now: .zero))
            if steps.last == .beginIteration {
                machine.offsetsBecameCommittable([["table": .int64(0)]: ["row": .int64(1)]])
                machine.iterationBegan(isPaused: true, isCommitRequested: false, now: .zero)
            }
            machine.stepEnded(nil)
        }
        #expect(
            !steps.contains(.poll) && steps.contains(.commitTransaction) == (boundary == .interval))
    }
}
