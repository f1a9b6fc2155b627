import Metadata
import Model
import Simulation
import Testing

@Suite("Partition leader failures")
struct LeadershipPlayTests {
    /// Pauses node A, crashes B, isolates C, and then rotates the roles. This sequence has lost acknowledged writes in
    /// a system that acknowledges before it fsyncs.
    @Test(arguments: [[1, 2, 3], [3, 2, 1]])
    func `no acknowledged record is lost when pause, power loss and isolation rotate across nodes`(
        order: [Int]
    ) {
        let stage = Stage(UInt64(200 + order[0] * 10 + order[1]))
        for turn in 0..<3 {
            let (paused, crashed, cutOff) = (
                stage.cluster[order[turn]], stage.cluster[order[(turn + 1) % 3]],
                stage.cluster[order[(turn + 2) % 3]]
            )
            paused.pause()
            #expect(stage.acknowledgesMore(within: .seconds(6)))
            crashed.losePower()
            stage.isolate(cutOff)
            stage.cluster.time.pass(.seconds(1))
            // The paused and the crashed node form a majority, so they must have everything the third one committed.
            paused.resume()
            crashed.start()
            #expect(stage.acknowledgesMore(within: .seconds(15)))
            stage.cluster.heal()
            #expect(stage.isWhole(within: .seconds(15)))
        }
        stage.finish()
    }

    /// The ISR shrinks to one replica, which then loses its unsynced data (KIP-966).
    @Test(arguments: 1...2)
    func `an ELR member takes over when the last ISR member loses its log tail`(seed: UInt64)
        throws
    {
        let stage = Stage(220 + seed, .separate(controllers: 3, brokers: 3))
        let last = try stage.leader()
        let others = stage.cluster.nodes.filter { $0.role.isBroker && $0 !== last }
        for other in others { other.kill() }
        let isAlone = stage.cluster.time.pass(atMost: .seconds(5)) {
            stage.state(of: stage.place)?.isr == [last.id]
        }
        #expect(isAlone)
        // Only one follower is eligible. The one that left while the ISR was large enough may lack later records.
        #expect(stage.state(of: stage.place)?.eligibleLeaderReplicas.count == 1)
        // A single replica is below `min.insync.replicas` and cannot commit.
        #expect(!stage.acknowledgesMore(1, within: .seconds(2)))
        last.disk.stall(for: .seconds(1))
        stage.cluster.time.pass(.milliseconds(500))
        last.losePower()
        for other in others { other.start() }
        #expect(stage.acknowledgesMore(within: .seconds(15)))
        #expect(stage.state(of: stage.place)?.leader != last.id)
        stage.finish()
    }

    /// The broker dies after the controller has registered it but before it receives the response.
    @Test(arguments: 225...226)
    func `an ELR member that was killed during registration can still become leader`(seed: UInt64)
        throws
    {
        let stage = Stage(seed, .separate(controllers: 3, brokers: 3))
        let (eligible, _, third) = try stage.killToTheLast()
        let before = stage.newest?.broker(eligible.id)?.epoch
        eligible.start()
        let isRegistered = stage.cluster.time.pass(atMost: .seconds(5)) {
            stage.newest?.broker(eligible.id)?.epoch != before
        }
        #expect(isRegistered)
        eligible.kill()
        eligible.start()
        third.start()
        #expect(stage.acknowledgesMore(within: .seconds(15)))
        #expect(stage.state(of: stage.place)?.leader == eligible.id)
        stage.finish()
    }

    /// A broker that acknowledges before fsync may have lost data. Here the setting appears only in the brokers' static
    /// configuration.
    @Test func `a partition waits for its last leader if brokers acknowledge before fsync`() throws
    {
        var plan = ClusterPlan.separate(controllers: 3, brokers: 3)
        plan.brokerSettings = ["log.flush.before.ack=false"]
        let stage = Stage(227, plan)
        let (eligible, last, third) = try stage.killToTheLast()
        stage.goesOnOnly(with: last, after: [eligible, third])
        stage.finish()
    }

    /// Clients and followers can still reach the leader. Only the controllers cannot.
    @Test func `leadership moves away from a broker that cannot reach the controllers`()
        throws
    {
        let stage = Stage(231, .separate(controllers: 3, brokers: 3))
        let leader = try stage.leader()
        let before = try #require(stage.state(of: stage.place))
        for controller in stage.cluster.nodes where controller.role.isController {
            stage.cluster.cut(from: leader, to: controller)
            stage.cluster.cut(from: controller, to: leader)
        }
        let isMoved = stage.cluster.time.pass(atMost: .seconds(4)) {
            stage.state(of: stage.place)?.leader != leader.id
        }
        #expect(isMoved)
        #expect(stage.acknowledgesMore(within: .seconds(2)))
        #expect(stage.workload.history.longestGap < .seconds(4))
        let after = try #require(stage.state(of: stage.place))
        #expect(after.leaderEpoch > before.leaderEpoch)
        #expect(!after.isr.contains(leader.id))
        stage.finish()
    }

