import InvariantChecking
import Metadata
import Model
import SimulatedIO
import Simulation
import Testing

@Suite("Partition leader failures")
struct LeaderFailureTests {
    /// Pauses node A, crashes B, isolates C, and then rotates the roles. This sequence has lost acknowledged writes in
    /// a system that acknowledges before it fsyncs.
    @Test(arguments: [[1, 2, 3], [3, 2, 1]])
    func
        `no acknowledged record is lost as each node in turn is paused, loses power and is isolated`(
            order: [Int]
        )
    {
        // The node that lost power leads only after it has waited for the log of the isolated node (decision 0138).
        var plan = ClusterSpec.combined(3)
        plan.settings += ["election.log.comparison.timeout.ms=1000"]
        let fixture = ScenarioFixture(UInt64(200 + order[0] * 10 + order[1]), plan)
        for turn in 0..<3 {
            let (paused, crashed, cutOff) = (
                fixture.cluster[order[turn]], fixture.cluster[order[(turn + 1) % 3]],
                fixture.cluster[order[(turn + 2) % 3]]
            )
            paused.pause()
            #expect(fixture.acknowledgesMore(within: .seconds(6)))
            crashed.losePower()
            fixture.isolate(cutOff)
            fixture.cluster.time.advance(.seconds(1))
            // The paused and the crashed node form a majority, so they must have everything the third one committed.
            paused.resume()
            crashed.start()
            #expect(fixture.acknowledgesMore(within: .seconds(15)))
            fixture.cluster.heal()
            #expect(fixture.waitUntilAllInSync(within: .seconds(15)))
        }
        fixture.finish()
    }

    /// The ISR shrinks to one replica, which then loses its unsynced data (KIP-966).
    @Test(arguments: 1...2)
    func `an ELR member takes over when the last ISR member loses its log tail`(seed: UInt64)
        throws
    {
        // The ELR member was killed, so it leads only after it has waited for the log of the last ISR member.
        var plan = ClusterSpec.separate(controllers: 3, brokers: 3)
        plan.settings += ["election.log.comparison.timeout.ms=1000"]
        let fixture = ScenarioFixture(220 + seed, plan)
        let last = try fixture.leader()
        let others = fixture.cluster.nodes.filter { $0.role.isBroker && $0 !== last }
        for other in others { other.kill() }
        let isAlone = fixture.cluster.time.advance(atMost: .seconds(5)) {
            fixture.state(of: fixture.topicPartition)?.isr == [last.id]
        }
        #expect(isAlone)
        // Only one follower is eligible. The one that left while the ISR was large enough may lack later records.
        #expect(fixture.state(of: fixture.topicPartition)?.eligibleLeaderReplicas.count == 1)
        // A single replica is below `min.insync.replicas` and cannot commit.
        #expect(!fixture.acknowledgesMore(1, within: .seconds(2)))
        last.disk.stall(for: .seconds(1))
        fixture.cluster.time.advance(.milliseconds(500))
        last.losePower()
        for other in others { other.start() }
        #expect(fixture.acknowledgesMore(within: .seconds(15)))
        #expect(fixture.state(of: fixture.topicPartition)?.leader != last.id)
        fixture.finish()
    }

    /// The broker dies after the controller has registered it but before it receives the response.
    @Test(arguments: 225...226)
    func `an ELR member that was killed during registration can still become leader`(seed: UInt64)
        throws
    {
        let fixture = ScenarioFixture(seed, .separate(controllers: 3, brokers: 3))
        let (eligible, _, third) = try fixture.killAllReplicasLeaderLast()
        let before = fixture.newest?.broker(eligible.id)?.epoch
        eligible.start()
        let isRegistered = fixture.cluster.time.advance(atMost: .seconds(5)) {
            fixture.newest?.broker(eligible.id)?.epoch != before
        }
        #expect(isRegistered)
        eligible.kill()
        eligible.start()
        third.start()
        // The last leader stays down, so the election waits for `election.log.comparison.timeout.ms`.
        #expect(fixture.acknowledgesMore(within: .seconds(45)))
        #expect(fixture.state(of: fixture.topicPartition)?.leader == eligible.id)
        fixture.finish()
    }

    /// A broker that acknowledges before fsync may have lost data. Here the setting appears only in the brokers' static
    /// configuration.
    @Test
    func
        `if brokers acknowledge before fsync, an offline partition waits for its last leader to return`()
        throws
    {
        var plan = ClusterSpec.separate(controllers: 3, brokers: 3)
        plan.brokerSettings = ["log.flush.before.ack=false"]
        let fixture = ScenarioFixture(227, plan)
        let (eligible, last, third) = try fixture.killAllReplicasLeaderLast()
        fixture.expectWritesResumeOnly(with: last, after: [eligible, third])
        fixture.finish()
    }

    /// Clients and followers can still reach the leader. Only the controllers cannot.
    @Test func `leadership moves away from a broker that cannot reach the controllers`()
        throws
    {
        let fixture = ScenarioFixture(231, .separate(controllers: 3, brokers: 3))
        let leader = try fixture.leader()
        let before = try #require(fixture.state(of: fixture.topicPartition))
        for controller in fixture.cluster.nodes where controller.role.isController {
            fixture.cluster.cut(from: leader, to: controller)
            fixture.cluster.cut(from: controller, to: leader)
        }
        let isMoved = fixture.cluster.time.advance(atMost: .seconds(4)) {
            fixture.state(of: fixture.topicPartition)?.leader != leader.id
        }
        #expect(isMoved)
        #expect(fixture.acknowledgesMore(within: .seconds(2)))
        #expect(fixture.workload.history.longestGap < .seconds(4))
        let after = try #require(fixture.state(of: fixture.topicPartition))
        #expect(after.leaderEpoch > before.leaderEpoch)
        #expect(!after.isr.contains(leader.id))
        fixture.finish()
    }

