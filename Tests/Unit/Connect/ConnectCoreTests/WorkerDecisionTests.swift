import Bytes
import ConnectAPI
import ConnectCore
import Model
import Testing

@Suite("Decisions of a worker")
struct WorkerDecisionTests {
    private let template = WorkerAssignment(leader: "l", leaderURL: "u", configOffset: 0)

    /// Runs one rebalance with encoded and decoded messages, and applies the assignments to the members.
    private func rebalance(
        _ assignor: inout CooperativeAssignor, _ jobs: [Job], _ members: inout [WorkerMetadata],
        at now: Instant = .zero
    ) throws -> [WorkerAssignment] {
        let received = try members.map { try WorkerMetadata($0.bytes(for: .sessioned)) }
        let results = try assignor.assign(jobs, to: received, template: template, now: now).map {
            try WorkerAssignment($0.bytes(for: .sessioned))
        }
        let owned = Set(members.flatMap(\.jobs))
        #expect(
            owned.isDisjoint(with: results.flatMap(\.added)), "a job moved without a revocation")
        for (index, result) in results.enumerated() {
            members[index].jobs =
                members[index].jobs.filter { !result.revoked.contains($0) } + result.added
        }
        return results
    }

    @Test(arguments: UInt64(1)...40)
    func `the cooperative assignor reaches a stable, balanced assignment within three rebalances`(
        seed: UInt64
    ) throws {
        var random = PRNG(seed: seed)
        let all = (0..<6).flatMap { name in
            [Job("c\(name)")] + (0..<random.nextInt(7)).map { Job("c\(name)", task: $0) }
        }
        var members = (0...random.nextInt(5)).map { number in
            let share = random.nextInt(4)
            return WorkerMetadata(
                url: "w\(number)", configOffset: 0,
                jobs: all.filter { _ in random.nextInt(6) < share })
        }
        let jobs = all.filter { $0.connector != "c0" }
        var assignor = CooperativeAssignor(lostWorkerDelay: .zero)
        for _ in 0..<3 { _ = try rebalance(&assignor, jobs, &members) }
        #expect(members.flatMap(\.jobs).sorted() == jobs.sorted())
        for isTask in [false, true] {
            let loads = members.map { $0.jobs.count { $0.isTask == isTask } }
            #expect(loads.max()! - loads.min()! <= 1)
        }
        #expect(try rebalance(&assignor, jobs, &members).allSatisfy { $0 == template })
    }

    @Test(arguments: [true, false])
    func `the tasks of a lost worker stay unassigned until the worker returns or the delay ends`(
        returns: Bool
    ) throws {
        let jobs = (0..<4).map { Job("c", task: $0) }
        var members = ["a", "b"].map { WorkerMetadata(url: $0, configOffset: 0, jobs: []) }
        var assignor = CooperativeAssignor(lostWorkerDelay: .seconds(30))
        _ = try rebalance(&assignor, jobs, &members)
        let lost = members.removeLast().jobs
        let waiting = try rebalance(&assignor, jobs, &members)[0]
        #expect(waiting.added.isEmpty && waiting.delay == .seconds(30))
        if returns { members.append(WorkerMetadata(url: "b", configOffset: 0, jobs: [])) }
        let last = try rebalance(&assignor, jobs, &members, at: .zero + .seconds(returns ? 5 : 30))
            .last
        #expect(last?.added == lost && last?.delay == .zero)
    }

    @Test
    func `a failed connector restarts with exponential backoff until the attempt limit is reached`()
        throws
    {
        var policy = RestartPolicy()
        policy.attemptsMax = 3
        var (supervisor, config, now) = (
            ConnectorAndTaskSupervisor(policy), ClusterConfigState(), Instant.zero
        )
        config.append([.connector("c", [:])])
        var delays: [Duration] = []
        while case .start(let run, _, _)? = supervisor.reconcile(
            [Job("c")], config, mayStart: true, now: now
        ).first {
            supervisor.runEnded(
                run, ConnectorOrTaskFailure(trace: "t", isRestartable: true), now: now)
            let effects = supervisor.reconcile([Job("c")], config, mayStart: true, now: now)
            #expect(effects == (delays.isEmpty ? [.report(Job("c"), .failed, trace: "t")] : []))
            guard supervisor.nextDeadline(now: now) != .distantFuture else { break }
            delays.append(supervisor.nextDeadline(now: now) - now)
            now = supervisor.nextDeadline(now: now)
        }
        #expect(delays == [.seconds(2), .seconds(4), .seconds(8)])
        supervisor.restart(Job("c"), onlyIfFailed: true)
        #expect(supervisor.reconcile([Job("c")], config, mayStart: true, now: now).count == 2)
    }

    @Test(arguments: [true, false])
    func
        `a restarted job is reported as running only after it makes progress or outlasts the maximum backoff`(
            makesProgress: Bool
        ) throws
    {
        let (job, policy) = (Job("c"), RestartPolicy())
        var (supervisor, config, now) = (
            ConnectorAndTaskSupervisor(policy), ClusterConfigState(), Instant.zero
        )
        config.append([.connector("c", [:])])
        func reconcile() -> [ConnectorAndTaskSupervisor.Effect] {
            supervisor.reconcile([job], config, mayStart: true, now: now)
        }
        func startRun() throws -> RunID {
            let started: RunID? =
                if case .start(let run, _, _)? = reconcile().first { run } else { nil }
            let run = try #require(started)
            supervisor.stateChanged(run, isPaused: false)
            return run
        }
        let first = try startRun()
        #expect(reconcile() == [.report(job, .running, trace: nil)])
        supervisor.runEnded(
            first, ConnectorOrTaskFailure(trace: "t", isRestartable: true), now: now)
        now = supervisor.nextDeadline(now: now)
        let second = try startRun()
        supervisor.runMadeProgress(first)
        #expect(!first.followsFailure && second.followsFailure)
        #expect(reconcile() == [.report(job, .restarting, trace: "t")])
        #expect(supervisor.nextDeadline(now: now) == now + policy.backoffMax)
        if makesProgress {
            supervisor.runMadeProgress(second)
        } else {
            now = now + policy.backoffMax
        }
        #expect(reconcile() == [.report(job, .running, trace: nil)])
    }

    @Test func `a source offset is committable only after all earlier records are acknowledged`() {
        let partition: SourcePartition = ["p": .int64(0)]
        func offset(_ number: Int64) -> [SourcePartition: SourceOffset] {
            [partition: ["o": .int64(number)]]
        }
        var batches = SubmittedBatches()
        batches.submit(recordCount: 2, offsets: offset(1))
        batches.submit(recordCount: 1, offsets: offset(2))
        batches.submit(recordCount: 0, offsets: offset(3))
        batches.acknowledge([1, 2])
        #expect(batches.takeCommittable().isEmpty)
        batches.acknowledge([0])
        #expect(batches.takeCommittable() == offset(3) && batches.isEmpty)
    }

    @Test func `a record with a retriable error fails the task after the retry timeout`() {
        let policy = RecordErrorPolicy(
            toleratesAll: true, retryTimeout: .seconds(1), backoffMax: .seconds(60))
        let retriable = ConnectError(.retriable, "")
        #expect(
            policy.decide(retriable, retries: 1, elapsed: .milliseconds(300))
                == .retry(after: .milliseconds(600)))
        #expect(policy.decide(retriable, retries: 2, elapsed: .seconds(1)) == .fail)
        #expect(policy.decide(ConnectError(.data, ""), retries: 0, elapsed: .zero) == .skip)
        #expect(policy.decide(ConnectError(.fatal, ""), retries: 0, elapsed: .zero) == .fail)
    }
}
