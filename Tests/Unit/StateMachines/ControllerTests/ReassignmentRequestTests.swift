import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("Partition reassignment")
struct ReassignmentTests {
    private func cluster() throws -> ControllerFixture {
        var cluster = ControllerFixture()
        try cluster.start([1, 2, 3, 4, 5])
        try cluster.create("t", [[1, 2, 3]])
        return cluster
    }

    @discardableResult
    private func reassign(
        _ cluster: inout ControllerFixture, to target: [BrokerID]?, partition: Int32 = 0,
        mayChangeFactor: Bool = true
    ) -> ErrorCode? {
        let requested = ReassignmentRequest(TopicPartition("t", partition), to: target)
        let results = cluster.applyResult(
            cluster.controller.reassign([requested], mayChangeFactor: mayChangeFactor))
        return results[0].error?.code
    }

    private func state(_ cluster: ControllerFixture) -> String {
        guard let partition = cluster.partition("t") else { return "none" }
        func list(_ brokers: [BrokerID]) -> String {
            brokers.map { String($0.rawValue) }.joined(separator: ",")
        }
        return "\(list(partition.replicas)) adding \(list(partition.addingReplicas)) removing "
            + "\(list(partition.removingReplicas)) isr \(list(partition.isr)) leader "
            + "\(partition.leader?.rawValue ?? -1)"
    }

    @Test func `a reassignment completes when the new replicas are in sync`() throws {
        var cluster = try cluster()
        let epoch = try #require(cluster.partition("t")?.leaderEpoch)
        #expect(reassign(&cluster, to: [4, 2, 5]) == nil)
        #expect(state(cluster) == "4,2,5,1,3 adding 4,5 removing 1,3 isr 1,2,3 leader 1")
        #expect(cluster.partition("t")?.leaderEpoch == epoch)
        #expect(try cluster.alter("t", isr: [1, 2, 3, 4]) == .none)
        #expect(state(cluster) == "4,2,5,1,3 adding 4,5 removing 1,3 isr 1,2,3,4 leader 1")
        // The reassignment removes the leader, which gets NEW_LEADER_ELECTED.
        #expect(try cluster.alter("t", isr: [1, 2, 3, 4, 5]) == .newLeaderElected)
        #expect(state(cluster) == "4,2,5 adding  removing  isr 2,4,5 leader 4")
        #expect(cluster.partition("t")?.leaderEpoch == epoch.next)
        let directories = cluster.partition("t")?.directories
        #expect(directories == [4, 2, 5].map { ControllerFixture.directory($0) })
        #expect(cluster.violations == [])
    }

