import InvariantChecking
import SimulatedIO
import Simulation
import Testing

@Suite("Fault run seeds")
struct FaultRunSeedTests {
    @Test(arguments: 1...4 as ClosedRange<UInt64>)
    func `a fault injection simulation violates no invariant`(seed: UInt64) {
        let run = FaultInjectionScenario(seed: seed)
        run.execute()
        #expect(run.workloads[0].history.acknowledgedCount > 100)
        run.cluster.expectNoViolation()
    }

    @Test
    func
        `a fault injection simulation repeats its trace for the same seed but not for another seed`()
    {
        let first = FaultInjectionScenario(seed: 21)
        first.execute()
        let again = FaultInjectionScenario(seed: 21)
        again.execute()
        #expect(first.cluster.time.trace == again.cluster.time.trace)
        let other = FaultInjectionScenario(seed: 22)
        other.execute()
        #expect(first.cluster.time.trace != other.cluster.time.trace)
    }
}
