import Simulation
import Testing

@Suite("Simulations with a wiped majority of the voters")
struct WipedVotersTests {
    @Test(arguments: 1...3)
    func `the cluster keeps its records when two of three voters are wiped`(seed: UInt64) {
        let run = WipedVotersScenario(seed: seed, recordsTimeline: false)
        run.execute()
        run.cluster.expectNoViolation()
    }
}