    /// This simulates a firewall that drops its connection state. The follower's fetch has arrived, but the response is
    /// lost.
    @Test(arguments: 232...233)
    func `acknowledgements resume soon after a follower's connection becomes half-open`(
        seed: UInt64
    )
        throws
    {
        let stage = Stage(seed, .separate(controllers: 3, brokers: 3))
        let leader = try stage.leader()
        let follower = try stage.bystander()
        stage.cluster.network.breakSilently(at: leader.host, to: follower.host)
        #expect(stage.acknowledgesMore(within: .seconds(3)))
        #expect(stage.isWhole(within: .seconds(1)))
        stage.finish()
    }

    /// The follower reports that its disk is full, so the leader does not wait as long as it would for a slow follower.
    @Test(arguments: 238...240)
    func `a follower with a full disk leaves the ISR promptly and rejoins when it has space`(
        seed: UInt64
    ) throws {
        let stage = Stage(seed, .separate(controllers: 3, brokers: 4))
        let leader = try stage.leader()
        let id = try #require(stage.state(of: stage.place)?.isr.first { $0 != leader.id })
        let follower = stage.cluster[Int(id.rawValue)]
        follower.disk.isFull = true
        let isOut = stage.cluster.time.pass(atMost: .seconds(1)) {
            stage.state(of: stage.place)?.isr.contains(follower.id) == false
        }
        #expect(isOut)
        #expect(stage.acknowledgesMore(within: .seconds(1)))
        // The follower must not flap, because each ISR change puts load on the whole cluster.
        let epoch = stage.state(of: stage.place)?.partitionEpoch
        stage.cluster.time.pass(.seconds(10))
        #expect(stage.state(of: stage.place)?.partitionEpoch == epoch)
        follower.disk.isFull = false
        #expect(stage.isWhole(within: .seconds(5)))
        stage.finish()
    }

    /// Removing a replica bumps the leader epoch without changing the leader. Pending produce requests must keep
    /// waiting, because a NOT_LEADER_OR_FOLLOWER error would make a non-idempotent producer write duplicates.
    @Test(arguments: 236...237)
    func `pending produce requests survive an epoch bump that keeps the same leader`(seed: UInt64)
        throws
    {
        let stage = Stage(seed, .separate(controllers: 3, brokers: 3), kind: .repeating)
        stage.workload.startReading()
        let leader = try stage.leader()
        let leaving = try stage.bystander()
        let before = try #require(stage.state(of: stage.place))
        leaving.disk.stall(for: .seconds(1))
        stage.cluster.time.pass(.milliseconds(300))
        let acknowledged = stage.workload.history.acknowledgedCount
        #expect(stage.workload.history.sentCount > acknowledged)
        stage.workload.admin.assign(
            before.replicas.filter { $0 != leaving.id }, to: stage.place)
        let isRaised = stage.cluster.time.pass(atMost: .milliseconds(500)) {
            stage.state(of: stage.place).map { $0.leaderEpoch > before.leaderEpoch } ?? false
        }
        #expect(isRaised)
        #expect(stage.state(of: stage.place)?.leader == leader.id)
        stage.finish()
        #expect(stage.workload.history.readCount == stage.workload.history.sentCount)
        #expect(stage.workload.history.failedCount == 0)
    }

    /// The quorum cannot commit during the stall, so heartbeats get no response and leases expire. Records that the
    /// followers have replicated can be acknowledged without a lease.
    @Test func `writes with acks=1 continue without delay while all disks stall`() {
        let stage = Stage(160, kind: .quick, settings: [("flush.before.ack", "false")])
        for node in stage.cluster.nodes { node.disk.stall(for: .milliseconds(1_600)) }
        stage.cluster.time.pass(.seconds(2))
        #expect(stage.workload.history.longestGap < .milliseconds(100))
        stage.finish()
    }

    /// A flush overdue by `log.flush.stall.ms`, 5 s, fences the broker until the flush completes.
    @Test func `leadership moves away from a broker whose disk hangs for ten seconds`() throws {
        let stage = Stage(241, .separate(controllers: 3, brokers: 3))
        let leader = try stage.leader()
        leader.disk.stall(for: .seconds(10))
        let isMoved = stage.cluster.time.pass(atMost: .seconds(8)) {
            stage.state(of: stage.place)?.leader != leader.id
        }
        #expect(isMoved)
        #expect(stage.acknowledgesMore(within: .seconds(2)))
        #expect(stage.workload.history.longestGap < .seconds(8))
        stage.cluster.time.pass(.seconds(4))
        stage.finish()
    }

    @Test func `writes continue when the disk of a combined node that leads partitions hangs`()
        throws
    {
        let stage = Stage(242)
        let leader = try stage.leader()
        leader.disk.stall(for: .seconds(10))
        #expect(stage.acknowledgesMore(100, within: .seconds(10)))
        stage.finish()
    }
}
