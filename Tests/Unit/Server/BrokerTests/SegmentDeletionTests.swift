import LogDirectories
import LogStorage
import Model
import Ports
import Records
import TestSupport
import Testing

@testable import LogManager
@testable import Replicas
@testable import RequestDispatch
@testable import ServerCore

@Suite("Segment deletion")
struct SegmentDeletionTests {
    /// The kernel reports a sync error only once, so a retry cannot prove that the data is durable.
    @Test func `a failed sync before segment deletion takes the log directory offline`() throws {
        let loop = VirtualLoop()
        let node = try Node(on: loop)
        let disk = try #require(node.world.fileSystem as? MemoryFileSystem)
        try disk.createDirectory("/data", withParents: true)
        let flusher = VirtualFlusher(loop, disk)
        let directory = LogDirectoryHandle(
            id: DirectoryID(UUID(high: 1, low: 2)), path: "/data", flusher: flusher,
            background: flusher)
        let shard = Shard(
            index: 0, loop: loop, node: node, storage: BrokerStorage(directories: [directory]))
        let key = PartitionKey(TopicID(UUID(high: 3, low: 4)), 0)
        let log = try PartitionLog.open(
            TopicPartition("orders", 0), topicID: key.topicID, in: "/data/orders-0", on: disk,
            now: 0)
        for _ in 0..<2 {
            var builder = RecordBatchBuilder(RecordBatchBuilder.Options())
            builder.append(timestamp: 0, key: nil, value: nil)
            var batch = try RecordBatchView(builder.finish())
            try log.roll(now: 0)
            _ = try log.append(&batch, epoch: 0, now: 0)
        }
        shard.replicaManager.placement.adopt(
            LoadedLog(key: key, log: log, directory: directory, highWatermark: 2))
        try log.advanceLogStart(to: 1)
        shard.replicaManager.maintenance.removeSegmentsBelowStart(
            of: try #require(shard.replicaManager.partitions[key]))
        disk.stepsUntilCrash = 0
        loop.run(.seconds(1))
        #expect(directory.isOffline)
        disk.stepsUntilCrash = .max
        loop.run(.hours(1))
        #expect(disk.exists("/data/orders-0/00000000000000000000.log"))
    }

    @Test(arguments: ["rename", "syncDirectory"])
    func `an I/O error during the removal of a replica takes the log directory offline`(
        failing: String
    ) throws {
        let replica = try VirtualReplica(1)
        replica.disk.fault = { operation, _ in operation == failing ? .failed : nil }
        replica.shard.replicaManager.removePartition(replica.partition.key)
        replica.shard.replicaManager.placement.discard(replica.partition)
        replica.loop.run(.seconds(1))
        #expect(replica.directories.map(\.isOffline) == [true, false])
    }
}

@Suite("Recovery point after truncation")
struct RecoveryPointTests {
    /// Two checkpoint writes are in flight when the log is truncated.
    @Test
    func `after a truncation, only a newly started checkpoint persists the lowered recovery point`()
        throws
    {
        let replica = try VirtualReplica(1)
        let (shard, log) = (replica.shard, replica.partition.log)
        let id = replica.directories[0].id
        func gather(_ round: Int) throws -> CheckpointEntries {
            shard.replicaManager.maintenance.recoveryRounds[id] = round
            return try #require(shard.replicaManager.maintenance.offsets(.recoveryPoint)[id])
        }
        let first = try gather(1)
        for _ in 0..<3 { try replica.append() }
        try log.flush()
        let second = try gather(2)
        #expect([first, second].map { $0.sorted.first?.offset } == [1, 4])
        shard.replicaManager.maintenance.recoveryPointsWritten(first, in: id, of: 1)
        try log.truncate(to: 2, now: 0)
        #expect(log.isRecoveryPointLowered)
        shard.replicaManager.maintenance.recoveryPointsWritten(second, in: id, of: 2)
        #expect(log.isRecoveryPointLowered)
        shard.replicaManager.maintenance.recoveryPointsWritten(try gather(3), in: id, of: 3)
        #expect(!log.isRecoveryPointLowered)
    }
}
