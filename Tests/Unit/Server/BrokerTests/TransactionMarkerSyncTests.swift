import LogDirectories
import LogStorage
import Model
import ProducerState
import Records
import TestSupport
import Testing

@testable import Replicas
@testable import ServerCore

@Suite("Transaction markers in a topic with flush.before.ack=false")
struct TransactionMarkerSyncTests {
    private static let syncLatency = Duration.milliseconds(10)

    /// Returns a leader whose topic does not require syncs, although the transaction coordinator's topic does.
    private func makeReplica() throws -> VirtualReplica {
        let replica = try VirtualReplica(1)
        replica.partition.apply(
            try VirtualReplica(0, ["log.flush.before.ack=false"]).partition.settings)
        replica.flushers[0].latency = Self.syncLatency
        replica.loop.run(.seconds(1))
        return replica
    }

    private func marker(at offset: Offset) throws -> RecordBatchView {
        var batch = try RecordBatchView(
            RecordBatchBuilder.endTransaction(
                EndTransactionMarker(isCommit: false, coordinatorEpoch: 0), producerID: 1,
                producerEpoch: 0, timestamp: 0))
        batch.stamp(baseOffset: offset)
        batch.stamp(partitionLeaderEpoch: 0)
        return batch
    }

    private func appendMarker(to replica: VirtualReplica) throws {
        var batch = try marker(at: .zero)
        _ = try replica.partition.log.append(&batch, epoch: 0, origin: .coordinator, now: 0)
        replica.partition.appendedAsLeader(bytes: batch.sizeInBytes, records: 1)
    }

    @Test func `a leader commits a marker after one sync, and later records without a sync`() throws
    {
        let replica = try makeReplica()
        try replica.append()
        try appendMarker(to: replica)
        replica.loop.run(.zero)
        try replica.append()
        #expect(replica.partition.highWatermark == 2)
        replica.loop.run(.seconds(1))
        #expect(replica.partition.highWatermark == 4 && replica.partition.log.durableOffset == 3)
    }

    @Test func `a marker that arrives during a sync waits for the next sync`() throws {
        let replica = try makeReplica()
        try appendMarker(to: replica)
        replica.loop.run(.zero)
        try appendMarker(to: replica)
        replica.loop.run(Self.syncLatency * 3 / 2)
        #expect(replica.partition.highWatermark == 2)
        replica.loop.run(Self.syncLatency)
        #expect(replica.partition.highWatermark == 3 && replica.partition.log.durableOffset == 3)
    }

    @Test func `a follower acknowledges a marker only after a sync`() throws {
        let replica = try makeReplica()
        replica.lead(by: 2, in: 1)
        try replica.partition.appendFetched(VirtualReplica.batch(of: 1, from: 1))
        #expect(replica.partition.canAcknowledgeLogEnd)
        try replica.partition.appendFetched(marker(at: 2).bytes)
        #expect(!replica.partition.canAcknowledgeLogEnd)
        replica.loop.run(.seconds(1))
        #expect(replica.partition.canAcknowledgeLogEnd && replica.partition.log.durableOffset == 3)
    }

    @Test func `a marker that a killed broker has not synced still needs a sync after the restart`()
        throws
    {
        let replica = try makeReplica()
        try appendMarker(to: replica)
        let log = try PartitionLog.open(
            replica.partition.name, topicID: nil, in: replica.partition.log.directory,
            history: LogCheckpointState(recoveryPoint: 1), on: replica.disk, now: 0)
        #expect(log.hasUnsyncedTransactionMarker)
    }

    @Test func `a marker needs no sync if the transaction coordinator does not sync either`() throws
    {
        let replica = try VirtualReplica(1, ["log.flush.before.ack=false"])
        try appendMarker(to: replica)
        #expect(replica.partition.highWatermark == 2 && replica.partition.log.durableOffset == 1)
    }
}
