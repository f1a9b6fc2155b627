import Balancing
import InternalRecords
import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("The balancer")
struct BalancerTests {
    private static let rate = "leader.replication.throttled.rate"
    private static let followers = "follower.replication.throttled.replicas"
    private var cluster: ControllerFixture
    private var alive: [BrokerID] = [1, 2, 3, 4]
    private var state = BalancerState()
    private var usage = DiskUsage()

    init() throws {
        cluster = ControllerFixture(fileSettings: [
            "balancer.dead.broker.timeout.ms": "10000", "balancer.interval.ms": "1000",
            "min.insync.replicas": "2",
        ])
        try cluster.start(alive)
    }

    private mutating func set(_ name: String, _ value: String?, ofTopic topic: Identifier? = nil) {
        let resource = topic.map { ConfigResource(.topic, $0) } ?? ConfigResource(.broker, "")
        let alteration = ConfigAlteration(
            resource, [.init(name, value == nil ? .delete : .set, value)])
        cluster.applyResult(cluster.controller.alterConfigs([alteration], validateOnly: false))
    }

    /// Runs the balancer's rounds as its driver does. No replica catches up in the meantime.
    private mutating func run(seconds: Int = 2) throws {
        for _ in 0..<seconds * 2 {
            _ = try cluster.advanceTime(.milliseconds(500), alive: alive)
            let round = cluster.applyResult(
                try cluster.controller.runBalancerRound(now: cluster.now, isPlanning: false))
            state = round.state
            guard let job = round.planningJob else { continue }
            cluster.controller.acceptPlan(
                job.run(with: usage, isComplete: true), now: cluster.now)
        }
    }

    /// Adds the new replicas of all reassignments to their ISRs.
    private mutating func catchUp() throws {
        for (name, partition) in cluster.image.reassignments(of: nil) {
            try cluster.alter(
                name.topic, name.partition, isr: partition.isr + partition.addingReplicas)
        }
    }

    private mutating func failOver() {
        cluster.controller.resign()
        cluster.append(cluster.controller.becomeActive(term: 2, now: cluster.now, bootstrap: []))
    }

    /// The first partition's replicas, the topic's throttled followers and the cluster-wide throttle rate.
    private var summary: String {
        let replicas = cluster.partition("t")?.replicas.map(\.rawValue) ?? []
        let followers = cluster.image.config(Self.followers, of: ConfigResource(.topic, "t"))
        return "\(replicas) \(followers ?? "-") \(cluster.image.clusterConfig(Self.rate) ?? "-")"
    }

    @Test
    mutating func `cancelling a drain after a controller failover restores the replica order`()
        throws
    {
        try cluster.create("t", [[1, 2, 3]])
        set(BalancerRequests.Key.drain, "1")
        try run()
        #expect(summary == "[4, 2, 3, 1] 0:4 52428800")
        failOver()
        set(BalancerRequests.Key.drain, nil)
        try run()
        #expect(summary == "[1, 2, 3] - -")
    }

    @Test
    mutating func `a cancelled drain is reverted even if another replica's broker is drained`()
        throws
    {
        try cluster.create("t", [[1, 2]])
        set(BalancerRequests.Key.drain, "1")
        try run()
        set(BalancerRequests.Key.drain, "2")
        try run()
        #expect(cluster.partition("t")?.removingReplicas == [2])
    }

    @Test mutating func `replicas on a drained and a dead broker are replaced one at a time`()
        throws
    {
        try cluster.create("t", [[1, 2]])
        alive = [1, 3, 4]
        try run(seconds: 15)
        set("balancer.enable", "true")
        set(BalancerRequests.Key.drain, "1")
        var reasons: [PartitionMove.Reason] = []
        for _ in 0..<3 {
            try run()
            reasons += state.moves.map(\.reason)
            try catchUp()
        }
        #expect(reasons == [.rebuild, .drain] && cluster.partition("t")?.isr.sorted() == [3, 4])
    }

