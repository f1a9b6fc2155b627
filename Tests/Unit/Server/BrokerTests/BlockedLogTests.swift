import Bytes
import LogStorage
import Model
import Ports
import Records
import Replication
import TestSupport
import Testing

@testable import Replicas
@testable import RequestDispatch

@Suite("Appends to a leader's log that is briefly blocked")
struct BlockedLogTests {
    /// Submits `part` while the log is blocked for 100 ms, and returns the error code of its result.
    private func result(of part: PartitionProduceRequest, in replica: VirtualReplica) -> ErrorCode?
    {
        var error: ErrorCode?
        replica.partition.lifecycle.buildStarted(from: .ownLog)
        #expect(replica.partition.blockAppends())
        replica.shard.appender.produce(
            [part], .all, version: 13, deadline: replica.loop.now + .seconds(30),
            for: ProduceOperation(partCount: 1) { error = $0[0].error })
        replica.loop.run(.milliseconds(100))
        replica.partition.unblockAppends()
        replica.loop.run(.seconds(1))
        return error
    }

    @Test func `a producer's batch waits until the log accepts appends again`() throws {
        let replica = try VirtualReplica(3)
        let part = PartitionProduceRequest(
            index: 0, key: replica.partition.key, records: try VirtualReplica.batch(of: 1, from: 0))
        #expect(result(of: part, in: replica) == ErrorCode.none)
        #expect(replica.partition.log.logEndOffset == 4)
    }

    @Test func `a transaction marker fails with a retriable error instead of waiting`() throws {
        let replica = try VirtualReplica(3)
        let abort = TransactionMarkerWrite(
            producerID: 1, producerEpoch: 0,
            marker: EndTransactionMarker(isCommit: false, coordinatorEpoch: 0))
        let part = PartitionProduceRequest(
            index: 0, key: replica.partition.key, records: .empty, end: abort)
        #expect(result(of: part, in: replica) == .notLeaderOrFollower)
        #expect(replica.partition.log.logEndOffset == 3)
    }
}
