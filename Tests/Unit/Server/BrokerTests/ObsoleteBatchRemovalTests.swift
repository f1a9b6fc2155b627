import Bytes
import LogStorage
import Model
import Ports
import Records
import TestSupport
import Testing

@testable import Replicas
@testable import RequestDispatch
@testable import ServerCore

@Suite("Obsolete batches at shutdown")
struct ObsoleteBatchRemovalTests {
    @Test func `a controlled shutdown first compacts a log that has an obsolete batch`() throws {
        let replica = try VirtualReplica(
            0, ["log.cleanup.policy=compact", "log.cleaner.min.cleanable.ratio=1"])
        let log = replica.partition.log
        for epoch in [1, 2, 3] as [LeaderEpoch] {
            try log.roll(now: 0)
            let batch = RecordBatchBuilder.emptyBatch(
                at: log.logEndOffset, leaderEpoch: epoch, timestamp: 0)
            _ = try log.append(replicated: batch, now: 0)
        }
        try log.flush()
        log.recoveryPointWritten(log.recoveryPoint)
        replica.lead(by: 1, in: 3)
        replica.shard.startCleanerAndScrubber()
        var sizeAtHandover: Int64?
        replica.shard.beginHandover { sizeAtHandover = log.size }
        replica.loop.run(.seconds(1))
        // The last batch of the compaction and the batch in the active segment remain.
        #expect(sizeAtHandover == Int64(2 * RecordBatchHeader.size))
    }
}
