import ClientRuntime
import ConnectAPI
import ConnectCore
import Model
import Records
import Testing

/// A scripted run of a sink task with a batch size of 2, and the steps that the state machine must take.
///
/// The consumer assigns one partition, and then returns the events of `polls`. The herder then requests a stop.
private struct SinkScript: Sendable, CustomTestStringConvertible {
    enum Poll {
        case records(Range<Int64>)
        case assigned, revoked, lost
        /// A poll without records, after which the task requests a commit.
        case commitRequest
    }

    let testDescription: String
    var polls: [Poll] = [.records(10..<12)]
    /// The errors that successive attempts of each step return, by step name. A nil element is a successful attempt.
    var errors: [String: [ConnectError.Kind?]] = [:]
    /// The offset that `preCommit` returns, or nil for the current offset.
    var safeOffset: Int64?
    var areRecordsSkipped = false
    /// A request, such as a seek, that the task makes during the first step with the given name.
    var request: (step: String, make: @Sendable (inout SinkTaskStateMachine) -> Void)?
    var isPaused = false
    /// The stop signals that take effect after the first poll that returns records.
    var signals = TaskStopSignals()
    /// The expected steps after the first `open`. Iterations, polls, conversions and empty `put` calls are omitted.
    let expected: String

    static let partition = SinkPartition(topic: "t", partition: 0)

    func transcript() -> String {
        var machine = SinkTaskStateMachine(batchSize: 2, commitInterval: .seconds(60), now: .zero)
        var (script, current, now) = (self, TaskStopSignals(), Instant.zero)
        script.polls.insert(.assigned, at: 0)
        var (steps, isCommitRequested) = ([String](), false)
        for _ in 0..<200 {
            let step = machine.nextStep(current, now: now)
            let name = String("\(step)".prefix { $0 != "(" })
            if let argument = Self.argument(of: step) { steps.append(name + argument) }
            if case .finish = step { break }
            if script.request?.step == name { script.request.take()?.make(&machine) }
            if script.errors[name]?.isEmpty == false, let kind = script.errors[name]?.removeFirst()
            {
                machine.stepEnded(ConnectError(kind, ""), now: now)
                continue
            }
            switch step {
            case .beginIteration:
                machine.iterationBegan(
                    isPaused: isPaused,
                    isCommitRequested: exchange(&isCommitRequested, with: false), now: now)
            case .poll(let timeout, let takesRecords) where !takesRecords && !isPaused:
                steps.append("backoff(\(timeout.inMilliseconds))")
                now = now + timeout
            case .poll where script.polls.isEmpty: current.isStopRequested = true
            case .poll:
                let poll = script.polls.removeFirst()
                Self.deliver(poll, to: &machine)
                if case .records = poll { current = signals }
                if case .commitRequest = poll { isCommitRequested = true }
            case .convert(let records):
                let record = ConnectRecord(topic: "t", value: .null)
                machine.recordsConverted(
                    areRecordsSkipped
                        ? []
                        : records.map {
                            SinkRecord(record, origin: Self.partition, offset: $0.offset.rawValue)
                        })
            case .preCommit(let offsets):
                machine.preCommitReturned(offsets.mapValues { safeOffset ?? $0 })
            case .sleep: current.isStopRequested = true
            default: break
            }
            machine.stepEnded(nil, now: now)
        }
        return steps.dropFirst().joined(separator: " ")
    }

    static func deliver(_ poll: Poll, to machine: inout SinkTaskStateMachine) {
        let consumed = TopicPartition(partition)
        switch poll {
        case .assigned: machine.rebalanceOccurred(.assigned([consumed]))
        case .revoked: machine.rebalanceOccurred(.revoked([consumed]))
        case .lost: machine.rebalanceOccurred(.lost([consumed]))
        case .commitRequest: break
        case .records(let offsets):
            let records = offsets.map {
                ConsumerRecord(
                    partition: consumed, offset: Offset($0), timestamp: .none,
                    timestampType: .createTime,
                    leaderEpoch: .none, key: nil, value: nil, headers: [])
            }
            machine.recordsFetched(records, of: partition, from: offsets.lowerBound)
        }
    }

    /// Returns the text after a step's name, or nil if the transcript omits the step.
    private static func argument(of step: SinkTaskStateMachine.Step) -> String? {
        switch step {
        case .beginIteration, .poll, .convert, .put([]): nil
        case .put(let records): "(\(records.map { "\($0.offset)" }.joined(separator: ",")))"
        case .seek(let offsets), .preCommit(let offsets), .commit(let offsets, true):
            "(\(offsets[partition] ?? -1))"
        case .commit(let offsets, false): "Async(\(offsets[partition] ?? -1))"
        case .warn(let event, _): "(\(event))"
        case .finish(let error?): "(\(error.kind))"
        default: ""
        }
    }
}

