@testable import LogManager
@testable import Replicas
@testable import RequestDispatch
import LogDirectories
import LogStorage
import Model
import Replication
import TestSupport
import Testing

/// Regression tests for tiered simulation seed 130. A replica appended records below an outdated high watermark
/// checkpoint, and treated these records as committed after a power loss.
@Suite("High watermark checkpoint above the log end")
struct HighWatermarkCheckpointTests {
    /// Returns a follower with five committed records and a checkpointed recovery point of 3.
    private func makeFollower(checkpointsHighWatermark: Bool) throws -> VirtualReplica {
        let replica = try VirtualReplica(3)
        for _ in 0..<2 { try replica.append() }
        replica.loop.run(.milliseconds(1))
        try #require(replica.partition.highWatermark == 5)
        if checkpointsHighWatermark {
            _ = replica.shard.replicaManager.maintenance.offsets(.highWatermark)
        }
        replica.lead(by: 2, in: 1)
        return replica
    }

    @Test(arguments: [true, false])
    func `a truncation of committed records blocks appends only if they were checkpointed`(
        isCheckpointed: Bool
    ) throws {
        let replica = try makeFollower(checkpointsHighWatermark: isCheckpointed)
        try replica.partition.truncate(to: 4, movingSegmentsTo: nil)
        #expect(replica.partition.areAppendsBlocked == isCheckpointed)
    }

    @Test func `appends resume only after a checkpoint round that began after the truncation`()
        throws
    {
        let replica = try makeFollower(checkpointsHighWatermark: true)
        let (partition, directory) = (replica.partition, replica.directories[0])
        let maintenance = replica.shard.replicaManager.maintenance
        func finish(_ round: Int) {
            directory.checkpointsWritten(in: round)
            maintenance.recoveryPointsWritten([partition.name: 3], in: directory.id, of: 0)
        }
        let earlierRound = directory.beginCheckpointRound()
        try partition.truncate(to: 4, movingSegmentsTo: nil)
        finish(earlierRound)
        #expect(partition.areAppendsBlocked)

        let laterRound = directory.beginCheckpointRound()
        #expect(maintenance.offsets(.highWatermark)[directory.id] == [partition.name: 4])
        finish(laterRound)
        #expect(!partition.areAppendsBlocked)
        replica.lead(by: 2, in: 2)
        #expect(!partition.areAppendsBlocked)
    }

    @Test(arguments: [3, 4] as [Int64])
    func `a log that ends below its checkpointed high watermark at startup blocks appends`(
        checkpointed: Int64
    ) throws {
        let replica = try VirtualReplica(3)
        let (key, manager) = (replica.partition.key, replica.shard.replicaManager)
        manager.placement.adopt(
            LoadedLog(
                key: key, log: replica.partition.log, directory: replica.directories[0],
                highWatermark: Offset(checkpointed)))
        let restarted = try #require(manager.partitions[key])
        restarted.apply(replica.partition.assigned)
        #expect(restarted.areAppendsBlocked == (checkpointed > 3))
    }
}