    @Test mutating func `lowering the replication factor cancels a pending increase`() throws {
        let id = try cluster.create("t", [[1, 2]])
        set(BalancerRequests.Key.replicationFactors, "\(id):4")
        try run()
        set(BalancerRequests.Key.replicationFactors, "\(id):2")
        try run()
        #expect(summary == "[1, 2] - -")
    }

    @Test mutating func `the balancer keeps the throttles that an operator has set`() throws {
        try cluster.create("t", [[1, 2, 3]])
        set(Self.rate, "5000")
        set(Self.followers, "7:7", ofTopic: "t")
        set(BalancerRequests.Key.drain, "1")
        try run()
        #expect(summary == "[4, 2, 3, 1] 7:7,0:4 5000")
        try catchUp()
        try run()
        #expect(summary == "[4, 2, 3] 7:7 5000")
    }

    @Test mutating func `cancelling a drain keeps a reassignment that an operator changed`() throws
    {
        try cluster.create("t", [[1, 2]])
        set(BalancerRequests.Key.drain, "1")
        try run()
        let request = ReassignmentRequest(TopicPartition("t", 0), to: [2, 4])
        cluster.applyResult(cluster.controller.reassign([request], mayChangeFactor: true))
        set(BalancerRequests.Key.drain, nil)
        try run()
        #expect(cluster.partition("t")?.addingReplicas == [4])
    }

