import Bytes
import Model
import Simulation
import Testing

@Suite("Metadata quorum failures")
struct QuorumPlayTests {
    private func controller(of stage: Stage) throws -> SimulatedNode {
        try #require(stage.cluster.controller)
    }

    /// A voter that cannot reach the leader sends a pre-vote before it increments the term, and the others reject it
    /// (Raft §9.6, KIP-996).
    @Test func `a voter that receives nothing from the leader does not trigger an election`() throws
    {
        let stage = Stage(300)
        let leader = try controller(of: stage)
        let deaf = try #require(stage.cluster.nodes.first { $0 !== leader })
        let terms = stage.cluster.checker.leaderCount
        stage.cluster.cut(from: leader, to: deaf)
        stage.cluster.time.pass(.seconds(15))
        #expect(stage.cluster.controller === leader)
        #expect(stage.cluster.checker.leaderCount == terms)
        stage.cluster.heal()
        #expect(stage.isWhole(within: .seconds(15)))
        #expect(stage.cluster.checker.leaderCount == terms)
        stage.finish()
    }

    @Test func `a voter that returns from a long isolation does not trigger an election`() throws {
        let stage = Stage(301)
        let leader = try controller(of: stage)
        let away = try #require(stage.cluster.nodes.first { $0 !== leader })
        let terms = stage.cluster.checker.leaderCount
        stage.isolate(away)
        stage.cluster.time.pass(.seconds(15))
        stage.cluster.heal()
        #expect(stage.isWhole(within: .seconds(15)))
        #expect(stage.cluster.controller === leader)
        #expect(stage.cluster.checker.leaderCount == terms)
        stage.finish()
    }

    /// The node could vote twice in a term, and its log lacks the records that it had acknowledged (KIP-853).
    @Test func `a voter that returns with an empty disk does not count towards a majority`() throws
    {
        var plan = ClusterPlan.combined(3)
        plan.keepsVotersInLog = true
        let stage = Stage(310, plan)
        let wiped = stage.cluster[2]
        wiped.replaceDisk()
        wiped.start()
        #expect(stage.acknowledgesMore(within: .seconds(10)))
        #expect(stage.isWhole(within: .seconds(20)))
        // After the leader is killed, two of three processes run, but only one of them is a voter.
        let leader = try controller(of: stage)
        leader.kill()
        let hasLeader = stage.cluster.time.pass(atMost: .seconds(10)) {
            stage.cluster.controller != nil
        }
        #expect(!hasLeader)
        leader.start()
        #expect(stage.cluster.allServe(within: .seconds(15)))
        stage.finish()
    }

    /// A static voter set identifies voters only by node id, so a node with a new disk counts as the same voter.
    @Test func `a static quorum survives replacing the followers' disks one at a time`() throws {
        let stage = Stage(311)
        let leader = try controller(of: stage)
        for node in stage.cluster.nodes where node !== leader {
            node.replaceDisk()
            node.start()
            #expect(stage.acknowledgesMore(within: .seconds(10)))
            #expect(stage.isWhole(within: .seconds(20)))
        }
        #expect(stage.cluster.controller === leader)
        stage.finish()
    }

    /// When the broker resumes, the write completes and its backoff timer fires in the same turn, in that order.
    @Test
    func `a broker paused while it persists a leaderless term still finds the next quorum leader`()
        throws
    {
        let cluster = SimulatedCluster(seed: 9, .separate(controllers: 3, brokers: 1))
        let (voters, broker) = (cluster.nodes[..<3], cluster[4])
        for voter in voters { voter.start() }
        #expect(cluster.time.pass(atMost: .seconds(5)) { cluster.controller != nil })
        let leader = try #require(cluster.controller)
        for voter in voters where voter !== leader { voter.kill() }
        cluster.time.pass(.seconds(4))
        broker.start()
        let hasWritten = cluster.time.pass(atMost: .seconds(5)) {
            let state = broker.disk.bytes(of: "/data/__cluster_metadata-0/quorum-state")
            return state?.utf8?.contains("\"leaderEpoch\":2") == true
        }
        #expect(hasWritten)
        broker.pause()
        cluster.time.pass(.seconds(3))
        broker.resume()
        cluster.time.pass(.milliseconds(10))
        for voter in voters { voter.start() }
        #expect(cluster.allServe(within: .seconds(10)))
    }
}
