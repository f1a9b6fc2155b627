import Model
import TestSupport
import Testing
import WireMessages

@testable import Broker

/// Seed 423.
@Suite("A follower whose log was cut")
struct CutReplicaTests {
    @Test(arguments: [true, false])
    func `fetches on when that is on the disk, if its topic asks for the disk`(
        isDurable: Bool
    ) throws {
        let replica = try VirtualReplica(3, ["log.flush.before.ack=\(isDurable)"])
        try replica.append()
        replica.lead(by: 2, in: 1)
        replica.loop.run(.milliseconds(1))
        let fetcher = try #require(replica.shard.fetchers.values.first)
        let asked = { fetcher.nextRequest().topics.flatMap(\.partitions).map(\.fetchOffset) }
        #expect(asked() == [4])
        try replica.partition.truncate(divergingEpoch: 0, leaderEnd: 3)
        #expect(asked() == (isDurable ? [] : [3]))
        replica.loop.run(.milliseconds(1))
        #expect(asked() == [3])
    }
}
