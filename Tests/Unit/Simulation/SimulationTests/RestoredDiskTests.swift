import Metadata
import Model
import SimulatedIO
import Simulation
import Testing

/// Scripted scenarios for the comparison of logs after unclean restarts (decision 0138).
@Suite struct RestoredDiskTests {
    @Test(arguments: 600...602)
    func `partitions have leaders as soon as all brokers serve after all nodes were killed`(
        seed: UInt64
    ) {
        let fixture = ScenarioFixture(seed)
        for node in fixture.cluster.nodes { node.kill() }
        fixture.cluster.start()
        #expect(fixture.cluster.waitUntilAllServing(within: .seconds(5)))
        // The limit is far below the heartbeat interval, so the comparison must not wait for a periodic heartbeat.
        let haveLeaders = fixture.cluster.time.advance(atMost: .milliseconds(60)) {
            fixture.workload.partitions.allSatisfy { fixture.state(of: $0)?.leader != nil }
        }
        #expect(haveLeaders)
        fixture.finish()
    }

    @Test func `a restored last leader that starts first does not cost acknowledged records`()
        throws
    {
        let fixture = ScenarioFixture(605, .separate(controllers: 1, brokers: 3))
        let snapshot = try fixture.leader().disk.snapshot()
        #expect(fixture.acknowledgesMore(within: .seconds(5)))
        let (_, last, _) = try fixture.killAllReplicasLeaderLast()
        last.restoreDisk(from: snapshot)
        last.start()
        fixture.cluster.time.advance(.seconds(29))
        #expect(fixture.state(of: fixture.topicPartition)?.leader == nil)
        fixture.finish()
    }
}
