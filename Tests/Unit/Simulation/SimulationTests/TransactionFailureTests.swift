import InvariantChecking
import Model
import SimulatedIO
import Testing

@testable import Simulation

@Suite("Transactions under failures")
struct TransactionFailureTests {
    /// Starts a cluster and `count` transactional producers.
    private func begin(
        _ seed: UInt64, _ count: Int, _ shape: ClusterSpec = .combined(3), settings: [String] = []
    ) -> (SimulatedCluster, TransactionHistory, [SimulatedTransactionalProducer]) {
        var plan = shape
        plan.settings = ["transaction.state.log.num.partitions=3"] + settings
        let cluster = SimulatedCluster(seed: seed, plan)
        let workload = Workload(on: cluster, topic: "orders", partitionCount: 3)
        let history = TransactionHistory { [checker = cluster.checker] in checker.report($0, $1) }
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(10)))
        #expect(workload.createTopic())
        let producers = (0..<count).map { number in
            SimulatedTransactionalProducer(
                on: cluster.makeClient(), id: "t\(number)", incarnation: 1, workload,
                usesTransactionV2: number % 2 == 0, history: history, timeline: cluster.timeline)
        }
        for producer in producers { producer.start() }
        return (cluster, history, producers)
    }

    /// Each node's request memory fills up with produce requests that wait for coordinators on other nodes.
    @Test func `transactions keep committing with a very small request memory pool`() {
        let memory = ["socket.request.max.bytes=2000", "queued.max.request.bytes=2000"]
        let (cluster, history, producers) = begin(254, 100, settings: memory)
        defer { extendLifetime(producers) }
        #expect(cluster.time.advance(atMost: .seconds(5)) { history.commitCount > 100 })
        cluster.expectNoViolation()
    }

    @Test func `transactions keep committing while all controllers are down`() {
        let (cluster, history, producers) = begin(255, 6, .separate(controllers: 1, brokers: 3))
        defer { extendLifetime(producers) }
        #expect(cluster.time.advance(atMost: .seconds(10)) { history.commitCount > 30 })
        cluster[1].kill()
        cluster.time.advance(.seconds(2))
        let before = history.commitCount
        cluster.time.advance(.seconds(5))
        #expect(history.commitCount > before + 50)
        cluster.expectNoViolation()
    }

    /// The paused broker's kernel keeps its connections open, so clients get neither a response nor a disconnect.
    @Test(arguments: 251...253)
    func `transactions complete within a bounded time while a broker is paused`(seed: UInt64) throws
    {
        let (cluster, history, producers) = begin(seed, 6)
        #expect(cluster.time.advance(atMost: .seconds(10)) { history.commitCount > 30 })
        try #require(cluster.nodes.first { !$0.isController }).pause()
        for producer in producers { producer.finish() }
        // A producer may need three attempts, each with a 3 s timeout, before it switches to another broker.
        #expect(cluster.time.advance(atMost: .seconds(20)) { producers.allSatisfy(\.isDone) })
        cluster.healAllFaults()
        cluster.expectNoViolation()
    }
}