private let finalCommit = "preCommit(12) flushDeadLetters commit(12) close"

private let recordScripts = [
    SinkScript(
        testDescription:
            "records are put in batches, and their offset is committed before the task is closed",
        polls: [.records(9..<12)],
        expected: "finishRebalance put(9,10) put(11) \(finalCommit) finish"),
    SinkScript(
        testDescription: "a retriable put error repeats the same records with exponential backoff",
        errors: ["put": [.retriable, .retriable]],
        expected:
            "finishRebalance put(10,11) warn(putFailed) backoff(300) put(10,11) warn(putFailed) backoff(500) "
            + "backoff(100) put(10,11) \(finalCommit) finish"),
    SinkScript(
        testDescription: "a backoff that the sink task requests replaces the default retry delay",
        errors: ["put": [.retriable]],
        request: ("put", { $0.requestedBackoff = .milliseconds(7) }),
        expected:
            "finishRebalance put(10,11) warn(putFailed) backoff(7) put(10,11) \(finalCommit) finish"
    ),
    SinkScript(
        testDescription: "the final commit excludes the records of a failed put",
        polls: [.records(10..<14)],
        errors: ["put": [nil, .failed]],
        expected: "finishRebalance put(10,11) put(12,13) \(finalCommit) finish(failed)"),
    SinkScript(
        testDescription:
            "the offset of skipped records is committed after the dead-letter topic has them",
        areRecordsSkipped: true, expected: "finishRebalance \(finalCommit) finish"),
    SinkScript(
        testDescription: "a paused task receives no records", isPaused: true,
        expected: "finishRebalance preCommit(10) flushDeadLetters commit(10) close finish"),
    SinkScript(
        testDescription: "a task receives no records after the worker's session has expired",
        signals: TaskStopSignals(hasSessionExpired: true),
        expected: "finishRebalance sleep preCommit(10) flushDeadLetters commit(10) close finish"),
    SinkScript(
        testDescription:
            "a seek that the task requests in open() precedes the end of the rebalance",
        request: ("open", { $0.requestedSeeks = [SinkScript.partition: 10] }),
        expected: "seek(10) finishRebalance put(10,11) \(finalCommit) finish"),
    SinkScript(
        testDescription: "a seek in put() discards the records that were fetched before the seek",
        polls: [.records(10..<16), .records(10..<12)],
        request: ("put", { $0.requestedSeeks = [SinkScript.partition: 10] }),
        expected: "finishRebalance put(10,11) seek(10) put(10,11) \(finalCommit) finish"),
    SinkScript(
        testDescription: "a seek in a put() that is retried discards the records of that put()",
        polls: [.records(10..<14), .records(11..<12)], errors: ["put": [.retriable]],
        request: ("put", { $0.requestedSeeks = [SinkScript.partition: 11] }),
        expected:
            "finishRebalance put(10,11) warn(putFailed) seek(11) backoff(300) put(11) \(finalCommit) finish"
    ),
    SinkScript(
        testDescription: "a seek in preCommit() follows the commit of the returned offsets",
        polls: [.records(10..<12), .commitRequest, .records(11..<12)], safeOffset: 11,
        request: ("preCommit", { $0.requestedSeeks = [SinkScript.partition: 11] }),
        expected:
            "finishRebalance put(10,11) preCommit(12) flushDeadLetters commitAsync(11) seek(11) put(11) "
            + "preCommit(12) flushDeadLetters commit(11) close finish"),
    SinkScript(
        testDescription: "a seek in the last put() of a task precedes the final commit",
        errors: ["put": [.failed]],
        request: ("put", { $0.requestedSeeks = [SinkScript.partition: 8] }),
        expected:
            "finishRebalance put(10,11) seek(8) preCommit(8) flushDeadLetters commit(8) close finish(failed)"
    ),
    SinkScript(
        testDescription:
            "pausing a partition rewinds it over the records that the task has not received",
        polls: [.records(10..<14)],
        request: ("put", { $0.requestedPauses = [([SinkScript.partition], true)] }),
        expected: "finishRebalance put(10,11) setPaused seek(12) \(finalCommit) finish"),
]

