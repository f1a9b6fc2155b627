import InternalRecords
import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("AlterPartition")
struct AlterPartitionTests {
    private func cluster() throws -> ControllerFixture {
        var cluster = ControllerFixture()
        try cluster.start([1, 2, 3])
        try cluster.create("t", [[1, 2, 3]])
        return cluster
    }

    @Test func `each ISR shrink or expansion increments the partition epoch`() throws {
        var cluster = try cluster()
        #expect(try cluster.alter("t", isr: [1, 2]) == .none)
        #expect(cluster.partition("t")?.line == "leader 1 isr 1,2")
        #expect(cluster.partition("t")?.partitionEpoch == 1)
        #expect(cluster.partition("t")?.leaderEpoch == 0)
        #expect(try cluster.alter("t", isr: [1, 2, 3]) == .none)
        #expect(cluster.partition("t")?.partitionEpoch == 2)
        #expect(try cluster.alter("t", isr: [1, 2, 3]) == .none)
        #expect(cluster.partition("t")?.partitionEpoch == 2)
    }

    @Test func `an invalid AlterPartition request fails with the error of the first failed check`()
        throws
    {
        var cluster = try cluster()
        try cluster.alter("t", isr: [1, 2])
        try cluster.heartbeat(1, fence: true)
        try cluster.heartbeat(1)
        // Leader is 2 now, at leader epoch 1 and partition epoch 2.
        #expect(cluster.partition("t")?.line == "leader 2 isr 2")
        #expect(try cluster.alter("t", isr: [2], by: 3, leaderEpoch: 2) == .notController)
        #expect(try cluster.alter("t", isr: [2], by: 3, partitionEpoch: 9) == .notController)
        #expect(try cluster.alter("t", isr: [2], by: 3, leaderEpoch: 0) == .fencedLeaderEpoch)
        #expect(try cluster.alter("t", isr: [2], by: 3, partitionEpoch: 0) == .invalidRequest)
        #expect(try cluster.alter("t", isr: [], partitionEpoch: 0) == .invalidUpdateVersion)
        #expect(try cluster.alter("t", isr: [2, 9]) == .invalidRequest)
        #expect(try cluster.alter("t", isr: [2, 2]) == .invalidRequest)
        #expect(try cluster.alter("t", isr: [1]) == .invalidRequest)
        #expect(try cluster.alter("t", isr: [1, 2], recovery: 1) == .invalidRequest)
        #expect(try cluster.alter("t", isr: [2], recovery: 1) == .invalidRequest)
        #expect(try cluster.alter("t", isr: [2], recovery: 7) == .invalidRequest)
        #expect(try cluster.alter("t", isr: [2, 1], epochs: [1: 999]) == .ineligibleReplica)
        try cluster.heartbeat(3, fence: true)
        #expect(try cluster.alter("t", isr: [2, 3]) == .ineligibleReplica)
        #expect(
            rejection {
                _ = try cluster.controller.alterPartitions([], by: 2, epoch: 77)
            } == .staleBrokerEpoch)
        let unknown = ISRChangeRequest(
            key: PartitionKey(.zero, 0), leaderEpoch: 0, partitionEpoch: 0, isr: [])
        let epoch = try #require(cluster.image.broker(2)?.epoch)
        let result = try cluster.controller.alterPartitions([unknown], by: 2, epoch: epoch)
        #expect(throws: ControllerError(.unknownTopicId)) { try result.response[0].outcome.get() }
        #expect(cluster.partition("t")?.line == "leader 2 isr 2")
    }

    @Test
    func `an AlterPartition that removes the leader from the ISR elects the first new ISR member`()
        throws
    {
        var cluster = try cluster()
        // The leader is unchanged if the successor is outside the ISR, is absent or has a stale broker epoch.
        try cluster.alter("t", isr: [1, 3])
        #expect(try cluster.alter("t", isr: [2]) == .invalidRequest)
        #expect(try cluster.alter("t", isr: []) == .invalidRequest)
        #expect(try cluster.alter("t", isr: [3], epochs: [3: 999]) == .ineligibleReplica)
        try cluster.alter("t", isr: [1, 2, 3])
        #expect(cluster.partition("t")?.line == "leader 1 isr 1,2,3")
        #expect(try cluster.alter("t", isr: [3, 2]) == .newLeaderElected)
        #expect(cluster.partition("t")?.line == "leader 3 isr 3,2")
        #expect(cluster.partition("t")?.leaderEpoch == 1)
        // The former leader rejoins the ISR like any other follower.
        #expect(try cluster.alter("t", isr: [1, 2, 3]) == .none)
        #expect(cluster.partition("t")?.line == "leader 3 isr 1,2,3")
    }

    @Test func `a broker in controlled shutdown cannot be added to the ISR`() throws {
        var cluster = try cluster()
        try cluster.create("u", [[3, 1]])
        try cluster.heartbeat(3, shutdown: true)
        #expect(cluster.partition("t")?.line == "leader 1 isr 1,2")
        #expect(try cluster.alter("t", isr: [1, 2, 3]) == .ineligibleReplica)
    }

    @Test func `an uncleanly elected leader must report recovery before it expands the ISR`() throws
    {
        var cluster = try cluster()
        try cluster.alter("t", isr: [1])
        try cluster.heartbeat(1, fence: true)
        #expect(cluster.partition("t")?.line == "leader -1 isr 1")
        let results = cluster.applyResult(
            cluster.controller.electLeaders(of: [TopicPartition("t", 0)], isUnclean: true))
        #expect(results.map { $0.error?.code } == [nil])
        #expect(cluster.partition("t")?.line == "leader 2 isr 2")
        #expect(cluster.partition("t")?.recoveryState == .recovering)
        #expect(try cluster.alter("t", isr: [2, 3], recovery: 1) == .invalidRequest)
        #expect(try cluster.alter("t", isr: [2], recovery: 0) == .none)
        #expect(cluster.partition("t")?.recoveryState == .recovered)
    }

    @Test func `completing a reassignment that removes the leader returns NEW_LEADER_ELECTED`()
        throws
    {
        var cluster = try cluster()
        try cluster.start([4])
        var record = PartitionChangeRecord()
        record.topicID = try #require(cluster.image.topicID(named: "t")).uuid
        record.partitionID = 0
        record.replicas = [4, 2, 3, 1]
        record.addingReplicas = [4]
        record.removingReplicas = [1]
        cluster.append([.partitionChange(record)])
        let epoch = cluster.partition("t")?.leaderEpoch
        #expect(try cluster.alter("t", isr: [1, 2, 3, 4]) == .newLeaderElected)
        let partition = try #require(cluster.partition("t"))
        #expect(partition.line == "leader 4 isr 2,3,4")
        #expect(partition.replicas == [4, 2, 3] && !partition.isReassigning)
        #expect(partition.leaderEpoch == epoch?.next)
        #expect(cluster.violations == [])
    }
}

