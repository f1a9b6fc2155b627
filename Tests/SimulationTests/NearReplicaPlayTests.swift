import Model
import Simulation
import Testing

@Suite("Fetching from followers")
struct NearReplicaPlayTests {
    /// The consumer tails the topic while its local replica and the leader fail in various ways. The checker verifies
    /// that every record is committed and that none is missing or duplicated.
    @Test(arguments: [201, 202, 203] as [UInt64])
    func `a consumer fetching from a follower reads only committed records through failures`(
        _ seed: UInt64
    ) throws {
        var plan = ClusterPlan.combined(3)
        plan.readsNearby = true
        let stage = Stage(seed, plan)
        let near = try stage.bystander()
        stage.workload.startReading(in: ClusterPlan.rack(of: near.id))
        #expect(stage.acknowledgesMore(within: .seconds(5)))

        near.kill()
        #expect(stage.acknowledgesMore(within: .seconds(10)))
        near.start()
        #expect(stage.isWhole(within: .seconds(10)))

        // The isolated follower still serves its consumer, but with a stale high watermark.
        stage.isolate(near)
        #expect(stage.acknowledgesMore(within: .seconds(10)))
        stage.cluster.heal()
        #expect(stage.isWhole(within: .seconds(20)))

        // Pause the leader. The follower may take over, and the old leader must truncate its divergent tail.
        let leader = try stage.leader()
        leader.pause()
        #expect(stage.acknowledgesMore(within: .seconds(15)))
        leader.resume()
        #expect(stage.isWhole(within: .seconds(20)))
        near.losePower()
        #expect(stage.acknowledgesMore(within: .seconds(15)))
        stage.finish()
    }
}
