import InvariantChecking
import Metadata
import Model
import SimulatedIO
import Simulation
import Testing

@Suite("One slow disk or link")
struct SlowReplicaTests {
    private static let delay = Duration.milliseconds(500)

    /// Starts three combined nodes with one partition, which receives five writes per second.
    private func fixture(_ seed: UInt64, rackCount: Int? = nil) -> ScenarioFixture {
        var plan = ClusterSpec.combined(3)
        plan.rackCount = rackCount
        plan.settings = ["leader.imbalance.check.interval.seconds=5"]
        return ScenarioFixture(seed, plan, partitionCount: 1, interval: .milliseconds(200))
    }

    private func state(_ fixture: ScenarioFixture) -> PartitionImage? {
        fixture.state(of: fixture.topicPartition)
    }

    /// Expects that `node` leaves the ISR and stays out, and that producers no longer wait for it.
    private func expectRemoval(of node: SimulatedNode, in fixture: ScenarioFixture) {
        let time = fixture.cluster.time
        #expect(time.advance(atMost: .seconds(15)) { state(fixture)?.isr.count == 2 })
        let epoch = state(fixture)?.partitionEpoch
        time.advance(.seconds(2))
        fixture.workload.history.resetLongestGap()
        // The slow replica would have returned after its hold time, if it did not extend that time.
        time.advance(.seconds(25))
        #expect(fixture.workload.history.longestGap < Self.delay)
        #expect(state(fixture)?.partitionEpoch == epoch)
        #expect(state(fixture)?.isr.contains(node.id) == false)
    }

    @Test func `a leader with a slow disk leaves the ISR, and returns when its disk is fast`()
        throws
    {
        let fixture = fixture(730)
        let slow = try fixture.leader()
        slow.disk.extraSyncLatency = Self.delay
        expectRemoval(of: slow, in: fixture)
        slow.disk.recover()
        #expect(fixture.waitUntilAllInSync(within: .seconds(30)))
        fixture.finish()
    }

    @Test func `a partition that makes each of its leaders slow stops changing its leader`() {
        let fixture = fixture(734)
        var leaders: [BrokerID] = []
        for _ in 0..<150 {
            if let leader = state(fixture)?.leader, leader != leaders.last {
                leaders.append(leader)
                for node in fixture.cluster.nodes {
                    node.disk.extraSyncLatency = node.id == leader ? Self.delay : .zero
                }
            }
            fixture.cluster.time.advance(.seconds(1))
        }
        // The periodic election may return the leadership to the preferred leader once.
        #expect((2...3).contains(leaders.count), "\(leaders)")
        for node in fixture.cluster.nodes { node.disk.recover() }
        fixture.finish(inSyncWithin: .seconds(60))
    }

    @Test func `a follower with a slow link leaves the ISR, and returns when the ISR needs it`()
        throws
    {
        let fixture = fixture(731)
        let (leader, slow) = (try fixture.leader(), try fixture.followerBroker())
        fixture.cluster.network.degrade(
            from: leader.host, to: slow.host, .init(extraDelay: Self.delay))
        expectRemoval(of: slow, in: fixture)
        let healthy = try #require(fixture.cluster.nodes.first { $0 !== leader && $0 !== slow })
        healthy.kill()
        #expect(fixture.acknowledgesMore(10, within: .seconds(20)))
        #expect(state(fixture)?.isr.contains(slow.id) == true)
        fixture.cluster.heal()
        fixture.finish(inSyncWithin: .seconds(60))
    }

    @Test func `a distant follower in another rack stays in the ISR until its link degrades`()
        throws
    {
        let fixture = fixture(733, rackCount: 3)
        let (leader, distant) = (try fixture.leader(), try fixture.followerBroker())
        let (network, epoch) = (fixture.cluster.network, state(fixture)?.partitionEpoch)
        network.degrade(from: leader.host, to: distant.host, .init(extraDelay: .milliseconds(110)))
        fixture.cluster.time.advance(.seconds(15))
        #expect(state(fixture)?.partitionEpoch == epoch)
        network.degrade(from: leader.host, to: distant.host, .init(extraDelay: .milliseconds(700)))
        #expect(
            fixture.cluster.time.advance(atMost: .seconds(15)) { state(fixture)?.isr.count == 2 })
        fixture.cluster.heal()
        fixture.finish(inSyncWithin: .seconds(60))
    }

    @Test func `the ISR keeps its members while two or three of its three disks are slow`() {
        let fixture = fixture(732)
        for node in fixture.cluster.nodes { node.disk.extraSyncLatency = .milliseconds(150) }
        let epoch = state(fixture)?.partitionEpoch
        fixture.cluster.time.advance(.seconds(15))
        fixture.cluster.nodes[0].disk.recover()
        fixture.cluster.time.advance(.seconds(15))
        #expect(state(fixture)?.partitionEpoch == epoch)
        fixture.finish()
    }
}
