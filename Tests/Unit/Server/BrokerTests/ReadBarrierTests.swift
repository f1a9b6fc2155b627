import Bytes
import InternalRecords
import Metadata
import Model
import Ports
import Replication
import ServerCore
import TestSupport
import Testing

@testable import Replicas
@testable import RequestDispatch

@Suite("Reads after a write with acks=1")
struct ReadBarrierTests {
    private final class Result {
        var highWatermark: Offset?
        var isAcknowledged = false
    }

    private let replica: VirtualReplica
    private let key = PartitionKey(TopicID(UUID(high: 5, low: 6)), 0)
    private var shard: Shard { replica.shard }

    init() throws {
        replica = try VirtualReplica(0)
        for flusher in replica.flushers { flusher.latency = .milliseconds(100) }
    }

    /// Appends a record with `acks=0`, which uses the same code path as `acks=1` and needs no lease.
    @discardableResult
    private func produce(_ acknowledgement: RequiredAcks = .none) throws -> Result {
        let result = Result()
        let part = PartitionProduceRequest(
            index: 0, key: key, records: try VirtualReplica.batch(of: 1, from: 0))
        shard.appender.produce(
            [part], acknowledgement, version: 9, deadline: replica.loop.now + .seconds(30),
            for: ProduceOperation(partCount: 1) { result.isAcknowledged = $0[0].error == .none })
        return result
    }

    private func read() -> Result {
        let result = Result()
        shard.replicaManager.afterAcknowledgedWrites(to: [key, key]) { [shard, key] in
            result.highWatermark = shard.replicaManager.partitions[key]?.highWatermark
        }
        return result
    }

    @Test
    func `a consumer read waits for the fsync of an acknowledged write, but the producer does not`()
        throws
    {
        try shard.applyTopic(named: "t", key.topicID, isr: [1])
        #expect(try produce().isAcknowledged)
        let result = read()
        replica.loop.run(.milliseconds(50))
        #expect(result.highWatermark == nil)
        replica.loop.run(.milliseconds(500))
        #expect(result.highWatermark == 1)
        #expect(read().highWatermark == 1)
    }

    @Test func `a consumer read does not wait for the fsync of an unacknowledged write`() throws {
        try shard.applyTopic(named: "t", key.topicID, isr: [1])
        #expect(try !produce(.all).isAcknowledged)
        #expect(read().highWatermark == 0)
    }

    @Test func `a consumer read waits until a new leader has synced the records of earlier epochs`()
        throws
    {
        try shard.applyTopic(named: "t", key.topicID, isr: [1])
        try produce(.all)
        var (image, delta) = (shard.context.image, MetadataDelta(from: shard.context.image))
        var election = PartitionChangeRecord()
        (election.topicID, election.partitionID, election.leader) = (key.topicID.uuid, 0, 1)
        delta.add(try image.apply(.partitionChange(election)))
        shard.apply(image, delta)
        let result = read()
        #expect(result.highWatermark == nil)
        replica.loop.run(.milliseconds(500))
        #expect(result.highWatermark == 1)
    }

    @Test func `a consumer read does not wait for followers to replicate an acknowledged write`()
        throws
    {
        try shard.applyTopic(named: "t", key.topicID, isr: [1, 2])
        try produce()
        #expect(read().highWatermark == 0)
    }

    @Test func `a consumer read uses the old high watermark if the fsync that it waits for stalls`()
        throws
    {
        try shard.applyTopic(named: "t", key.topicID, isr: [1])
        for flusher in replica.flushers { flusher.isDead = true }
        try produce()
        let result = read()
        replica.loop.run(ReadBarrier.waitMax)
        #expect(result.highWatermark == 0)
        #expect(shard.replicaManager.partitions[key]?.readBarriers.isEmpty == true)
    }

    @Test func `a consumer read stops waiting for an fsync when the partition goes offline`() throws
    {
        try shard.applyTopic(named: "t", key.topicID, isr: [1])
        try produce()
        let result = read()
        shard.replicaManager.partitions[key]?.goOffline()
        replica.loop.run(.zero)
        #expect(result.highWatermark == 0)
    }
}
