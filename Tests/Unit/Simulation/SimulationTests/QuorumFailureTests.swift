import Bytes
import InvariantChecking
import Model
import SimulatedIO
import Simulation
import Testing

@Suite("Metadata quorum failures")
struct QuorumFailureTests {
    private func controller(of fixture: ScenarioFixture) throws -> SimulatedNode {
        try #require(fixture.cluster.controller)
    }

    /// A voter that cannot reach the leader requests pre-votes before it increments its term, and the other voters
    /// reject the request (Raft §9.6, KIP-996).
    @Test func `a voter that receives nothing from the leader does not trigger an election`() throws
    {
        let fixture = ScenarioFixture(300)
        let leader = try controller(of: fixture)
        let deaf = try #require(fixture.cluster.nodes.first { $0 !== leader })
        let terms = fixture.cluster.checker.leaderCount
        fixture.cluster.cut(from: leader, to: deaf)
        fixture.cluster.time.advance(.seconds(15))
        #expect(fixture.cluster.controller === leader)
        #expect(fixture.cluster.checker.leaderCount == terms)
        fixture.cluster.heal()
        #expect(fixture.waitUntilAllInSync(within: .seconds(15)))
        #expect(fixture.cluster.checker.leaderCount == terms)
        fixture.finish()
    }

    @Test func `a voter that returns from a long isolation does not trigger an election`() throws {
        let fixture = ScenarioFixture(301)
        let leader = try controller(of: fixture)
        let away = try #require(fixture.cluster.nodes.first { $0 !== leader })
        let terms = fixture.cluster.checker.leaderCount
        fixture.isolate(away)
        fixture.cluster.time.advance(.seconds(15))
        fixture.cluster.heal()
        #expect(fixture.waitUntilAllInSync(within: .seconds(15)))
        #expect(fixture.cluster.controller === leader)
        #expect(fixture.cluster.checker.leaderCount == terms)
        fixture.finish()
    }

    /// A voter that lost its disk could vote twice in a term, and its log lacks records that it had acknowledged
    /// (KIP-853).
    @Test func `a voter that returns with an empty disk does not count towards a majority`() throws
    {
        var plan = ClusterSpec.combined(3)
        plan.hasDynamicQuorum = true
        let fixture = ScenarioFixture(310, plan)
        let wiped = fixture.cluster[2]
        wiped.replaceDisk()
        wiped.start()
        #expect(fixture.acknowledgesMore(within: .seconds(10)))
        #expect(fixture.waitUntilAllInSync(within: .seconds(20)))
        // After the leader is killed, two of three processes run, but only one of them is a voter.
        let leader = try controller(of: fixture)
        leader.kill()
        let hasLeader = fixture.cluster.time.advance(atMost: .seconds(10)) {
            fixture.cluster.controller != nil
        }
        #expect(!hasLeader)
        leader.start()
        #expect(fixture.cluster.waitUntilAllServing(within: .seconds(15)))
        fixture.finish()
    }

    /// A static voter set identifies voters only by node id, so a node with a new disk counts as the same voter.
    @Test func `a static quorum survives replacing the followers' disks one at a time`() throws {
        let fixture = ScenarioFixture(311)
        let leader = try controller(of: fixture)
        for node in fixture.cluster.nodes where node !== leader {
            node.replaceDisk()
            node.start()
            #expect(fixture.acknowledgesMore(within: .seconds(10)))
            #expect(fixture.waitUntilAllInSync(within: .seconds(20)))
        }
        #expect(fixture.cluster.controller === leader)
        fixture.finish()
    }

    /// When the broker resumes, two events occur in one event loop iteration: first the write of the new term
    /// completes, and then the backoff timer fires.
    @Test
    func `a broker finds the next quorum leader even if paused while it persists a new term`()
        throws
    {
        let cluster = SimulatedCluster(seed: 9, .separate(controllers: 3, brokers: 1))
        let (voters, broker) = (cluster.nodes[..<3], cluster[4])
        for voter in voters { voter.start() }
        #expect(cluster.time.advance(atMost: .seconds(5)) { cluster.controller != nil })
        let leader = try #require(cluster.controller)
        for voter in voters where voter !== leader { voter.kill() }
        cluster.time.advance(.seconds(4))
        broker.start()
        let hasWritten = cluster.time.advance(atMost: .seconds(5)) {
            let state = broker.disk.bytes(of: "/data/__cluster_metadata-0/quorum-state")
            return state?.utf8?.contains("\"leaderEpoch\":2") == true
        }
        #expect(hasWritten)
        broker.pause()
        cluster.time.advance(.seconds(3))
        broker.resume()
        cluster.time.advance(.milliseconds(10))
        for voter in voters { voter.start() }
        #expect(cluster.waitUntilAllServing(within: .seconds(10)))
    }
}