@Suite("Partition leader election")
struct ElectionTests {
    @Test func `a leader election chooses the first in-sync replica in the replica list`() throws {
        var cluster = ControllerFixture()
        try cluster.start([1, 2, 3])
        try cluster.create("t", [[3, 1, 2]])
        try cluster.alter("t", isr: [2, 3])
        try cluster.heartbeat(3, fence: true)
        #expect(cluster.partition("t")?.line == "leader 2 isr 2")
        // The preferred replica does not regain leadership just by being unfenced.
        try cluster.heartbeat(3)
        #expect(cluster.partition("t")?.line == "leader 2 isr 2")
    }

    @Test func `ElectLeaders elects the preferred replica or returns the reason why it cannot`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1, 2])
        try cluster.create("t", [[1, 2], [2, 1]])
        try cluster.heartbeat(1, fence: true)
        func elect(_ partitions: [TopicPartition]?, _ isUnclean: Bool = false) -> [ErrorCode?] {
            cluster.applyResult(
                cluster.controller.electLeaders(of: partitions, isUnclean: isUnclean)
            )
            .map { $0.error?.code }
        }
        #expect(elect([TopicPartition("t", 0)]) == [.preferredLeaderNotAvailable])
        #expect(elect([TopicPartition("t", 1)]) == [.electionNotNeeded])
        #expect(
            elect([TopicPartition("x", 0), TopicPartition("t", 7)])
                == [.unknownTopicOrPartition, .unknownTopicOrPartition])
        try cluster.heartbeat(1)
        try cluster.alter("t", isr: [2, 1])
        #expect(elect(nil) == [nil])
        #expect(cluster.partition("t", 0)?.line == "leader 1 isr 2,1")
        #expect(elect(nil) == [])
        #expect(elect([TopicPartition("t", 0)], true) == [.electionNotNeeded])
        try cluster.heartbeat(1, fence: true)
        try cluster.heartbeat(2, fence: true)
        #expect(elect([TopicPartition("t", 0)], true) == [.eligibleLeadersNotAvailable])
    }

    @Test func `leadership returns to the preferred replica after the rebalance interval`() throws {
        var cluster = ControllerFixture()
        try cluster.start([1, 2])
        try cluster.create("t", [[1, 2]])
        try cluster.heartbeat(1, fence: true)
        try cluster.heartbeat(1)
        try cluster.alter("t", isr: [2, 1])
        let outcomes = try cluster.advanceTime(.seconds(301), alive: [1, 2])
        #expect(outcomes == [.balanced(elections: 1)])
        #expect(cluster.partition("t")?.leader == 1)
    }

    @Test func `each further handover doubles the wait for the automatic preferred election`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1, 2])
        try cluster.create("t", [[1, 2]])
        func roundsAfterHandOver() throws -> Int? {
            try cluster.alter("t", isr: [2])
            try cluster.alter("t", isr: [2, 1])
            return try (1...5).first { _ in
                try !cluster.advanceTime(.seconds(300), alive: [1, 2]).isEmpty
            }
        }
        #expect(try (0..<3).map { _ in try roundsAfterHandOver() } == [1, 2, 4])
        // A round that finds the preferred replica leading ends the backoff.
        _ = try cluster.advanceTime(.seconds(300), alive: [1, 2])
        #expect(try roundsAfterHandOver() == 1)
    }

    @Test func `an unclean election happens only if enabled, and immediately after it is enabled`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1, 2])
        try cluster.create("safe", [[1, 2]])
        try cluster.create(
            "loose", [[1, 2]], configs: [("unclean.leader.election.enable", "true")])
        for topic in ["safe", "loose"] { try cluster.alter(Identifier(topic), isr: [1]) }
        try cluster.heartbeat(1, fence: true)
        #expect(cluster.partition("safe")?.line == "leader -1 isr 1")
        #expect(cluster.partition("loose")?.line == "leader 2 isr 2")
        let change = ConfigAlteration(
            ConfigResource(.topic, "safe"),
            [.init("unclean.leader.election.enable", .set, "true")])
        cluster.applyResult(cluster.controller.alterConfigs([change], validateOnly: false))
        #expect(
            try cluster.advanceTime(.milliseconds(100), alive: [2]) == [
                .electedUncleanly(elections: 1)
            ])
        #expect(cluster.partition("safe")?.line == "leader 2 isr 2")
        #expect(cluster.partition("safe")?.recoveryState == .recovering)
    }

    @Test func `an unclean election is enabled by a value in the spelling that Kafka has stored`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1, 2])
        try cluster.create("t", [[1, 2]])
        let name = "unclean.leader.election.enable"
        cluster.append([.config(ConfigRecord(.topic, "t", name, " True"))])
        try cluster.alter("t", isr: [1])
        try cluster.heartbeat(1, fence: true)
        #expect(cluster.partition("t")?.line == "leader 2 isr 2")
    }
}

