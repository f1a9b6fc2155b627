import ConnectCore
import Model
import SimulatedIO
import Testing

@testable import Simulation

@Suite("Connect workers under failures")
struct WorkerFailureTests {
    private func startCluster(seed: UInt64, sessionTimeout: Duration) throws
        -> SimulatedConnectCluster
    {
        let cluster = SimulatedConnectCluster(seed: seed)
        cluster.sessionTimeout = sessionTimeout
        try #require(cluster.kafka.waitUntilAllServing(within: .seconds(10)))
        for _ in 0..<3 { cluster.addWorker() }
        try #require(converges(cluster, within: .seconds(30)))
        try #require(
            cluster.change([
                .connector("a", ["tasks.max": "3"]), .connector("b", ["tasks.max": "2"]),
            ]))
        try #require(converges(cluster, within: .seconds(30)))
        return cluster
    }

    /// Advances time until `condition` holds, and checks that no connector or task runs on two workers for long. A
    /// short overlap is allowed, because a disconnected worker notices its expired session after the coordinator does.
    private func advance(
        _ cluster: SimulatedConnectCluster, atMost limit: Duration, until condition: () -> Bool
    ) -> Bool {
        var stepsWithDuplicate = 0
        for _ in 0..<limit.inMilliseconds / 100 {
            cluster.kafka.time.advance(.milliseconds(100))
            let jobs = cluster.workers.flatMap { $0.runs.keys.map(\.job) }
            stepsWithDuplicate = Set(jobs).count == jobs.count ? 0 : stepsWithDuplicate + 1
            if stepsWithDuplicate == 5 {
                cluster.violations.append("a job runs twice: \(jobs.sorted())")
            }
            if condition() { return true }
        }
        return false
    }

    private func converges(_ cluster: SimulatedConnectCluster, within limit: Duration) -> Bool {
        advance(cluster, atMost: limit) { cluster.hasConverged }
    }

    @Test(arguments: [true, false])
    func `the tasks of a dead worker run elsewhere within fifteen seconds`(isLeader: Bool) throws {
        let cluster = try startCluster(seed: 1, sessionTimeout: .seconds(10))
        let index = try #require(
            cluster.workers.firstIndex { $0.herder.membership?.isLeader == isLeader })
        cluster.workers.remove(at: index).host.losePower()
        #expect(converges(cluster, within: .seconds(15)))
        #expect(cluster.violations.isEmpty)
    }

    @Test func `a new worker takes tasks over without restarting the tasks that do not move`()
        throws
    {
        let cluster = try startCluster(seed: 2, sessionTimeout: .seconds(10))
        let before = cluster.workers.flatMap(\.runs.keys).filter(\.job.isTask)
        cluster.addWorker()
        #expect(converges(cluster, within: .seconds(15)))
        #expect(
            zip(cluster.workers, 0..<3).flatMap(\.0.runs.keys).filter(before.contains).count
                == before.count - 1)
    }

    @Test(arguments: [GroupProtocol.compatible, .eager])
    func `a worker group uses an older rebalance protocol only while a member needs it`(
        older: GroupProtocol
    )
        throws
    {
        let cluster = try startCluster(seed: 3, sessionTimeout: .seconds(3))
        let tasks = { Set(cluster.workers[0].runs.keys.filter(\.job.isTask)) }
        let selected = { Set(cluster.workers.map { $0.herder.membership?.groupProtocol }) }
        cluster.addWorker(offering: older)
        #expect(converges(cluster, within: .seconds(15)) && selected() == [older])
        let before = tasks()
        try #require(cluster.change([.connector("c", ["tasks.max": "1"])]))
        #expect(converges(cluster, within: .seconds(30)))
        #expect(before.isDisjoint(with: tasks()) == (older == .eager))
        cluster.workers.removeLast().host.losePower()
        #expect(converges(cluster, within: .seconds(15)) && selected() == [.sessioned])
        #expect(cluster.violations == [])
    }

    @Test(arguments: UInt64(10)...15)
    func `workers reach a stable assignment after random faults have ended`(seed: UInt64) throws {
        let cluster = try startCluster(seed: seed, sessionTimeout: .seconds(3))
        let kafka = cluster.kafka
        for round in 0..<12 {
            injectFault(cluster, round: round)
            _ = advance(cluster, atMost: .milliseconds(kafka.randomInt(100...4_000))) { false }
            while cluster.workers.count < 2 { cluster.addWorker() }
        }
        removeFaults(cluster)
        // As in Kafka, a coordinator that has loaded the group knows only the selected protocol. It rejects a worker
        // with an older protocol until the next rebalance, which a new worker causes.
        if !converges(cluster, within: .seconds(30)), cluster.workers.contains(where: isRejected) {
            cluster.addWorker()
        }
        let commits = cluster.commitCount
        #expect(
            advance(cluster, atMost: .seconds(120)) {
                cluster.hasConverged && cluster.commitCount > commits
            })
        #expect(cluster.violations == [])
    }

    private func isRejected(_ worker: SimulatedWorker) -> Bool {
        guard let membership = worker.herder.membership else { return false }
        return membership.generation == -1 && membership.groupProtocol != .sessioned
    }

    private func injectFault(_ cluster: SimulatedConnectCluster, round: Int) {
        let kafka = cluster.kafka
        let index = kafka.randomInt(0...cluster.workers.count - 1)
        let worker = cluster.workers[index]
        switch kafka.randomInt(0...8) {
        case 0, 1: cluster.workers.remove(at: index).host.losePower()
        case 2: cluster.addWorker(offering: GroupProtocol.allCases[round % 3])
        case 3:
            worker.host.run { worker.herder.stop { worker.hasStopped = true } }
            _ = advance(cluster, atMost: .seconds(5)) { worker.hasStopped }
            cluster.workers.removeAll { $0 === worker }
            worker.host.losePower()
        case 4:
            worker.isIsolated = true
            for node in kafka.nodes {
                kafka.network.cut(from: node.host, to: worker.host.host)
                kafka.network.cut(from: worker.host.host, to: node.host)
            }
        case 5:
            removeFaults(cluster)
            kafka[kafka.randomInt(1...3)].kill()
        case 6: _ = cluster.change([.connector("b", nil)])
        default:
            let settings = ["tasks.max": "\(kafka.randomInt(1...4))", "round": "\(round)"]
            _ = cluster.change([.connector(kafka.randomInt(0...1) == 0 ? "a" : "b", settings)])
        }
    }

    private func removeFaults(_ cluster: SimulatedConnectCluster) {
        cluster.kafka.heal()
        for worker in cluster.workers { worker.isIsolated = false }
        for node in cluster.kafka.nodes where !node.isRunning { node.start() }
    }
}
