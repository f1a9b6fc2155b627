import InvariantChecking
import Metadata
import Model
import SimulatedIO
import Testing

@testable import Simulation

/// The tests use five nodes, so a majority remains when the controller dies and another node is isolated.
@Suite("Leases of fenced leaders")
struct LeaseTests {
    private func begin(_ seed: UInt64) -> (SimulatedCluster, Workload) {
        let cluster = SimulatedCluster(seed: seed, nodeCount: 5)
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(5)))
        let workload = Workload(on: cluster, partitionCount: 10)
        #expect(workload.createTopic())
        workload.start(2)
        cluster.time.advance(.seconds(1))
        return (cluster, workload)
    }

    /// Returns a random node other than the active controller.
    private func victim(_ cluster: SimulatedCluster) -> SimulatedNode {
        let others = cluster.nodes.filter { $0 !== cluster.controller }
        return others[cluster.randomInt(0...others.count - 1)]
    }

    private func isolate(_ victim: SimulatedNode, in cluster: SimulatedCluster) {
        for node in cluster.nodes where node !== victim {
            cluster.cut(from: victim, to: node)
            cluster.cut(from: node, to: victim)
        }
    }

    private func end(_ cluster: SimulatedCluster, _ workload: Workload) {
        cluster.time.advance(.seconds(4))
        cluster.heal()
        for node in cluster.nodes { node.start() }
        #expect(cluster.waitUntilAllServing(within: .seconds(20)))
        #expect(workload.stop())
        workload.check()
        cluster.expectNoViolation()
    }

    @Test func `an idle cluster keeps its leases without writing to the metadata log`() {
        let cluster = SimulatedCluster(seed: 1)
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(5)))
        cluster.time.advance(.seconds(1))
        let offsets = cluster.nodes.map { $0.metadata?.position.lastOffset }
        let hasLostLease = cluster.time.advance(atMost: .seconds(10)) {
            !cluster.nodes.allSatisfy(\.holdsLease)
        }
        #expect(!hasLostLease)
        #expect(cluster.nodes.map { $0.metadata?.position.lastOffset } == offsets)
    }

    /// The election takes longer than the normal wait for the lease, and the brokers commit no records meanwhile.
    @Test func `acks=1 requests do not fail while a slow quorum hands over its leadership`() {
        var plan = ClusterSpec.separate(controllers: 3, brokers: 3)
        // The stalled followers stop fetching, which a leader without a lease would take for its own isolation.
        plan.settings = ["leader.isolation.timeout.ms=-1"]
        let fixture = ScenarioFixture(1, plan, kind: .acksOne)
        for node in fixture.cluster.nodes {
            if node.role.isBroker {
                node.disk.stall(for: .seconds(4))
            } else {
                node.disk.extraSyncLatency = .milliseconds(300)
            }
        }
        fixture.cluster.controller?.shutDown()
        fixture.cluster.time.advance(.seconds(5))
        for node in fixture.cluster.nodes { node.disk.recover() }
        fixture.finish()
        #expect(fixture.cluster.checker.leaderCount > 1)
        // The producer writes the records of a failed request again.
        let ends = fixture.workload.partitions.map { fixture.cluster.checker.committedEnd(of: $0) }
        #expect(
            ends.reduce(0) { $0 + Int($1.rawValue) } == fixture.workload.history.acknowledgedCount)
    }

    @Test(arguments: 200...203 as ClosedRange<UInt64>)
    func `an isolated leader's lease ends before it is fenced, even if the controller is killed`(
        seed: UInt64
    ) {
        let (cluster, workload) = begin(seed)
        isolate(victim(cluster), in: cluster)
        cluster.controller?.kill()
        end(cluster, workload)
    }

    @Test(arguments: 210...213 as ClosedRange<UInt64>)
    func `an isolated leader's lease ends before it is fenced, even if the controller loses power`(
        seed: UInt64
    ) {
        let (cluster, workload) = begin(seed)
        isolate(victim(cluster), in: cluster)
        cluster.controller?.losePower()
        end(cluster, workload)
    }

    @Test(arguments: 220...225 as ClosedRange<UInt64>)
    func
        `a leader's lease ends before it is fenced, even if it is isolated with the old controller`(
            seed: UInt64
        )
    {
        let (cluster, workload) = begin(seed)
        guard let old = cluster.controller else {
            Issue.record("the cluster has no active controller")
            return
        }
        let victim = victim(cluster)
        for node in cluster.nodes where node !== victim && node !== old {
            for lost in [victim, old] {
                cluster.cut(from: lost, to: node)
                cluster.cut(from: node, to: lost)
            }
        }
        end(cluster, workload)
    }

    @Test(arguments: 230...235 as ClosedRange<UInt64>)
    func `an isolated leader's lease ends before it is fenced, even after a connection reset`(
        seed: UInt64
    ) {
        let (cluster, workload) = begin(seed)
        let victim = victim(cluster)
        isolate(victim, in: cluster)
        cluster.time.advance(.milliseconds(50))
        // Healing resets some connections at random. Isolating the node again drops everything after the reset.
        cluster.heal()
        isolate(victim, in: cluster)
        end(cluster, workload)
    }
}
