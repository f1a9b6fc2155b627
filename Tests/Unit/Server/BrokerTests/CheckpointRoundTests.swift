import LogDirectories
import LogStorage
import Model
import Ports
import TestSupport
import Testing

@testable import LogManager
@testable import Replicas
@testable import RequestDispatch
@testable import ServerCore

@Suite("Checkpoint rounds with disks of different speeds")
struct CheckpointRoundTests {
    /// A follower in the first log directory.
    private let replica: VirtualReplica
    private let scheduler: LogMaintenanceScheduler

    init() throws {
        let replica = try VirtualReplica(3)
        replica.lead(by: 2, in: 1)
        let directories = try replica.directories.map { handle in
            replica.disk.write([], to: "\(handle.path)/\(MetaProperties.fileName)")
            return LockedLogDirectory(
                directory: try LogDirectory(handle.path, on: replica.disk), handle: handle)
        }
        scheduler = LogMaintenanceScheduler(
            node: replica.shard.context.node,
            shards: [LoopBound(replica.shard.replicaManager.maintenance, on: replica.loop)],
            directories: directories)
        self.replica = replica
        scheduler.start()
    }

    /// Truncates the log below its checkpointed recovery point, which blocks appends until the next round.
    private func truncate() throws {
        try replica.partition.truncate(to: 1, movingSegmentsTo: nil)
        try #require(replica.partition.areAppendsBlocked)
    }

    @Test func `a hung disk does not delay the checkpoints of a healthy disk`() throws {
        replica.flushers[1].latency = .hours(1)
        scheduler.requestCheckpoints()
        replica.loop.run(.milliseconds(100))
        try truncate()
        scheduler.requestCheckpoints()
        replica.loop.run(.milliseconds(100))
        #expect(!replica.partition.areAppendsBlocked)
    }

    @Test func `frequent rounds on a fast disk do not invalidate the round of a slow disk`() throws
    {
        replica.flushers[0].latency = .milliseconds(100)
        try truncate()
        for _ in 0..<100 {
            scheduler.requestCheckpoints()
            replica.loop.run(.milliseconds(20))
        }
        #expect(!replica.partition.areAppendsBlocked)
    }
}
