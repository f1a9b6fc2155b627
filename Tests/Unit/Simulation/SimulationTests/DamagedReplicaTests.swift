import InvariantChecking
import Metadata
import Model
import SimulatedIO
import Simulation
import Testing

@Suite("Rebuilds of damaged replicas")
struct DamagedReplicaTests {
    /// The follower lacks the space for a rebuild, and has a hole above the high watermark of the restarted leader. It
    /// may join the ISR only after its rebuild, or after the third replica has helped to commit the damaged records.
    @Test(arguments: [false, true])
    func
        `a follower that cannot rebuild its log does not count for the commit of its damaged records`(
            startsThirdReplica: Bool
        ) throws
    {
        var plan = ClusterSpec.separate(controllers: 1, brokers: 3)
        plan.settings = [
            "replica.high.watermark.checkpoint.interval.ms=600000",
            "election.log.comparison.timeout.ms=1000",
            "log.flush.offset.checkpoint.interval.ms=1000",
        ]
        let fixture = ScenarioFixture(516, plan, segmentBytes: 1_024, partitionCount: 1)
        let (time, checker) = (fixture.cluster.time, fixture.cluster.checker)
        let paths = fixture.closedSegmentBatches(of: try fixture.leader(), atLeast: 50).map(\.path)
        let (damaged, last, third) = try fixture.killAllReplicasLeaderLast()
        checker.recordCorruption(of: fixture.topicPartition, on: damaged.id)
        damaged.disk.resize(try #require(paths.first { $0 != paths.first }), to: 2)
        damaged.disk.freeBytes = (1 << 20) + 1_024
        for node in [damaged, last] {
            node.disk.remove("/data/replication-offset-checkpoint")
            node.start()
        }
        #expect(!fixture.acknowledgesMore(1, within: .seconds(15)))
        #expect(fixture.state(of: fixture.topicPartition)?.isr == [last.id])
        if startsThirdReplica {
            third.start()
            #expect(fixture.waitUntilAllInSync(within: .seconds(10)))
        }
        damaged.disk.freeBytes = nil
        #expect(fixture.acknowledgesMore(within: .seconds(10)))
        time.advance(.seconds(3))
        #expect(checker.unrepairedCorruption(of: [fixture.topicPartition]) == nil)
        fixture.finish()
    }

    /// One of three replicas is down, so the handover leaves only one member in the ISR. The throttle makes the rebuild
    /// take much longer than the test waits for writes.
    @Test func `writes continue during the rebuild of a former leader that the minimum ISR needs`()
        throws
    {
        var plan = ClusterSpec.separate(controllers: 1, brokers: 3)
        plan.settings = [
            "log.scrub.interval.ms=1000", "log.flush.offset.checkpoint.interval.ms=1000",
            "replica.alter.log.dirs.io.max.bytes.per.second=1000",
        ]
        let fixture = ScenarioFixture(
            518, plan, segmentBytes: 2_048, partitionCount: 1, interval: .milliseconds(200))
        let (time, checker) = (fixture.cluster.time, fixture.cluster.checker)
        let (leader, partition) = (try fixture.leader(), fixture.topicPartition)
        time.advance(.seconds(60))
        let batch = try #require(fixture.closedSegmentBatches(of: leader, atLeast: 1).first)
        try fixture.followerBroker().kill()
        try #require(
            time.advance(atMost: .seconds(20)) { fixture.state(of: partition)?.isr.count == 2 })
        checker.recordCorruption(of: partition, on: leader.id)
        #expect(leader.disk.flipBit(3, ofByte: batch.bytes.lowerBound + 30, in: batch.path))
        try #require(
            time.advance(atMost: .seconds(10)) { fixture.state(of: partition)?.leader != leader.id }
        )
        #expect(fixture.acknowledgesMore(10, within: .seconds(5)))
        #expect(checker.unrepairedCorruption(of: [partition]) != nil)
        time.advance(.seconds(120))
        #expect(checker.unrepairedCorruption(of: [partition]) == nil)
        fixture.finish()
    }

    /// Each batch is intact on one replica at least, but no replica has an intact log.
    @Test(arguments: [[[0], [1], [2]], [[0, 1], [1, 2], [0, 2]]])
    func `replicas that are damaged at different offsets rebuild each other`(damage: [[Int]]) throws
    {
        var plan = ClusterSpec.separate(controllers: 1, brokers: 3)
        plan.settings = [
            "log.scrub.interval.ms=1000", "log.flush.offset.checkpoint.interval.ms=1000",
        ]
        let fixture = ScenarioFixture(517, plan, segmentBytes: 2_048, partitionCount: 1)
        let (time, checker) = (fixture.cluster.time, fixture.cluster.checker)
        let batches = fixture.closedSegmentBatches(of: try fixture.leader(), atLeast: 12)
        for (node, indexes) in zip(fixture.cluster.nodes.filter(\.role.isBroker), damage) {
            for batch in indexes.map({ batches[4 * $0 + 1] }) {
                #expect(node.disk.flipBit(3, ofByte: batch.bytes.lowerBound + 30, in: batch.path))
            }
            checker.recordCorruption(of: fixture.topicPartition, on: node.id)
        }
        for _ in 0..<60 where checker.unrepairedCorruption(of: [fixture.topicPartition]) != nil {
            time.advance(.milliseconds(500))
        }
        #expect(checker.unrepairedCorruption(of: [fixture.topicPartition]) == nil)
        fixture.finish()
    }
}
