import Bytes
import InvariantChecking
import Metadata
import Model
import SimulatedIO
import Testing

@testable import Simulation

@Suite("The health oracle")
struct HealthOracleTests {
    /// The first leader appends records that it cannot commit. Its successor is the only ISR member when it loses its
    /// stored registration, so the controller can elect the successor again only in an unclean election.
    @Test func `set-aside records are expected after an unclean election of the last known leader`()
        throws
    {
        let fixture = ScenarioFixture(
            1, .separate(controllers: 1, brokers: 3), settings: [("min.insync.replicas", "1")],
            partitionCount: 1)
        let (cluster, partition) = (fixture.cluster, fixture.topicPartition)
        let first = try fixture.leader()
        fixture.isolate(first)
        cluster.time.advance(.milliseconds(200))
        first.kill()
        cluster.heal()
        #expect(fixture.acknowledgesMore(within: .seconds(15)))
        let last = try fixture.leader()
        for node in cluster.nodes where node.role.isBroker && node !== last { node.kill() }
        cluster.time.advance(.seconds(2))
        #expect(fixture.state(of: partition)?.isr == [last.id])
        last.kill()
        #expect(!cluster.checker.hadUncleanElection(in: partition))
        last.disk.remove("/data/.martlet_registration")
        fixture.finish()
        #expect(cluster.timeline.last(.max) { $0.contains("impact=committed") }.count == 1)
        #expect(HealthOracle(watching: [], on: cluster).checkRecovery())
    }

    /// The leader syncs records that no follower fetches, and then loses its last batch. That broker still has the
    /// longest log, so it leads again and reports the loss.
    @Test(arguments: [true, false])
    func `a lost-records finding is expected only if the checker has seen the loss`(
        isLossKnown: Bool
    )
        throws
    {
        var plan = ClusterSpec.separate(controllers: 1, brokers: 3)
        plan.settings.append("log.journal.bytes=0")
        let fixture = ScenarioFixture(1, plan, partitionCount: 1)
        let (cluster, partition) = (fixture.cluster, fixture.topicPartition)
        let leader = try fixture.leader()
        for node in cluster.brokers where node !== leader { node.kill() }
        cluster.time.advance(.milliseconds(200))
        leader.kill()
        leader.disk.writeBack()
        cluster.checker.exempt(leader.id)
        if isLossKnown { cluster.checker.willLoseLogEnd(of: partition, on: leader.id) }
        let path = try #require(leader.paths(of: partition, endingIn: ".log").last)
        leader.disk.resize(path, to: try #require(leader.disk.bytes(of: path)).count - 1)
        cluster.time.advance(.seconds(2))
        fixture.finish()
        #expect(cluster.timeline.last(.max) { $0.contains("impact=lost") }.count == 1)
        #expect(HealthOracle(watching: [], on: cluster).checkRecovery() == isLossKnown)
    }

    @Test func `a clock-skew finding is expected while the clock of a node is wrong`() {
        let cluster = SimulatedCluster(seed: 4)
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(5)))
        cluster[1].clock.set(aheadBy: .seconds(2_000))
        #expect(HealthOracle(watching: [], on: cluster).checkRecovery())
    }
}
