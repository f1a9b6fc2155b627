import Simulation
import Testing

@Suite("Self-balancing")
struct BalancerSeedTests {
    @Test func `the balancer meets its goals and keeps its invariants while controllers fail over`()
    {
        let run = BalancerScenario(seed: 1, recordsTimeline: false)
        run.execute()
        run.cluster.expectNoViolation()
    }
}
