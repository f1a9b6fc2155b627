import Bytes
import LogStorage
import Model
import TestSupport
import Testing

@testable import Replicas

@Suite("Cache of recently appended batches")
struct TailBatchCacheTests {
    @Test
    func
        `the tail batch cache returns a batch only in the same leader epoch and until it is evicted`()
        throws
    {
        let replica = try VirtualReplica(1)
        let slice = try replica.partition.log.read(
            from: 0, upTo: 1, maxBytes: 1_000, minOneBatch: true)
        let (own, other) = (try slice.load(), try VirtualReplica.batch(of: 1, from: 9))
        var batches = TailBatchCache()
        let ticket = batches.insert(own, 0..<1, epoch: 0)
        for _ in 1..<TailBatchCache.countMax { _ = batches.insert(other, 0..<1, epoch: 0) }
        #expect(batches.bytes(ticket, matching: slice, in: 0) == own)
        #expect(batches.bytes(ticket, matching: slice, in: 1) == nil)
        _ = batches.insert(other, 0..<1, epoch: 0)
        #expect(batches.bytes(ticket, matching: slice, in: 0) == nil)
    }

    @Test func `the tail batch cache does not store a large batch`() throws {
        var batches = TailBatchCache()
        let ticket = batches.insert(
            try VirtualReplica.batch(of: 1_000, from: 0), 0..<1_000, epoch: 0)
        #expect(ticket == nil)
    }
}
