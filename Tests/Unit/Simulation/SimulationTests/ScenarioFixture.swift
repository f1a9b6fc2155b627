import InvariantChecking
import Metadata
import Model
import SimulatedIO
import Simulation
import Testing

/// A test fixture for scripted scenarios: a running cluster under load, into which a test injects specific faults.
struct ScenarioFixture {
    let cluster: SimulatedCluster
    let workload: Workload

    /// - Parameters:
    ///   - segmentBytes: The segment size of the workload's topic, or nil for the default.
    ///   - settings: The configuration of that topic.
    ///   - interval: The time between two writes of the producer.
    init(
        _ seed: UInt64, _ plan: ClusterSpec = .combined(3), kind: ProducerKind = .idempotent,
        segmentBytes: Int? = nil, settings: [(name: String, value: String)] = [],
        partitionCount: Int32 = 3, interval: Duration = .milliseconds(20)
    ) {
        cluster = SimulatedCluster(seed: seed, plan)
        workload = Workload(
            on: cluster, partitionCount: partitionCount,
            settings: settings + (segmentBytes.map { [("internal.segment.bytes", "\($0)")] } ?? []))
        cluster.start()
        #expect(cluster.waitUntilAllServing(within: .seconds(5)))
        #expect(workload.createTopic())
        workload.start(1, every: interval, kind: kind)
        cluster.time.advance(.milliseconds(500))
        workload.history.resetLongestGap()
    }

    /// The first partition of the workload's topic.
    var topicPartition: TopicPartition { TopicPartition(workload.topic, 0) }

    /// Returns a partition's state in the newest metadata image of any node.
    func state(of topicPartition: TopicPartition) -> PartitionImage? {
        newest?.topic(named: topicPartition.topic)?.partition(topicPartition.partition)
    }

    /// The newest metadata image of any node.
    var newest: MetadataImage? {
        let images = cluster.nodes.compactMap(\.metadata)
        return images.max { $0.position.lastOffset < $1.position.lastOffset }
    }

    /// Kills all replicas of the first partition, the leader last. Only two can then be elected: `eligible`, which left
    /// the ISR when it was at its minimum size, and `last`, the final ISR member.
    func killAllReplicasLeaderLast() throws -> (
        eligible: SimulatedNode, last: SimulatedNode, third: SimulatedNode
    ) {
        let last = try leader()
        let others = cluster.nodes.filter { $0.role.isBroker && $0 !== last }
        for other in others { other.kill() }
        let isAlone = cluster.time.advance(atMost: .seconds(5)) {
            state(of: topicPartition)?.isr == [last.id]
        }
        #expect(isAlone)
        let eligible = state(of: topicPartition)?.eligibleLeaderReplicas ?? []
        last.kill()
        let isOver = cluster.time.advance(atMost: .seconds(5)) {
            state(of: topicPartition)?.leader == nil
        }
        #expect(isOver)
        return (
            try #require(others.first { eligible.contains($0.id) }), last,
            try #require(others.first { !eligible.contains($0.id) })
        )
    }

    /// Expects the first partition to stay leaderless while only `others` run, because they may lack acknowledged
    /// records. Then starts `last` and expects writes to resume.
    func expectWritesResumeOnly(with last: SimulatedNode, after others: [SimulatedNode]) {
        for other in others { other.start() }
        #expect(!acknowledgesMore(1, within: .seconds(3)))
        #expect(state(of: topicPartition)?.leader == nil)
        last.start()
        #expect(acknowledgesMore(within: .seconds(15)))
    }

    /// The node that leads the first partition.
    func leader() throws -> SimulatedNode {
        let id = try #require(state(of: topicPartition)?.leader)
        return try #require(cluster.nodes.first { $0.id == id })
    }

    /// Returns a broker that does not lead the first partition and, if possible, is not the active controller.
    func followerBroker() throws -> SimulatedNode {
        let leader = try leader()
        let others = cluster.nodes.filter { $0.role.isBroker && $0 !== leader }
        return try #require(others.first { !$0.isController } ?? others.first)
    }

    /// Waits for `count` batches of the first partition that are in closed segments and on all replicas, and returns
    /// them.
    func closedSegmentBatches(of node: SimulatedNode, atLeast count: Int) -> [ClosedSegmentBatch] {
        var batches: [ClosedSegmentBatch] = []
        for _ in 0..<100 where batches.count < count {
            cluster.time.advance(.milliseconds(100))
            batches = cluster.checker.repairableBatches(topicPartition, on: node.id)
        }
        return batches
    }

    /// Reassigns all partitions of the workload to each replica list in turn.
    func assignAll(inTurnTo lists: [Int]...) {
        for replicas in lists {
            for topicPartition in workload.partitions {
                workload.admin.assign(replicas.map { BrokerID(Int32($0)) }, to: topicPartition)
            }
            awaitAdmin()
        }
    }

    /// Moves a node's replica of the first partition to `directory`.
    func move(of node: SimulatedNode, to directory: String) {
        workload.admin.move(topicPartition, of: node.id, to: directory)
        awaitAdmin()
        #expect(node.disk.paths.contains { $0.hasPrefix("\(directory)/\(topicPartition)/") })
    }

    private func awaitAdmin() {
        #expect(cluster.time.advance(atMost: .seconds(5)) { workload.admin.isIdle })
        cluster.time.advance(.seconds(1))
    }

    /// Cuts the links between `node` and all other nodes in both directions.
    func isolate(_ node: SimulatedNode) {
        for other in cluster.nodes where other !== node {
            cluster.cut(from: node, to: other)
            cluster.cut(from: other, to: node)
        }
    }

    /// Advances time until `count` more records are acknowledged. Returns false if that does not happen within `limit`.
    func acknowledgesMore(_ count: Int = 20, within limit: Duration) -> Bool {
        let before = workload.history.acknowledgedCount
        return cluster.time.advance(atMost: limit) {
            workload.history.acknowledgedCount >= before + count
        }
    }

    /// Advances time until all replicas are in sync. Returns false if that does not happen within `limit`.
    func waitUntilAllInSync(within limit: Duration) -> Bool {
        cluster.time.advance(atMost: limit) {
            (0..<workload.partitionCount).allSatisfy { number in
                let state = state(of: TopicPartition(workload.topic, number))
                return state.map { $0.isr.count == $0.replicas.count } ?? false
            }
        }
    }

    /// Heals all links and restarts all nodes. Then expects full recovery, no lost acknowledged records and no
    /// violations.
    func finish(inSyncWithin limit: Duration = .seconds(20)) {
        cluster.heal()
        for node in cluster.nodes {
            node.resume()
            node.start()
        }
        #expect(cluster.waitUntilAllServing(within: .seconds(20)))
        #expect(waitUntilAllInSync(within: limit))
        #expect(workload.stop())
        workload.check()
        cluster.expectNoViolation()
    }
}
