import InvariantChecking
import Model
import SimulatedIO
import Testing

@testable import Simulation

@Suite("Fetching from followers")
struct FollowerFetchingTests {
    /// The consumer tails the topic while its local replica and the leader fail in various ways. The checker verifies
    /// that every record is committed and that none is missing or duplicated.
    @Test(arguments: [201, 202, 203] as [UInt64])
    func `a consumer fetching from a follower reads only committed records through failures`(
        _ seed: UInt64
    ) throws {
        var plan = ClusterSpec.combined(3)
        plan.fetchesFromFollowers = true
        let fixture = ScenarioFixture(seed, plan)
        let near = try fixture.followerBroker()
        fixture.workload.startReading(in: ClusterSpec.rack(of: near.id))
        #expect(fixture.acknowledgesMore(within: .seconds(5)))

        near.kill()
        #expect(fixture.acknowledgesMore(within: .seconds(10)))
        near.start()
        #expect(fixture.waitUntilAllInSync(within: .seconds(10)))

        // The isolated follower still serves its consumer, but with a stale high watermark.
        fixture.isolate(near)
        #expect(fixture.acknowledgesMore(within: .seconds(10)))
        fixture.cluster.heal()
        #expect(fixture.waitUntilAllInSync(within: .seconds(20)))

        // Pause the leader. The follower may take over, and the old leader must truncate its divergent tail.
        let leader = try fixture.leader()
        leader.pause()
        #expect(fixture.acknowledgesMore(within: .seconds(15)))
        leader.resume()
        #expect(fixture.waitUntilAllInSync(within: .seconds(20)))
        near.losePower()
        #expect(fixture.acknowledgesMore(within: .seconds(15)))
        fixture.finish()
    }

    @Test func `a consumer returns to the leader when its follower has left the ISR`() throws {
        var plan = ClusterSpec.separate(controllers: 1, brokers: 3)
        plan.fetchesFromFollowers = true
        plan.settings = ["replica.lag.time.max.ms=1500"]
        let fixture = ScenarioFixture(204, plan)
        let (near, history) = (try fixture.followerBroker(), fixture.workload.history)
        fixture.workload.startReading(in: ClusterSpec.rack(of: near.id))
        #expect(fixture.acknowledgesMore(within: .seconds(5)))
        fixture.cluster.cut(from: near, to: try fixture.leader())
        #expect(fixture.acknowledgesMore(within: .seconds(10)))
        let end = history.end(of: fixture.topicPartition)
        #expect(
            fixture.cluster.time.advance(atMost: .seconds(3)) {
                history.readEnd(of: fixture.topicPartition) >= end
            })
        fixture.cluster.heal()
        fixture.finish()
    }
}
