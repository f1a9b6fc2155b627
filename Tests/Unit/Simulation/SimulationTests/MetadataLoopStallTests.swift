import InvariantChecking
import Metadata
import Model
import SimulatedIO
import Testing

@testable import Simulation

@Suite("A stalled metadata loop")
struct MetadataLoopStallTests {
    private func makeFixture(_ seed: UInt64) -> ScenarioFixture {
        var plan: ClusterSpec = seed % 2 == 0 ? .separate(controllers: 3, brokers: 3) : .combined(3)
        plan.hasControllerListenerLoop = seed % 3 != 0
        return ScenarioFixture(seed, plan, kind: .acksOne, interval: .milliseconds(250))
    }

    private func fencingCount(_ fixture: ScenarioFixture) -> Int {
        fixture.cluster.timeline.last(.max) { $0.contains("brokerFenced") }.count
    }

    @Test(arguments: 1...3 as ClosedRange<UInt64>)
    func `stalls of metadata loops cause no election, no fencing and no lost lease`(seed: UInt64) {
        let fixture = makeFixture(seed)
        let cluster = fixture.cluster
        let terms = cluster.checker.leaderCount
        cluster.controller?.stallMetadataLoop(for: .seconds(Int(seed) * 10))
        for _ in 0..<Int(seed) * 10 + 3 {
            let node = cluster.nodes[cluster.randomInt(0...cluster.nodes.count - 1)]
            node.stallMetadataLoop(for: .milliseconds(cluster.randomInt(1...3_000)))
            cluster.time.advance(.seconds(1))
            #expect(cluster.nodes.allSatisfy { !$0.role.isBroker || $0.holdsLease })
        }
        cluster.time.advance(.seconds(4))
        #expect(cluster.checker.leaderCount == terms)
        #expect(fencingCount(fixture) == 0)
        fixture.finish()
    }

    @Test(arguments: 4...5 as ClosedRange<UInt64>)
    func `a broker that is isolated while the controller is stalled is the only fenced broker`(
        seed: UInt64
    ) throws {
        let fixture = makeFixture(seed)
        let victim = try fixture.followerBroker()
        fixture.cluster.controller?.stallMetadataLoop(for: .seconds(4))
        fixture.cluster.time.advance(.milliseconds(3_900))
        fixture.isolate(victim)
        fixture.cluster.time.advance(.seconds(8))
        #expect(fixture.newest?.allBrokers.filter(\.isFenced).map(\.id) == [victim.id])
        fixture.finish()
    }

    @Test func `a node whose metadata loop hangs gives up the quorum and its partitions`() throws {
        let fixture = makeFixture(7)
        let hung = try #require(fixture.cluster.controller)
        hung.stallMetadataLoop(for: .seconds(70))
        fixture.cluster.time.advance(.seconds(68))
        #expect(fixture.cluster.controller.map { $0 !== hung } == true)
        #expect(fixture.newest?.broker(hung.id)?.isFenced == true)
        fixture.cluster.time.advance(.seconds(2))
        fixture.finish()
    }
}
