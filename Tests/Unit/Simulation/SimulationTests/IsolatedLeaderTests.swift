import InvariantChecking
import Model
import SimulatedIO
import Simulation
import Testing

@Suite("A leader without a lease")
struct IsolatedLeaderTests {
    private func check(_ seed: UInt64, _ plan: ClusterSpec) -> ScenarioFixture {
        let fixture = ScenarioFixture(seed, plan)
        fixture.workload.startReading()
        IsolatedLeaderCheck(of: fixture.workload, on: fixture.cluster).run(checksReads: true)
        return fixture
    }

    @Test(arguments: 700...703 as ClosedRange<UInt64>)
    func `clients move to the new leader when the old leader is isolated from the cluster`(
        seed: UInt64
    ) {
        check(seed, seed == 703 ? .separate(controllers: 3, brokers: 3) : .combined(3)).finish()
    }

    @Test func `the checker reports an isolated leader that does not redirect its clients`() {
        var plan = ClusterSpec.combined(3)
        plan.settings = ["leader.isolation.timeout.ms=-1"]
        #expect(
            check(700, plan).cluster.checker.violations.map(\.rule) == [
                .clientsLeaveIsolatedLeaders
            ])
    }

    @Test func `a leader keeps serving with all controllers down if its followers still fetch`() {
        let fixture = ScenarioFixture(704, .separate(controllers: 3, brokers: 3))
        for node in fixture.cluster.nodes where node.role.isController { node.kill() }
        fixture.cluster.time.advance(.seconds(10))
        #expect(fixture.acknowledgesMore(within: .seconds(1)))
        #expect(fixture.workload.history.longestGap < .milliseconds(500))
        fixture.finish()
    }
}