    /// The test simulates a firewall that forgets an open connection. The follower's Fetch request reaches the leader,
    /// but the response is lost.
    @Test(arguments: 232...233)
    func `acknowledgements resume soon after a follower's connection becomes half-open`(
        seed: UInt64
    )
        throws
    {
        let fixture = ScenarioFixture(seed, .separate(controllers: 3, brokers: 3))
        let leader = try fixture.leader()
        let follower = try fixture.followerBroker()
        fixture.cluster.network.breakSilently(at: leader.host, to: follower.host)
        #expect(fixture.acknowledgesMore(within: .seconds(3)))
        #expect(fixture.waitUntilAllInSync(within: .seconds(1)))
        fixture.finish()
    }

    /// The follower reports that its disk is full, so the leader does not wait as long as it would for a slow follower.
    @Test(arguments: 238...240)
    func `a follower with a full disk leaves the ISR promptly and rejoins when it has space`(
        seed: UInt64
    ) throws {
        let fixture = ScenarioFixture(seed, .separate(controllers: 3, brokers: 4))
        let leader = try fixture.leader()
        let id = try #require(
            fixture.state(of: fixture.topicPartition)?.isr.first { $0 != leader.id })
        let follower = fixture.cluster[Int(id.rawValue)]
        follower.disk.isFull = true
        let isOut = fixture.cluster.time.advance(atMost: .seconds(1)) {
            fixture.state(of: fixture.topicPartition)?.isr.contains(follower.id) == false
        }
        #expect(isOut)
        #expect(fixture.acknowledgesMore(within: .seconds(1)))
        // The follower must not flap, because each ISR change puts load on the whole cluster.
        let epoch = fixture.state(of: fixture.topicPartition)?.partitionEpoch
        fixture.cluster.time.advance(.seconds(10))
        #expect(fixture.state(of: fixture.topicPartition)?.partitionEpoch == epoch)
        follower.disk.isFull = false
        #expect(fixture.waitUntilAllInSync(within: .seconds(5)))
        fixture.finish()
    }

    /// Removing a replica bumps the leader epoch without changing the leader. Pending produce requests must keep
    /// waiting, because a NOT_LEADER_OR_FOLLOWER error would make a non-idempotent producer write duplicates.
    @Test(arguments: 236...237)
    func `pending produce requests survive an epoch bump that keeps the same leader`(seed: UInt64)
        throws
    {
        let fixture = ScenarioFixture(
            seed, .separate(controllers: 3, brokers: 3), kind: .atLeastOnce)
        fixture.workload.startReading()
        let leader = try fixture.leader()
        let leaving = try fixture.followerBroker()
        let before = try #require(fixture.state(of: fixture.topicPartition))
        leaving.disk.stall(for: .seconds(1))
        fixture.cluster.time.advance(.milliseconds(300))
        let acknowledged = fixture.workload.history.acknowledgedCount
        #expect(fixture.workload.history.sentCount > acknowledged)
        fixture.workload.admin.assign(
            before.replicas.filter { $0 != leaving.id }, to: fixture.topicPartition)
        let isRaised = fixture.cluster.time.advance(atMost: .milliseconds(500)) {
            fixture.state(of: fixture.topicPartition).map { $0.leaderEpoch > before.leaderEpoch }
                ?? false
        }
        #expect(isRaised)
        #expect(fixture.state(of: fixture.topicPartition)?.leader == leader.id)
        fixture.finish()
        #expect(fixture.workload.history.readCount == fixture.workload.history.sentCount)
        #expect(fixture.workload.history.failedCount == 0)
    }

    /// The quorum cannot commit during the stall, so heartbeats get no response and leases expire. Records that the
    /// followers have replicated can be acknowledged without a lease.
    @Test func `writes with acks=1 continue without delay while all disks stall`() {
        let fixture = ScenarioFixture(
            160, kind: .acksOne, settings: [("flush.before.ack", "false")])
        for node in fixture.cluster.nodes { node.disk.stall(for: .milliseconds(1_600)) }
        fixture.cluster.time.advance(.seconds(2))
        #expect(fixture.workload.history.longestGap < .milliseconds(100))
        fixture.finish()
    }

    /// If an fsync takes longer than `log.flush.stall.ms` (5 s), the broker is fenced until the fsync completes.
    @Test func `leadership moves away from a broker whose disk hangs for ten seconds`() throws {
        let fixture = ScenarioFixture(241, .separate(controllers: 3, brokers: 3))
        let leader = try fixture.leader()
        leader.disk.stall(for: .seconds(10))
        let isMoved = fixture.cluster.time.advance(atMost: .seconds(8)) {
            fixture.state(of: fixture.topicPartition)?.leader != leader.id
        }
        #expect(isMoved)
        #expect(fixture.acknowledgesMore(within: .seconds(2)))
        #expect(fixture.workload.history.longestGap < .seconds(8))
        fixture.cluster.time.advance(.seconds(4))
        fixture.finish()
    }

    @Test func `writes continue when the disk hangs on a partition leader in combined mode`()
        throws
    {
        let fixture = ScenarioFixture(242)
        let leader = try fixture.leader()
        leader.disk.stall(for: .seconds(10))
        #expect(fixture.acknowledgesMore(100, within: .seconds(10)))
        fixture.finish()
    }
}
