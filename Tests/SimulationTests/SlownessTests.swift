import Metadata
import Model
import TestSupport
import Testing

@testable import Simulation

@Suite("Correlated slowness")
struct SlownessTests {
    @Test(arguments: [
        Slowness.disks(sync: .milliseconds(400)), .disks(sync: .seconds(3)),
        .links(roundTrip: .seconds(2)), .nameServer(lookup: .seconds(5)),
        .stalledDisks(.seconds(8)),
    ])
    func `the cluster stays available and fails over while all nodes are slow`(slowness: Slowness) {
        let run = SlowRun(seed: 1, slowness)
        run.play()
        run.cluster.expectNoViolation()
    }

    @Test func `brokers return after their disks have stalled while the controller was healthy`() {
        let stage = Stage(1, .separate(controllers: 1, brokers: 3))
        for node in stage.cluster.nodes where node.role.isBroker {
            node.disk.stall(for: .seconds(12))
        }
        stage.cluster.time.pass(.seconds(12))
        #expect(stage.acknowledgesMore(within: .seconds(5)))
        stage.finish()
    }

    @Test func `the cluster accepts writes again after all disks were full`() {
        let stage = Stage(2)
        for node in stage.cluster.nodes { node.disk.isFull = true }
        stage.cluster.time.pass(.seconds(10))
        for node in stage.cluster.nodes { node.disk.isFull = false }
        #expect(stage.acknowledgesMore(within: .seconds(10)))
        stage.finish()
    }

    /// Threads 1 and 3 of a process are the flushers of its two log directories.
    @Test(arguments: [1, 3])
    func `a stall of one of several directories delays writes only until it is detected`(
        thread: Int
    ) {
        var plan = ClusterPlan.separate(controllers: 1, brokers: 3)
        plan.directoryCount = 2
        let stage = Stage(3, plan)
        stage.cluster[2].disk.hang(thread: thread, for: .seconds(14))
        stage.cluster.time.pass(.seconds(9))
        let before = stage.workload.partitions.map { stage.workload.history.end(of: $0) }
        stage.cluster.time.pass(.seconds(2))
        for (place, end) in zip(stage.workload.partitions, before) {
            #expect(stage.workload.history.end(of: place) > end)
        }
        #expect(stage.newest?.broker(BrokerID(2))?.isFenced == false)
        stage.cluster.time.pass(.seconds(3))
        stage.finish()
    }

    @Test func `a large metadata batch is replicated over links with low bandwidth`() {
        let cluster = SimulatedCluster(seed: 4)
        cluster.start()
        #expect(cluster.allServe(within: .seconds(5)))
        cluster.degradeAllLinks(.init(bytesPerSecond: 2_000))
        let workload = Workload(on: cluster, partitionCount: 100)
        #expect(workload.createTopic(within: .seconds(120)))
        let isReplicated = cluster.time.pass(atMost: .seconds(60)) {
            cluster.nodes.allSatisfy { $0.metadata?.topic(named: workload.topic) != nil }
        }
        #expect(isReplicated)
        cluster.expectNoViolation()
    }
}