@Suite("Eligible leader replicas")
struct EligibleReplicaTests {
    private func cluster() throws -> ControllerFixture {
        var cluster = ControllerFixture(elr: true)
        try cluster.start([1, 2, 3])
        try cluster.create("t", [[1, 2, 3]], configs: [("min.insync.replicas", "2")])
        return cluster
    }

    @Test
    func `the ELR is maintained while the ISR is below min ISR and cleared when the ISR recovers`()
        throws
    {
        var cluster = try cluster()
        try cluster.alter("t", isr: [1, 2])
        #expect(cluster.partition("t")?.line == "leader 1 isr 1,2")
        try cluster.alter("t", isr: [1])
        #expect(cluster.partition("t")?.line == "leader 1 isr 1 elr 2")
        try cluster.heartbeat(1, fence: true)
        // Broker 2 has all committed records, so it may lead. Broker 1 was in sync, so it becomes eligible.
        #expect(cluster.partition("t")?.line == "leader 2 isr 2 elr 1")
        #expect(cluster.partition("t")?.recoveryState == .recovered)
        try cluster.alter("t", isr: [2, 3])
        #expect(cluster.partition("t")?.line == "leader 2 isr 2,3")
        #expect(cluster.violations == [])
    }

    @Test func `with an empty ISR, the first ELR member to be unfenced becomes leader`() throws {
        var cluster = try cluster()
        for broker in [1, 2, 3] as [BrokerID] { try cluster.heartbeat(broker, fence: true) }
        #expect(cluster.partition("t")?.line == "leader -1 isr  elr 2,3")
        #expect(cluster.partition("t")?.lastKnownELR == [3])
        try cluster.heartbeat(1)
        #expect(cluster.partition("t")?.leader == nil)
        try cluster.heartbeat(2)
        #expect(cluster.partition("t")?.line == "leader 2 isr 2 elr 3")
        #expect(cluster.partition("t")?.lastKnownELR == [])
        #expect(cluster.violations == [])
    }

