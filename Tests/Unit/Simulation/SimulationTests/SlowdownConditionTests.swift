import InvariantChecking
import Metadata
import Model
import SimulatedIO
import TestSupport
import Testing

@testable import Simulation

@Suite("Correlated slowness")
struct SlownessTests {
    @Test(arguments: [
        SlowdownCondition.disks(sync: .milliseconds(400)), .disks(sync: .seconds(3)),
        .links(roundTrip: .seconds(2)), .nameServer(lookup: .seconds(5)),
        .stalledDisks(.seconds(8)),
    ])
    func `the cluster stays available and fails over while all nodes are slow`(
        slowness: SlowdownCondition
    ) {
        let run = SlowClusterScenario(seed: 1, slowness)
        run.execute()
        run.cluster.expectNoViolation()
    }

    /// A checkpoint needs two syncs, and can follow the syncs of files and of directories in the same flusher batch.
    @Test func `several slow syncs in sequence do not count as a disk stall`() {
        var plan = ClusterSpec.separate(controllers: 1, brokers: 3)
        plan.settings = ["log.flush.offset.checkpoint.interval.ms=10000"]
        let fixture = ScenarioFixture(5, plan, interval: .milliseconds(500))
        for node in fixture.cluster.nodes where node.role.isBroker {
            node.disk.extraSyncLatency = .seconds(4)
        }
        fixture.cluster.time.advance(.seconds(40))
        #expect(fixture.cluster.timeline.last(.max) { $0.contains("flushStalled") }.isEmpty)
    }

    @Test func `brokers rejoin after a disk stall that did not affect the controller`() {
        let fixture = ScenarioFixture(1, .separate(controllers: 1, brokers: 3))
        for node in fixture.cluster.nodes where node.role.isBroker {
            node.disk.stall(for: .seconds(12))
        }
        fixture.cluster.time.advance(.seconds(12))
        #expect(fixture.acknowledgesMore(within: .seconds(5)))
        fixture.finish()
    }

    @Test func `the cluster accepts writes again after all disks were full`() {
        let fixture = ScenarioFixture(2)
        for node in fixture.cluster.nodes { node.disk.isFull = true }
        fixture.cluster.time.advance(.seconds(10))
        for node in fixture.cluster.nodes { node.disk.isFull = false }
        #expect(fixture.acknowledgesMore(within: .seconds(10)))
        fixture.finish()
    }

    /// The argument is the simulated thread to stall. Threads 1 and 5 sync the segments of the broker's two log
    /// directories, and threads 3 and 7 sync their journals.
    @Test(arguments: [1, 3, 5, 7])
    func `a stall in one of several log directories delays writes only until it is detected`(
        thread: Int
    ) {
        var plan = ClusterSpec.separate(controllers: 1, brokers: 3)
        plan.directoryCount = 2
        let fixture = ScenarioFixture(3, plan)
        fixture.cluster[2].disk.hang(thread: thread, for: .seconds(14))
        fixture.cluster.time.advance(.seconds(9))
        let before = fixture.workload.partitions.map { fixture.workload.history.end(of: $0) }
        fixture.cluster.time.advance(.seconds(2))
        for (topicPartition, end) in zip(fixture.workload.partitions, before) {
            #expect(fixture.workload.history.end(of: topicPartition) > end)
        }
        #expect(fixture.newest?.broker(BrokerID(2))?.isFenced == false)
        fixture.cluster.time.advance(.seconds(3))
        fixture.finish()
    }

    @Test func `a large metadata batch is replicated over links with low bandwidth`() {
        let cluster = SimulatedCluster(seed: 4)
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(5)))
        cluster.degradeAllLinks(.init(bytesPerSecond: 2_000))
        let workload = Workload(on: cluster, partitionCount: 100)
        #expect(workload.createTopic(within: .seconds(120)))
        let isReplicated = cluster.time.advance(atMost: .seconds(60)) {
            cluster.nodes.allSatisfy { $0.metadata?.topic(named: workload.topic) != nil }
        }
        #expect(isReplicated)
        cluster.expectNoViolation()
    }
}