    @Test
    func `a reassignment that only removes replicas completes immediately with a new leader epoch`()
        throws
    {
        var cluster = try cluster()
        let epoch = try #require(cluster.partition("t")?.leaderEpoch)
        #expect(
            reassign(&cluster, to: [2, 1], mayChangeFactor: false) == .invalidReplicationFactor)
        #expect(reassign(&cluster, to: [2, 1]) == nil)
        #expect(state(cluster) == "2,1 adding  removing  isr 1,2 leader 1")
        #expect(cluster.partition("t")?.leaderEpoch == epoch.next)
    }

    @Test func `cancelling a reassignment restores the original replicas`() throws {
        var cluster = try cluster()
        #expect(reassign(&cluster, to: nil) == .noReassignmentInProgress)
        reassign(&cluster, to: [4, 5, 1])
        #expect(try cluster.alter("t", isr: [1, 2, 3, 4]) == .none)
        #expect(reassign(&cluster, to: nil) == nil)
        #expect(state(cluster) == "1,2,3 adding  removing  isr 1,2,3 leader 1")
        #expect(cluster.violations == [])
    }

    @Test
    func `cancelling a reassignment requires an unclean election if only new replicas are in sync`()
        throws
    {
        var cluster = try cluster()
        reassign(&cluster, to: [4, 5, 1])
        #expect(try cluster.alter("t", isr: [1, 4]) == .none)
        try cluster.heartbeat(1, fence: true)
        #expect(cluster.partition("t")?.line == "leader 4 isr 4")
        #expect(reassign(&cluster, to: nil) == .invalidReplicaAssignment)
        let allowed = ConfigAlteration(
            ConfigResource(.topic, "t"), [.init("unclean.leader.election.enable", .set, "true")])
        cluster.applyResult(cluster.controller.alterConfigs([allowed], validateOnly: false))
        #expect(reassign(&cluster, to: nil) == nil)
        #expect(cluster.partition("t")?.line == "leader 2 isr 2")
        #expect(cluster.partition("t")?.recoveryState == .recovering)
    }

    @Test(arguments: [false, true])
    func `a reassignment cannot be cancelled while no original replica can lead`(hasELR: Bool)
        throws
    {
        var cluster = ControllerFixture(elr: hasELR)
        try cluster.start([1, 2, 3])
        try cluster.create("t", [[1]], configs: [("unclean.leader.election.enable", "true")])
        reassign(&cluster, to: [2, 3])
        #expect(try cluster.alter("t", isr: [1, 2]) == .none)
        try cluster.heartbeat(1, fence: true)
        let before = state(cluster)
        #expect(before == "2,3,1 adding 2,3 removing 1 isr 2 leader 2")
        #expect(reassign(&cluster, to: nil) == .invalidReplicaAssignment)
        #expect(state(cluster) == before)
        try cluster.heartbeat(1)
        #expect(reassign(&cluster, to: nil) == nil)
        #expect(state(cluster) == "1 adding  removing  isr 1 leader 1")
        #expect(cluster.violations == [])
    }

    @Test func `a new reassignment replaces the one in progress`() throws {
        var cluster = try cluster()
        reassign(&cluster, to: [4, 2, 3])
        reassign(&cluster, to: [4, 5, 2])
        // Broker 4 was being added and is not in sync yet, so it stays among the adding replicas.
        #expect(state(cluster) == "4,5,2,1,3 adding 4,5 removing 1,3 isr 1,2,3 leader 1")
        reassign(&cluster, to: [1, 2, 3])
        #expect(state(cluster) == "1,2,3 adding  removing  isr 1,2,3 leader 1")
    }

    @Test
    func `a reassignment with invalid replicas or an unknown partition is rejected`()
        throws
    {
        var cluster = try cluster()
        #expect(reassign(&cluster, to: []) == .invalidReplicaAssignment)
        #expect(reassign(&cluster, to: [1, 1]) == .invalidReplicaAssignment)
        #expect(reassign(&cluster, to: [1, 9]) == .invalidReplicaAssignment)
        #expect(reassign(&cluster, to: [1], partition: 7) == .unknownTopicOrPartition)
        #expect(state(cluster) == "1,2,3 adding  removing  isr 1,2,3 leader 1")
    }

    @Test func `the last assignment applies if a request lists a partition twice`() throws {
        var cluster = try cluster()
        let requests = [[3, 2, 1], [2, 3, 1]].map { (replicas: [BrokerID]) in
            ReassignmentRequest(TopicPartition("t", 0), to: replicas)
        }
        let results = cluster.applyResult(
            cluster.controller.reassign(requests, mayChangeFactor: true))
        #expect(results.map { $0.error?.code } == [nil, nil])
        #expect(state(cluster).hasPrefix("2,3,1 adding  removing  isr "))
    }

    @Test func `a reassignment is listed while it is in progress`() throws {
        var cluster = try cluster()
        #expect(cluster.image.reassignments(of: nil).isEmpty)
        reassign(&cluster, to: [4, 2, 3])
        #expect(cluster.image.reassignments(of: nil).map(\.partition) == [TopicPartition("t", 0)])
        #expect(cluster.image.reassignments(of: [TopicPartition("t", 1)]).isEmpty)
        let named = cluster.image.reassignments(of: [TopicPartition("t", 0)])
        #expect(named.map(\.state.addingReplicas) == [[4]])
    }
}
