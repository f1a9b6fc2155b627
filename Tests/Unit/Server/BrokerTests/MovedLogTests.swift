@testable import LogManager
@testable import Replicas
@testable import RequestDispatch
import LogStorage
import Model
import Ports
import Records
import TestSupport
import Testing

/// Tests that resume a replica's move between log directories. The source log has six records in leader epoch 0.
@Suite("Resuming a future replica after a restart")
struct FutureReplicaResumeTests {
    /// Returns the log end offset of a future replica that holds `offsets`, after the move resumes.
    private func resumedEnd(of offsets: Range<Int64>, epoch: LeaderEpoch = 0) throws -> Offset? {
        let replica = try VirtualReplica(6)
        let (partition, target) = (replica.partition, replica.directories[1])
        let copy = try PartitionLog.open(
            partition.name, topicID: partition.key.topicID,
            in: target.path(ofFuture: partition.name, UUID(high: 5, low: 6)), on: replica.disk,
            now: 0)
        try copy.truncateFully(andStartAt: Offset(offsets.lowerBound), now: 0)
        for _ in offsets {
            var batch = try RecordBatchView(VirtualReplica.batch(of: 1, from: 0))
            _ = try copy.append(&batch, epoch: epoch, now: 0)
        }
        partition.move(to: target, resuming: copy)
        return partition.future?.log.logEndOffset
    }

    @Test func `a future replica is resumed if it is a prefix of the log`() throws {
        #expect(try resumedEnd(of: 0..<4) == 4)
    }

    @Test func `a future replica starts over if it has records that the log lost or replaced`()
        throws
    {
        #expect(try resumedEnd(of: 0..<8) == 0)
        #expect(try resumedEnd(of: 0..<4, epoch: 1) == 0)
    }

    @Test func `a future replica starts over if it lacks the start of the log`() throws {
        #expect(try resumedEnd(of: 2..<4) == 0)
    }
}
