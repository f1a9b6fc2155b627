import InvariantChecking
import Model
import SimulatedIO
import Simulation
import Testing

@Suite("Simulated cluster startup")
struct ClusterStartupTests {
    @Test func `three nodes start, elect a controller and serve clients`() {
        let cluster = SimulatedCluster(seed: 1)
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(2)))
        #expect(cluster.controller != nil)
        cluster.expectNoViolation()
    }

    @Test func `a single-node cluster serves clients within 25 milliseconds`() {
        let cluster = SimulatedCluster(seed: 2, nodeCount: 1)
        cluster.start()
        // The limit is half of the former backoff between two registration attempts.
        #expect(cluster.waitUntilAllServing(within: .milliseconds(25)))
    }

    /// A follower may learn of a new topic before the leader does and fetch too early. The failed fetch must delay
    /// replication by only a few milliseconds.
    @Test(arguments: 21...32)
    func `a new topic acknowledges its first records within 35 milliseconds`(seed: UInt64) {
        let cluster = SimulatedCluster(seed: seed)
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(2)))
        // Create another topic first, because running fetchers can get ahead of the metadata propagation.
        #expect(Workload(on: cluster, topic: "before", partitionCount: 12).createTopic())
        cluster.time.advance(.seconds(1))
        let workload = Workload(on: cluster)
        #expect(workload.createTopic())
        workload.start(1)
        let isTaken = cluster.time.advance(atMost: .milliseconds(35)) {
            workload.history.acknowledgedCount > 2
        }
        #expect(isTaken)
    }

    @Test(arguments: 1...3)
    func `a topic created through any node returns the records produced to it`(node: Int) {
        let cluster = SimulatedCluster(seed: UInt64(10 + node))
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(2)))
        let workload = Workload(on: cluster)
        #expect(workload.createTopic(through: BrokerID(Int32(node))))
        workload.start(2)
        cluster.time.advance(.seconds(2))
        #expect(workload.stop())
        #expect(workload.history.acknowledgedCount > 500)
        #expect(workload.history.failedCount == 0)
        workload.check()
        cluster.expectNoViolation()
    }
}