    @Test
    mutating func
        `a replication factor rises one replica at a time, and its request is then deleted`() throws
    {
        let id = try cluster.create("t", [[1, 2]])
        set(BalancerRequests.Key.replicationFactors, "\(id):4")
        var steps: [String] = []
        for _ in 0..<3 {
            try run()
            steps.append(summary)
            try catchUp()
        }
        #expect(
            steps == ["[1, 2, 3] 0:3 52428800", "[1, 2, 3, 4] 0:4 52428800", "[1, 2, 3, 4] - -"])
        #expect(cluster.image.clusterConfig(BalancerRequests.Key.replicationFactors) == nil)
    }

    @Test mutating func `a move to a broker that dies goes to another broker after the timeout`()
        throws
    {
        try cluster.create("t", [[1, 2]])
        set(BalancerRequests.Key.drain, "1")
        try run()
        alive = [1, 2, 4]
        try run(seconds: 8)
        #expect(state.phase == .waiting && summary == "[3, 2, 1] 0:3 52428800")
        try run(seconds: 6)
        #expect(summary == "[4, 2, 1] 0:4 52428800")
    }

    @Test
    mutating func
        `a drained broker receives no partition, and is unregistered only when empty and stopped`()
        throws
    {
        try cluster.create("t", [[1, 2, 3]])
        set(BalancerRequests.Key.decommission, "1")
        #expect(rejection { try cluster.create("manual", [[1, 2]]) } == .invalidReplicaAssignment)
        #expect(cluster.image.undrainedBrokers.map(\.id) == [2, 3, 4])
        var isRegistered: [Bool] = []
        for (isStopped, catchesUp) in [(true, false), (false, true), (true, false)] {
            alive = isStopped ? [2, 3, 4] : [1, 2, 3, 4]
            if catchesUp { try catchUp() }
            try run(seconds: 4)
            isRegistered.append(cluster.image.broker(1) != nil)
        }
        #expect(isRegistered == [true, true, false] && cluster.image.drainedBrokers == [1])
        try run(seconds: 12)
        #expect(cluster.image.drainedBrokers.isEmpty && state.phase == .idle)
    }

    @Test
    mutating func
        `moves to one broker are limited, and a rebalance is complete after its last move`() throws
    {
        try cluster.create("t", Array(repeating: [1, 2, 3], count: 16))
        set("balancer.max.moves.per.broker", "5")
        set(BalancerRequests.Key.rebalance, "first")
        var batches: [Int] = []
        for _ in 0..<4 {
            try run()
            batches.append(state.completedRebalance == nil ? state.moves.count : -1)
            try catchUp()
        }
        #expect(batches == [5, 5, 2, -1])
    }

    @Test mutating func `decommissioning thousands of unknown brokers takes few records`() throws {
        set(BalancerRequests.Key.decommission, (5..<2_000).map { "\($0)" }.joined(separator: ","))
        let before = cluster.log.count
        try run(seconds: 12)
        #expect(cluster.image.drainedBrokers.isEmpty && cluster.log.count - before < 5)
    }

    @Test mutating func `clients cannot alter balancer state or cancel a drain by omission`() throws
    {
        try cluster.create("t", [[1, 2, 3]])
        set(BalancerRequests.Key.drain, "1")
        try run()
        let stored = cluster.image.clusterConfig(BalancerState.key)
        set(BalancerState.key, "{}")
        set(BalancerState.key, nil)
        let configs: [(name: String, value: String?)] = [
            ("log.retention.ms", "5000"), (BalancerState.key, "{}"),
        ]
        cluster.applyResult(
            cluster.controller.replaceConfigs(
                [(ConfigResource(.broker, ""), configs)], validateOnly: false))
        #expect(cluster.image.clusterConfig("log.retention.ms") == "5000")
        #expect(cluster.image.clusterConfig(BalancerState.key) == stored)
        #expect(cluster.image.drainedBrokers == [1])
    }

    @Test mutating func `an oversized balancer state from a Kafka controller is replaced`() throws {
        let foreign =
            #"{"phase":"moving","completedRebalance":"\#(String(repeating: "x", count: 32_700))"}"#
        cluster.append([.config(ConfigRecord(.broker, "", BalancerState.key, foreign))])
        try run()
        #expect(
            cluster.image.clusterConfig(BalancerState.key).map { $0.utf8.count < 1_000 } == true)
    }

    @Test mutating func `a move restarts in another log directory if its directory fails`() throws {
        try cluster.register(cluster.request(5, directories: 2))
        try cluster.heartbeat(5)
        alive.append(5)
        let id = try cluster.create("t", [[1, 2, 3, 4]])
        set(BalancerRequests.Key.drain, "1")
        try run()
        let (failed, intact) = (
            ControllerFixture.directory(5, 0), ControllerFixture.directory(5, 1)
        )
        var assignment = PartitionChangeRecord()
        assignment.topicID = id.uuid
        assignment.partitionID = 0
        assignment.directories = ([failed] + [2, 3, 4, 1].map { ControllerFixture.directory($0) })
            .map(\.uuid)
        cluster.append([.partitionChange(assignment)])
        try cluster.heartbeat(5, offline: [failed])
        try run()
        #expect(cluster.partition("t")?.directory(on: 5) == intact)
    }

    @Test mutating func `a leaderless move is reported and does not delay other rebuilds`() throws {
        set("balancer.max.moves", "1")
        try cluster.create("single", [[1]])
        try cluster.create("t", [[1, 2, 3]])
        set(BalancerRequests.Key.drain, "1")
        try run()
        #expect(cluster.partition("single")?.isReassigning == true)
        alive = [2, 3, 4]
        try run(seconds: 15)
        #expect(state.phase == .blocked && state.detail?.contains("single-0 has no leader") == true)
        #expect(cluster.partition("t")?.addingReplicas == [4])
    }

    @Test mutating func `a new plan reserves the disk space of the moves in progress`() throws {
        try cluster.create("t", [[1, 2, 3], [1, 2, 3]])
        usage.addDirectory(on: 4, usableBytes: 150)
        for number: Int32 in [0, 1] {
            usage.addReplica(of: TopicPartition("t", number), bytes: 100)
        }
        set(BalancerRequests.Key.drain, "1")
        try run(seconds: 4)
        #expect(state.moves.count == 1)
    }

    @Test mutating func `partitions added during a move get the topic's replication factor`() throws
    {
        try cluster.create("t", [[1, 2]])
        set(BalancerRequests.Key.drain, "1")
        try run()
        cluster.applyResult(
            cluster.controller.createPartitions(
                [PartitionIncrease(topic: "t", count: 2)], validateOnly: false))
        #expect(cluster.partition("t", 1)?.replicas.count == 2)
    }
}
