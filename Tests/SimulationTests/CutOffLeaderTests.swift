import Model
import Simulation
import Testing

@Suite("A leader without a lease")
struct CutOffLeaderTests {
    private func check(_ seed: UInt64, _ plan: ClusterPlan) -> Stage {
        let stage = Stage(seed, plan)
        stage.workload.startReading()
        CutOffLeaderCheck(of: stage.workload, on: stage.cluster).run(checksReads: true)
        return stage
    }

    @Test(arguments: 700...703 as ClosedRange<UInt64>)
    func `the clients of a leader that is cut off move to its successor`(seed: UInt64) {
        check(seed, seed == 703 ? .separate(controllers: 3, brokers: 3) : .combined(3)).finish()
    }

    @Test func `the liveness rule fails if the leader does not redirect its clients`() {
        var plan = ClusterPlan.combined(3)
        plan.settings = ["leader.isolation.timeout.ms=-1"]
        #expect(check(700, plan).cluster.checker.violations.map(\.rule) == [.cutOffLeadersAreLeft])
    }

    @Test func `a leader whose followers still fetch keeps serving without any controller`() {
        let stage = Stage(704, .separate(controllers: 3, brokers: 3))
        for node in stage.cluster.nodes where node.role.isController { node.kill() }
        stage.cluster.time.pass(.seconds(10))
        #expect(stage.acknowledgesMore(within: .seconds(1)))
        #expect(stage.workload.history.longestGap < .milliseconds(500))
        stage.finish()
    }
}
