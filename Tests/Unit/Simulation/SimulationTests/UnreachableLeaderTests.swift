import Metadata
import Model
import SimulatedIO
import Simulation
import Testing

@Suite("A link to the broker port that fails in one direction")
struct UnreachableLeaderTests {
    private func fixture(_ seed: UInt64) -> ScenarioFixture {
        var plan: ClusterSpec = seed % 2 == 0 ? .combined(3) : .separate(controllers: 3, brokers: 3)
        plan.settings = ["leader.imbalance.check.interval.seconds=1"]
        return ScenarioFixture(seed, plan)
    }

    @Test(arguments: 710...711 as ClosedRange<UInt64>)
    func `leadership leaves a leader that no follower can reach, also after a controller failover`(
        seed: UInt64
    ) throws {
        let fixture = fixture(seed)
        let leader = try fixture.leader()
        for node in fixture.cluster.nodes { fixture.cluster.cutBrokerPort(of: leader, from: node) }
        let leads = { fixture.state(of: fixture.topicPartition)?.leader == leader.id }
        #expect(fixture.cluster.time.advance(atMost: .seconds(15)) { !leads() })
        #expect(fixture.acknowledgesMore(within: .seconds(5)))
        if let controller = fixture.cluster.controller, !controller.role.isBroker {
            controller.kill()
        }
        #expect(!fixture.cluster.time.advance(atMost: .seconds(5)) { leads() })
        fixture.finish()
    }

    @Test(arguments: [1, 2])
    func `leadership stays when followers cannot reach any broker`(followerCount: Int) throws {
        let fixture = fixture(712)
        let leader = try fixture.leader()
        let epoch = fixture.state(of: fixture.topicPartition)?.leaderEpoch
        for follower in fixture.cluster.nodes.filter({ $0 !== leader }).prefix(followerCount) {
            for node in fixture.cluster.nodes {
                fixture.cluster.cutBrokerPort(of: node, from: follower)
            }
        }
        fixture.cluster.time.advance(.seconds(15))
        #expect(fixture.state(of: fixture.topicPartition)?.leaderEpoch == epoch)
        // The blocked follower has delayed the writes for more than ten seconds, so the leader has removed it from the
        // ISR as a slow replica. The follower may rejoin only after the hold time of 20 seconds
        // (docs/design/replication.md).
        fixture.finish(inSyncWithin: .seconds(40))
    }
}
