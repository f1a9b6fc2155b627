import Simulation
import Testing

@Suite("Simulations with scripted sequences of faults")
struct TargetedFaultTests {
    @Test(arguments: 1...12)
    func `the cluster keeps its records in each scripted sequence of faults`(seed: UInt64) {
        let run = TargetedFaultScenario(seed: seed, recordsTimeline: false)
        run.execute()
        run.cluster.expectNoViolation()
    }
}
