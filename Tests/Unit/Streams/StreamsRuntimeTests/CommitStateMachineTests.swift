import ClientRuntime
import Model
import StreamsRuntime
import Testing

struct CommitStateMachineTests {
    private static let disconnected = ClientError.disconnected(peer: "broker", cause: "reset")

    /// Returns a commit state machine whose commit started at time zero and is waiting for the result of `step`.
    private func makeCommitInProgress(
        _ guarantee: ProcessingGuarantee, at step: CommitStateMachine.Step
    )
        -> CommitStateMachine
    {
        var options = RuntimeOptions()
        options.guarantee = guarantee
        var commit = CommitStateMachine(options: options, now: .zero)
        commit.begin(now: .zero)
        while let due = commit.takeDueStep(now: .zero), due != step {
            commit.stepSucceeded(now: .zero)
        }
        return commit
    }

    @Test
    func
        `a thread commits its stores only after its output and its input offsets are committed`()
    {
        let cases: [(ProcessingGuarantee, [CommitStateMachine.Step], Duration)] = [
            (.atLeastOnce, [.commitOffsets, .commitStores], .seconds(30)),
            (
                .exactlyOnce, [.addOffsetsToTransaction, .commitTransaction, .commitStores],
                .milliseconds(100)
            ),
        ]
        for (guarantee, expected, interval) in cases {
            var commit = makeCommitInProgress(guarantee, at: .flush)
            var steps: [CommitStateMachine.Step] = []
            let now = Instant.zero + .seconds(1)
            while commit.step != nil {
                #expect(
                    commit.takeDueStep(now: now) == nil, "A step in flight must not be sent twice.")
                commit.stepSucceeded(now: now)
                if let step = commit.takeDueStep(now: now) { steps.append(step) }
            }
            #expect(steps == expected && commit.nextCommit == now + interval)
        }
    }

    @Test
    func
        `a failed commit step is retried only for retriable offset commit errors within task.timeout.ms`()
    {
        let cases: [(CommitStateMachine.Step, ClientError, seconds: Int, isRetried: Bool)] = [
            (.commitOffsets, Self.disconnected, 299, true),
            (.commitOffsets, Self.disconnected, 300, false),
            (.commitOffsets, .rejected(.notCoordinator, message: nil), 0, true),
            (.commitOffsets, .rejected(.staleMemberEpoch, message: nil), 0, true),
            (.commitOffsets, .rejected(.unknownMemberId, message: nil), 0, false),
            (.commitOffsets, .rejected(.groupAuthorizationFailed, message: nil), 0, false),
            (.addOffsetsToTransaction, Self.disconnected, 0, false),
            (.commitTransaction, Self.disconnected, 0, false),
        ]
        for (step, error, seconds, isRetried) in cases {
            var commit = makeCommitInProgress(
                step == .commitOffsets ? .atLeastOnce : .exactlyOnce, at: step)
            let now = Instant.zero + .seconds(seconds)
            #expect(commit.stepFailed(error, now: now) == isRetried, "\(step): \(error)")
            let due = [99, 100].map { commit.takeDueStep(now: now + .milliseconds($0)) }
            #expect(due == [nil, isRetried ? step : nil])
        }
    }

    @Test
    func `a stream thread recovers only from transient client errors such as fencing and timeouts`()
    {
        let recoverable: [ClientError] = [
            Self.disconnected, .transactionAborted,
            .timedOut(operation: "", limit: .zero, cause: nil),
            .transactionFatal(cause: .rejected(.producerFenced, message: nil)),
            .transactionAbortable(cause: .rejected(.unknownMemberId, message: nil)),
        ]
        let fatal: [ClientError] = [
            .recordTooLarge(size: 2, limit: 1), .rejected(.topicAuthorizationFailed, message: nil),
            .transactionAbortable(cause: .rejected(.messageTooLarge, message: nil)),
        ]
        #expect((recoverable + fatal).filter(\.isRecoverable) == recoverable)
    }

    @Test func `the recovery backoff of a thread doubles with each failure since its last commit`()
    {
        var policy = RecoveryPolicy(timeout: .seconds(10))
        let backoffs = (0..<4).map { policy.failed(now: .zero + .seconds($0)) }
        #expect(backoffs == [0, 100, 200, 400].map { Duration.milliseconds($0) })
        var afterCommit = policy
        afterCommit.committed()
        var afterIdleTime = policy
        #expect(policy.failed(now: .zero + .seconds(10)) == nil)
        #expect(afterCommit.failed(now: .zero + .seconds(10)) == .zero)
        #expect(afterIdleTime.failed(now: .zero + .seconds(304)) == .zero)
    }
}