private let commitScripts = [
    SinkScript(
        testDescription: "only the offset that preCommit returns is committed", safeOffset: 11,
        expected:
            "finishRebalance put(10,11) preCommit(12) flushDeadLetters commit(11) close finish"),
    SinkScript(
        testDescription: "an offset beyond the consumed records is not committed", safeOffset: 13,
        expected: "finishRebalance put(10,11) preCommit(12) flushDeadLetters close finish"),
    SinkScript(
        testDescription: "a retriable preCommit error rewinds the consumer to the last safe offset",
        polls: [
            .records(8..<10), .commitRequest, .records(10..<12), .commitRequest, .records(10..<12),
        ],
        errors: ["preCommit": [nil, .retriable]],
        expected:
            "finishRebalance put(8,9) preCommit(10) flushDeadLetters commitAsync(10) put(10,11) preCommit(12) "
            + "warn(preCommitFailed) seek(10) put(10,11) \(finalCommit) finish"),
    SinkScript(
        testDescription: "no offset is committed while the dead-letter topic is unavailable",
        errors: ["flushDeadLetters": [.retriable]],
        expected:
            "finishRebalance put(10,11) preCommit(12) flushDeadLetters warn(offsetCommitFailed) close finish"
    ),
    SinkScript(
        testDescription: "no offset is committed after the dead-letter topic has rejected a record",
        polls: [.records(10..<12), .commitRequest], errors: ["flushDeadLetters": [.fatal, .fatal]],
        expected:
            "finishRebalance put(10,11) preCommit(12) flushDeadLetters preCommit(12) flushDeadLetters "
            + "warn(finalCommitFailed) close finish(fatal)"),
    SinkScript(
        testDescription: "an abandoned task commits no offsets",
        signals: TaskStopSignals(isAbandoned: true),
        expected: "finishRebalance put(10,11) close finish"),
    SinkScript(
        testDescription:
            "a revoked partition is committed and closed before the rebalance continues",
        polls: [.records(10..<12), .revoked],
        expected: "finishRebalance put(10,11) \(finalCommit) finishRebalance finish"),
    SinkScript(
        testDescription: "a lost partition is closed without a commit",
        polls: [.records(10..<12), .lost],
        expected: "finishRebalance put(10,11) close finish"),
    SinkScript(
        testDescription: "a revoked partition is closed even if its commit fails the task",
        polls: [.records(10..<12), .revoked], errors: ["preCommit": [.failed]],
        expected: "finishRebalance put(10,11) preCommit(12) close finish(failed)"),
]

@Suite("Decisions of a sink task")
struct SinkTaskStateMachineTests {
    @Test(arguments: recordScripts + commitScripts)
    fileprivate func
        `a sink task commits only the offsets of processed records during errors and rebalances`(
            script: SinkScript
        )
    {
        #expect(script.transcript() == script.expected)
    }

    @Test func `a record error is skipped only if it is permanent and errors.tolerance is all`() {
        let kinds: [ConnectError.Kind] = [
            .data, .config, .failed, .retriable, .fatal, .interrupted,
        ]
        let skipped = [true, false].map { toleratesAll in
            let policy = RecordErrorPolicy(
                toleratesAll: toleratesAll, retryTimeout: .zero, backoffMax: .seconds(1))
            return kinds.filter {
                policy.decide(ConnectError($0, ""), retries: 0, elapsed: .zero) == .skip
            }
        }
        #expect(skipped == [[.data, .config, .failed], []])
    }
}

@Suite("The recovery of a sink task")
struct SinkRecoveryTests {
    @Test(arguments: [Int64(10), 11])
    func
        `a restarted sink task commits early, and has recovered only if preCommit advances an offset`(
            safeOffset: Int64
        )
    {
        var machine = SinkTaskStateMachine(
            batchSize: 2, commitInterval: .seconds(60), isRecovering: true, now: .zero)
        var polls: [SinkScript.Poll] = [.assigned, .records(10..<12)]
        var (now, preCommits) = (Instant.zero, 0)
        while now < Instant.zero + .seconds(10) {
            switch machine.nextStep(TaskStopSignals(), now: now) {
            case .beginIteration:
                machine.iterationBegan(isPaused: false, isCommitRequested: false, now: now)
            case .poll(let timeout, _) where polls.isEmpty: now = now + timeout
            case .poll: SinkScript.deliver(polls.removeFirst(), to: &machine)
            case .preCommit(let offsets):
                preCommits += 1
                machine.preCommitReturned(offsets.mapValues { _ in safeOffset })
            default: break
            }
            machine.stepEnded(nil, now: now)
        }
        #expect(machine.isRecovering == (safeOffset == 10))
        #expect(preCommits == (safeOffset == 10 ? 9 : 1))
    }
}