    @Test func `the last known leader is elected when both the ISR and the ELR are empty`() throws {
        var cluster = try cluster()
        for broker in [1, 2, 3] as [BrokerID] { try cluster.heartbeat(broker, fence: true) }
        // Brokers 2 and 3 restart after an unclean shutdown, which empties the ELR.
        for broker in [2, 3] as [BrokerID] {
            cluster.controller.connectionLost(by: broker, wasClosed: true, now: cluster.now)
            try cluster.register(cluster.request(broker, incarnation: 2))
        }
        #expect(cluster.partition("t")?.line == "leader -1 isr ")
        try cluster.heartbeat(2)
        #expect(cluster.partition("t")?.leader == nil)
        try cluster.heartbeat(3)
        #expect(cluster.partition("t")?.line == "leader 3 isr 3")
        #expect(cluster.partition("t")?.recoveryState == .recovering)
    }

    @Test func `changing min ISR keeps the ELR of a partition with an empty ISR`() throws {
        var cluster = try cluster()
        for broker in [1, 2, 3] as [BrokerID] { try cluster.heartbeat(broker, fence: true) }
        let change = ConfigAlteration(
            ConfigResource(.topic, "t"), [.init("min.insync.replicas", .set, "3")])
        cluster.applyResult(cluster.controller.alterConfigs([change], validateOnly: false))
        #expect(cluster.partition("t")?.line == "leader -1 isr  elr 2,3")
        #expect(cluster.partition("t")?.lastKnownELR == [3])
        try cluster.heartbeat(2)
        #expect(cluster.partition("t")?.leader == 2)
    }

    /// If the ELR were kept, one of its members could be elected next although it lacks records that the new leader
    /// committed alone.
    @Test func `with a min ISR of one, electing a leader from the ELR clears the ELR`() throws {
        var cluster = try cluster()
        for broker in [1, 2, 3] as [BrokerID] { try cluster.heartbeat(broker, fence: true) }
        let change = ConfigAlteration(
            ConfigResource(.topic, "t"), [.init("min.insync.replicas", .set, "1")])
        cluster.applyResult(cluster.controller.alterConfigs([change], validateOnly: false))
        #expect(cluster.partition("t")?.line == "leader -1 isr  elr 2,3")
        try cluster.heartbeat(2)
        #expect(cluster.partition("t")?.line == "leader 2 isr 2")
    }

    @Test func `changing min ISR clears the ELR of a partition with a non-empty ISR`() throws {
        var cluster = try cluster()
        try cluster.alter("t", isr: [1])
        let change = ConfigAlteration(
            ConfigResource(.topic, "t"), [.init("min.insync.replicas", .set, "1")])
        cluster.applyResult(cluster.controller.alterConfigs([change], validateOnly: false))
        #expect(cluster.partition("t")?.line == "leader 1 isr 1")
    }
}
